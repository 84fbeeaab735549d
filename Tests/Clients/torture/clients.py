"""Clients on Google's gRPC library that record every call. They never repeat a call that has failed."""

import contextlib
import itertools
import random
import threading
import time

import grpc

from support import messages
from torture.history import Call

KEYS = [b"key/%d" % number for number in range(4)]
PAUSE_SECONDS = 0.02
_numbers = itertools.count(1)


class Connection:
    def __init__(self, endpoints):
        options = [
            ("grpc.lb_policy_name", "round_robin"), ("grpc.use_local_subchannel_pool", 1),
            ("grpc.enable_http_proxy", 0),
            ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 100),
        ]  # fmt: skip
        self.channel = grpc.insecure_channel("ipv4:" + ",".join(endpoints), options)

    def call(self, method, request, seconds=10):
        _, asked, answered, _ = messages.METHODS[method]
        # As etcd's Go client does, a call waits for a connection.
        answer = self.channel.unary_unary("/" + method)(messages.encode(asked, request), seconds, wait_for_ready=True)
        return messages.decode(answered, answer)

    def watch(self, revision):
        """Yields (revision, key, value) for each change of the clients' keys."""
        create = {"key": b"key/", "range_end": b"key0", "start_revision": revision}
        request = messages.encode("WatchRequest", {"create_request": create})
        for answer in self.channel.unary_stream("/etcdserverpb.Watch/Watch")(request, wait_for_ready=True):
            for event in messages.decode("WatchResponse", answer).get("events", []):
                yield event["kv"]["mod_revision"], event["kv"]["key"], event["kv"]["value"]


class Client:
    """Writes, reads, watches, and holds a lease, each on a thread of its own."""

    def __init__(self, endpoints):
        self.connection = Connection(endpoints)
        self.calls, self.events = [], []
        self.lease = self.connection.call("etcdserverpb.Lease/LeaseGrant", {"TTL": 60})["ID"]
        self.is_done = False
        self.threads = [self._repeat(work) for work in (self.put, self.swap, self.use_lease)]
        self._repeat(self.watch)

    def _repeat(self, work):
        def loop():
            while not self.is_done:
                with contextlib.suppress(grpc.RpcError):
                    work()
                time.sleep(random.random() * 2 * PAUSE_SECONDS)

        thread = threading.Thread(target=loop, daemon=True)
        thread.start()
        return thread

    def finish(self):
        self.is_done = True
        for thread in self.threads:
            thread.join()

    def _record(self, method, request, **what):
        call = Call(method.rpartition("/")[2], time.monotonic(), **what)
        self.calls.append(call)
        try:
            call.answer = self.connection.call(method, request)
        except grpc.RpcError as error:
            call.error = error.details() or error.code().name
            raise
        finally:
            call.end = time.monotonic()
        return call.answer

    def put(self):
        pair = {"key": random.choice(KEYS), "value": b"%d" % next(_numbers)}
        self._record("etcdserverpb.KV/Put", pair, **pair)

    def swap(self):
        key = random.choice(KEYS)
        for found in self._record("etcdserverpb.KV/Range", {"key": key}, key=key).get("kvs", []):
            pair = {"key": key, "value": b"%d" % next(_numbers)}
            compare = {"target": messages.ENUMS["CompareTarget"].index("VALUE"), "key": key, "value": found["value"]}
            request = {"compare": [compare], "success": [{"request_put": pair}]}
            self._record("etcdserverpb.KV/Txn", request, expected=found["value"], **pair)

    def use_lease(self):
        self._record("etcdserverpb.Lease/LeaseKeepAlive", {"ID": self.lease})
        # A lock of its own: a shared one would make everybody wait for the client of a dead member.
        lock = self._record("v3lockpb.Lock/Lock", {"name": b"lock-%d" % self.lease, "lease": self.lease})
        self._record("v3lockpb.Lock/Unlock", {"key": lock["key"]})

    def watch(self):
        for event in self.connection.watch(self.events[-1][0] + 1 if self.events else 1):
            self.events.append(event)
