"""WatchHub: progress promises that all events up to its revision were sent."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain, count

import pytest

from actcd.core.mvcc.watch.budget import HELD_PER_WATCHER_MAX
from actcd.core.mvcc.watch.streams import StreamId, WatchCreate
from tests.support.fake_watch_history import packed
from tests.unit.core.mvcc.watch.watching import ONE, TWO, Watching, keys, read


def test_progress_of_a_new_watcher_is_reported_immediately() -> None:
    """Kubernetes reads from its cache only after this response, so watchers without events must send it, too."""
    watching = Watching()
    watching.put(b"other")
    watching.create(WatchCreate(b"k"))
    [response] = watching.progress()
    assert (response.watch_id, response.header.revision, len(response.events)) == (-1, 2, 0)
    assert not response.created
    assert not response.canceled


def test_progress_is_silent_unless_every_watcher_is_synced() -> None:
    """A response would claim that all events up to its revision were sent."""
    watching = Watching()
    watching.put(b"k")
    watching.create(WatchCreate(b"other"))
    watching.create(WatchCreate(b"k", start_revision=1))
    assert watching.progress() == []
    watching.catch_up()
    assert watching.put(b"unwatched") == [], "as in etcd, the request was dropped"
    assert [response.watch_id for response in watching.progress()] == [-1]


def test_progress_is_silent_without_watchers_or_before_a_future_start() -> None:
    watching = Watching()
    assert watching.progress() == []
    watching.create(WatchCreate(b"k", start_revision=9))
    assert watching.progress() == []


def test_progress_of_a_blocked_stream_is_silent() -> None:
    """The missed events must be sent first."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.hub.blocked(ONE)
    watching.put(b"k")
    assert watching.progress() == []


def test_progress_waits_for_notifications_in_flight() -> None:
    """The store may have applied entries that the hub has not received yet.

    An earlier response would overtake their events.
    """
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    revised = watching.store.change((b"k", b"v"))
    assert watching.progress() == []
    event, progress = read(watching.hub.notify([revised]))
    assert keys(event) == [b"k"]
    assert (progress.watch_id, progress.header.revision) == (-1, 2)
    assert len(watching.put(b"k")) == 1


def test_a_stream_closed_while_its_progress_waits() -> None:
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    revised = watching.store.change((b"k", b"v"))
    watching.progress()
    watching.hub.close_stream(ONE)
    assert watching.hub.notify([revised]) == []


def test_progress_notify_is_never_older_than_the_created_response() -> None:
    """A watcher that was created ahead of the notifications reports no progress before they reach it."""
    watching = Watching()
    revised = watching.store.change((b"other", b"v"))
    watching.create(WatchCreate(b"k", progress_notify=True))
    assert watching.hub.tick(10) == []
    watching.hub.notify([revised])
    assert [response.header.revision for response in read(watching.hub.tick(20))] == [2]


def test_progress_notify_waits_for_the_start_revision() -> None:
    """Before that revision, the watcher has not begun, even if the next revision is its first."""
    watching = Watching()
    watching.create(WatchCreate(b"k", start_revision=2, progress_notify=True))
    assert watching.hub.tick(10) == []
    watching.put(b"other")
    assert [response.header.revision for response in read(watching.hub.tick(20))] == [2]


def test_progress_notify_is_sent_only_to_idle_watchers() -> None:
    """An interval without a message causes one. An event makes it unnecessary."""
    watching = Watching()
    watching.create(WatchCreate(b"a", progress_notify=True))
    watching.create(WatchCreate(b"b", progress_notify=True))
    watching.create(WatchCreate(b"c"))
    watching.put(b"a")
    assert watching.hub.tick(9.9) == []
    [progress] = read(watching.hub.tick(10))
    assert (progress.watch_id, progress.header.revision, len(progress.events)) == (1, 2, 0)
    assert watching.hub.tick(19) == []
    assert [response.watch_id for response in read(watching.hub.tick(20))] == [0, 1]


def test_progress_notify_is_only_for_synced_watchers() -> None:
    """Neither an unsynced watcher nor one before its start may report a revision."""
    watching = Watching()
    watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=1, progress_notify=True))
    watching.create(WatchCreate(b"k", start_revision=9, progress_notify=True))
    assert watching.hub.tick(10) == []
    watching.catch_up()
    assert watching.hub.tick(20) == [], "the replay was a message"
    assert [response.watch_id for response in read(watching.hub.tick(30))] == [0]


def test_each_stream_has_its_own_interval_and_a_blocked_one_gets_no_progress():
    watching, late = Watching(), StreamId(3)
    watching.hub.open_stream(late, now_s=5, progress_interval_s=10)
    for stream in (ONE, TWO, late):
        watching.create(WatchCreate(b"k", progress_notify=True), stream)
    watching.hub.blocked(ONE)
    assert [[frame.stream for frame in watching.hub.tick(now_s)] for now_s in (10, 15)] == [[TWO], [late]]


def test_all_waiting_requests_are_answered():
    watching = Watching()
    revised = change(watching)
    for stream in (ONE, TWO):
        watching.create(WatchCreate(b"other"), stream)
        assert watching.progress(stream) == []
    assert watching.hub.notify([]) == []
    assert [frame.stream for frame in watching.hub.notify([revised])] == [ONE, TWO]


def change(watching):
    return watching.store.change((b"k", b"1"), (b"k2", b"2"))


def starts_at_the_last_revision(watching, create):
    watching.hub.notify([change(watching)])
    yield create(start_revision=2)


def reads_the_history_in_two_rounds(watching, create):
    watching.hub.notify([change(watching), change(watching)])
    yield create(start_revision=2)
    yield watching.hub.catch_up(watching.store.history(revisions_a_read_max=1), watchers_max=10)


def reads_a_large_revision(watching, create):
    watching.hub.notify([change(watching)])
    yield create(start_revision=2)
    yield watching.hub.catch_up(replace(watching.history(), large=frozenset({2})), watchers_max=10)


def receives_a_large_revision(watching, create):
    yield create()
    revised = change(watching)
    yield []
    yield watching.hub.notify([packed(revised)])


def awaits_two_notifications(watching, create):
    yield create()
    first, second = change(watching), change(watching)
    yield []
    yield watching.hub.notify([first])
    yield watching.hub.notify([second])


def is_blocked(watching, create, revisions_count=1):
    yield create()
    watching.hub.blocked(ONE)
    for _ in range(revisions_count):
        revised = change(watching)
        yield []
        yield watching.hub.notify([revised])
    yield watching.hub.drained(ONE)


def was_blocked_for_too_long(watching, create):
    yield from is_blocked(watching, create, HELD_PER_WATCHER_MAX + 1)


def skips_to_a_snapshot(watching, create):
    yield create()
    watching.hub.restored(change(watching).revision)
    yield []


@pytest.mark.parametrize(
    "delay",
    [
        starts_at_the_last_revision,
        reads_the_history_in_two_rounds,
        reads_a_large_revision,
        receives_a_large_revision,
        awaits_two_notifications,
        is_blocked,
        was_blocked_for_too_long,
        skips_to_a_snapshot,
    ],
)
@pytest.mark.parametrize("is_requested", [True, False], ids=["requested", "periodic"])
def test_progress_never_overtakes_the_events_of_a_delayed_watcher(delay, is_requested):
    """A client resumes after the revision of a progress, so it would lose those events.

    Progress is due after each step of the *delay*. The stream's other watcher is always up to date.
    """
    watching, responses, times_s = Watching(), [], count(10, 10)
    watching.create(WatchCreate(b"other"))

    def create(**options):
        request = WatchCreate(b"k", b"l", progress_notify=not is_requested, **options)
        return watching.hub.create(ONE, request, watching.history())

    def catch_up():
        while watching.hub.unsynced_count:
            yield watching.hub.catch_up(watching.history(), watchers_max=10)

    for frames in chain(delay(watching, create), catch_up(), [[]]):
        responses += read(frames)
        responses += watching.progress() if is_requested else read(watching.hub.tick(next(times_s)))

    events_count = progress_revision = 0
    for response in responses:
        events_count += len(response.events)
        if not response.events and not response.created:
            progress_revision = response.header.revision
            assert events_count == 2 * (progress_revision - 1)  # two for each revision after the first
    assert progress_revision == watching.store.revision
