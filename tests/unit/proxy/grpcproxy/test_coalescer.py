"""Many clients' watchers share few watchers of a member: requests sent upstream, and each client's responses."""

from __future__ import annotations

from typing import Any

from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse
from actcd.proxy.grpcproxy.watch.broadcasts import WatchBroadcasts, coalesced
from actcd.proxy.grpcproxy.watch.watcher import FRAGMENT_BYTES, Watcher

PUT, DELETE = Event.PUT, Event.DELETE


class Play:
    """A coalescer with its member and its clients."""

    def __init__(self, prefix: bytes = b"", revision: int = 10) -> None:
        self.coalescer = WatchBroadcasts(prefix)
        self.revision = revision
        self.streams = 0
        self.coalescer.connected()

    def watch(self, start: int = 0, key: bytes = b"k", end: bytes = b"", **options: Any) -> Watcher:
        """Add a watcher on a stream of its own."""
        self.streams += 1
        request = WatchCreateRequest(key=key, range_end=end, **options)
        watcher = Watcher(self.streams, 0, request, start, self.revision + 1)
        self.coalescer.add(watcher)
        return watcher

    def sent(self) -> list[Any]:
        """Return the requests sent upstream since the last call."""
        requests, self.coalescer.requests = self.coalescer.requests, []
        parsed = [WatchRequest.FromString(each) for each in requests]
        return [getattr(each, str(each.WhichOneof("request_union"))) for each in parsed]

    def told(self) -> list[tuple[int, WatchResponse]]:
        """Return the responses sent to clients since the last call."""
        frames, self.coalescer.frames = self.coalescer.frames, []
        return [(stream, WatchResponse.FromString(frame)) for stream, frame in frames]

    def answer(self, watch_id: int, *events: Event, **fields: Any) -> None:
        """Send a response of the member."""
        header = ResponseHeader(cluster_id=1, revision=self.revision)
        response = WatchResponse(header=header, watch_id=watch_id, events=events, **fields)
        self.coalescer.receive(response.SerializeToString())

    def put(self, watch_id: int, revision: int, key: bytes = b"k") -> None:
        """Send a put event of the member."""
        self.revision = max(self.revision, revision)
        self.answer(watch_id, event(revision, key))


def event(revision: int, key: bytes = b"k", kind: Event.EventType = PUT, size: int = 1) -> Event:
    """Return an event with a previous value."""
    pair = KeyValue(key=key, mod_revision=revision, value=bytes(size))
    return Event(type=kind, kv=pair, prev_kv=KeyValue(key=key, mod_revision=1))


def revisions(told: list[tuple[int, WatchResponse]]) -> list[tuple[int, list[int]]]:
    """Return for each message its stream and the revisions of its events."""
    return [(stream, [each.kv.mod_revision for each in answer.events]) for stream, answer in told]


def test_equal_ranges_share_one_watcher() -> None:
    """This is what the proxy is for: a thousand clients cost a member one watcher."""
    play = Play()
    play.watch()
    play.watch()
    (create,) = play.sent()
    assert (create.key, create.start_revision, create.prev_kv, create.progress_notify) == (b"k", 11, True, True)
    play.answer(create.watch_id, created=True)
    assert [(stream, told.created, told.header.revision) for stream, told in play.told()] == [
        (1, True, 10),
        (2, True, 10),
    ]
    play.watch()
    assert play.sent() == []
    assert [(stream, told.created) for stream, told in play.told()] == [(3, True)]
    play.put(create.watch_id, 11)
    assert revisions(play.told()) == [(1, [11]), (2, [11]), (3, [11])]
    assert (play.coalescer.events_saved, coalesced([play.coalescer])) == (2, 2)


def test_options_are_each_clients_own() -> None:
    """Upstream watchers request everything.

    The proxy applies filters, previous values and progress notices per client.
    """
    play = Play()
    play.watch(prev_kv=True)
    play.watch(filters=[WatchCreateRequest.NOPUT])
    play.watch(progress_notify=True)
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.told()
    play.answer(create.watch_id, event(11), event(12, kind=DELETE))
    told = dict(play.told())
    assert [each.HasField("prev_kv") for each in told[1].events] == [True, True]
    assert [each.type for each in told[2].events] == [DELETE]
    assert [each.HasField("prev_kv") for each in told[3].events] == [False, False]
    play.revision = 20
    play.answer(create.watch_id)
    assert [(stream, told.header.revision) for stream, told in play.told()] == [(3, 20)]


def test_a_watcher_of_past_revisions_is_shared_after_it_has_caught_up() -> None:
    """Until then it has its own upstream watcher, so its history delays no other client. Each gets every event once."""
    play = Play()
    play.watch()
    (now,) = play.sent()
    play.answer(now.watch_id, created=True)
    play.watch(start=3)
    (past,) = play.sent()
    assert past.start_revision == 3
    play.answer(past.watch_id, created=True)
    play.told()
    play.answer(past.watch_id, event(3), event(9))
    assert revisions(play.told()) == [(2, [3, 9])]
    assert play.sent() == [], "still behind"
    play.put(now.watch_id, 11)
    play.put(past.watch_id, 11)
    assert revisions(play.told()) == [(1, [11]), (2, [11])]
    (cancel,) = play.sent()
    assert cancel.watch_id == past.watch_id
    play.put(now.watch_id, 12)
    assert revisions(play.told()) == [(1, [12]), (2, [12])]


def test_a_watcher_that_joins_a_slower_one_gets_no_event_twice() -> None:
    """The watcher of the past may receive an event first, and then the shared one repeats it."""
    play = Play()
    play.watch()
    play.watch(start=3)
    now, past = play.sent()
    play.answer(now.watch_id, created=True)
    play.answer(past.watch_id, created=True)
    play.put(now.watch_id, 11)
    play.put(past.watch_id, 11)
    play.put(past.watch_id, 12)
    play.put(now.watch_id, 12)
    assert [each for each in revisions(play.told()) if each[1]] == [(1, [11]), (2, [11]), (1, [12]), (2, [12])]


def test_a_watcher_of_new_events_does_not_wait_for_history() -> None:
    """A shared watcher that reads a long history would delay it, so it gets another one."""
    play = Play()
    play.watch(start=2)
    (past,) = play.sent()
    play.answer(past.watch_id, created=True)
    play.watch()
    (now,) = play.sent()
    assert (past.start_revision, now.start_revision) == (2, 11)


def test_watchers_continue_on_another_member() -> None:
    """Clients see no second creation, no repeated event and no gap."""
    play = Play()
    play.watch()
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.put(create.watch_id, 12)
    play.told()
    play.coalescer.lost()
    play.watch(key=b"other")
    assert play.sent() == []
    play.coalescer.connected()
    again, other = play.sent()
    assert (again.start_revision, other.key) == (13, b"other")
    play.answer(again.watch_id, created=True)
    assert play.told() == []
    play.answer(create.watch_id + 100, event(13))  # of an unknown watcher
    play.answer(again.watch_id, event(13))
    assert revisions(play.told()) == [(1, [13])]


def test_compaction_cancels_only_watchers_that_need_the_lost_history() -> None:
    """A shared watcher may be behind some of its clients."""
    play = Play()
    play.watch()
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    ahead = play.watch(start=30)
    play.told()
    play.answer(create.watch_id, canceled=True, compact_revision=20, cancel_reason="gone")
    ((stream, told),) = play.told()
    assert (stream, told.canceled, told.compact_revision, told.cancel_reason) == (1, True, 20, "gone")
    (again,) = play.sent()
    assert (again.start_revision, ahead.broadcast is not None) == (30, True)


def test_a_rejected_creation_is_reported_to_its_own_client() -> None:
    """The response then has no watch id, so responses are matched to creations by their order."""
    play = Play()
    play.watch(key=b"a")
    play.watch(key=b"b")
    play.answer(-1, created=True, canceled=True, cancel_reason="no")
    told = [(stream, each.created, each.canceled, each.cancel_reason) for stream, each in play.told()]
    assert told == [(1, True, False, ""), (1, False, True, "no")]
    play.answer(2, created=True)
    assert [(stream, each.created) for stream, each in play.told()] == [(2, True)]


def test_the_last_client_cancels_the_upstream_watcher() -> None:
    """Otherwise a member would keep a watcher without clients.

    One cancelled before its creation does not shift the others.
    """
    play = Play()
    first, second = play.watch(key=b"a"), play.watch(key=b"a")
    play.coalescer.remove(first)
    play.watch(key=b"b")
    assert [each.key for each in play.sent()] == [b"a", b"b"]
    play.coalescer.remove(second)
    (cancel,) = play.sent()
    assert cancel.watch_id == 1
    play.answer(1, created=True)
    play.answer(2, created=True)
    assert [(stream, each.created) for stream, each in play.told()] == [(3, True)]
    assert (play.coalescer.watcher_count, play.coalescer.broadcast_count) == (1, 1)


def test_a_slow_client_catches_up_from_history() -> None:
    """While it does not read, it leaves the shared watcher, and returns at its old position.

    It misses and delays nothing.
    """
    play = Play()
    slow = play.watch()
    play.watch()
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.told()
    play.coalescer.remove(slow)
    play.put(create.watch_id, 11)
    assert revisions(play.told()) == [(2, [11])]
    play.coalescer.add(slow)
    (again,) = play.sent()
    assert again.start_revision == 11
    play.answer(again.watch_id, created=True)
    play.answer(again.watch_id, event(11))
    assert revisions(play.told()) == [(1, [11])]


def test_progress_is_reported_only_with_all_watchers_created() -> None:
    """A progress notice promises that no event up to its revision is missing. That needs a created watcher."""
    play = Play()
    play.watch(key=b"a")
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.watch(key=b"b")
    play.told()
    play.coalescer.want_progress(1)
    play.coalescer.want_progress(2)
    play.answer(-1)
    assert [(stream, each.watch_id, each.header.revision) for stream, each in play.told()] == [(1, -1, 10)]


def test_large_answers_come_in_pieces_where_that_is_allowed() -> None:
    """A client that asks for fragments limits the size of its messages. The others get whole ones."""
    play = Play()
    play.watch(fragment=True)
    play.watch()
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.told()
    play.answer(create.watch_id, *(event(11, size=FRAGMENT_BYTES // 3) for _ in range(4)))
    told = play.told()
    assert [(stream, len(each.events), each.fragment) for stream, each in told] == [
        (1, 2, True),
        (1, 2, False),
        (2, 4, False),
    ]
    assert all(each.ByteSize() < FRAGMENT_BYTES + 100 for stream, each in told if stream == 1)


def test_keys_leave_the_namespace() -> None:
    """This holds for events and for their previous values."""
    play = Play(prefix=b"ns/")
    play.watch(key=b"ns/k", prev_kv=True)
    (create,) = play.sent()
    play.answer(create.watch_id, created=True)
    play.told()
    play.answer(create.watch_id, event(11, b"ns/k"))
    ((_, told),) = play.told()
    assert (told.events[0].kv.key, told.events[0].prev_kv.key) == (b"k", b"k")
