"""Writes in the form in which they are applied, whether protobuf or the fast path has decoded them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from mypy_extensions import mypyc_attr

from actcd.proto.rpc_pb2 import DeleteRangeRequest, RangeRequest, TxnRequest

if TYPE_CHECKING:
    from actcd.proto.rpc_pb2 import Compare, RequestOp

OPERANDS: Final = ("version", "create_revision", "mod_revision", "value", "lease")
"""The field of Compare that has the operand, for each target."""


@mypyc_attr(acyclic=True)
class Put:
    """A PutRequest."""

    __slots__ = ("ignore_lease", "ignore_value", "key", "lease", "prev_kv", "value")

    def __init__(
        self,
        key: bytes,
        value: bytes,
        lease: int,
        prev_kv: bool = False,
        ignore_value: bool = False,
        ignore_lease: bool = False,
    ) -> None:
        self.key = key
        self.value = value
        self.lease = lease
        self.prev_kv = prev_kv
        self.ignore_value = ignore_value
        self.ignore_lease = ignore_lease


class Delete:
    """A DeleteRangeRequest that has only a key."""

    __slots__ = ("key",)

    def __init__(self, key: bytes) -> None:
        self.key = key


Operation = Put | bytes | RangeRequest | DeleteRangeRequest | TxnRequest
"""An operation of a transaction. Bytes are the key of a get without options, in a transaction that writes."""

Comparison = tuple[int, int, bytes, bytes, int | bytes]
"""Result, target, key, range end, and the number or value to compare with."""


class Txn:
    """One level of a TxnRequest."""

    __slots__ = ("compares", "failure", "success")

    def __init__(self, compares: list[Comparison], success: list[Operation], failure: list[Operation]) -> None:
        self.compares = compares
        self.success = success
        self.failure = failure

    @property
    def ops_count(self) -> int:
        """The number that is checked against the limit of operations."""
        return max(len(self.compares), len(self.success), len(self.failure))


def txn_of(request: TxnRequest) -> Txn:
    """Convert the first level of *request*. Its fields are copied to lists for speed (see validation.py)."""
    return Txn(
        [_comparison(each) for each in request.compare[:]],
        [_operation(op) for op in request.success[:]],
        [_operation(op) for op in request.failure[:]],
    )


def _comparison(compare: Compare) -> Comparison:
    target: int = compare.target
    operand = getattr(compare, OPERANDS[target]) if 0 <= target < len(OPERANDS) else 0
    return compare.result, target, compare.key, compare.range_end, operand


def _operation(op: RequestOp) -> Operation:
    kind = op.WhichOneof("request")
    if kind == "request_put":
        put = op.request_put
        return Put(put.key, put.value, put.lease, put.prev_kv, put.ignore_value, put.ignore_lease)
    if kind == "request_range":
        return op.request_range
    return op.request_delete_range if kind == "request_delete_range" else op.request_txn
