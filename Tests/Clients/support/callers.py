"""Members with users, those who call them, and tests that are played at both doors of Martlet and of etcd 3.5.1."""

import base64
import functools
import json
import random
import sys
import unittest
from contextlib import closing

from .certificates import Authority, SecureMember
from .doors import GatewayCall, GRPCCall
from .live import SEED
from .messages import METHODS
from .processes import ETCD, MARTLET, Cluster, Member, scratch

OK = (0, "")
EMPTY_NAME = (3, "etcdserver: user name is empty")
BAD_LOGIN = (3, "etcdserver: authentication failed, invalid user ID or password")
DENIED = (7, "etcdserver: permission denied")
NO_USER = (9, "etcdserver: user name not found")
BAD_TOKEN = (16, "etcdserver: invalid auth token")

PASSWORD = "correct horse battery"
READ, WRITE, READWRITE = range(3)
# Each right is a role of its own: ab0, ab1, point0, ...
USERS = {
    "root": [],
    "ab": [(READWRITE, "a", "b"), (READWRITE, "b", "c")],
    "point": [(READWRITE, "k", None)],
    "from_m": [(READWRITE, "m", "\0")],
    "writer": [(WRITE, "w", "x")],
    "reader": [(READ, "w", "x")],
    "guest": [],
}
FULL_NAMES = {method.split("/")[1]: method for method in METHODS}


def span(key, end):
    return {"key": key, "range_end": end}


def basic(name, password=PASSWORD):
    return "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()


def for_urls(data):
    data = data if isinstance(data, bytes) else json.dumps(data).encode()
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def reason(error):
    """Of a watch that is canceled."""
    name = {3: "InvalidArgument", 7: "PermissionDenied", 16: "Unauthenticated"}[error[0]]
    return f"rpc error: code = {name} desc = {error[1]}"


class Outcome(tuple):
    """(code, text), with the `request` and the first `answer`."""


class Caller:
    """Somebody at one door of a member. etcd's methods are its own: `caller.Range(key="a")` is an Outcome."""

    def __init__(self, member, door, metadata=(), tls=None, name="nobody"):
        self.member, self.door, self.metadata, self.tls, self.name = member, door, metadata, tls, name

    def but(self, **changes):
        return Caller(**{**vars(self), **changes})

    def showing(self, token, name=None):
        field = "token" if self.door is GRPCCall else "authorization"
        return self.but(metadata=[(field, token)], name=name or repr(token[:200]))

    def login(self, name, password=PASSWORD):
        outcome = self.Authenticate(name=name, password=password)
        assert outcome == OK, (name, outcome)
        return self.showing(outcome.answer["token"], name)

    @property
    def token(self):
        return self.metadata[0][1]

    def open(self, method, request):
        return self.door(self.member, FULL_NAMES[method], request, self.metadata, tls=self.tls)

    def ask(self, method, **request):
        with closing(self.open(method, request)) as call:
            first = call.next()
        outcome = Outcome(first if isinstance(first, tuple) else OK)
        outcome.answer = {} if isinstance(first, tuple) else first
        outcome.request = f"{self.name}: {method} {request}"[:300]
        return outcome

    def __getattr__(self, method):
        if method not in FULL_NAMES:
            raise AttributeError(method)
        return functools.partial(self.ask, method)

    def add_user(self, name, *rights):
        outcomes = [self.UserAdd(name=name, password=PASSWORD)]
        for number, (kind, key, end) in enumerate(rights):
            role = f"{name}{number}"
            outcomes += [
                self.RoleAdd(name=role), self.RoleGrantPermission(name=role, perm={"permType": kind, **span(key, end)}),
                self.UserGrantRole(user=name, role=role)]
        assert set(outcomes) == {OK}, outcomes


class Guarded(unittest.TestCase):
    """Each test starts its own members. `self.nobody` shows nothing; `self.root`, `self.ab`, ... have logged in."""

    program, door = MARTLET, GRPCCall

    def setUp(self):
        self.directory = scratch("guarded")
        self.random = random.Random(f"{SEED} {self.id()}")
        self.started = 0

    def __getattr__(self, name):
        if name not in USERS:
            raise AttributeError(name)
        setattr(self, name, self.nobody.login(name))
        return getattr(self, name)

    @functools.cached_property
    def authority(self):
        return Authority(self.directory / "certificates").make("member").write("nameless", [])

    def new_member(self, *flags, secure=False):
        self.started += 1
        # etcd lets an election's time pass even where it is alone.
        extra = ["--bcrypt-cost=4", *self.ours([], ["--heartbeat-interval=10", "--election-timeout=100"]), *flags]
        place = self.program, f"m{self.started}", self.directory
        member = SecureMember(*place, self.authority, extra=extra) if secure else Member(*place, extra=extra)
        self.addCleanup(member.kill)
        return member

    def start(self, *flags, secure=False):
        self.member = self.new_member(*flags, secure=secure).start()
        self.nobody = Caller(self.member, self.door, tls=self.authority.context("nameless") if secure else None)
        return self.nobody

    def start_with_users(self, *flags, secure=False):
        self.start(*flags, secure=secure)
        self.enable_users()

    def start_three_with_users(self, *flags):
        cluster = Cluster(self.program, "guarded-three", extra=["--bcrypt-cost=4", *flags])
        self.addCleanup(cluster.kill)
        self.member = cluster.start().wait_ready().members[0]
        self.nobody = Caller(self.member, self.door)
        self.enable_users()
        return cluster.members

    def enable_users(self):
        anybody = self.nobody.but(door=GRPCCall)
        for name, rights in USERS.items():
            anybody.add_user(name, *rights)
            vars(self).pop(name, None)
        self.expect(
            OK, anybody.RoleAdd(name="root"), anybody.UserGrantRole(user="root", role="root"), anybody.AuthEnable())

    def certified(self, *common_names, others=()):
        """Somebody who shows a certificate with these names."""
        tls = self.authority.write("client", common_names, others).context("client")
        return self.nobody.but(tls=tls, name=f"certificate {common_names} {others}"[:200])

    def jwt_flag(self, signs=True, name="jwt"):
        """Makes a pair of keys, and returns the flag for it."""
        public, private = self.authority.pair(name)
        self.authority.run("genrsa", "-out", private, "2048")
        self.authority.run("pkey", "-in", private, "-pubout", "-out", public)
        return f"--auth-token=jwt,sign-method=RS256,pub-key={public}" + (f",priv-key={private}" if signs else "")

    def with_jwt(self, claims, header={"alg": "RS256", "typ": "JWT"}, key="jwt"):
        """Somebody who has made his token himself."""
        signed = f"{for_urls(header)}.{for_urls(claims)}"
        signature = self.authority.run("dgst", "-sha256", "-sign", f"{key}.key", input=signed.encode()) if key else b""
        return self.nobody.showing(f"{signed}.{for_urls(signature)}", f"JWT {header} {claims} by {key}"[:200])

    def watch(self, caller, key):
        call = caller.open("Watch", {"create_request": {"key": key}})
        self.addCleanup(call.close)
        self.assertEqual(set(call.next()), {"header", "created"})
        return call

    def expect(self, expected, *outcomes):
        for outcome in outcomes:
            with self.subTest(outcome.request):
                self.assertEqual(tuple(outcome), expected)

    def expect_refused_watch(self, error, answer):
        self.assertEqual(
            {**answer, "header": None},
            {"header": None, "created": True, "canceled": True, "watch_id": -1, "cancel_reason": reason(error)})

    def ours(self, martlet, etcd):
        """What is expected where the two differ."""
        return martlet if self.program == MARTLET else etcd


def _not_with(what):
    def mark(test):
        test.not_with = [*getattr(test, "not_with", []), what]
        return test

    return mark


def martlet_only(why):
    return _not_with(ETCD)


def grpc_only(why):
    return _not_with(GatewayCall)


def _variant(tests, suffix, **changes):
    left_out = {
        name: None for name, test in vars(tests).items() if set(getattr(test, "not_with", ())) & set(changes.values())}
    variant = type(tests.__name__ + suffix, (tests,), {"__module__": tests.__module__, **changes, **left_out})
    setattr(sys.modules[tests.__module__], variant.__name__, variant)


def also_with_etcd(tests):
    """Adds the class NAMEOfEtcd to the module."""
    _variant(tests, "OfEtcd", program=ETCD)
    return tests


def also_at_the_gateway(tests):
    """Adds the class NAMEAtTheGateway to the module."""
    _variant(tests, "AtTheGateway", door=GatewayCall)
    return tests


def everywhere(tests):
    """Adds both, and NAMEAtEtcdsGateway."""
    _variant(tests, "AtEtcdsGateway", program=ETCD, door=GatewayCall)
    return also_with_etcd(also_at_the_gateway(tests))
