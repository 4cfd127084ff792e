"""WatchActor: requests from listeners, frames to the right listener, and catching up in between."""

from __future__ import annotations

import pytest

from actcd.actors.messages.apply import ObserveChanges
from actcd.actors.messages.common import Barrier, Tick
from actcd.actors.messages.serve import WatchFrames
from actcd.actors.messages.watch import (
    FlushBatch,
    Restored,
    RevisionsApplied,
    StreamBlocked,
    StreamClosed,
    StreamDrained,
    WatchRequestReceived,
)
from actcd.actors.runtime.address import Delivery
from actcd.actors.watch import UNHANDLED_SLICES_MAX
from actcd.core.mvcc.watch.event import RevisionEvents
from actcd.core.mvcc.watch.streams import StreamId
from actcd.core.types import Term
from actcd.proto.rpc_pb2 import (
    WatchCancelRequest,
    WatchCreateRequest,
    WatchProgressRequest,
    WatchRequest,
    WatchResponse,
)
from tests.actors.watch_rig import ONE, PROGRESS_S, TWO, Watching
from tests.support.large_revisions import make_revisions_large


@pytest.fixture
def watching() -> Watching:
    made = Watching()
    made.begin()
    return made


def revisions(responses: list[WatchResponse]) -> list[int]:
    """Return the revisions of all events in *responses*."""
    return [event.kv.mod_revision for response in responses for event in response.events]


def test_it_observes_changes() -> None:
    """The first message has the current revision."""
    watching = Watching()
    assert ObserveChanges in [type(message) for message in watching.apply.messages]
    watching.tell(Tick(1.0))
    watching.begin()
    watching.create()
    [created] = watching.sent()
    assert (created.created, created.header.revision, created.header.raft_term) == (True, 1, 3)


def test_a_synced_watcher_gets_events_immediately(watching: Watching) -> None:
    """The listener gets one message, with the revision up to which the watcher has all events."""
    watching.create()
    watching.sent()
    watching.tell(watching.write(b"a", b"b"))
    [response] = watching.sent()
    assert (revisions([response]), response.header.revision) == ([2], 3)


def test_frames_of_one_batch_are_one_message_per_listener(watching: Watching) -> None:
    """A thousand watchers cause one message, not a thousand."""
    watching.create(ONE)
    watching.create(TWO)
    watching.create(StreamId(3), watching.other)
    watching.listener.take()
    watching.other.take()
    watching.tell(watching.write(b"a"))
    [message] = watching.listener.of(WatchFrames)
    assert sorted(frame.stream for frame in message.frames) == [ONE, TWO]
    assert len(watching.other.of(WatchFrames)) == 1


def test_a_late_watcher_catches_up_from_the_store(watching: Watching) -> None:
    """It gets all events in order, and then new ones."""
    watching.tell(watching.write(b"a", b"b", b"a"))
    watching.create(start_revision=1)
    assert revisions(watching.sent()) == [2, 4]
    watching.tell(watching.write(b"a"))
    assert revisions(watching.sent()) == [5]


def test_catching_up_does_not_delay_others(watching: Watching) -> None:
    """It reads the history in rounds, behind other messages, so a watcher far behind delays no other."""
    watching.create(TWO)
    watching.tell(watching.write(b"a"))
    watching.sent(stream=TWO)
    late = WatchRequest(create_request=WatchCreateRequest(key=b"a", start_revision=1)).SerializeToString()
    watching.actor.actor_ref.tell(WatchRequestReceived(watching.listener, ONE, late))
    watching.dispatcher.deliver_one()
    watching.actor.actor_ref.tell(watching.write(b"a"))
    watching.dispatcher.run()
    assert revisions(watching.sent()) == [2, 3]
    assert watching.dispatcher.crashes == []


def test_a_blocked_stream_gets_nothing_until_it_has_drained(watching: Watching) -> None:
    """It then gets all missed events from the store. A stalled client costs no memory."""
    watching.create()
    watching.sent()
    watching.tell(StreamBlocked(watching.listener, ONE), watching.write(b"a"), watching.write(b"a"))
    assert watching.sent() == []
    watching.tell(StreamDrained(watching.listener, ONE))
    assert revisions(watching.sent()) == [2, 3]


def test_a_closed_stream_is_forgotten(watching: Watching) -> None:
    """The number may have another meaning for the listener by then."""
    watching.create()
    watching.sent()
    watching.tell(StreamClosed(watching.listener, ONE), watching.write(b"a"), Tick(1e9))
    assert watching.listener.messages == []


def test_the_end_of_a_stream_without_requests_is_ignored(watching: Watching) -> None:
    """A client may open a stream and leave."""
    watching.tell(StreamClosed(watching.listener, ONE), StreamBlocked(watching.listener, ONE))
    watching.tell(StreamDrained(watching.listener, ONE))
    assert watching.dispatcher.crashes == []


def test_a_canceled_watcher_gets_a_response_and_no_more_events(watching: Watching) -> None:
    """As in etcd, an unknown id has no response."""
    watching.create()
    watching.sent()
    watching.request(WatchRequest(cancel_request=WatchCancelRequest(watch_id=9)))
    assert watching.sent() == []
    watching.request(WatchRequest(cancel_request=WatchCancelRequest(watch_id=0)))
    assert [response.canceled for response in watching.sent()] == [True]
    watching.tell(watching.write(b"a"))
    assert watching.sent() == []


def test_progress_is_reported_on_request(watching: Watching) -> None:
    """The response has the revision up to which all events were sent."""
    watching.create()
    watching.tell(watching.write(b"b"))
    watching.sent()
    watching.request(WatchRequest(progress_request=WatchProgressRequest()))
    [progress] = watching.sent()
    assert (progress.watch_id, progress.header.revision, list(progress.events)) == (-1, 2, [])


def test_an_idle_watcher_is_notified_of_progress(watching: Watching) -> None:
    """This happens about once per interval, up to a tenth later, so that streams are spread out."""
    watching.create(progress_notify=True)
    watching.sent()
    start_s = watching.dispatcher.clock.now_s
    told = []
    for intervals in (0.99, 1.1, 2.2, 3.3):
        watching.tell(Tick(start_s + intervals * PROGRESS_S))
        told.append([response.watch_id for response in watching.sent()])
    assert told == [[], [0], [0], [0]]


def test_a_request_of_an_unknown_kind_is_ignored(watching: Watching) -> None:
    """As in etcd, newer clients may send requests that are unknown here."""
    watching.tell(WatchRequestReceived(watching.listener, ONE, b""))
    watching.tell(WatchRequestReceived(watching.listener, ONE, b"\xfa\x01\x00"))
    assert watching.sent() == []
    watching.create()
    assert [response.created for response in watching.sent()] == [True]


def test_a_watcher_below_the_compaction_gets_the_compact_revision(watching: Watching) -> None:
    """The removed events cannot be sent."""
    watching.tell(watching.write(b"a", b"a", b"a"))
    watching.store.begin_compaction(3)
    watching.tell(RevisionsApplied((), watching.view(), Term(3)))
    watching.create(start_revision=2)
    created, canceled = watching.sent()
    assert created.created
    assert (canceled.canceled, canceled.compact_revision) == (True, 3)


def create_batched(watching, stream=ONE, **fields):
    request = WatchRequest(create_request=WatchCreateRequest(key=b"a", **fields)).SerializeToString()
    watching.tell(WatchRequestReceived(watching.listener, stream, request, is_batched=True))


def test_a_batched_stream_gets_changes_together_and_delays_no_other(watching):
    watching.tell(watching.write(b"a"))
    create_batched(watching)
    assert [each.created for each in watching.sent()] == [True]
    watching.tell(watching.timers.pop())
    watching.create(TWO, watching.other)
    for _ in range(3):
        watching.tell(watching.write(b"a"))
    assert revisions(watching.sent(watching.other, TWO)) == [3, 4, 5]
    assert revisions(watching.sent()) == [3], "the first change after a pause is not delayed"
    watching.tell(watching.timers.pop())
    assert [revisions([each]) for each in watching.sent()] == [[4, 5]]
    watching.tell(watching.timers.pop())
    assert not watching.timers


def test_a_batched_stream_misses_nothing_when_it_is_blocked_restored_or_reopened(watching):
    create_batched(watching)
    for message in (StreamBlocked, StreamDrained):
        watching.tell(watching.write(b"a"), watching.write(b"a"), message(watching.listener, ONE))
    watching.tell(watching.write(b"a"), Restored(watching.write(b"a").view, Term(3)))
    assert revisions(watching.sent()) == [2, 3, 4, 5, 6, 7]
    watching.tell(watching.write(b"a"), StreamClosed(watching.listener, ONE), watching.write(b"a"))
    create_batched(watching, TWO, start_revision=8)
    watching.tell(watching.write(b"a"), FlushBatch(Delivery(watching.other, "flushed")))
    assert revisions(watching.sent(stream=TWO)) == [8, 9, 10]
    assert watching.other.take() == ["flushed"]


def test_no_view_stays_open_after_a_large_deletion(watching, monkeypatch):
    """If it is the last write, the view would keep the deleted data on the disk for ever."""
    make_revisions_large(monkeypatch, events_count=1)
    store = watching.store
    watching.tell(watching.write(b"a", b"b", b"c"))
    watching.create(range_end=b"z")
    transaction = store.transaction()
    transaction.delete_range(b"a", b"z")
    revised, view = transaction.end(), watching.view()
    watching.tell(RevisionsApplied([RevisionEvents(revised.revision, revised.events.events(view))], view, Term(3)))
    assert (revisions(watching.sent()), store.backend.open_snapshots.count) == ([5, 5, 5], 0)


def test_a_watcher_that_reads_catches_up_in_large_messages_beside_stalled_streams(watching):
    for number in range(100, 148):
        watching.create(StreamId(number))
        watching.tell(StreamBlocked(watching.listener, StreamId(number)))
    watching.tell(watching.write(*[b"b" * 10_000] * 1000))
    watching.create(range_end=b"c", start_revision=1)
    responses = watching.sent()
    assert sum(len(each.events) for each in responses) == 1000
    assert len(responses) < 40


def test_catching_up_waits_for_a_busy_listener_while_synced_watchers_go_on(watching):
    """With a thread of its own, the listener reports a blocked stream only when the kernel lets it run."""
    watching.dispatcher.pause_after_each_step()
    watching.tell(watching.write(*[b"b" * 10_000] * 1000))
    watching.create(TWO, watching.other)
    watching.listener.is_busy = True
    watching.create(range_end=b"c", start_revision=1)
    barriers = watching.listener.of(Barrier)
    assert len(barriers) == UNHANDLED_SLICES_MAX
    assert len(watching.listener.take()) == 1 + 2 * UNHANDLED_SLICES_MAX  # the creation, and each slice's frames

    watching.tell(watching.write(b"a"))
    assert revisions(watching.sent(watching.other, TWO)) == [1002]
    assert watching.listener.take() == []

    watching.listener.is_busy = False
    watching.tell(StreamBlocked(watching.listener, ONE))
    for barrier in barriers:
        barrier.after.send()
    watching.dispatcher.run()
    assert watching.sent() == []
    watching.tell(StreamDrained(watching.listener, ONE))
    assert revisions(watching.sent())[-1] == 1002
