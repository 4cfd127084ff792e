"""A client of the proxy.  It sees only what a member could have sent, and is cancelled only where a member would."""

from collections import deque
from dataclasses import dataclass


@dataclass
class Watch:
    create: object
    revision_min: int
    """Every member had reached this revision at the time of the request."""
    is_compacted: bool
    """Whether every member had compacted its start revision then."""
    is_forbidden: bool
    next_revision: int = 0
    sent_revision: int = 0
    reads_history: bool = False
    """Whether it has started in the past or lost its member, since the last calm."""
    is_cancelling: bool = False
    is_notified: bool = False


class Client:
    def __init__(self, store, token):
        self.store, self.token = store, token
        self.creating = deque()
        self.watches = {}
        self.compacted_while_cancelling = set()
        self.progress_requests_count = 0
        self.progress_revision = 0

    def due(self, watch, last):
        events = self.store.events(watch.create, watch.next_revision, last)
        return [each for each in events if each.type not in watch.create.filters]

    def take(self, response):
        assert response.header.revision <= self.store.revision, "a revision of the future"
        if response.created:
            self._take_created(self.creating.popleft(), response)
        elif response.watch_id == -1:
            assert self.progress_requests_count, "progress without a request"
            self.progress_requests_count -= 1
            self.progress_revision = response.header.revision
            for watch in self.watches.values():
                self._take_progress(watch, response.header.revision)
        elif (
            response.canceled and not response.compact_revision and response.watch_id in self.compacted_while_cancelling
        ):
            self.compacted_while_cancelling.remove(response.watch_id)
        else:
            assert response.watch_id in self.watches, "a response for a cancelled watcher"
            watch = self.watches[response.watch_id]
            if response.canceled:
                self._take_canceled(self.watches.pop(response.watch_id), response)
            elif response.events:
                self._take_events(watch, response.events)
            else:
                assert watch.create.progress_notify, "an unwanted notification"
                self._take_progress(watch, response.header.revision)
                watch.is_notified = True

    def _take_created(self, watch, response):
        if response.canceled:
            assert self.store.refusal(self.token, watch.create.key), "a permitted watcher is rejected"
            return
        assert not watch.is_forbidden, "a forbidden watcher is created"
        assert response.header.revision >= watch.revision_min, "a watcher starts before its request"
        assert watch.create.watch_id in {0, response.watch_id}, "a wrong id"
        assert response.watch_id not in self.watches, "an id is used twice"
        watch.next_revision = watch.create.start_revision or response.header.revision + 1
        watch.reads_history = watch.next_revision <= response.header.revision
        self.watches[response.watch_id] = watch

    def _take_canceled(self, watch, response):
        compacted = response.compact_revision
        if not compacted:
            assert watch.is_cancelling, "a watcher is cancelled without a cause"
            return
        assert watch.next_revision < compacted <= self.store.compacted, "a watcher is cancelled that needs no history"
        lost = self.store.events(watch.create, watch.next_revision, compacted - 1)
        assert lost or watch.reads_history, "a quiet watcher is cancelled"
        if watch.is_cancelling:
            self.compacted_while_cancelling.add(response.watch_id)

    def _take_events(self, watch, events):
        last = events[-1].kv.mod_revision
        assert not watch.is_compacted, "events from a compacted revision on"
        assert [(it.type, it.kv) for it in events] == [(it.type, it.kv) for it in self.due(watch, last)], "wrong events"
        assert all(each.HasField("prev_kv") == watch.create.prev_kv for each in events), "wrong previous values"
        watch.next_revision, watch.sent_revision = last + 1, last

    def _take_progress(self, watch, revision):
        assert not self.due(watch, revision), "progress overtakes events"
        assert revision >= max(watch.sent_revision, watch.create.start_revision), "progress leads back"
        watch.next_revision = max(watch.next_revision, revision + 1)
