"""A model of etcd that answers the requests of a writer, and remembers its true history."""

import copy
import io
from bisect import bisect_left, bisect_right
from hashlib import sha256
from random import Random

from actcd.archive.format.layout import AuthVersion, Row
from actcd.client.errors import Compacted, InvalidRequest, NotSupported, Unavailable
from actcd.core.mvcc.record import encode_key_only
from actcd.proto import rpc_pb2 as rpc
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.storage.bbolt.writer import write_buckets

CLUSTER_ID = 0xC1
"""Without the list `members`, all stores at the same URLs have this id. With it, a new store gets a related one."""


def position(revision, sub=0):
    return revision.to_bytes(8) + b"_" + sub.to_bytes(8)


def live_of(rows):
    """Return the KeyValues that exist after *rows*, by key."""
    live = {}
    for row in rows:
        if row.tombstone:
            live.pop(row.key, None)
        else:
            live[row.key] = row.kv
    return live


class Store:
    def __init__(self, name, now_s):
        self.name = self.log = name
        """A restore begins another raft log, and a copy of the disk does not."""
        self.was_wiped = False
        """Whether it began empty beside an archive with data, and was not adopted since."""
        self.cluster_id = CLUSTER_ID
        self.is_up = True
        self.index = 4
        self.revision = 1
        self.compacted = 0
        self.rows = []
        """Also those that were compacted."""
        self.live = {}
        self.revisions = [(now_s, 1)]
        self.auths = [(now_s, AuthVersion(1, is_enabled=False))]

    @property
    def auth(self):
        return self.auths[-1][1]

    def revision_at(self, time_s):
        return self.revisions[max(bisect_right(self.revisions, (time_s, 1 << 63)) - 1, 0)][1]

    def auths_since(self, time_s):
        return [version for _, version in self.auths[max(bisect_left(self.auths, (time_s,)) - 1, 0) :]]

    def state(self, revision):
        return live_of(row for row in self.rows if row.revision <= revision) if revision <= self.revision else None

    def write(self, chance, now_s):
        """Make a revision. Values repeat, so two stores often have the same one."""
        self.revision += 1
        self.index += 1
        self.revisions.append((now_s, self.revision))
        for sub, key in enumerate(chance.sample([b"a", b"b", b"c", b"d", b"e", b"f"], chance.choice((1, 1, 2)))):
            old = KeyValue.FromString(self.live.get(key, b""))
            if key in self.live and chance.random() < 0.15:
                self.rows.append(Row(self.revision, sub, True, encode_key_only(key)))
                del self.live[key]
                continue
            self.live[key] = KeyValue(
                key=key,
                create_revision=old.create_revision or self.revision,
                mod_revision=self.revision,
                version=old.version + 1,
                value=b"%d" % chance.randrange(3),
            ).SerializeToString()
            self.rows.append(Row(self.revision, sub, False, self.live[key]))

    def provision(self, now_s):
        """Put the initial settings, which are the same each time."""
        script = Random(0)
        for _ in range(40):
            self.write(script, now_s)

    def change_users(self, now_s, *, is_enabled):
        self.index += 1
        self.auths.append((now_s, AuthVersion(self.auth.revision + 1, is_enabled)))

    def copied(self, name):
        made = copy.copy(self)
        made.name, made.rows, made.live = name, [*self.rows], {**self.live}
        made.revisions, made.auths = [*self.revisions], [*self.auths]
        return made

    def restored(self, name, revision, now_s, bump=0):
        made = Store(name, now_s)
        made.rows = [row for row in self.rows if row.revision <= revision]
        made.live, made.revision = live_of(made.rows), revision + bump
        made.compacted = made.revision if bump else min(self.compacted, revision)
        made.revisions, made.auths = [(now_s, made.revision)], [(now_s, self.auth)]
        return made

    def snapshot(self):
        kept = set(live_of(row for row in self.rows if row.revision <= self.compacted).values())
        rows = [row for row in self.rows if row.revision > self.compacted or row.kv in kept]
        marks = (b"finishedCompactRev", b"scheduledCompactRev") if self.compacted else ()
        buckets = {
            b"auth": [
                [b"authEnabled", bytes([self.auth.is_enabled])],
                [b"authRevision", self.auth.revision.to_bytes(8)],
            ],
            b"key": [[position(row.revision, row.sub) + b"t" * row.tombstone, row.kv] for row in rows],
            b"meta": [[each, position(self.compacted)] for each in marks],
        }
        file = io.BytesIO()
        write_buckets(file, ((name, iter(items)) for name, items in buckets.items()))
        return file.getvalue() + sha256(file.getvalue()).digest()


class Endpoint:
    """An address. Another store may take the place of the one behind it."""

    def __init__(self, store):
        self.store = store


class SimulatedSource:
    def __init__(self, scheduler, endpoint, *, has_user):
        self.scheduler = scheduler
        self.endpoint = endpoint
        self.has_user = has_user

    def _store(self):
        store = self.endpoint.store
        if not store.is_up:
            raise Unavailable("the store is down")
        if store.auth.is_enabled and not self.has_user:
            raise InvalidRequest("etcdserver: user name is empty")
        return store

    def call(self, method, request, _timeout_s=None):
        store = self._store()
        match request:
            case rpc.RangeRequest() if 0 < request.revision < store.compacted:
                raise Compacted("compacted")
            case rpc.RangeRequest():
                return rpc.RangeResponse(header={"cluster_id": store.cluster_id, "revision": store.revision})
            case rpc.StatusRequest():
                return rpc.StatusResponse(raftIndex=store.index)
            case rpc.MemberListRequest():
                return rpc.MemberListResponse(members=[{"peerURLs": ["http://a.invalid:2380"]}])
            case rpc.AuthStatusRequest():
                store.index += 1
                return rpc.AuthStatusResponse(authRevision=store.auth.revision, enabled=store.auth.is_enabled)
        raise NotSupported(method.verb)

    def stream(self, _method, request, *, last):
        store = self._store()
        if last:
            return _Stream(iter([rpc.SnapshotResponse(blob=store.snapshot())]))
        return _Stream(self._watch(store, request.create_request.start_revision))

    def _watch(self, store, revision):
        """Yield responses, some in fragments. An empty one stands for waiting, and blocks the actor for a while."""
        yield rpc.WatchResponse(header={"revision": store.revision}, created=True)
        while True:
            if not store.is_up or self.endpoint.store is not store:
                raise Unavailable("the connection is lost")
            if revision < store.compacted:
                yield rpc.WatchResponse(canceled=True, compact_revision=store.compacted)
                return
            rows = store.rows[bisect_left(store.rows, (revision,)) :]
            events = [
                Event(type=Event.DELETE, kv={"key": row.key, "mod_revision": row.revision})
                if row.tombstone
                else Event(kv=KeyValue.FromString(row.kv))
                for row in rows
            ]
            revision = rows[-1].revision + 1 if rows else revision
            if not events:
                self.scheduler.current.blocked_until_s = self.scheduler.now_s + 1.5
                yield rpc.WatchResponse()
            for first in range(0, len(events), 7):
                part, has_more = events[first : first + 7], first + 7 < len(events)
                yield rpc.WatchResponse(header={"revision": store.revision}, events=part, fragment=has_more)

    def close(self):
        pass


class _Stream:
    def __init__(self, responses):
        self._responses = responses
        self._is_closed = False

    def __iter__(self):
        while not self._is_closed and (response := next(self._responses, None)) is not None:
            yield response.SerializeToString()

    def close(self):
        self._is_closed = True
