"""Three members, each with a network interface and a disk of its own, and the faults that they suffer."""

import contextlib
import ctypes
import dataclasses
import signal
import subprocess
import time

import grpc

from support.namespaces import Hosts, run
from support.processes import ETCD, environment, scratch
from torture.clients import Connection

# Longer than any election with default flags.
FAULT_SECONDS = 3.5


def must(*command):
    done = run(*command)
    if done.returncode:
        raise SystemExit(f"torture: {command[0]} failed: {done.stderr.strip()}")


@contextlib.contextmanager
def network():
    """Three hosts. This thread, and the threads that it starts from now on, are on the switch between them."""
    hosts = Hosts(3, scratch("network"))
    try:
        with open(f"/run/netns/{hosts.switch}") as switch:
            if ctypes.CDLL(None).setns(switch.fileno(), 0):
                raise SystemExit("torture: cannot enter the switch's network")
        hosts.set("up")
        yield hosts
    finally:
        hosts.remove()


class Member:
    def __init__(self, program, number, hosts, directory):
        self.program, self.number, self.hosts = program, number, hosts
        self.endpoint = f"{hosts.address(number)}:2379"
        self.disk = directory / f"m{number}"
        self.connection = Connection([self.endpoint])
        self.process = None

    def __enter__(self):
        image = self.disk.with_suffix(".img")
        self.disk.mkdir()
        must("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "2G")
        must("mount", "-o", "loop", image, self.disk)
        return self

    def __exit__(self, *_):
        run("fsfreeze", "--unfreeze", self.disk)
        if self.process:
            self.end(signal.SIGKILL)
        run("umount", self.disk)

    def start(self):
        peers = {number: f"http://{self.hosts.address(number)}:2380" for number in self.hosts.numbers}
        command = [
            "nsenter", f"--net=/run/netns/{self.hosts.name(self.number)}",
            self.program, *([] if self.program == ETCD else ["serve"]),
            f"--name=m{self.number}", f"--data-dir={self.disk}/data",
            "--initial-cluster=" + ",".join(f"m{number}={url}" for number, url in peers.items()),
            f"--initial-advertise-peer-urls={peers[self.number]}", f"--listen-peer-urls={peers[self.number]}",
            f"--advertise-client-urls=http://{self.endpoint}", f"--listen-client-urls=http://{self.endpoint}",
        ]  # fmt: skip
        with open(self.disk.with_suffix(".log"), "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment())

    def end(self, number):
        self.process.send_signal(number)
        self.process.wait(60)

    def status(self):
        return self.connection.call("etcdserverpb.Maintenance/Status", {}, seconds=1)


def wait_until_healthy(members):
    """Returns the members, the leader first, when each of them takes a write and they agree on the leader."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(grpc.RpcError):
            for member in members:
                member.connection.call("etcdserverpb.KV/Put", {"key": b"probe"}, seconds=1)
            statuses = {member: member.status() for member in members}
            leaders = {status.get("leader") for status in statuses.values()}
            for member, status in statuses.items():
                if leaders == {status["header"]["member_id"]}:
                    return [member] + [other for other in members if other is not member]
        time.sleep(0.05)
    raise SystemExit("torture: the cluster has not recovered in a minute; KEEP=1 keeps the members' logs")


@dataclasses.dataclass(frozen=True)
class Fault:
    name: str
    # Takes the members, the leader first. Returns those whose own clients may notice the fault.
    inject: object
    # Then a client that knows all members must not notice it either.
    is_planned: bool
    # The greatest allowed pause of writes in seconds: in the median, and ever. None: only reported.
    gaps: tuple


FAULTS = []


def fault(name, is_planned=False, gaps=None):
    return lambda inject: FAULTS.append(Fault(name, inject, is_planned, gaps))


def restart(member, number, seconds):
    member.end(number)
    time.sleep(seconds)
    member.start()
    return [member]


@fault("leader killed", gaps=(0.05, 0.1))
def _(members):
    return restart(members[0], signal.SIGKILL, 1)


@fault("follower killed")
def _(members):
    return restart(members[1], signal.SIGKILL, 1)


@fault("leader stopped (SIGTERM)", is_planned=True)
def _(members):
    return restart(members[0], signal.SIGTERM, 0.5)


@fault("move-leader", is_planned=True)
def _(members):
    target = members[1].status()["header"]["member_id"]
    members[0].connection.call("etcdserverpb.Maintenance/MoveLeader", {"targetID": target})
    return []


@fault("rolling restart", is_planned=True)
def _(members):
    for member in members:
        restart(member, signal.SIGTERM, 0)
        wait_until_healthy(members)
    return members


@fault("all killed and started")
def _(members):
    for member in members:
        member.process.kill()
    for member in members:
        restart(member, signal.SIGKILL, 0)
    return members


@fault("leader paused (SIGSTOP)")
def _(members):
    members[0].process.send_signal(signal.SIGSTOP)
    time.sleep(FAULT_SECONDS)
    members[0].process.send_signal(signal.SIGCONT)
    return members[:1]


@fault("leader's interface down")
def _(members):
    members[0].hosts.set("down", [members[0].number])
    time.sleep(FAULT_SECONDS)
    members[0].hosts.set("up", [members[0].number])
    return members[:1]


@fault("leader hears no member")
def _(members):
    hosts, leader = members[0].hosts, members[0].number
    hosts.filter(leader, "-s", ",".join(hosts.address(other.number) for other in members[1:]), "-j", "DROP")
    time.sleep(FAULT_SECONDS)
    hosts.stop_filtering(leader)
    return members[:1]


@fault("leader's disk hangs")
def _(members):
    must("fsfreeze", "--freeze", members[0].disk)
    time.sleep(FAULT_SECONDS)
    must("fsfreeze", "--unfreeze", members[0].disk)
    return members[:1]
