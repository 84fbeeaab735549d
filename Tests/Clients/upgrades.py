"""Starts on data directories that earlier programs have written.

`python3 upgrades.py PROGRAM NAME` adds one for each engine, with the answers that this program gave.
"""

import hashlib
import json
import pathlib
import sys
import tarfile
import time
import unittest

from support import http2
from support.processes import MARTLET, Member, scratch
from support.protobuf import compaction_request, delete_request, get, message, parse, put_request, range_request

DIRECTORIES = pathlib.Path(__file__).parent / "earlier"


def call(member, method, request):
    with http2.Connection(member.client_port) as connection:
        reply = connection.call("/etcdserverpb." + method, request)
    assert reply.status == 0, reply
    return parse(reply.messages[0])


def answers(member):
    pairs = [call(member, "KV/Range", range_request(b"\0", b"\0", revision=at))[2] for at in (100, 150, 250, 0)]
    return {
        "pairs": [hashlib.sha256(b"".join(each)).hexdigest() for each in pairs],
        "hash": get(call(member, "Maintenance/HashKV", b""), 2),
        "leased": [key.hex() for key in call(member, "Lease/LeaseTimeToLive", message({1: 7, 2: True}))[5]],
    }


def record(program, name, engine):
    member = Member(program, "earlier", scratch(engine), extra=[f"--engine={engine}"]).start()
    call(member, "Lease/LeaseGrant", message({1: 100_000, 2: 7}))
    for number in range(300):
        key = [b"key/%d", b"zero\0%d", b"long" * 200 + b"%d"][number % 3] % (number % 40)
        call(member, "KV/Put", put_request(key, b"%d" % number * number, lease=7 if number % 30 == 0 else None))
        if number % 50 == 49:
            call(member, "KV/DeleteRange", delete_request(b"key/1", b"key/2"))
        if number == 280:
            call(member, "KV/Compact", compaction_request(100, True))
            # The engine gets what came before. The last writes are only in the log.
            time.sleep(2.5)
    (member.directory / "answers.json").write_text(json.dumps(answers(member)))
    member.kill()
    with tarfile.open(DIRECTORIES / f"{name}-{engine}.tar.xz", "w:xz") as archive:
        for part in ("earlier", "answers.json"):
            # RocksDB's diary describes the machine.
            archive.add(member.directory / part, part, filter=lambda file: None if "/LOG" in file.name else file)


class Upgrades(unittest.TestCase):
    def test_the_answers_stay_the_same(self):
        archives = sorted(DIRECTORIES.iterdir())
        self.assertTrue(archives)
        for path in archives:
            name = path.name.removesuffix(".tar.xz")
            with self.subTest(name), tarfile.open(path) as archive:
                member = Member(MARTLET, "earlier", scratch(name), extra=["--engine=" + name.split("-")[-1]])
                self.addCleanup(member.kill)
                archive.extractall(member.directory)
                for _ in range(2):
                    member.start()
                    self.assertEqual(answers(member), json.loads((member.directory / "answers.json").read_text()))
                    member.kill()
                self.assertEqual(member.log().count("converted the state"), int(name < "format-5"))


if __name__ == "__main__":
    for each in ("lmdb", "rocksdb", "memory"):
        record(*sys.argv[1:], each)
