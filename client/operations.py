"""Conditions and operations of transactions.  Pure.

client.txn(when=[Key("/a").version == 0], then=[Put("/a", "1")], otherwise=[Get("/a")])
"""

from __future__ import annotations

from operator import index
from typing import TYPE_CHECKING, NamedTuple, SupportsIndex, TypeAlias

from actcd.client.items import Text, Value, encode, interval, item_of
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterable

Condition: TypeAlias = rpc.Compare


class _Number:
    """A numeric field of a key, for comparisons; 0 if the key does not exist."""

    __hash__ = None  # type: ignore[assignment]  # == makes a condition

    def __init__(self, key: bytes, end: bytes, target: rpc.Compare.CompareTarget, field: str) -> None:
        self._key, self._end, self._target, self._field = key, end, target, field

    def _compare(self, result: rpc.Compare.CompareResult, number: int) -> rpc.Compare:
        compare = rpc.Compare(key=self._key, range_end=self._end, target=self._target, result=result)
        setattr(compare, self._field, int(number))
        return compare

    def __eq__(self, other: int) -> rpc.Compare:  # type: ignore[override]
        return self._compare(rpc.Compare.EQUAL, other)

    def __ne__(self, other: int) -> rpc.Compare:  # type: ignore[override]
        return self._compare(rpc.Compare.NOT_EQUAL, other)

    def __lt__(self, other: int) -> rpc.Compare:
        return self._compare(rpc.Compare.LESS, other)

    def __gt__(self, other: int) -> rpc.Compare:
        return self._compare(rpc.Compare.GREATER, other)


class _Content:
    """The value of a key, which can be compared byte by byte.  No condition on it holds for a key that is not there."""

    __hash__ = None  # type: ignore[assignment]

    def __init__(self, key: bytes, end: bytes) -> None:
        self._key, self._end = key, end

    def _compare(self, result: rpc.Compare.CompareResult, value: Value) -> rpc.Compare:
        target = rpc.Compare.VALUE
        return rpc.Compare(key=self._key, range_end=self._end, target=target, result=result, value=encode(value))

    def __eq__(self, other: Value) -> rpc.Compare:  # type: ignore[override]
        return self._compare(rpc.Compare.EQUAL, other)

    def __ne__(self, other: Value) -> rpc.Compare:  # type: ignore[override]
        return self._compare(rpc.Compare.NOT_EQUAL, other)

    def __lt__(self, other: Value) -> rpc.Compare:
        return self._compare(rpc.Compare.LESS, other)

    def __gt__(self, other: Value) -> rpc.Compare:
        return self._compare(rpc.Compare.GREATER, other)


class Key:
    """A key in a condition.  For a *prefix*, the condition must hold for each existing key."""

    def __init__(self, key: Text | None = None, *, prefix: Text | None = None) -> None:
        self._key, self._end = interval(key, prefix)

    @property
    def value(self) -> _Content:
        """The value."""
        return _Content(self._key, self._end)

    @property
    def version(self) -> _Number:
        """The number of puts since the key's creation."""
        return _Number(self._key, self._end, rpc.Compare.VERSION, "version")

    @property
    def mod_revision(self) -> _Number:
        """The revision when it was put last."""
        return _Number(self._key, self._end, rpc.Compare.MOD, "mod_revision")

    @property
    def create_revision(self) -> _Number:
        """The revision when it was created."""
        return _Number(self._key, self._end, rpc.Compare.CREATE, "create_revision")

    @property
    def lease(self) -> _Number:
        """The id of the key's lease."""
        return _Number(self._key, self._end, rpc.Compare.LEASE, "lease")

    @property
    def exists(self) -> rpc.Compare:
        """The condition that the key exists."""
        return self.create_revision > 0

    @property
    def is_missing(self) -> rpc.Compare:
        """The condition that the key does not exist."""
        return self.create_revision == 0


class Put(NamedTuple):
    """Put a value; its result is None."""

    key: Text
    value: Value = b""
    lease: SupportsIndex = 0

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        put = rpc.PutRequest(key=encode(self.key), value=encode(self.value), lease=index(self.lease))
        return rpc.RequestOp(request_put=put)


class Get(NamedTuple):
    """Read a key, whose result is an Item or None; or all of a prefix, whose result is a list of Items."""

    key: Text | None = None
    prefix: Text | None = None

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        start, end = interval(self.key, self.prefix)
        return rpc.RequestOp(request_range=rpc.RangeRequest(key=start, range_end=end))


class Delete(NamedTuple):
    """Delete a key or a prefix; the result is the number of deleted keys."""

    key: Text | None = None
    prefix: Text | None = None

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        start, end = interval(self.key, self.prefix)
        return rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=start, range_end=end))


class Txn(NamedTuple):
    """A transaction within another one; the result is a TxnResult."""

    when: Iterable[rpc.Compare] = ()
    then: Iterable[Operation] = ()
    otherwise: Iterable[Operation] = ()

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        return rpc.RequestOp(request_txn=request_of(self))


Operation: TypeAlias = Put | Get | Delete | Txn


class TxnResult(NamedTuple):
    """The result of a transaction.  It is true if the conditions held."""

    succeeded: bool
    revision: int
    """The store's revision after it."""
    results: list[object]
    """The results of the executed operations, in order."""

    def __bool__(self) -> bool:
        return self.succeeded


def request_of(txn: Txn) -> rpc.TxnRequest:
    """Convert *txn* to a TxnRequest."""
    return rpc.TxnRequest(
        compare=list(txn.when),
        success=[operation.encoded() for operation in txn.then],
        failure=[operation.encoded() for operation in txn.otherwise],
    )


def result_of(txn: Txn, response: rpc.TxnResponse) -> TxnResult:
    """Convert the *response* to *txn* to its result."""
    done = list(txn.then if response.succeeded else txn.otherwise)
    results = [_result(operation, answer) for operation, answer in zip(done, response.responses, strict=True)]
    return TxnResult(response.succeeded, response.header.revision, results)


def _result(operation: Operation, answer: rpc.ResponseOp) -> object:
    match operation:
        case Get(key=None):
            return [item_of(kv) for kv in answer.response_range.kvs]
        case Get():
            kvs = answer.response_range.kvs
            return item_of(kvs[0]) if kvs else None
        case Delete():
            return int(answer.response_delete_range.deleted)
        case Txn():
            return result_of(operation, answer.response_txn)
        case _:
            return None
