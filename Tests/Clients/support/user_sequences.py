"""Random sequences with users: they and their roles are made, enabled and changed, and meanwhile they send requests."""

import dataclasses

from support.sequences import (
    AUTH, CLUSTER, ELECTION, FUTURE, KEYS, KV, LEASE, LEASES, LOCK, MAINTENANCE, PASSWORD, WATCH, Generator, Step,
)

USERS, ROLES = ["ann", "bob", "zoë"], ["r1", "r2", "r3"]
READ, WRITE, READWRITE = range(3)
# They touch, overlap and leave gaps, at the keys that the requests use.
RANGES = [
    (b"a", None), (b"b", None), (b"b\0", None), (b"k/1", None), (b"\xff", None), (b"a", b"b"), (b"a", b"ab"),
    (b"aa", b"c"), (b"b", b"c"), (b"b\0", b"k0"), (b"c", b"k/3"), (b"k/", b"k0"), (b"a", b"\xff"), (b"\0", b"b"),
    (b"c", b"\0"), (b"\xff", b"\0"), (b"\0", b"\0"),
]


def auth(method, by="", **message):
    return Step("call", AUTH + method, message, user=by)


def grant(role, kind, key, end=None):
    return auth("RoleGrantPermission", name=role, perm={"permType": kind, "key": key, "range_end": end})


def log_in(name, password=PASSWORD):
    return auth("Authenticate", name=name, password=password)


def by(user, step):
    return dataclasses.replace(step, user=user)


ROOT = (auth("UserAdd", name="root", password=PASSWORD), auth("UserGrantRole", user="root", role="root"))


class UserGenerator(Generator):
    """A user logs in again only when the token before is void: of several, a new password voids one in etcd 3.5.1."""

    def sequence(self):
        pick, count = self.random.choice, self.random.randint
        self.granted = {}
        steps = [self.call(LEASE + "LeaseGrant", {"TTL": 100, "ID": number}) for number in LEASES[:3]]
        for key in self.random.sample(KEYS, 5):
            steps.append(self.call(KV + "Put", {"key": key, "value": self.value(), "lease": pick([0, *LEASES[:2]])}))
        steps += [*ROOT, *(auth("RoleAdd", name=role) for role in ROLES)]
        steps += [self.permission(pick(ROLES)) for _ in range(count(3, 10))]
        for name in USERS:
            steps.append(auth("UserAdd", name=name, password=PASSWORD))
            steps += [auth("UserGrantRole", user=name, role=role) for role in self.random.sample(ROLES, count(1, 3))]
        steps += [self.administration() for _ in range(count(0, 3))]
        steps += self.enable()
        for _ in range(count(15, 50)):
            kind = self.random.random()
            if kind < 0.04:
                steps += self.new_tokens()
            elif kind < 0.35:
                steps.append(by("root" if self.maybe(0.7) else self.caller(), self.administration()))
            else:
                steps.append(by(self.caller(), pick([self.kv] * 6 + [self.txn] * 2 + [self.lease, self.other])()))
        if self.maybe(0.25):
            # After the last change of rights, which would end martlet's watch and not etcd's.
            key, end = pick(RANGES)
            request = {"create_request": self.without_none(key=key, range_end=end)}
            steps.append(Step("watch", WATCH, request, slot="w", user=self.caller()))
            steps += [self.call(KV + "Put", {"key": one}, user="root") for one in (key, pick(KEYS))]
        # What was refused has changed nothing.
        steps.append(self.call(KV + "Range", {"key": b"\0", "range_end": b"\0"}, user="root"))
        steps.append(auth("AuthStatus", "root"))
        return [dataclasses.replace(step, member=self.random.randrange(self.members)) for step in steps]

    def caller(self):
        return self.random.choice(USERS * 5 + ["root", ""])

    def enable(self):
        return [auth("AuthEnable"), *map(log_in, ["root", *USERS])]

    def permission(self, role):
        key, end = self.random.choice(RANGES)
        # Where permissions share their first key, none changes its type: etcd might keep the old one as well.
        if (role, key, end) not in self.granted or sum(first == key for first, _ in RANGES) == 1:
            self.granted[role, key, end] = self.random.choice([READ, WRITE, READWRITE, READWRITE])
        return grant(role, self.granted[role, key, end], key, end)

    def administration(self):
        pick = self.random.choice
        name, role = pick(USERS * 3 + ["root", "new", ""]), pick(ROLES * 3 + ["root", "new", ""])
        if self.maybe(0.15):
            return self.permission(role)
        if self.maybe(0.15):
            role, key, end = pick(list(self.granted)) if self.maybe(0.8) else (role, *pick(RANGES))
            return auth("RoleRevokePermission", role=role, key=key, range_end=end)
        return pick([
            auth("UserAdd", name=name, password=PASSWORD), auth("UserAdd", name="new", options={"no_password": True}),
            auth("UserGet", name=name), auth("UserList"), auth("UserDelete", name=name),
            auth("UserChangePassword", name=pick([*USERS, "new"]), password=PASSWORD),
            *[auth("UserGrantRole", user=name, role=role), auth("UserRevokeRole", name=name, role=role)] * 2,
            auth("RoleAdd", name=role), *[auth("RoleGet", role=role)] * 3, auth("RoleList"),
            auth("RoleDelete", role=role), auth("AuthStatus"), auth("AuthEnable"),
        ])

    def new_tokens(self):
        """Tokens become void, an old one is tried, and there are new ones."""
        name, kind = self.random.choice(USERS), self.random.random()
        old = by(name, self.kv())
        if kind < 0.35:
            return [auth("UserChangePassword", "root", name=name, password=PASSWORD), old, log_in(name)]
        if kind < 0.6:
            return [auth("UserDelete", "root", name=name), auth("UserAdd", "root", name=name, password=PASSWORD), old,
                    log_in(name)]
        if kind < 0.9:
            return [auth("AuthDisable", self.caller()), auth("AuthDisable", "root"), self.kv(), auth("AuthEnable"), old,
                    *self.enable()]
        return [log_in(self.random.choice([name, "new", ""]), "wrong")]  # seldom: martlet lets a guesser wait

    def txn_request(self, depth=0):
        """Mostly small ones: a large one nearly always has something that is not allowed."""
        whole = super().txn_request(depth)
        return whole if self.maybe(0.2) else {name: parts[:1] for name, parts in whole.items() if self.maybe(0.7)}

    def other(self):
        return self.call(*self.random.choice([
            (KV + "Compact", {"revision": FUTURE}), (CLUSTER + "MemberList", {}), (CLUSTER + "MemberRemove", {"ID": 9}),
            (CLUSTER + "MemberUpdate", {"ID": 9, "peerURLs": ["http://127.0.0.1:8"]}), (MAINTENANCE + "Status", {}),
            (MAINTENANCE + "Alarm", {}), (MAINTENANCE + "Hash", {}), (MAINTENANCE + "Defragment", {}),
            (MAINTENANCE + "Snapshot", {}), (LOCK + "Unlock", {"key": self.key(0)}),
            (ELECTION + "Leader", {"name": b"k"}),
        ]))
