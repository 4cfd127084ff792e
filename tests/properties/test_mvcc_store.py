"""The store, compared with a naive history: any requests, flushes, crashes and unfinished background work."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

import google_crc32c
import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.apply.range import range_response
from actcd.core.apply.validation import check_txn
from actcd.core.errors import Compacted, DuplicateKey, EtcdError, FutureRevision
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.mvcc.watch.history import History
from actcd.core.steps import finish
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from tests.support.fake_leases import FakeLeases
from tests.support.large_revisions import make_revisions_large
from tests.support.naive_history import NaiveHistory

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.mvcc.watch.event import RevisionEvents

KEYS = st.sampled_from([b"a", b"a\x00", b"a\x00\xff", b"ab", b"b", b"b\xff", b"\x00", b"\xff\xff", b"k" * 200])
VALUES = st.sampled_from([b"", b"v", b"w", b"x" * 130, b"y" * 9000])
LEASES = st.sampled_from([0, 0, 0, 7, -7])
RANGE_ENDS = st.one_of(st.just(b""), st.just(b"\x00"), KEYS)
REVISIONS = st.sampled_from([0, 0, -1, 1, 2, 3])
BACK = st.integers(min_value=0, max_value=6)

RANGES = st.builds(
    RangeRequest,
    key=KEYS,
    range_end=RANGE_ENDS,
    limit=st.sampled_from([0, 0, 1, 2, -3, 2**63 - 1]),
    sort_order=st.sampled_from([0, 0, 1, 2]),
    sort_target=st.sampled_from([0, 0, 1, 2, 3, 4]),
    keys_only=st.booleans(),
    count_only=st.sampled_from([False, False, True]),
    min_mod_revision=st.sampled_from([0, 0, 3]),
    max_mod_revision=st.sampled_from([0, 0, 5]),
    min_create_revision=st.sampled_from([0, 0, 3]),
    max_create_revision=st.sampled_from([0, 0, 5]),
)
PUTS = st.builds(PutRequest, key=KEYS, value=VALUES, lease=LEASES, prev_kv=st.booleans())
DELETES = st.builds(DeleteRangeRequest, key=KEYS, range_end=RANGE_ENDS, prev_kv=st.booleans())
COMPARES = st.one_of(
    st.builds(Compare, key=KEYS, range_end=RANGE_ENDS, result=st.integers(0, 3), target=st.just(3), value=VALUES),
    st.builds(Compare, key=KEYS, result=st.integers(0, 3), target=st.just(0), version=st.integers(0, 3)),
    st.builds(Compare, key=KEYS, result=st.integers(0, 3), target=st.just(1), create_revision=st.integers(0, 5)),
    st.builds(Compare, key=KEYS, range_end=RANGE_ENDS, result=st.integers(0, 3), target=st.just(2)),
    st.builds(Compare, key=KEYS, result=st.integers(0, 3), target=st.just(4), lease=LEASES),
)
OPERATIONS = st.one_of(
    st.builds(RequestOp, request_range=RANGES),
    st.builds(RequestOp, request_put=PUTS),
    st.builds(RequestOp, request_delete_range=DELETES),
)


@st.composite
def txns(draw: st.DrawFn, depth: int = 1) -> TxnRequest:
    """Generate a transaction, with others nested in it up to *depth*."""

    def operation() -> RequestOp:
        if depth > 0 and draw(st.integers(0, 5)) == 0:
            return RequestOp(request_txn=draw(txns(depth - 1)))
        return draw(OPERATIONS)

    def branch() -> list[RequestOp]:
        return [operation() for _ in range(draw(st.integers(0, 4)))]

    return TxnRequest(compare=draw(st.lists(COMPARES, max_size=2)), success=branch(), failure=branch())


class StoreMachine(RuleBasedStateMachine):
    """Runs the same requests on a store and on a naive history."""

    @initialize()
    def start(self) -> None:
        self.backend = MemoryBackend()
        self.model = NaiveHistory()
        self.flushed = self.model.copy()
        self.synced = self.model.copy()
        self.index = 0
        self.paused = []
        self._open()

    def _open(self) -> None:
        self.store = Store.open(self.backend)
        self.index = self.store.applied_index
        self.lease_store = FakeLeases(set(self.store.attached_keys()))
        self.kv = KvExecutor(self.store, self.lease_store, ResponseHeaders(0, 0))
        self.announced: list[RevisionEvents] = []
        self.opened_at = self.store.revision

    def _applied(self) -> None:
        self.index += 1
        self.store.advance(self.index, 2)
        self.announced += self.kv.take_changes()

    # -- requests ----------------------------------------------------------------------------------------------------

    @rule(request=PUTS)
    def put(self, request: PutRequest) -> None:
        before = self.model.put(request.key, request.value, request.lease)
        self.model.end()
        got = PutResponse.FromString(self.kv.put(request.key, request.value, request.lease, request.prev_kv))
        assert got.header.revision == self.model.revision
        assert got.HasField("prev_kv") == (request.prev_kv and before is not None)
        if request.prev_kv and before is not None:
            assert got.prev_kv == before
        self._applied()

    @rule(request=DELETES)
    def delete(self, request: DeleteRangeRequest) -> None:
        doomed = self.model.delete(request.key, request.range_end)
        self.model.end()
        got = DeleteRangeResponse.FromString(
            finish(self.kv.delete_range(request.key, request.range_end, request.prev_kv))
        )
        assert (got.header.revision, got.deleted) == (self.model.revision, len(doomed))
        assert list(got.prev_kvs) == (doomed if request.prev_kv else [])
        self._applied()

    @rule(key=KEYS)
    def delete_one(self, key: bytes) -> None:
        doomed = self.model.delete(key, b"")
        self.model.end()
        got = DeleteRangeResponse.FromString(self.kv.delete(key))
        assert (got.header.revision, got.deleted) == (self.model.revision, len(doomed))
        self._applied()

    @rule(request=txns())
    def txn(self, request: TxnRequest) -> None:
        try:
            check_txn(request, 128)
        except DuplicateKey:
            return
        expected = self.model.txn(request)
        assert TxnResponse.FromString(finish(self.kv.txn(request))) == expected
        self._applied()

    @rule(request=RANGES, revision=REVISIONS, back=BACK)
    def range_staged(self, request: RangeRequest, revision: int, back: int) -> None:
        request.revision = max(self.model.revision - back, 0) if revision == 1 else revision
        self._compare_range(request, lambda: finish(self.kv.range(request)))

    @rule(request=RANGES, back=BACK)
    def range_view(self, request: RangeRequest, back: int) -> None:
        request.revision = max(self.model.revision - back + 1, 0)
        self.flush(sync=False)
        view = self.store.view()
        header = ResponseHeaders(0, 0).encode(view.revision, 0)
        self._compare_range(request, lambda: finish(range_response(view, request, header)))

    def _compare_range(self, request: RangeRequest, answer: Callable[[], bytes]) -> None:
        try:
            expected = self.model.range(request)
        except EtcdError as error:
            with pytest.raises(type(error)):
                answer()
            return
        assert RangeResponse.FromString(answer()) == expected

    @rule(request=RANGES, back=BACK, steps_count=st.integers(1, 3))
    def begin_a_read(self, request: RangeRequest, back: int, steps_count: int) -> None:
        """The read continues after any other rules, as if the scheduler had paused it."""
        request.revision = max(self.model.revision - back + 1, 0) if back > 1 else 0
        if 0 < request.revision < self.model.compact_revision:
            return
        view = self.store.view()
        outcome = []

        def read():
            header = ResponseHeaders(0, 0).encode(view.revision, 0)
            outcome.append((yield from range_response(view, request, header)))

        steps = read()
        list(islice(steps, steps_count))
        view.hold()
        self.paused.append((steps, outcome, self.model.range(request)))

    @precondition(lambda self: self.paused)
    @rule()
    def end_a_read(self) -> None:
        steps, outcome, expected = self.paused.pop(0)
        list(steps)
        assert RangeResponse.FromString(outcome[0]) == expected

    @rule(request=RANGES, steps_count=st.integers(1, 3))
    def read_during_a_deletion(self, request: RangeRequest, steps_count: int) -> None:
        """Views ignore a transaction that has not ended."""
        steps, view = self.kv.delete_range(b"a", b"\x00"), self.store.view()
        list(islice(steps, steps_count))
        header = ResponseHeaders(0, 0).encode(view.revision, 0)
        for each in (view, view.pin()):
            self._compare_range(request, lambda each=each: finish(range_response(each, request, header)))
        list(steps)
        self.model.delete(b"a", b"\x00")
        self.model.end()
        self._applied()

    # -- compaction, counting, hashes --------------------------------------------------------------------------------

    @rule(back=BACK)
    def compact(self, back: int) -> None:
        revision = self.model.revision - back + 1
        if revision > self.model.revision:
            with pytest.raises(FutureRevision):
                self.kv.compact(revision)
        elif revision <= self.model.compact_revision:
            with pytest.raises(Compacted):
                self.kv.compact(revision)
        else:
            self.kv.compact(revision)
            self.model.compact_revision = revision
        self._applied()

    @rule(limit=st.integers(1, 3))
    def compaction_step(self, limit: int) -> None:
        self.flush(sync=False)
        self.store.compaction_step(limit)

    @rule()
    def compaction_to_the_end(self) -> None:
        self.flush(sync=False)
        while not self.store.compaction_step(2):
            pass
        stored = [(key[:17], kv) for key, kv in self.store.view().revisions()]
        left = self.model.compacted() if self.model.compact_revision > 0 else self.model.changes
        assert stored == [
            (
                change.main.to_bytes(8, "big") + b"_" + change.sub.to_bytes(8, "big"),
                (change.kv or KeyValue(key=change.key)).SerializeToString(),
            )
            for change in left
        ]

    @invariant()
    def all_keys_are_listed(self) -> None:
        request = RangeRequest(key=b"\0", range_end=b"\0", keys_only=True)
        self._compare_range(request, lambda: finish(self.kv.range(request)))

    @rule(back=BACK)
    def hash_keys(self, back: int) -> None:
        self.flush(sync=False)
        revision = self.model.revision - back
        if revision < max(self.model.compact_revision, 1):
            return
        got = hash_kv(self.store.view(), revision, google_crc32c.extend)
        compacted = self.model.compacted() if self.model.compact_revision > 0 else self.model.changes
        expected = google_crc32c.value(self.model.hashed_bytes(revision, stored=compacted))
        assert got == (expected, revision, self.model.compact_revision)

    # -- durability --------------------------------------------------------------------------------------------------

    @rule(sync=st.booleans())
    def flush(self, sync: bool) -> None:
        self.store.flush(sync=sync)
        self.flushed = self.model.copy()
        assert finish(check_integrity_steps(self.store.view())) == ""
        if sync:
            self.synced = self.model.copy()

    @rule()
    def crash_process(self) -> None:
        """Staged changes are lost. Flushed ones are in the operating system's page cache."""
        self.model = self.flushed.copy()
        self._open()

    @rule()
    def lose_power(self) -> None:
        self.backend.crash()
        self.flushed = self.synced.copy()
        self.model = self.synced.copy()
        self._open()

    # -- always true -------------------------------------------------------------------------------------------------

    @invariant()
    def numbers_agree(self) -> None:
        assert (self.store.revision, self.store.compact_revision) == (self.model.revision, self.model.compact_revision)

    @invariant()
    def leases_agree(self) -> None:
        attached = {(kv.lease, kv.key) for kv in self.model.live().values() if kv.lease}
        assert self.lease_store.attached == attached
        assert set(self.store.attached_keys()) == attached

    @invariant()
    def counts_agree(self) -> None:
        live = self.model.live()
        assert self.store.view().count(b"\x00", b"\x00") == len(live)
        assert self.store.view().count(b"a", b"b") == sum(1 for key in live if b"a" <= key < b"b")

    @invariant()
    def announced_events_agree(self) -> None:
        expected = self.model.events(self.opened_at + 1)
        assert [_decoded(revised) for revised in self.announced] == expected

    @precondition(lambda self: len(self.store.staging) == 0)
    @invariant()
    def history_agrees(self) -> None:
        """The comparison begins after the compact revision, because a compaction removes values up to there."""
        first = max(self.model.compact_revision + 1, 1)
        history, start = [], first
        while some := History(self.store.view()).revised(start, 1000, True):
            history += some
            start = some[-1].revision + 1
        expected = self.model.events(first)
        assert [_decoded(revised) for revised in history] == expected


def _decoded(revised: RevisionEvents) -> tuple[int, list[tuple[int, bytes, KeyValue, KeyValue | None]]]:
    return revised.revision, [
        (
            event.type,
            event.key,
            KeyValue.FromString(event.kv),
            None if event.prev_kv is None else KeyValue.FromString(event.prev_kv),
        )
        for event in revised.events
    ]


TestStore = StoreMachine.TestCase
TestStore.settings = settings(max_examples=100, stateful_step_count=30, deadline=None)


def test_the_store_with_large_revisions(monkeypatch):
    """Transactions read their own deletions, which take several steps."""
    make_revisions_large(monkeypatch, events_count=1)
    run_state_machine_as_test(StoreMachine, settings=TestStore.settings)
