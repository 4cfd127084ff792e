"""WatchHub: every rule of the watch API, and every watch bug that etcd's users have met."""

from __future__ import annotations

from random import Random

import pytest

from actcd.core.mvcc.watch.budget import HELD_PER_WATCHER_MAX
from actcd.core.mvcc.watch.hub import DUPLICATE_ID, RANGE_IS_EMPTY
from actcd.core.mvcc.watch.replay import MESSAGE_BYTES_MAX
from actcd.core.mvcc.watch.streams import FILTER_NO_DELETE, FILTER_NO_PUT, WatchCreate
from actcd.proto import kv_pb2
from tests.support.fake_watch_history import packed
from tests.unit.core.mvcc.watch.watching import ONE, TWO, Watching, keys, read

PUT, DELETE = kv_pb2.Event.PUT, kv_pb2.Event.DELETE


def test_created_has_id_and_current_revision() -> None:
    """The header shows the client where its watcher starts."""
    watching = Watching()
    watching.put(b"x")
    response = watching.create(WatchCreate(b"k"))
    assert response.created
    assert not response.canceled
    assert (response.watch_id, response.header.revision, response.header.member_id) == (0, 2, 4)


def test_ids_are_counted_from_zero_past_the_chosen_ones() -> None:
    """The ids of a stream never collide, whether the client or the server chooses them. The server uses none twice."""
    watching = Watching()
    ids = [watching.create(WatchCreate(b"k", watch_id=chosen)).watch_id for chosen in (0, 2, 0, 0, 77)]
    assert ids == [0, 2, 1, 3, 77]
    watching.hub.cancel(ONE, 3)
    assert watching.create(WatchCreate(b"k")).watch_id == 4
    assert watching.create(WatchCreate(b"k"), TWO).watch_id == 0


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        (WatchCreate(b"b", b"b"), RANGE_IS_EMPTY),
        (WatchCreate(b"b", b"a"), RANGE_IS_EMPTY),
        (WatchCreate(b"b", watch_id=5), DUPLICATE_ID),
        (WatchCreate(b"b", start_revision=-1), "etcdserver: mvcc: required revision has been compacted"),
    ],
)
def test_rejected_creates_end_immediately(request_: WatchCreate, reason: str) -> None:
    """Clients wait for ``created`` and read the reason from ``canceled``. A single response with id -1 has both."""
    watching = Watching()
    watching.create(WatchCreate(b"a", watch_id=5))
    response = watching.create(request_)
    assert (response.created, response.canceled, response.watch_id) == (True, True, -1)
    assert (response.cancel_reason, response.compact_revision) == (reason, 0)
    assert watching.hub.synced_count == 1


def test_a_missing_permission_rejects_one_watcher_only() -> None:
    """The stream stays open for its other watchers."""
    watching = Watching()
    reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    [response] = read(watching.hub.refuse(ONE, reason))
    assert (response.created, response.canceled, response.watch_id) == (True, True, -1)
    assert response.cancel_reason == reason
    watching.create(WatchCreate(b"k"))
    assert len(watching.put(b"k")) == 1


@pytest.mark.parametrize(
    ("key", "range_end", "seen"),
    [
        (b"b", b"", [b"b"]),
        (b"b", b"c", [b"b", b"ba"]),
        (b"b", b"\x00", [b"b", b"ba", b"c"]),
        (b"", b"\x00", [b"\x00", b"a", b"b", b"ba", b"c"]),
        (b"", b"", [b"\x00"]),
    ],
)
def test_ranges(key: bytes, range_end: bytes, seen: list[bytes]) -> None:
    """A range is one key, an interval, or open-ended.

    An empty key means the first possible key. Live and replay are equal.
    """
    watching = Watching()
    watching.create(WatchCreate(key, range_end))
    live = [keys(response)[0] for name in (b"\x00", b"a", b"b", b"ba", b"c") for response in watching.put(name)]
    assert live == seen
    watching.create(WatchCreate(key, range_end, start_revision=1))
    [replay] = watching.catch_up()
    assert keys(replay) == seen


def test_a_batch_of_revisions_is_one_message_with_the_last_revision() -> None:
    """Clients resume from header.revision. Many small messages would overload slow clients."""
    watching = Watching()
    watching.create(WatchCreate(b"a", b"z"))
    batch = [watching.store.change((b"k", b"1"), (b"l", b"1")), watching.store.change((b"k", b"2"))]
    [response] = read(watching.hub.notify(batch))
    assert (response.header.revision, keys(response)) == (3, [b"k", b"l", b"k"])


@pytest.mark.parametrize("live", [True, False])
def test_large_revisions_have_their_own_messages(live: bool) -> None:
    """Clients reject messages above 4 MiB. A revision is never split, and the header does not promise a later one."""
    watching = Watching()
    if live:
        watching.create(WatchCreate(b"a", b"z"))
    half = bytes(MESSAGE_BYTES_MAX // 2)
    changes = [[(b"k", half), (b"l", half), (b"m", half)], [(b"n", b"")], [(b"o", half)], [(b"p", half)]]
    batch = [watching.store.change(*change) for change in changes]
    if live:
        responses = read(watching.hub.notify(batch))
    else:
        watching.hub.notify(batch)
        watching.create(WatchCreate(b"a", b"z", start_revision=1))
        responses = watching.catch_up()
    seen = [(response.header.revision, keys(response)) for response in responses]
    assert seen == [(2, [b"k", b"l", b"m"]), (4, [b"n", b"o"]), (5, [b"p"])]


def test_a_watcher_that_begins_within_a_batch_gets_its_part() -> None:
    """Its first revision is later than the first one of the batch."""
    watching = Watching()
    watching.create(WatchCreate(b"a", b"z", start_revision=3))
    watching.create(WatchCreate(b"a", b"z"))
    batch = [watching.store.change((key, b"1")) for key in (b"k", b"l", b"m")]
    late, whole = sorted(read(watching.hub.notify(batch)), key=lambda response: response.watch_id)
    assert (late.header.revision, keys(late)) == (4, [b"l", b"m"])
    assert (whole.header.revision, keys(whole)) == (4, [b"k", b"l", b"m"])


def test_events_of_puts_and_deletes() -> None:
    """A delete has only the key and its revision."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    [put] = watching.put(b"k", b"v")
    [delete] = watching.change((b"k", None))
    assert (put.events[0].type, put.events[0].kv.value, put.events[0].kv.version) == (PUT, b"v", 1)
    assert (delete.events[0].type, delete.events[0].kv.key, delete.events[0].kv.mod_revision) == (DELETE, b"k", 3)


@pytest.mark.parametrize(
    ("filters", "types"),
    [
        ((), [[PUT], [DELETE]]),
        ((FILTER_NO_PUT,), [[DELETE]]),
        ((FILTER_NO_DELETE,), [[PUT]]),
        ((FILTER_NO_PUT, FILTER_NO_DELETE), []),
        ((FILTER_NO_PUT, FILTER_NO_PUT), [[DELETE]]),
        ((99,), [[PUT], [DELETE]]),
    ],
)
def test_filters(filters: tuple[int, ...], types: list[list[int]]) -> None:
    """Filtered events leave no empty message. An unknown filter of a newer client has no effect."""
    watching = Watching()
    watching.create(WatchCreate(b"k", filters=filters))
    live = watching.put(b"k") + watching.change((b"k", None))
    assert [[event.type for event in response.events] for response in live] == types
    watching.create(WatchCreate(b"k", filters=filters, start_revision=1))
    replayed = [event.type for response in watching.catch_up() for event in response.events]
    assert replayed == [type_ for message in types for type_ in message]


def test_previous_values_only_on_request() -> None:
    """The same event is sent in both forms."""
    watching = Watching()
    watching.put(b"k", b"old")
    watching.create(WatchCreate(b"k", prev_kv=True))
    watching.create(WatchCreate(b"k"))
    responses = {response.watch_id: response for response in watching.put(b"k", b"new")}
    assert responses[0].events[0].prev_kv.value == b"old"
    assert not responses[1].events[0].HasField("prev_kv")


def test_history_is_asked_for_previous_values_only_if_needed() -> None:
    """They cost the store a second read per event."""
    watching = Watching()
    watching.put(b"k", b"old")
    watching.put(b"k", b"new")
    watching.create(WatchCreate(b"k", start_revision=3))
    history = watching.history()
    watching.hub.catch_up(history, watchers_max=10)
    assert [want_prev for _, _, want_prev in history.reads] == [False]
    watching.create(WatchCreate(b"k", start_revision=3, prev_kv=True))
    [response] = watching.catch_up()
    assert response.events[0].prev_kv.value == b"old"


def test_replay_then_live() -> None:
    """A resumed watcher gets all missed events in one message with the current revision, then each new event."""
    watching = Watching()
    for value in (b"1", b"2", b"3"):
        watching.put(b"k", value)
    watching.put(b"other")
    watching.create(WatchCreate(b"k", start_revision=3))
    assert watching.hub.unsynced_count == 1
    [replay] = watching.catch_up()
    assert [event.kv.value for event in replay.events] == [b"2", b"3"]
    assert replay.header.revision == 5
    assert (watching.hub.unsynced_count, watching.hub.synced_count) == (0, 1)
    [live] = watching.put(b"k", b"4")
    assert [event.kv.value for event in live.events] == [b"4"]


def test_replay_is_split_after_a_thousand_revisions() -> None:
    """A round of catching up is bounded, however long the history is. Resuming after its header skips no event."""
    watching = Watching()
    for _ in range(1500):
        watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=1))
    first, second = watching.catch_up() + watching.catch_up()
    assert (len(first.events), len(second.events)) == (1000, 500)
    assert (first.header.revision, second.header.revision) == (1001, 1501)
    assert watching.hub.unsynced_count == 0


def test_writes_during_a_long_replay_are_neither_lost_nor_doubled() -> None:
    """During the replay, the watcher is not in the live set. Concurrent writes reach it through the history."""
    watching = Watching()
    for _ in range(1500):
        watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=2))
    responses = watching.catch_up() + watching.put(b"k") + watching.catch_up() + watching.put(b"k")
    revisions = [event.kv.mod_revision for response in responses for event in response.events]
    assert revisions == list(range(2, 1504))


def test_watchers_at_one_position_share_a_read() -> None:
    """If a thousand clients reconnect at once, the same history must not be read a thousand times."""
    watching = Watching()
    for _ in range(3):
        watching.put(b"k")
    for _ in range(100):
        watching.create(WatchCreate(b"k", start_revision=2))
    watching.create(WatchCreate(b"k", start_revision=4))
    history = watching.history()
    responses = read(watching.hub.catch_up(history, watchers_max=512))
    assert len(history.reads) == 1
    assert sorted(len(response.events) for response in responses) == [1] + [3] * 100


def test_a_round_serves_a_bounded_number_of_watchers_in_turn() -> None:
    """No stream starves: watchers that were not served in this round are first in the next."""
    watching = Watching()
    watching.put(b"k")
    for _ in range(5):
        watching.create(WatchCreate(b"k", start_revision=2))
    served = [
        [response.watch_id for response in read(watching.hub.catch_up(watching.history(), watchers_max=2))]
        for _ in range(3)
    ]
    assert served == [[0, 1], [2, 3], [4]]


def test_far_apart_watchers_take_turns() -> None:
    """A watcher near the end is not delayed by one that has to read the whole history."""
    watching = Watching()
    for _ in range(4000):
        watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=2))
    watching.create(WatchCreate(b"k", start_revision=3999))
    served = [response.watch_id for _ in range(2) for response in watching.catch_up()]
    assert served == [0, 1]


def test_a_history_that_skips_revisions_is_read_to_its_end() -> None:
    """A store restored from a backup may have a raised revision without records."""
    watching = Watching()
    watching.put(b"k")
    watching.store.revision = 50
    watching.hub.restored(50)
    watching.create(WatchCreate(b"k", start_revision=2))
    responses = watching.catch_up() + watching.catch_up()
    assert [keys(response) for response in responses] == [[b"k"]]
    assert watching.hub.unsynced_count == 0


def test_a_future_start_gets_nothing_earlier() -> None:
    """After a reconnect, old servers sent events from before the start revision, which clients took for new ones."""
    watching = Watching()
    watching.put(b"k")
    response = watching.create(WatchCreate(b"k", start_revision=5))
    assert (response.created, response.header.revision) == (True, 2)
    assert watching.hub.unsynced_count == 0
    assert watching.put(b"k") + watching.put(b"k") == []
    [event] = watching.put(b"k")
    assert event.events[0].kv.mod_revision == 5


def test_a_future_start_survives_a_stall() -> None:
    """The unsynced state must not lose the start revision."""
    watching = Watching()
    watching.create(WatchCreate(b"k", start_revision=4))
    watching.hub.blocked(ONE)
    watching.put(b"k")
    watching.hub.drained(ONE)
    assert watching.catch_up() + watching.put(b"k") == []
    assert len(watching.put(b"k")) == 1


def test_a_compacted_start_is_created_then_canceled() -> None:
    """Clients read the compact revision from this message, and start again from there."""
    watching = Watching()
    for _ in range(5):
        watching.put(b"k")
    watching.store.compact_revision = 4
    created = watching.create(WatchCreate(b"k", start_revision=3))
    assert (created.created, created.canceled) == (True, False)
    [canceled] = watching.catch_up()
    assert (canceled.canceled, canceled.created, canceled.watch_id) == (True, False, 0)
    assert (canceled.compact_revision, canceled.header.revision, canceled.cancel_reason) == (4, 0, "")
    assert watching.hub.unsynced_count == 0
    assert watching.put(b"k") == []


def test_a_compacted_watcher_keeps_its_id_until_it_is_cancelled() -> None:
    """The client cancels it as well and waits for the response, which must not be taken for a new watcher's."""
    watching = Watching()
    for _ in range(5):
        watching.put(b"k")
    watching.store.compact_revision = 4
    watching.create(WatchCreate(b"k", start_revision=3, watch_id=1))
    watching.catch_up()
    assert watching.create(WatchCreate(b"k", watch_id=1)).cancel_reason == DUPLICATE_ID
    assert [watching.create(WatchCreate(b"k")).watch_id for _ in range(2)] == [0, 2]
    [canceled] = read(watching.hub.cancel(ONE, 1))
    assert (canceled.canceled, canceled.watch_id, canceled.compact_revision) == (True, 1, 0)
    assert watching.hub.cancel(ONE, 1) == []
    assert watching.create(WatchCreate(b"k", watch_id=1)).watch_id == 1


def test_the_compact_revision_itself_can_be_watched_from() -> None:
    """It is the oldest revision whose events still exist."""
    watching = Watching()
    for _ in range(5):
        watching.put(b"k")
    watching.store.compact_revision = 4
    watching.create(WatchCreate(b"k", start_revision=4))
    [replay] = watching.catch_up()
    assert [event.kv.mod_revision for event in replay.events] == [4, 5, 6]


def test_a_slow_watcher_overtaken_by_compaction_is_canceled() -> None:
    """Losing events silently around a compaction was etcd's worst watch bug."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.hub.blocked(ONE)
    for _ in range(HELD_PER_WATCHER_MAX + 1):
        watching.put(b"k")
    watching.store.compact_revision = 5
    watching.hub.drained(ONE)
    [canceled] = watching.catch_up()
    assert (canceled.canceled, canceled.compact_revision) == (True, 5)


def test_a_compaction_does_not_affect_synced_watchers() -> None:
    """A synced watcher has received all events, whatever is compacted."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.hub.blocked(ONE)
    watching.store.compact_revision = watching.store.revision
    watching.hub.drained(ONE)
    assert watching.catch_up() == []
    assert len(watching.put(b"k")) == 1


def test_a_slow_stream_delays_no_other_and_loses_no_event() -> None:
    """A slow reader costs no memory, and gets the missed events when it reads again."""
    watching = Watching()
    watching.create(WatchCreate(b"k"), ONE)
    watching.create(WatchCreate(b"k"), TWO)
    watching.put(b"k", b"1")
    watching.hub.blocked(ONE)
    watching.hub.blocked(ONE)
    during = watching.hub.notify([watching.store.change((b"k", b"2"))])
    assert [frame.stream for frame in during] == [TWO]
    assert watching.hub.unsynced_count == 0, "a blocked watcher needs no work"
    assert watching.catch_up() == []
    frames = watching.hub.drained(ONE)
    assert [frame.stream for frame in frames] == [ONE]
    assert [event.kv.value for event in read(frames)[0].events] == [b"2"]
    after = watching.hub.notify([watching.store.change((b"k", b"3"))])
    assert sorted(frame.stream for frame in after) == [ONE, TWO]


def test_a_drained_stream_without_missed_events_is_synced() -> None:
    """Without writes in between, it need not read the history."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.hub.blocked(ONE)
    watching.hub.drained(ONE)
    watching.hub.drained(ONE)
    assert (watching.hub.synced_count, watching.hub.unsynced_count) == (1, 0)


def test_a_watcher_created_on_a_blocked_stream_waits() -> None:
    """The client gets the response, and events follow when the stream drains."""
    watching = Watching()
    watching.hub.blocked(ONE)
    assert watching.create(WatchCreate(b"k")).created
    assert watching.put(b"k") == []
    assert [keys(response) for response in read(watching.hub.drained(ONE))] == [[b"k"]]


def test_stalls_of_unknown_streams_change_nothing() -> None:
    """The transport may report on a stream that has been closed."""
    watching = Watching()
    watching.hub.close_stream(ONE)
    watching.hub.close_stream(ONE)
    watching.hub.blocked(ONE)
    watching.hub.drained(ONE)
    assert watching.hub.stream_count == 1


def test_cancel_answers_with_the_current_revision() -> None:
    """No event of that watcher follows. The others of the stream continue."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.create(WatchCreate(b"k"))
    watching.put(b"k")
    [response] = read(watching.hub.cancel(ONE, 0))
    assert (response.canceled, response.created, response.watch_id, response.header.revision) == (True, False, 0, 2)
    assert [response.watch_id for response in watching.put(b"k")] == [1]


def test_cancel_of_an_unknown_id_is_silent() -> None:
    """A second cancel, or one with an id of another stream, has no response."""
    watching = Watching()
    watching.create(WatchCreate(b"k"), TWO)
    assert watching.hub.cancel(ONE, 0) == []
    assert watching.hub.cancel(ONE, -1) == []
    watching.hub.cancel(TWO, 0)
    assert watching.hub.cancel(TWO, 0) == []


def test_cancel_of_an_unsynced_watcher() -> None:
    """It must not return in the next round."""
    watching = Watching()
    watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=1))
    watching.hub.cancel(ONE, 0)
    assert watching.catch_up() == []


def test_a_closed_stream_is_sent_nothing() -> None:
    """Synced and unsynced watchers end with their stream."""
    watching = Watching()
    watching.put(b"k")
    watching.create(WatchCreate(b"k"))
    watching.create(WatchCreate(b"k", start_revision=1))
    watching.hub.close_stream(ONE)
    assert watching.catch_up() + watching.put(b"k") == []
    assert (watching.hub.synced_count, watching.hub.unsynced_count, watching.hub.stream_count) == (0, 0, 1)


def test_a_short_read_does_not_move_watchers_back() -> None:
    """A read of large values may end before the position of a watcher that shares it."""
    watching = Watching()
    for _ in range(9):
        watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=2))
    watching.create(WatchCreate(b"k", start_revision=8))
    revisions: dict[int, list[int]] = {0: [], 1: []}
    for _ in range(10):
        for response in read(watching.hub.catch_up(watching.store.history(revisions_a_read_max=2), watchers_max=10)):
            revisions[response.watch_id] += [event.kv.mod_revision for event in response.events]
    assert revisions == {0: list(range(2, 11)), 1: [8, 9, 10]}


def test_a_create_that_runs_ahead_of_notifications_gets_no_old_events() -> None:
    """A watcher without a start revision begins after the revision of its response."""
    watching = Watching()
    revised = watching.store.change((b"k", b"v"))
    assert watching.create(WatchCreate(b"k")).header.revision == 2
    assert watching.hub.notify([revised]) == []
    assert len(watching.put(b"k")) == 1


def test_repeated_notifications_are_ignored() -> None:
    """After a restart, entries are applied again, but their events were already sent."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    revised = watching.store.change((b"k", b"v"))
    assert len(watching.hub.notify([revised, revised])) == 1
    assert watching.hub.notify([revised]) == []


def test_fragments_only_on_request() -> None:
    """A transaction above the limit is sent in pieces with the same header. Other watchers get it whole."""
    watching = Watching(fragment_size_bytes=600)
    watching.create(WatchCreate(b"a", b"z", fragment=True), ONE)
    watching.create(WatchCreate(b"a", b"z"), TWO)
    revised = watching.store.change(*((b"k%d" % number, b"v" * 200) for number in range(5)))
    frames = watching.hub.notify([revised])
    pieces = read([frame for frame in frames if frame.stream == ONE])
    assert [piece.fragment for piece in pieces] == [True, True, False]
    assert [key for piece in pieces for key in keys(piece)] == [b"k0", b"k1", b"k2", b"k3", b"k4"]
    assert {piece.header.revision for piece in pieces} == {2}
    [whole] = read([frame for frame in frames if frame.stream == TWO])
    assert (len(whole.events), whole.fragment) == (5, False)


def test_small_messages_and_single_events_are_not_fragmented() -> None:
    """There is nothing to split."""
    watching = Watching(fragment_size_bytes=600)
    watching.create(WatchCreate(b"a", b"z", fragment=True))
    [large] = watching.put(b"k", b"v" * 1000)
    [small] = watching.change((b"k", b"1"), (b"l", b"2"))
    assert [large.fragment, small.fragment] == [False, False]


def test_after_a_snapshot_synced_watchers_read_the_history() -> None:
    """A follower that received a snapshot never saw the entries in between, but its history has their events."""
    watching = Watching()
    watching.create(WatchCreate(b"k"))
    watching.create(WatchCreate(b"k", start_revision=9))
    for _ in range(3):
        watching.store.change((b"k", b"v"))
    watching.hub.restored(watching.store.revision)
    assert (watching.hub.synced_count, watching.hub.unsynced_count) == (1, 1)
    [replay] = watching.catch_up()
    assert [event.kv.mod_revision for event in replay.events] == [2, 3, 4]
    assert len(watching.put(b"k")) == 1


def test_a_large_revision_delays_only_the_watchers_that_it_concerns() -> None:
    """These get it whole, even if it is compacted before its last step."""
    watching = Watching()
    watching.create(WatchCreate(b"a", b"c"))
    watching.create(WatchCreate(b"x"))
    large = packed(watching.store.change((b"a", b""), (b"b", b""), (b"c", b"")))
    assert [keys(each) for each in read(watching.hub.notify([large, watching.store.change((b"x", b""))]))] == [[b"x"]]
    watching.store.compact_revision = 3
    rounds = []
    while watching.hub.unsynced_count:
        rounds.append([keys(each) for each in watching.catch_up()])
    assert rounds[:3] == [[], [], []]
    assert [messages for messages in rounds if messages] == [[[b"a", b"b"]]]
    assert watching.hub.event_count == 3


def test_a_stale_history_repeats_no_event() -> None:
    """If the view is older than the last notification, a round sends what it has.

    The rest follows in the next round.
    """
    watching = Watching()
    watching.put(b"k")
    stale = watching.history()
    watching.put(b"k")
    watching.create(WatchCreate(b"k", start_revision=2))
    revisions = []
    for history in (stale, stale, watching.history()):
        for response in read(watching.hub.catch_up(history, watchers_max=1)):
            revisions += [event.kv.mod_revision for event in response.events]
    assert revisions == [2, 3]


def caught_up(watching, history=None):
    frames = []
    while watching.hub.unsynced_count:
        frames += watching.hub.catch_up(history or watching.history(), watchers_max=512)
    return frames


@pytest.mark.parametrize("how", ["live", "replayed", "large"])
def test_watchers_of_different_ranges_and_positions_share_the_bytes_of_events(how):
    watching = Watching()
    revisions = [watching.store.change((b"k", bytes(10_000))) for _ in range(20)]
    if how == "replayed":
        watching.hub.notify(revisions)
    for number in range(200):
        watching.create(WatchCreate(b"k", b"l%d" % number, start_revision=2 + number % 20, fragment=number % 3 == 0))
    frames = watching.hub.notify(list(map(packed, revisions)) if how == "large" else revisions) + caught_up(watching)
    assert watching.hub.event_count == 10 * sum(range(21))
    assert sum({id(piece): len(piece) for frame in frames for piece in frame.body}.values()) < 21 * 10_000


def test_watchers_from_different_revisions_share_a_pass_over_the_history(monkeypatch):
    monkeypatch.setattr("actcd.core.mvcc.watch.hub.REVISIONS_PER_MESSAGE_MAX", 10)
    watching = Watching()
    for key in [b"busy"] * 1000 + [b"quiet"]:
        watching.put(key)
    for start in Random(1).sample(range(2, 1000), 200):
        watching.create(WatchCreate(b"quiet", start_revision=start))
    history = watching.history()
    assert len(caught_up(watching, history)) == 200
    assert len(history.reads) <= 1.6 * 100


def test_older_and_newer_arrivals_do_not_starve_a_watcher(monkeypatch):
    monkeypatch.setattr("actcd.core.mvcc.watch.hub.REVISIONS_PER_MESSAGE_MAX", 10)
    watching = Watching()
    for key in [b"busy"] * 100 + [b"quiet"]:
        watching.put(key)
    watching.create(WatchCreate(b"quiet", start_revision=50))
    for _ in range(40):
        for start in (2, 102):
            watching.create(WatchCreate(b"other", start_revision=start))
        watching.catch_up()
    assert watching.hub.event_count == 1


def test_a_compaction_after_large_revisions_cancels_no_watcher_that_kept_up():
    watching = Watching()
    watching.create(WatchCreate(b"a", b"z"))
    for key in (b"a", b"b"):
        assert watching.hub.notify([packed(watching.store.change((key, b"")))]) + watching.put(b"c") == []
    watching.put(b"z")
    watching.store.compact_revision = watching.store.revision
    assert [keys(each) for each in read(caught_up(watching))] == [[b"a"], [b"c"], [b"b"], [b"c"]]
    assert len(watching.put(b"d")) == 1


def test_a_compaction_cancels_only_the_busy_watcher_of_a_blocked_stream():
    watching = Watching()
    for key in (b"busy", b"rare", b"quiet"):
        watching.create(WatchCreate(key))
    watching.hub.blocked(ONE)
    watching.put(b"rare")
    for _ in range(10):
        watching.put(b"busy", bytes(1 << 20))
    watching.store.compact_revision = watching.store.revision
    responses = read(watching.hub.drained(ONE) + caught_up(watching)) + watching.put(b"quiet")
    assert [(each.watch_id, each.canceled) for each in responses] == [(1, False), (0, True), (2, False)]


def test_watchers_that_catch_up_from_different_positions_share_their_events() -> None:
    watching = Watching()
    for _ in range(30):
        watching.put(b"k", bytes(3000))
    for revision in range(2, 22):
        for stream in (ONE, TWO):
            watching.create(WatchCreate(b"k", b"", revision), stream)
    frames = watching.hub.catch_up(watching.history(), watchers_max=512)
    assert len(frames) == 40
    assert sum({id(piece): len(piece) for frame in frames for piece in frame.body}.values()) < 30 * 3100
