"""WatchHub: large revisions and crowds of watchers are handled in steps, between which anything may happen."""

from __future__ import annotations

import sys
from collections import defaultdict
from dataclasses import replace

import pytest

from actcd.compiled import compiled_modules
from actcd.core.mvcc.watch import budget, unsynced
from actcd.core.mvcc.watch.history import ListedEvents
from actcd.core.mvcc.watch.streams import FILTER_NO_PUT, WatchCreate
from tests.support.fake_watch_history import packed
from tests.unit.core.mvcc.watch.watching import ONE, TWO, Watching, read

counts_work = pytest.mark.skipif(bool(compiled_modules()), reason="methods of compiled classes cannot be replaced")

OF_THE_FAKE = ("event.py", "history.py")
STEP = 2
ALL = WatchCreate(b"a", b"z")
LARGE = [b"a", b"b", b"c"]


class Client(Watching):
    """Keeps the keys that each watcher receives, and the most lines that one call of the hub has executed."""

    def __init__(self):
        super().__init__()
        self.keys = defaultdict(list)
        self.large = set()
        self.lines_max = 0

    def history(self):
        return replace(super().history(), large=frozenset(self.large))

    def call(self, method, *arguments, **options):
        lines_count, former = 0, sys.gettrace()

        def trace(frame, event, _argument):
            nonlocal lines_count
            lines_count += event == "line"
            path = frame.f_code.co_filename
            return trace if "/actcd/core/mvcc/watch/" in path and not path.endswith(OF_THE_FAKE) else None

        sys.settrace(trace)
        try:
            frames = method(*arguments, **options)
        finally:
            sys.settrace(former)
        self.lines_max = max(self.lines_max, lines_count)
        for response in read(frames or []):
            self.keys[response.watch_id] += [event.kv.key for event in response.events] or ["no event"]

    def write(self, *keys):
        """Put the *keys*, as a large revision if there are several."""
        revised = self.store.change(*[(key, b"") for key in keys])
        if len(keys) > 1:
            self.large.add(revised.revision)
        self.call(self.hub.notify, [packed(revised) if len(keys) > 1 else revised])

    def step(self, count=1):
        for _ in range(count):
            self.call(self.hub.catch_up, self.history(), watchers_max=STEP)

    def finish(self):
        for _ in range(2000):
            if not self.hub.unsynced_count:
                return
            self.step()
        pytest.fail("catching up does not end")


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    monkeypatch.setattr(budget, "WATCHERS_PER_STEP", STEP)
    monkeypatch.setattr(unsynced, "CANDIDATES_MAX", 4 * STEP)


@pytest.fixture
def passes(monkeypatch):
    """The number of batches that each pass over a large revision has read."""
    counts, batches = [], ListedEvents.batches

    def counted(self, watchers=None):
        counts.append(0)
        for batch in batches(self, watchers):
            counts[-1] += 1
            yield batch

    monkeypatch.setattr(ListedEvents, "batches", counted)
    return counts


SHAPES = {
    "prefixes": lambda key: WatchCreate(key, key + b"/"),
    "keys": WatchCreate,
    "one range": lambda _: WatchCreate(b"0", b"1"),
}


def longest_call(shape, situation, count):
    client, names = Client(), [b"0%03d" % number for number in range(count)]
    keys = [names[0], names[-1]] if shape == "one range" else names
    if situation == "catching up":
        client.write(*keys)
    for name in names:
        client.create(SHAPES[shape](name)._replace(start_revision=2))
    if situation != "catching up":
        client.write(*keys)
    if situation == "blocked":
        client.hub.blocked(ONE)
        client.finish()
        client.call(client.hub.drained, ONE)
    if situation == "closed":
        client.step(len(keys))
        client.call(client.hub.close_stream, ONE)
    if situation == "cancelled":
        client.step(len(keys))
        for watch_id in range(count):
            client.hub.cancel(ONE, watch_id)
    client.finish()
    if situation in {"closed", "cancelled"}:
        assert (client.keys, client.hub.watcher_count, client.hub.synced_count) == ({}, 0, 0)
    else:
        assert client.keys == {at: keys if shape == "one range" else [name] for at, name in enumerate(names)}
    return client.lines_max


@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.parametrize("situation", ["synced", "catching up", "blocked", "closed", "cancelled"])
def test_the_longest_step_does_not_grow_with_the_number_of_watchers(shape, situation):
    """Only the depth of the tree grows."""
    assert longest_call(shape, situation, 100) <= 2 * longest_call(shape, situation, 12)


def test_watchers_that_awaited_a_large_revision_in_vain_get_their_later_messages_in_steps():
    client = Client()
    for _ in range(5):
        client.create(ALL._replace(filters=(FILTER_NO_PUT,)))
    client.write(*LARGE)
    assert client.change((b"a", None)) == []
    counts = []
    while client.hub.unsynced_count:
        counts.append(len(client.catch_up()))
    assert [count for count in counts if count] == [STEP, STEP, 1]


@counts_work
def test_a_batch_that_matches_many_ranges_is_encoded_in_steps(monkeypatch):
    monkeypatch.setattr(ListedEvents, "batches", lambda self, _: iter([self._events]))
    client, counts = Client(), []
    for key in LARGE:
        client.create(WatchCreate(key))
    client.write(*LARGE)
    for _ in range(3):
        served = []
        client.hub.catch_up(client.history(), watchers_max=9, served=served)
        counts.append(len(served))
    assert counts == [0, STEP, 3]


@pytest.mark.parametrize("start_revision", [0, 2], ids=["synced", "catching up"])
@pytest.mark.parametrize("steps_count", range(9))
class TestAfterEachStep:
    """Three watchers get a large revision, and something happens after some of its steps."""

    @pytest.fixture
    def client(self, start_revision, steps_count):
        client = Client()
        if start_revision:
            client.write(*LARGE)
        for _ in range(3):
            client.create(ALL._replace(start_revision=start_revision, progress_notify=True))
        if not start_revision:
            client.write(*LARGE)
        client.step(steps_count)
        return client

    def test_new_watchers_get_the_whole_revision_or_nothing_of_it(self, client):
        for request in (ALL, ALL._replace(start_revision=2), WatchCreate(b"a", b"y", 2, prev_kv=True)):
            client.create(request)
        client.write(b"d")
        client.finish()
        assert client.keys == {at: [b"d"] if at == 3 else [*LARGE, b"d"] for at in range(6)}

    def test_a_cancelled_watcher_gets_nothing_more(self, client):
        before = client.keys[2].copy()
        client.hub.cancel(ONE, 2)
        client.finish()
        assert client.keys == {0: LARGE, 1: LARGE, 2: before}

    def test_later_revisions_follow_in_order(self, client):
        for keys in ([b"d"], [b"e", b"f"], [b"g"]):
            client.write(*keys)
        client.finish()
        assert client.keys == {at: [*LARGE, b"d", b"e", b"f", b"g"] for at in range(3)}

    def test_a_blocked_stream_gets_the_rest_when_it_drains(self, client):
        client.hub.blocked(ONE)
        count = client.hub.event_count
        client.write(b"d")
        client.finish()
        assert client.hub.event_count == count
        client.call(client.hub.drained, ONE)
        client.write(b"e")
        client.finish()
        assert client.keys == {at: [*LARGE, b"d", b"e"] for at in range(3)}

    def test_watchers_with_too_many_held_messages_miss_nothing(self, client, monkeypatch):
        monkeypatch.setattr(budget, "HELD_PER_WATCHER_MAX", 1)
        client.write(b"d")
        client.write(b"e")
        client.finish()
        assert client.keys == {at: [*LARGE, b"d", b"e"] for at in range(3)}

    def test_a_snapshot_repeats_and_loses_no_event(self, client):
        client.write(b"d")
        client.hub.restored(client.store.change((b"e", b"")).revision)
        client.finish()
        assert client.keys == {at: [*LARGE, b"d", b"e"] for at in range(3)}

    def test_progress_does_not_overtake_the_revision(self, client):
        served = {at for at, keys in client.keys.items() if keys}
        assert bool(client.progress()) == (len(served) == 3)
        notified = read(client.hub.tick(10) + client.hub.tick(20))
        assert {each.watch_id for each in notified} == served


@pytest.mark.parametrize(("blocked_at", "is_kept"), [("arrival", [False, False]), ("first step", [True, False])])
def test_only_one_large_revision_exceeds_the_budget_of_a_stream_that_kept_up(monkeypatch, blocked_at, is_kept):
    monkeypatch.setattr(budget, "HELD_PER_STREAM_BYTES_MAX", 0)
    client = Client()
    client.create(ALL)
    if blocked_at == "arrival":
        client.hub.blocked(ONE)
    client.write(b"a", b"b")
    client.write(b"c", b"d")
    client.hub.blocked(ONE)
    client.finish()
    client.call(client.hub.drained, ONE)
    assert [key in client.keys[0] for key in (b"a", b"c")] == is_kept
    client.finish()
    assert client.keys == {0: [b"a", b"b", b"c", b"d"]}


def test_a_watcher_that_starts_after_a_large_revision_does_not_await_it():
    client = Client()
    client.create(ALL._replace(start_revision=3))
    client.write(*LARGE)
    client.write(b"d")
    assert client.keys == {0: [b"d"]}


def test_a_synced_watcher_does_not_await_a_large_revision_that_others_read_from_the_history():
    client = Client()
    client.create(ALL)
    client.change((b"a", b""), (b"b", b""))
    client.large.add(2)
    client.create(ALL._replace(start_revision=2))
    client.step()
    client.write(b"d")
    assert client.keys == {0: [b"d"]}


def test_a_watcher_that_has_got_a_large_revision_does_not_wait_for_the_others():
    client = Client()
    for _ in range(STEP + 1):
        client.create(ALL)
    client.write(*LARGE)
    client.step(len(LARGE) + 1)
    client.write(b"d")
    assert client.keys == {at: [*LARGE, b"d"] for at in range(STEP)}


def test_watchers_share_no_delivery_with_synced_ones_or_with_those_of_another_revision():
    client = Client()
    client.create(ALL)
    for keys in (LARGE, [b"d", b"e"], [b"f", b"g"]):
        client.write(*keys)
    for start_revision in (4, 3):
        client.create(ALL._replace(start_revision=start_revision, prev_kv=True))
        client.step()
    client.finish()
    assert client.keys == {0: [*LARGE, b"d", b"e", b"f", b"g"], 1: [b"f", b"g"], 2: [b"d", b"e", b"f", b"g"]}


def test_a_compaction_does_not_take_a_large_revision_from_a_watcher_that_has_reached_it(monkeypatch):
    """The first message that is not held makes it read the history. Its stream then pauses for a moment."""
    monkeypatch.setattr(budget, "HELD_PER_WATCHER_MAX", 0)
    client = Client()
    client.create(ALL)
    client.write(*LARGE)
    client.write(b"d")
    client.step()
    client.hub.blocked(ONE)
    client.call(client.hub.drained, ONE)
    client.store.compact_revision = 3
    client.finish()
    assert client.keys == {0: [*LARGE, b"d"]}


def test_a_watcher_whose_first_message_is_not_held_reads_it_from_the_history(monkeypatch):
    monkeypatch.setattr(budget, "HELD_PER_WATCHER_MAX", 0)
    client = Client()
    client.create(ALL)
    client.hub.blocked(ONE)
    client.write(b"d")
    client.call(client.hub.drained, ONE)
    client.finish()
    assert client.keys == {0: [b"d"]}


@pytest.mark.parametrize("reason", ["blocked", "compacted", "no records"])
def test_a_limited_number_of_watchers_leave_in_a_round_without_events(reason):
    client = Client()
    client.store.revision = 9
    client.hub.restored(9)
    for _ in range(STEP + 1):
        client.create(ALL._replace(start_revision=2))
    if reason == "blocked":
        client.hub.blocked(ONE)
    if reason == "compacted":
        client.store.compact_revision = 3
    client.step()
    assert client.hub.unsynced_count == 1


@counts_work
@pytest.mark.parametrize(("ranges_count", "batches_count"), [(STEP, 1), (STEP + 1, 3)])
def test_a_large_revision_is_not_read_on_if_it_concerns_none_of_a_few_ranges(passes, ranges_count, batches_count):
    client = Client()
    for number in range(ranges_count):
        client.create(WatchCreate(b"x%d" % number))
    client.write(*LARGE)
    client.finish()
    assert passes == [batches_count]


@counts_work
def test_watchers_that_reach_a_large_revision_during_a_pass_share_the_next_one(passes):
    """Those that want previous values cannot use events without them."""
    client = Client()
    client.write(b"a")
    client.write(*LARGE)
    for prev_kv in (False, False, False, True):
        client.create(ALL._replace(start_revision=3, prev_kv=prev_kv))
        client.step()
    responses = []
    while client.hub.unsynced_count:
        responses += client.catch_up()
    assert passes == [3, 3, 3]
    assert (responses[-1].watch_id, responses[-1].events[0].HasField("prev_kv")) == (3, True)


def test_the_newest_watcher_does_not_wait_for_the_large_revision_of_a_crowd(monkeypatch):
    monkeypatch.setattr("actcd.core.mvcc.watch.hub.REVISIONS_PER_MESSAGE_MAX", 1)
    client = Client()
    client.write(*LARGE)
    client.write(b"d")
    for _ in range(40):
        client.create(ALL._replace(start_revision=2))
    client.create(ALL._replace(start_revision=3))
    client.step(2)
    assert client.keys == {40: [b"d"]}


def test_a_crowd_gets_nothing_while_its_closed_stream_is_removed():
    client = Client()
    for _ in range(3 * STEP):
        client.create(ALL._replace(progress_notify=True))
    client.hub.close_stream(ONE)
    assert client.hub.watcher_count == 2 * STEP
    assert client.hub.drained(ONE) + client.put(b"a") + client.hub.tick(10) == []
    assert client.hub.cancel_where(None, lambda _: "denied") == []
    assert client.hub.backlogs() == ()
    client.finish()
    client.create(ALL, TWO)
    assert (client.keys, client.hub.watcher_count, client.hub.stream_count) == ({}, 1, 1)
