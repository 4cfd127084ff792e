"""Metrics of the state machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.core.apply.header import ResponseHeaders
from actcd.core.apply.kv import KvExecutor
from actcd.core.apply.metrics import OTHER, ApplyMetrics, OperationCounts, operation
from actcd.core.apply.operations import Txn
from actcd.core.lease.lease_store import LeaseStore
from actcd.core.metrics import Distribution
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.sorted_keys import SortedKeys
from actcd.core.mvcc.store import Store
from actcd.core.steps import finish
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Callable


def values(numbers: ApplyMetrics) -> dict[str, float | Distribution]:
    """Return the samples by family."""
    return {sample.family: sample.value for sample in numbers.samples(OperationCounts())}


def test_puts_are_counted_with_their_bytes() -> None:
    """The size is that of the stored KeyValue."""
    kv = KvExecutor(Store.open(MemoryBackend()), LeaseStore(()), ResponseHeaders(1, 2))
    for key in (b"a", b"b"):
        kv.put(key, b"v")
        finish(kv.delete_range(key))
    found = {sample.family: sample.value for sample in ApplyMetrics().samples(kv.counts)}
    assert found["etcd_mvcc_put_total"] == 2
    assert found["etcd_debugging_mvcc_total_put_size_in_bytes"] == 24


def test_operations_are_counted_by_request() -> None:
    """As in etcd, a range or delete counts once, however many keys it covers.

    Compares count as a range of their own.
    """
    kv = KvExecutor(Store.open(MemoryBackend()), LeaseStore(()), ResponseHeaders(1, 2))

    def grown(act: Callable[[], object]) -> tuple[int, int, int]:
        counts = kv.counts
        before = counts.txns, counts.ranges, counts.deletes
        act()
        return counts.txns - before[0], counts.ranges - before[1], counts.deletes - before[2]

    put = RequestOp(request_put=PutRequest(key=b"a"))
    put_again = RequestOp(request_put=PutRequest(key=b"b", prev_kv=True))
    get = RequestOp(request_range=RangeRequest(key=b"a", range_end=b"z"))
    delete = RequestOp(request_delete_range=DeleteRangeRequest(key=b"a", range_end=b"z"))
    there = Compare(key=b"a", target=Compare.VERSION, result=Compare.GREATER)
    nested = RequestOp(request_txn=TxnRequest(compare=[there], success=[put], failure=[delete]))
    assert grown(lambda: kv.put(b"a", b"")) == (0, 0, 0)
    assert grown(lambda: kv.put(b"b", b"", prev_kv=True)) == (1, 1, 0)
    assert grown(lambda: finish(kv.txn(TxnRequest(success=[put, get])))) == (1, 1, 0)
    assert grown(lambda: finish(kv.txn(TxnRequest(compare=[there], success=[put])))) == (0, 1, 0)
    assert grown(lambda: finish(kv.txn(Txn([(2, 0, b"a", b"", 1)] * 2, [], [b"a"])))) == (0, 2, 0)
    assert grown(lambda: finish(kv.txn(TxnRequest(success=[put_again])))) == (1, 2, 0)
    assert grown(lambda: finish(kv.txn(TxnRequest(compare=[there], success=[nested])))) == (1, 2, 0)
    assert grown(lambda: finish(kv.txn(TxnRequest(success=[delete])))) == (0, 0, 1)
    assert grown(lambda: finish(kv.delete_range(b"a", b"z", prev_kv=True))) == (1, 1, 1)
    keys = SortedKeys()
    keys.extend([b"a", b"b"])
    assert grown(lambda: finish(kv.delete_keys(keys))) == (1, 0, 2)


@pytest.mark.parametrize(
    "name", [field.name for field in InternalRaftRequest.DESCRIPTOR.fields if field.name not in {"ID", "header"}]
)
def test_every_operation_has_etcds_name(name: str) -> None:
    """The name is found in entries of this server and of etcd, which begin with an id and a header."""
    title = "".join(word.capitalize() for word in name.split("_"))
    request = InternalRaftRequest()
    getattr(request, name).SetInParent()
    assert operation(request.SerializeToString()) == title
    request.ID = 1 << 60
    request.header.username = "u" * 200
    assert operation(request.SerializeToString()) == title


@pytest.mark.parametrize("data", [b"\x08", b"\x7f", b"\xff" * 20, b"\xa2\x06\xff\x01"])
def test_unknown_entries_have_a_name_of_their_own(data: bytes) -> None:
    assert operation(data) == OTHER


def test_a_compaction_is_timed_as_a_whole_and_step_by_step() -> None:
    """Durations are in milliseconds, as the metrics' names say. The time of the last compaction is in Unix seconds."""
    numbers = ApplyMetrics()
    numbers.compaction_began_s = 10.0
    numbers.compaction_step(0.002, 10.5, 1_700_000_000.5, finished=False)
    unfinished = values(numbers)
    numbers.compaction_step(0.004, 11.0, 1_700_000_001.5, finished=True)
    found = values(numbers)
    steps = found["etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds"]
    whole = found["etcd_debugging_mvcc_db_compaction_total_duration_milliseconds"]
    assert isinstance(steps, Distribution)
    assert isinstance(whole, Distribution)
    assert (sum(steps.counts), steps.total, sum(whole.counts), whole.total) == (2, 6.0, 1, 1000.0)
    assert unfinished["etcd_debugging_mvcc_db_compaction_last"] == 0
    assert found["etcd_debugging_mvcc_db_compaction_last"] == 1_700_000_001
    assert numbers.compaction_began_s is None
