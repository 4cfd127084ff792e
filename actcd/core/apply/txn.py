"""Evaluate transactions: choose the branch of each level, check its operations, and create the response.

All compares are evaluated first, on the state before the transaction. Then the chosen operations are checked, and only
then executed, so that a rejected transaction changes nothing. Read-only transactions are evaluated on a view.
Compares and operations run in steps, because a few operations can read or delete any number of keys.
"""

from __future__ import annotations

import operator
from typing import TYPE_CHECKING, Any, Final, Protocol

from actcd.core.apply.header import operation_header
from actcd.core.apply.operations import Put, Txn, txn_of
from actcd.core.apply.range import range_pieces
from actcd.core.errors import Compacted, FutureRevision, KeyNotFound, LeaseNotFound
from actcd.core.mvcc.range_reader import read_range
from actcd.core.mvcc.record import (
    CREATE_REVISION_TAG,
    LEASE_TAG,
    MOD_REVISION_TAG,
    VERSION_TAG,
    number_of,
    untagged,
    value_of,
)
from actcd.core.mvcc.view import covers
from actcd.core.steps import Meter, joined, size_of
from actcd.core.wire import tags
from actcd.core.wire.varint import field, varint
from actcd.proto.rpc_pb2 import Compare, DeleteRangeRequest, RangeRequest, TxnRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.apply.operations import Operation
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps

# Module constants, because the enum searches its descriptor on each access.
_VALUE: Final = Compare.VALUE
_STORED_TAGS: Final[dict[int, int]] = {
    Compare.VERSION: VERSION_TAG,
    Compare.CREATE: CREATE_REVISION_TAG,
    Compare.MOD: MOD_REVISION_TAG,
    Compare.LEASE: LEASE_TAG,
}
"""For each numeric target, the tag of its field in KeyValue."""
_RESULTS: Final[dict[int, Callable[[Any, Any], bool]]] = {
    Compare.EQUAL: operator.eq,
    Compare.NOT_EQUAL: operator.ne,
    Compare.GREATER: operator.gt,
    Compare.LESS: operator.lt,
}

_SUCCEEDED: Final = tags.TXN_RESPONSE_SUCCEEDED + b"\x01"
_EMPTY_HEADER: Final = field(tags.RESPONSE_HEADER, b"")


class Executor(Protocol):
    """Executes single operations. Each method returns the encoded response without the tag of ResponseOp."""

    def range(self, request: RangeRequest, /) -> Steps[list[bytes]]:
        """Read, including the changes of earlier operations."""

    def get_plain(self, key: bytes, /) -> bytes:
        """Read one key without options."""

    def put(self, request: Put, /) -> bytes:
        """Put one key."""

    def delete_range(self, request: DeleteRangeRequest, /) -> Steps[list[bytes]]:
        """Delete a key or a range."""


class State(Protocol):
    """The state on which a transaction is evaluated: a view, or a write transaction without changes."""

    @property
    def meter(self) -> Meter:
        """Counts the work of the whole transaction."""

    @property
    def revision(self) -> int:
        """The latest revision."""

    @property
    def compact_revision(self) -> int:
        """The oldest revision that can be read."""

    def get(self, key: bytes, /) -> bytes | None:
        """Return the live KeyValue of *key* in encoded form, or None."""

    def view(self) -> View:
        """Return the state as a view."""


class ReadOnlyTxn:
    """The State and the Executor of a transaction that only reads a view."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._header = operation_header(view.revision)
        self.meter = Meter()
        self.revision = view.revision
        self.compact_revision = view.compact_revision

    def get(self, key: bytes, /) -> bytes | None:
        kv = self._view.get(key)
        self.meter.spend(0, len(kv or b""))
        return kv

    def view(self) -> View:
        return self._view

    def range(self, request: RangeRequest, /) -> Steps[list[bytes]]:
        """Return the encoded RangeResponse."""
        return range_pieces(self._view, request, self._header, self.meter)

    def get_plain(self, key: bytes, /) -> bytes:
        """Not called: only transactions that write are decoded without protobuf."""
        raise AssertionError(key)

    def put(self, request: Put, /) -> bytes:
        """Not called: the transaction is read-only."""
        raise AssertionError(request)

    def delete_range(self, request: DeleteRangeRequest, /) -> Steps[list[bytes]]:
        """Not called."""
        raise AssertionError(request)


class Plan:
    """The chosen branch of one level of a transaction. Nested transactions are Plans, too."""

    __slots__ = ("compares_count", "operations", "succeeded")

    def __init__(self, operations: list[Operation | Plan], *, succeeded: bool, compares_count: int) -> None:
        """*compares_count* is the number of evaluated compares, including nested ones."""
        self.operations = operations
        self.succeeded = succeeded
        self.compares_count = compares_count

    def check(
        self, state: State, lease_exists: Callable[[int], bool], deletes: list[DeleteRangeRequest]
    ) -> Steps[None]:
        """Raise the error of the first chosen operation that is invalid in the state before the transaction.

        This is the order of etcd 3.6. Version 3.5 checks all puts first. *deletes* collects the deletions so far.
        """
        meter = state.meter
        for op in self.operations:
            if isinstance(op, Put):
                _check_put(state, op, lease_exists, deletes)
                if op.ignore_value or op.ignore_lease:
                    meter.spend(len(deletes))
            elif isinstance(op, Plan):
                yield from op.check(state, lease_exists, deletes)
                meter.spend(1)
            elif isinstance(op, RangeRequest):
                _check_revision(state, op.revision)
            elif isinstance(op, DeleteRangeRequest):
                deletes.append(op)
            if meter.ends_step():
                yield

    def run(self, executor: Executor, meter: Meter) -> Steps[list[bytes]]:
        """Execute the chosen operations in order, and return the fields of TxnResponse after the header, in pieces."""
        answer = [_SUCCEEDED] if self.succeeded else []
        for op in self.operations:
            if isinstance(op, Put):
                pieces = [field(tags.TXN_RESPONSE_RESPONSES, field(tags.OP_PUT, executor.put(op)))]
            elif isinstance(op, bytes):
                pieces = [field(tags.TXN_RESPONSE_RESPONSES, field(tags.OP_RANGE, executor.get_plain(op)))]
            else:
                if isinstance(op, RangeRequest):
                    tag = tags.OP_RANGE
                    pieces = yield from executor.range(op)
                elif isinstance(op, DeleteRangeRequest):
                    tag = tags.OP_DELETE_RANGE
                    pieces = yield from executor.delete_range(op)
                else:
                    assert isinstance(op, Plan), "plan_txn replaces nested transactions by their plans"
                    tag = tags.OP_TXN
                    pieces = yield from op.run(executor, meter)
                    pieces.insert(0, _EMPTY_HEADER)
                size_bytes = size_of(pieces)
                start = tag + varint(size_bytes)
                pieces.insert(0, tags.TXN_RESPONSE_RESPONSES + varint(len(start) + size_bytes) + start)
            answer += pieces
            meter.spend(1, len(pieces[-1]))
            if meter.ends_step():
                yield
        return answer


def plan_txn(state: State, request: Txn | TxnRequest) -> Steps[Plan]:
    """Evaluate the compares of *request* in *state*, and return the chosen operations."""
    txn = request if isinstance(request, Txn) else txn_of(request)
    compares_count, succeeded, meter = 0, True, state.meter
    for result, target, key, range_end, operand in txn.compares:
        compares_count += 1
        if range_end:
            succeeded = yield from _holds_in_range(state, key, range_end, result, target, operand)
        else:
            succeeded = _holds(state.get(key), result, target, operand)
        if not succeeded:
            break
        meter.spend(1)
        if meter.ends_step():
            yield
    operations: list[Operation | Plan] = []
    for op in txn.success if succeeded else txn.failure:
        if isinstance(op, Put) or not isinstance(op, TxnRequest):  # the first test is ten times as fast
            operations.append(op)
            continue
        nested = yield from plan_txn(state, op)
        compares_count += nested.compares_count
        operations.append(nested)
        meter.spend(1)
        if meter.ends_step():
            yield
    return Plan(operations, succeeded=succeeded, compares_count=compares_count)


def read_only_txn_response(view: View, request: TxnRequest, header: bytes) -> Steps[bytes]:
    """Return the TxnResponse of a read-only transaction. Raises FutureRevision or Compacted."""
    transaction = ReadOnlyTxn(view)
    plan = yield from plan_txn(transaction, request)
    yield from plan.check(transaction, _no_lease, [])
    pieces = yield from plan.run(transaction, transaction.meter)
    return (yield from joined([header, *pieces]))


def _no_lease(_lease: int) -> bool:
    return False


def _check_revision(state: State, revision: int) -> None:
    if revision > state.revision:
        raise FutureRevision
    if revision != 0 and revision < state.compact_revision:
        raise Compacted


def _check_put(state: State, put: Put, lease_exists: Callable[[int], bool], deletes: list[DeleteRangeRequest]) -> None:
    """Raise an error if *put* is invalid after *deletes*, the earlier deletions of the transaction.

    If one of them deletes the key, there is no value or lease to keep. etcd discovers this during execution, and
    panics.
    """
    if put.lease and not lease_exists(put.lease):
        raise LeaseNotFound
    if put.ignore_value or put.ignore_lease:
        gone = any(covers(delete.key, delete.range_end, put.key) for delete in deletes)
        if gone or state.get(put.key) is None:
            raise KeyNotFound


def _holds_in_range(
    state: State, key: bytes, range_end: bytes, result: int, target: int, operand: int | bytes
) -> Steps[bool]:
    """Return whether a compare holds for each of its keys. A range without keys is treated as a missing key."""
    found = yield from read_range(state.view(), key, range_end, 0, state.meter)
    for records in found.records():
        for record in records:
            if not _holds(untagged(record), result, target, operand):
                return False
        if state.meter.ends_step():
            yield
    return found.count > 0 or _holds(None, result, target, operand)


def _holds(kv: bytes | None, result: int, target: int, operand: int | bytes) -> bool:
    """Return whether a compare holds for one stored record, or for a missing key."""
    if kv is None:
        return target != _VALUE and _holds(b"", result, target, operand)
    holds = _RESULTS.get(result)
    if holds is None:
        return True  # as in etcd, a compare with an unknown result always holds
    if target == _VALUE:
        return holds(value_of(kv), operand)
    tag = _STORED_TAGS.get(target)
    return holds(0 if tag is None else number_of(kv, tag), operand)
