"""A model of the members' side of watch streams, with the delays and reorderings that etcd has."""

from collections import deque
from dataclasses import dataclass, field

from actcd.proto.kv_pb2 import Event
from actcd.proto.rpc_pb2 import WatchResponse

OLD_VERSIONS = ("3.4.23", "3.5.1")
"""These answer progress requests before pending events."""
SECRET = b"secret"
"""No client may read this key."""


@dataclass
class Store:
    cluster_id: int = 1
    log: list = field(default_factory=lambda: [[], []])
    """The events of each revision."""
    compacted: int = 0
    expired_tokens: set = field(default_factory=set)

    @property
    def revision(self):
        return len(self.log) - 1

    def write(self, keys, kind):
        kvs = [{"key": key, "mod_revision": len(self.log)} for key in keys]
        self.log.append([Event(type=kind, kv=kv, prev_kv={"key": kv["key"]}) for kv in kvs])

    def events(self, create, first, last):
        """Return the events in the range of *create*, from revision *first* to *last*."""
        end = create.range_end or create.key + b"\0"
        return [each for events in self.log[first : last + 1] for each in events if create.key <= each.kv.key < end]

    def refusal(self, token, key):
        if token in self.expired_tokens:
            return "etcdserver: invalid auth token"
        return "etcdserver: permission denied" if key == SECRET else ""


@dataclass
class Member:
    version: str
    revision: int = 1
    compacted: int = 0


@dataclass
class MemberWatcher:
    create: object
    next_revision: int
    is_synced: bool


class MemberStream:
    """Confirmations have another queue than events and progress, so either kind can overtake the other."""

    def __init__(self, store, member, token):
        self.store, self.member, self.token = store, member, token
        self.requests, self.controls, self.responses = deque(), deque(), deque()
        self.watchers = {}
        self.is_reading = True

    def _response(self, **fields):
        return WatchResponse(header={"cluster_id": self.store.cluster_id, "revision": self.member.revision}, **fields)

    def handle_request(self):
        request = self.requests.popleft()
        if not self.is_reading:
            return
        if request.HasField("create_request"):
            self._create(request.create_request)
        elif request.HasField("cancel_request"):
            if self.watchers.pop(watch_id := request.cancel_request.watch_id, None):
                self.controls.append(self._response(watch_id=watch_id, canceled=True))
        elif self.member.version in OLD_VERSIONS:
            self.controls.append(self._response(watch_id=-1))
        elif self.watchers and all(map(self._has_progress, self.watchers.values())):
            self.responses.append(self._response(watch_id=-1))

    def _create(self, create):
        if reason := self.store.refusal(self.token, create.key):
            self.controls.append(self._response(watch_id=-1, created=True, canceled=True, cancel_reason=reason))
            self.is_reading = not self.member.version.startswith("3.4")
        else:
            first = create.start_revision or self.member.revision + 1
            self.watchers[create.watch_id] = MemberWatcher(create, first, first > self.member.revision)
            self.controls.append(self._response(watch_id=create.watch_id, created=True))

    def _has_progress(self, watcher):
        return watcher.is_synced and watcher.create.start_revision <= self.member.revision

    def notify(self):
        self.responses += [self._response(watch_id=at) for at, it in self.watchers.items() if self._has_progress(it)]

    def publish(self):
        """Send the newly applied revisions."""
        for watcher in self.watchers.values():
            if watcher.is_synced:
                self._send(watcher, self.member.revision)

    def catch_up(self, watcher):
        """Send up to three revisions of the history."""
        if watcher.next_revision < self.member.compacted:
            watch_id = watcher.create.watch_id
            del self.watchers[watch_id]
            self.responses.append(
                self._response(watch_id=watch_id, canceled=True, compact_revision=self.member.compacted)
            )
            self.responses[-1].header.revision = 0
            return
        due = self.store.events(watcher.create, watcher.next_revision, self.member.revision)
        later = sorted({each.kv.mod_revision for each in due})[3:]
        self._send(watcher, later[0] - 1 if later else self.member.revision)
        watcher.is_synced = not later

    def _send(self, watcher, last):
        if events := self.store.events(watcher.create, watcher.next_revision, last):
            self.responses.append(self._response(watch_id=watcher.create.watch_id, events=events))
        watcher.next_revision = max(watcher.next_revision, last + 1)

    def ready_queues(self):
        """Return the queues that may send now.  No response of a watcher overtakes its own confirmation."""
        unconfirmed = {each.watch_id for each in self.controls if each.created and not each.canceled}
        is_held = self.responses and self.responses[0].watch_id in unconfirmed
        return [each for each in (self.controls, () if is_held else self.responses) if each]
