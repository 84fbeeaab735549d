"""Checks what clients were told against the changes that the cluster has kept.

Every value is written by one call, and every answer names its revision. So the order that makes the history
linearizable need not be searched for: it is the order of the revisions."""

import bisect
import collections
import dataclasses
import itertools
import unittest


@dataclasses.dataclass(slots=True)
class Call:
    method: str
    start: float
    end: float = None
    key: bytes = None
    value: bytes = None
    # The value that a transaction compares with.
    expected: bytes = None
    answer: dict = None
    error: str = None

    @property
    def revision(self):
        return self.answer["header"]["revision"]

    @property
    def has_written(self):
        return self.answer is not None and (self.method == "Put" or self.answer.get("succeeded", False))


def violations(calls, changes):
    """Yields a sentence for each one. `changes` are (revision, key, value), in order."""
    places, versions = {}, collections.defaultdict(lambda: [(0, None)])
    for revision, key, value in changes:
        if places.setdefault(value, (revision, key)) != (revision, key):
            yield f"applied twice: {value} at {places[value][0]} and {revision}"
        versions[key].append((revision, value))

    def value_at(key, revision):
        return versions[key][bisect.bisect(versions[key], revision, key=lambda version: version[0]) - 1][1]

    answered = sorted((call for call in calls if call.answer and call.key), key=lambda call: call.end)
    newest = [0, *itertools.accumulate((call.revision for call in answered), max)]
    for call in answered:
        # The state that the call has seen.
        seen = call.revision - call.has_written
        if seen < newest[bisect.bisect_left(answered, call.start, key=lambda other: other.end)]:
            yield f"stale: {call}"
        if call.has_written and places.get(call.value) != (call.revision, call.key):
            yield f"lost: {call}"
        if not call.has_written and call.value in places:
            yield f"refused and applied: {call}"
        if call.method == "Txn" and call.has_written != (value_at(call.key, seen) == call.expected):
            yield f"compared wrongly: {call}"
        if call.method == "Range" and call.answer.get("kvs", [{}])[0].get("value") != value_at(call.key, seen):
            yield f"read wrongly: {call}"
    for call in calls:
        if call.method == "LeaseKeepAlive" and call.answer and not call.answer.get("TTL"):
            yield f"lease lost: {call}"


class Checker(unittest.TestCase):
    def test_each_violation_is_found(self):
        def call(method, start, revision, value=None, expected=None, **answer):
            return Call(method, start, start + 1, b"k", value, expected, {"header": {"revision": revision}, **answer})

        put, first, second = call("Put", 0, 2, b"a"), (2, b"k", b"a"), (3, b"k", b"b")
        for expected, later, changes in [
            ([], [call("Range", 0.5, 1), call("Txn", 2, 3, b"b", b"a", succeeded=True)], [first, second]),
            (["lost"], [], []),
            (["applied twice"], [], [first, (3, b"k", b"a")]),
            (["stale"], [call("Range", 2, 1)], [first]),
            (["read wrongly"], [call("Range", 2, 2)], [first]),
            (["compared wrongly"], [call("Txn", 2, 2, b"b", b"a")], [first]),
            (["refused and applied"], [call("Txn", 2, 2, b"b", b"x")], [first, second]),
            (["lease lost"], [call("LeaseKeepAlive", 2, 2)], [first]),
        ]:
            self.assertEqual([text.partition(":")[0] for text in violations([put, *later], changes)], expected)
