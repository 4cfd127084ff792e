"""The guarantees of watches, under every order of writes, watchers, stalls and compactions.

Each message is compared on arrival with a naive model's next events for its watcher. An event that is lost, repeated,
out of order, separated from its revision or wrongly filtered is detected immediately.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule, run_state_machine_as_test

from actcd.core.mvcc.watch import budget, unsynced
from actcd.core.mvcc.watch.event import Event, EventType, RevisionEvents
from actcd.core.mvcc.watch.hub import Frame, WatchHub
from actcd.core.mvcc.watch.streams import StreamId, WatchCreate
from actcd.proto import kv_pb2, rpc_pb2
from tests.support.fake_watch_history import FakeHistory, FakeStore, packed, response_of

STREAMS = st.integers(0, 2).map(StreamId)
KEYS = st.sampled_from([b"a", b"b", b"c"])
CHANGES = st.lists(
    st.tuples(KEYS, st.none() | st.binary(max_size=3)), min_size=1, max_size=3, unique_by=lambda change: change[0]
)
INTERVAL_S = 5
PREV_UNKNOWN = b"?"


@dataclass
class Model:
    """The events that a watcher must still receive: all matching ones from *next_revision* on."""

    request: WatchCreate
    start_revision: int
    next_revision: int
    pieces: list[tuple[int, int, bytes, bytes | None]] = field(default_factory=list)

    def wants(self, event: Event) -> bool:
        key, end = self.request.key, self.request.range_end
        if (1 if event.type is EventType.DELETE else 0) in self.request.filters:
            return False
        if not end:
            return event.key == key
        return event.key >= key and (end == b"\x00" or event.key < end)

    def owed(self, log: dict[int, list[Event]], through: int) -> list[tuple[int, int, bytes, bytes | None]]:
        return [
            (revision, int(event.type), event.kv, event.prev_kv if self.request.prev_kv else None)
            for revision in range(self.next_revision, through + 1)
            for event in log.get(revision, ())
            if self.wants(event)
        ]


class WatchMachine(RuleBasedStateMachine):
    """A store with delayed notifications, a WatchHub, and clients that check their messages."""

    def __init__(self) -> None:
        super().__init__()
        self.store = FakeStore()
        self.hub = WatchHub(header=self.header, fragment_size_bytes=60, revision=1)
        self.pending: list[RevisionEvents] = []
        self.models: dict[StreamId, dict[int, Model]] = {}
        self.compacted: dict[StreamId, set[int]] = {}
        self.blocked: set[StreamId] = set()
        self.large: set[int] = set()
        self.now_s = 0.0
        for number in range(3):
            self.open(StreamId(number))

    @staticmethod
    def header(revision: int) -> bytes:
        body = bytes(rpc_pb2.ResponseHeader(cluster_id=1, revision=revision).SerializeToString())
        return b"\x0a" + bytes([len(body)]) + body

    def open(self, stream: StreamId) -> None:
        self.hub.open_stream(stream, now_s=self.now_s, progress_interval_s=INTERVAL_S)
        self.models[stream] = {}
        self.compacted[stream] = set()
        self.blocked.discard(stream)

    def history(self) -> FakeHistory:
        return replace(self.store.history(revisions_a_read_max=3), large=frozenset(self.large))

    def receive(self, frames: list[Frame]) -> None:
        for frame in frames:
            stream, response = frame.stream, response_of(frame)
            assert not response.created
            if response.canceled:
                self.receive_compacted(stream, response)
            elif not response.events:
                self.receive_progress(stream, response)
            else:
                self.receive_events(stream, response)

    def receive_events(self, stream: StreamId, response: rpc_pb2.WatchResponse) -> None:
        assert stream not in self.blocked, "a stalled reader must not be sent more"
        model = self.models[stream][response.watch_id]
        assert model.request.fragment or not response.fragment
        model.pieces += [self.seen(event) for event in response.events]
        if response.fragment:
            return
        last = response.events[-1].kv.mod_revision
        assert response.header.revision >= last
        assert self.comparable(model.pieces) == self.comparable(model.owed(self.store.log, last))
        model.pieces = []
        model.next_revision = last + 1

    def receive_progress(self, stream: StreamId, response: rpc_pb2.WatchResponse) -> None:
        models = self.models[stream]
        concerned = models.values() if response.watch_id == -1 else [models[response.watch_id]]
        assert concerned
        for model in concerned:
            assert not model.owed(self.store.log, response.header.revision), "progress ahead of events"
            assert response.header.revision >= model.start_revision or model.request.start_revision == 0

    def receive_compacted(self, stream: StreamId, response: rpc_pb2.WatchResponse) -> None:
        del self.models[stream][response.watch_id]
        self.compacted[stream].add(response.watch_id)
        assert response.compact_revision == self.store.compact_revision
        assert (response.header.revision, response.cancel_reason) == (0, "")

    @staticmethod
    def seen(event: kv_pb2.Event) -> tuple[int, int, bytes, bytes | None]:
        prev_kv = bytes(event.prev_kv.SerializeToString()) if event.HasField("prev_kv") else None
        return event.kv.mod_revision, int(event.type), bytes(event.kv.SerializeToString()), prev_kv

    def comparable(
        self, events: list[tuple[int, int, bytes, bytes | None]]
    ) -> list[tuple[int, int, bytes, bytes | None]]:
        """Omit previous values that a compaction may have removed.

        A replay lacks them, but live events may have them.
        """
        compact_revision = self.store.compact_revision
        return [
            (revision, type_, kv, PREV_UNKNOWN if revision - 1 < compact_revision else prev_kv)
            for revision, type_, kv, prev_kv in events
        ]

    @rule(revisions=st.lists(CHANGES, min_size=1, max_size=6))
    def write(self, revisions: list[list[tuple[bytes, bytes | None]]]) -> None:
        for changes in revisions:
            wanted = [(key, value) for key, value in changes if value is not None or key in self.store.live]
            if wanted:
                self.pending.append(self.store.change(*wanted))

    @rule(changes=CHANGES)
    def write_large(self, changes: list[tuple[bytes, bytes | None]]) -> None:
        revision = self.store.revision + 1
        self.write([changes])
        if self.store.revision == revision:
            self.large.add(revision)
            self.pending[-1] = packed(self.pending[-1])

    @rule(count=st.integers(1, 12))
    def notify(self, count: int) -> None:
        batch, self.pending = self.pending[:count], self.pending[count:]
        self.receive(self.hub.notify(batch))

    @precondition(lambda self: self.pending)
    @rule()
    def restore(self) -> None:
        self.pending = []
        self.hub.restored(self.store.revision)

    @rule(
        stream=STREAMS,
        key=KEYS,
        range_end=st.sampled_from([b"", b"\x00", b"b", b"c", b"d"]),
        back=st.integers(-3, 12),
        from_now=st.booleans(),
        watch_id=st.sampled_from([0, 0, 0, 1, 7]),
        progress_notify=st.booleans(),
        prev_kv=st.booleans(),
        fragment=st.booleans(),
        filters=st.sampled_from([(), (), (0,), (1,), (0, 1), (5,)]),
    )
    def create(self, stream: StreamId, back: int, from_now: bool, **fields: object) -> None:
        start = 0 if from_now else max(1, self.store.revision - back)
        request = WatchCreate(start_revision=start, **fields)
        frames = self.hub.create(stream, request, self.history())
        assert [frame.stream for frame in frames] == [stream]
        response = response_of(frames[0])
        assert response.created
        assert response.header.revision == self.store.revision
        empty = request.range_end not in {b"", b"\x00"} and request.key >= request.range_end
        taken = self.models[stream].keys() | self.compacted[stream]
        if empty or (request.watch_id and request.watch_id in taken):
            assert (response.canceled, response.watch_id) == (True, -1)
            return
        assert not response.canceled
        assert response.watch_id not in taken
        first = start or self.store.revision + 1
        self.models[stream][response.watch_id] = Model(request, first, first)

    @rule(stream=STREAMS, watch_id=st.integers(0, 8))
    def cancel(self, stream: StreamId, watch_id: int) -> None:
        frames = self.hub.cancel(stream, watch_id)
        assert len(frames) == (watch_id in self.models[stream] or watch_id in self.compacted[stream])
        self.models[stream].pop(watch_id, None)
        self.compacted[stream].discard(watch_id)

    @rule(stream=STREAMS)
    def reconnect(self, stream: StreamId) -> None:
        self.hub.close_stream(stream)
        self.open(stream)

    @rule(stream=STREAMS)
    def block(self, stream: StreamId) -> None:
        self.hub.blocked(stream)
        self.blocked.add(stream)

    @rule(stream=STREAMS)
    def drain(self, stream: StreamId) -> None:
        self.blocked.discard(stream)
        self.receive(self.hub.drained(stream))

    @rule(watchers_max=st.integers(1, 3), rounds=st.sampled_from([1, 1, 5]))
    def catch_up(self, watchers_max: int, rounds: int = 1) -> None:
        for _ in range(rounds):
            self.receive(self.hub.catch_up(self.history(), watchers_max=watchers_max))

    @rule(back=st.integers(0, 5))
    def compact(self, back: int) -> None:
        self.store.compact_revision = max(self.store.compact_revision, self.store.revision - back)

    @rule(stream=STREAMS)
    def ask_progress(self, stream: StreamId) -> None:
        self.receive(self.hub.request_progress(stream, self.history()))

    @rule(seconds=st.integers(0, INTERVAL_S))
    def tick(self, seconds: int) -> None:
        self.now_s += seconds
        self.receive(self.hub.tick(self.now_s))

    def teardown(self) -> None:
        """End all faults.

        Every watcher must then receive its remaining events, and progress requests must be answered.
        """
        self.notify(len(self.pending))
        for stream in self.models:
            self.drain(stream)
        rounds = 0
        while self.hub.unsynced_count:
            self.catch_up(3)
            rounds += 1
            assert rounds < 5000, "catching up makes no progress"
        for stream, models in self.models.items():
            for model in models.values():
                assert not model.owed(self.store.log, self.store.revision)
                assert not model.pieces
            frames = self.hub.request_progress(stream, self.history())
            future = any(model.request.start_revision > self.store.revision for model in models.values())
            assert len(frames) == (bool(models) and not future)
        assert self.hub.synced_count == sum(map(len, self.models.values()))


TestWatchHub = WatchMachine.TestCase
TestWatchHub.settings = settings(max_examples=150, stateful_step_count=40, deadline=None)


class CrowdedMachine(WatchMachine):
    """Starts with watchers that get equal messages."""

    def __init__(self) -> None:
        super().__init__()
        for number in range(6):
            self.create(StreamId(number % 3), 0, True, key=b"a", range_end=b"c", fragment=number > 3)


@pytest.mark.parametrize(("limit", "value"), [("HELD_PER_WATCHER_MAX", 1), ("HELD_PER_STREAM_BYTES_MAX", 820)])
def test_watchers_with_more_messages_than_are_held(monkeypatch, limit, value):
    monkeypatch.setattr(budget, limit, value)
    run_state_machine_as_test(CrowdedMachine, settings=settings(TestWatchHub.settings, max_examples=75))


class SteppingMachine(CrowdedMachine):
    """Streams are closed in steps, so their ids are free only later."""

    def __init__(self) -> None:
        super().__init__()
        self.closed_count = 0

    @rule(stream=STREAMS)
    def reconnect(self, stream: StreamId) -> None:
        for watch_id in [*self.models[stream], *self.compacted[stream]]:
            self.cancel(stream, watch_id)

    @rule(back=st.integers(0, 3), rounds=st.integers(0, 3))
    def open_and_close(self, back: int, rounds: int) -> None:
        stream = StreamId(3 + self.closed_count)
        self.closed_count += 1
        self.open(stream)
        for _ in range(3):
            self.create(stream, back, not back, key=b"a", range_end=b"d")
        self.catch_up(1, rounds)
        self.hub.close_stream(stream)
        del self.models[stream]


@pytest.mark.parametrize("held_max", [1, budget.HELD_PER_WATCHER_MAX])
def test_one_watcher_in_each_step(monkeypatch, held_max):
    monkeypatch.setattr(budget, "HELD_PER_WATCHER_MAX", held_max)
    monkeypatch.setattr(budget, "WATCHERS_PER_STEP", 1)
    monkeypatch.setattr(unsynced, "CANDIDATES_MAX", 2)
    run_state_machine_as_test(SteppingMachine, settings=settings(TestWatchHub.settings, max_examples=75))
