"""Damages the files of members, and fills their disks."""

import contextlib
import mmap
import os
import pathlib
import re
import struct

from support.peer import crc32c


def change_value(directory, key, old, new):
    """Puts `new`, as long as `old`, in the place of a short value in LMDB's file; how many versions were changed.

    The checksums are right, so nothing on the member itself can tell (Documentation/formats/state.md)."""
    assert len(old) == len(new) and b"\0" not in key
    changed = 0
    for path in pathlib.Path(directory).rglob("data.mdb"):
        content = bytearray(path.read_bytes())
        for value in _places(content, old):
            # In a page, a record follows its row's key. Only its checksum says whose it is.
            for record in range(value - 35, value - 7):
                name = key + b"\0\1" + bytes(byte ^ 0xFF for byte in content[record - 12 : record])
                head = name + content[record + 4 : value]
                if content[record : record + 4] == struct.pack("<I", crc32c(head + old)):
                    content[value : value + len(new)] = new
                    content[record : record + 4] = struct.pack("<I", crc32c(head + new))
                    changed += 1
        path.write_bytes(content)
    return changed


def _change(path, change):
    """In place, so that a running member's open file changes too. Returns what `change` returns."""
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as content:
        return change(content)


def _places(content, text):
    return [found.start() for found in re.finditer(re.escape(text), content)]


def flip(path, text):
    """Flips a bit wherever the file has this text. Returns the number of places."""

    def change(content):
        places = _places(content, text)
        for at in places:
            content[at + len(text) - 1] ^= 0x10
        return len(places)

    return _change(path, change)


def zero_pages(path, text):
    """Clears every page of the file that has this text. Returns the number of places."""

    def change(content):
        places = _places(content, text)
        for start in (at // 4096 * 4096 for at in places):
            end = min(start + 4096, len(content))
            content[start:end] = bytes(end - start)
        return len(places)

    return _change(path, change)


def cut_short(path, _text=None):
    os.truncate(path, 4096 + 100)
    return 1


def remove(path, _text=None):
    os.unlink(path)
    return 1


KINDS = [flip, zero_pages, cut_short, remove]


def fill(disk):
    """Takes all the room of a file system, with the file that is returned."""
    ballast = pathlib.Path(disk) / "ballast"
    with open(ballast, "ab") as file:
        for step in (64 << 20, 1 << 20, 4096):
            with contextlib.suppress(OSError):
                while True:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
    return ballast
