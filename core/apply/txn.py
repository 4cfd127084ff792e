"""Evaluate transactions: choose the branch of each level, check its operations, and create the response.

All compares are evaluated first, on the state before the transaction. Then the chosen operations are checked, and only
then executed, so that a rejected transaction changes nothing. Read-only transactions are evaluated on a view.
Both parts run in steps, because a few operations can read or delete any number of keys.
"""

from __future__ import annotations

import operator
from typing import TYPE_CHECKING, Any, Final, Protocol

from actcd.core.apply.header import operation_header
from actcd.core.apply.range import range_pieces
from actcd.core.errors import Compacted, FutureRevision, KeyNotFound, LeaseNotFound
from actcd.core.mvcc.range_reader import read_range
from actcd.core.mvcc.record import number_of, untagged, value_of
from actcd.core.mvcc.view import covers
from actcd.core.steps import Meter, joined, size_of
from actcd.core.wire.varint import field, varint
from actcd.proto.rpc_pb2 import Compare

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.apply.fast_path import FastPathTxn
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.proto.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest

    Step = tuple[bytes, Any]
    """The kind of an operation, and its request or Plan."""

# Module constants, because the enum searches its descriptor on each access.
_VALUE: Final = Compare.VALUE
_NUMBERS: Final[dict[int, tuple[str, int]]] = {
    Compare.VERSION: ("version", 0x20),
    Compare.CREATE: ("create_revision", 0x10),
    Compare.MOD: ("mod_revision", 0x18),
    Compare.LEASE: ("lease", 0x30),
}
"""For each numeric target, the name of its field in Compare, and its tag in KeyValue."""
_RESULTS: Final[dict[int, Callable[[Any, Any], bool]]] = {
    Compare.EQUAL: operator.eq,
    Compare.NOT_EQUAL: operator.ne,
    Compare.GREATER: operator.gt,
    Compare.LESS: operator.lt,
}

# Kinds of operations: the tags of their responses in ResponseOp.
RANGE: Final = b"\x0a"
PUT: Final = b"\x12"
DELETE_RANGE: Final = b"\x1a"
TXN: Final = b"\x22"
PLAIN_PUT: Final = b"plain"
"""A put that was decoded as key, value and lease."""
PLAIN_GET: Final = b"get"
"""A get of a single key, decoded as that key."""

_RESPONSE: Final = b"\x1a"
"""Tag of TxnResponse.responses."""
_EMPTY_HEADER: Final = b"\x0a\x00"


class Executor(Protocol):
    """Executes single operations. Each method returns the encoded response without the tag of ResponseOp."""

    def range(self, request: RangeRequest, /) -> Steps[list[bytes]]:
        """Read, including the changes of earlier operations."""

    def get_plain(self, key: bytes, /) -> bytes:
        """Read one key without options."""

    def put(self, request: PutRequest, /) -> bytes:
        """Put one key."""

    def put_plain(self, key: bytes, value: bytes, lease: int, /) -> bytes:
        """Put one key without options."""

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

    def put(self, request: PutRequest, /) -> bytes:
        """Not called: the transaction is read-only."""
        raise AssertionError(request)

    def put_plain(self, key: bytes, value: bytes, lease: int, /) -> bytes:
        """Not called."""
        raise AssertionError((key, value, lease))

    def delete_range(self, request: DeleteRangeRequest, /) -> Steps[list[bytes]]:
        """Not called."""
        raise AssertionError(request)


class Plan:
    """The chosen branch of one level of a transaction. Nested transactions are Plans, too."""

    __slots__ = ("compares_count", "steps", "succeeded")

    def __init__(self, steps: list[Step], *, succeeded: bool, compares_count: int) -> None:
        """*compares_count* is the number of evaluated compares, including nested ones."""
        self.steps = steps
        self.succeeded = succeeded
        self.compares_count = compares_count

    def check(self, state: State, lease_exists: Callable[[int], bool]) -> None:
        """Raise the error of the first chosen operation that is invalid in the state before the transaction.

        This is the order of etcd 3.6. Version 3.5 checks all puts first.
        """
        self._check(state, lease_exists, [])

    def _check(self, state: State, lease_exists: Callable[[int], bool], deletes: list[DeleteRangeRequest]) -> None:
        for kind, step in self.steps:
            if kind is PLAIN_PUT:
                if step[2] and not lease_exists(step[2]):
                    raise LeaseNotFound
            elif kind is PUT:
                if step.lease or step.ignore_value or step.ignore_lease:
                    _check_put(state, step, lease_exists, deletes)
            elif kind is RANGE:
                _check_revision(state, step.revision)
            elif kind is DELETE_RANGE:
                deletes.append(step)
            elif kind is TXN:
                step._check(state, lease_exists, deletes)  # noqa: SLF001 (same class)

    def run(self, executor: Executor, meter: Meter) -> Steps[list[bytes]]:
        """Execute the chosen operations in order, and return the fields of TxnResponse after the header, in pieces."""
        answer = [b"\x10\x01"] if self.succeeded else []
        for kind, step in self.steps:
            if kind is PUT:
                pieces = [field(_RESPONSE, field(PUT, executor.put(step)))]
            elif kind is PLAIN_PUT:
                pieces = [field(_RESPONSE, field(PUT, executor.put_plain(*step)))]
            elif kind is PLAIN_GET:
                pieces = [field(_RESPONSE, field(RANGE, executor.get_plain(step)))]
            else:
                if kind is RANGE:
                    pieces = yield from executor.range(step)
                elif kind is DELETE_RANGE:
                    pieces = yield from executor.delete_range(step)
                else:
                    nested: Plan = step
                    pieces = yield from nested.run(executor, meter)
                    pieces.insert(0, _EMPTY_HEADER)
                size_bytes = size_of(pieces)
                start = kind + varint(size_bytes)
                pieces.insert(0, _RESPONSE + varint(len(start) + size_bytes) + start)
            answer += pieces
            meter.spend(1, len(pieces[-1]))
            if meter.ends_step():
                yield
        return answer


def plan_txn(state: State, request: TxnRequest) -> Steps[Plan]:
    """Evaluate the compares of *request* in *state*, and return the chosen operations."""
    compares_count, succeeded, meter = 0, True, state.meter
    for compare in request.compare[:]:  # slices: see validation.py
        compares_count += 1
        if compare.range_end:
            succeeded = yield from _holds_in_range(state, compare)
        else:
            succeeded = _holds_for(state.get(compare.key), compare)
        if not succeeded:
            break
        meter.spend(1)
        if meter.ends_step():
            yield
    steps: list[Step] = []
    for op in (request.success if succeeded else request.failure)[:]:
        kind = op.WhichOneof("request")
        if kind == "request_put":
            steps.append((PUT, op.request_put))
        elif kind == "request_range":
            steps.append((RANGE, op.request_range))
        elif kind == "request_delete_range":
            steps.append((DELETE_RANGE, op.request_delete_range))
        else:
            nested = yield from plan_txn(state, op.request_txn)
            compares_count += nested.compares_count
            steps.append((TXN, nested))
            meter.spend(1)
            if meter.ends_step():
                yield
    return Plan(steps, succeeded=succeeded, compares_count=compares_count)


def plan_fast_txn(state: State, request: FastPathTxn) -> Steps[Plan]:
    """Like plan_txn, for a transaction that was decoded without protobuf."""
    succeeded = True
    compares_count = 0
    for result, target, key, operand in request.compares:
        compares_count += 1
        if not _satisfies(state.get(key), result, target, operand):
            succeeded = False
            break
        if state.meter.ends_step():
            yield
    steps: list[Step] = []
    for op in request.success if succeeded else request.failure:
        if isinstance(op, tuple):
            steps.append((PLAIN_PUT, op))
        else:
            steps.append((PLAIN_GET, op))
    return Plan(steps, succeeded=succeeded, compares_count=compares_count)


def read_only_txn_response(view: View, request: TxnRequest, header: bytes) -> Steps[bytes]:
    """Return the TxnResponse of a read-only transaction. Raises FutureRevision or Compacted."""
    transaction = ReadOnlyTxn(view)
    plan = yield from plan_txn(transaction, request)
    plan.check(transaction, _no_lease)
    pieces = yield from plan.run(transaction, transaction.meter)
    return (yield from joined([header, *pieces]))


def _no_lease(_lease: int) -> bool:
    return False


def _check_revision(state: State, revision: int) -> None:
    if revision > state.revision:
        raise FutureRevision
    if revision != 0 and revision < state.compact_revision:
        raise Compacted


def _check_put(
    state: State, put: PutRequest, lease_exists: Callable[[int], bool], deletes: list[DeleteRangeRequest]
) -> None:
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


def _holds_in_range(state: State, compare: Compare) -> Steps[bool]:
    """Return whether *compare* holds for each of its keys. A range without keys is treated as a missing key."""
    found = yield from read_range(state.view(), compare.key, compare.range_end, 0, state.meter)
    for records in found.records():
        for record in records:
            if not _holds_for(untagged(record), compare):
                return False
        if state.meter.ends_step():
            yield
    return found.count > 0 or _holds_for(None, compare)


def _holds_for(kv: bytes | None, compare: Compare) -> bool:
    """Return whether *compare* holds for one stored record, or a missing key. A missing operand is 0 or empty."""
    target = compare.target
    operand: int | bytes = 0
    if target == _VALUE:
        operand = compare.value
    elif target in _NUMBERS:
        operand = getattr(compare, _NUMBERS[target][0])
    return _satisfies(kv, compare.result, target, operand)


def _satisfies(kv: bytes | None, result: int, target: int, operand: int | bytes) -> bool:
    if kv is None:
        return target != _VALUE and _satisfies(b"", result, target, operand)
    holds = _RESULTS.get(result)
    if holds is None:
        return True  # as in etcd, a compare with an unknown result always holds
    if target == _VALUE:
        return holds(value_of(kv), operand)
    found = _NUMBERS.get(target)
    return holds(0 if found is None else number_of(kv, found[1]), operand)
