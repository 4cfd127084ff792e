"""Operations of transactions, their requests and their results.  Pure.

client.txn(when=[Key("/a").version == 0], then=[Put("/a", "1")], otherwise=[Get("/a")])
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, Literal, NamedTuple, SupportsIndex

from actcd.client.arguments import id_of
from actcd.client.conditions import Condition, Key, compares_of
from actcd.client.items import Item, Text, Value, encode, interval, item_of, strict_interval
from actcd.client.log import warn_of_slash
from actcd.client.queues.jobs import Acknowledgement, Addition
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

__all__ = ["Condition", "Delete", "Get", "Key", "Operation", "Put", "Sort", "Txn", "TxnResult"]


type Sort = Literal["key", "value", "version", "create_revision", "mod_revision"]
_SORT_TARGETS: Final = {
    "key": rpc.RangeRequest.KEY,
    "value": rpc.RangeRequest.VALUE,
    "version": rpc.RangeRequest.VERSION,
    "create_revision": rpc.RangeRequest.CREATE,
    "mod_revision": rpc.RangeRequest.MOD,
}


class _Omitted(bytes):
    """The empty value of a Put that was given none."""


class Put(NamedTuple):
    """Put a value, by default an empty one.  The result is None; with *previous*, the former Item if there was one."""

    key: Text
    value: Value | None = _Omitted()
    lease: SupportsIndex | None = 0
    previous: bool = False
    keep_lease: bool = False
    keep_value: bool = False

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        return rpc.RequestOp(request_put=put_request(*self))


def put_request(
    key: Text, value: Value | None, lease: SupportsIndex | None, previous: bool, keep_lease: bool, keep_value: bool
) -> rpc.PutRequest:
    """Return the request of a put; raises TypeError and ValueError."""
    if (value is None or (keep_lease and isinstance(value, _Omitted))) and not keep_value:
        raise TypeError("a put needs a value, or keep_value=True")
    request = rpc.PutRequest(key=encode(key), value=b"" if value is None else encode(value), lease=id_of(lease))
    if previous or keep_lease or keep_value:
        if (keep_lease and request.lease) or (keep_value and request.value):
            raise ValueError("a put with keep_lease has no lease or ttl, and one with keep_value has no value")
        request.prev_kv, request.ignore_lease, request.ignore_value = previous, keep_lease, keep_value
    return request


class Get(NamedTuple):
    """Read a key, whose result is an Item or None; or a prefix or a range, whose result is a list of Items."""

    key: Text | None = None
    prefix: Text | None = None
    end: Text | None = None
    revision: int = 0
    limit: int | None = None
    sort: Sort = "key"
    descending: bool = False
    keys_only: bool = False
    min_mod_revision: int = 0
    max_mod_revision: int = 0
    min_create_revision: int = 0
    max_create_revision: int = 0

    def request(self) -> rpc.RangeRequest:
        """Return the request; raises ValueError."""
        start, stop = interval(self.key, self.prefix, self.end)
        if self.sort not in _SORT_TARGETS:
            raise ValueError(f"sort must be one of {', '.join(_SORT_TARGETS)}, not {self.sort!r}")
        if self.limit is not None and self.limit < 1:
            raise ValueError(f"limit must be at least 1, or None for all keys, not {self.limit}")
        request = rpc.RangeRequest(
            key=start,
            range_end=stop,
            revision=self.revision,
            limit=self.limit,
            keys_only=self.keys_only,
            min_mod_revision=self.min_mod_revision,
            max_mod_revision=self.max_mod_revision,
            min_create_revision=self.min_create_revision,
            max_create_revision=self.max_create_revision,
        )
        if self.descending or self.sort != "key":
            request.sort_target = _SORT_TARGETS[self.sort]
            request.sort_order = rpc.RangeRequest.DESCEND if self.descending else rpc.RangeRequest.ASCEND
        return request

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        return rpc.RequestOp(request_range=self.request())


class Delete(NamedTuple):
    """Delete a key, a prefix or a range.  The result is the number of deleted keys; with *previous*, their Items."""

    key: Text | None = None
    prefix: Text | None = None
    end: Text | None = None
    previous: bool = False

    def request(self) -> rpc.DeleteRangeRequest:
        """Return the request; raises ValueError."""
        start, stop = strict_interval(self.key, self.prefix, self.end)
        return rpc.DeleteRangeRequest(key=start, range_end=stop, prev_kv=self.previous)

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        return rpc.RequestOp(request_delete_range=self.request())


class Txn(NamedTuple):
    """A transaction within another one; the result is a TxnResult."""

    when: Iterable[Condition | rpc.Compare] = ()
    then: Iterable[Operation] = ()
    otherwise: Iterable[Operation] = ()

    def encoded(self) -> rpc.RequestOp:
        """Return the operation as a RequestOp."""
        return rpc.RequestOp(request_txn=request_of(self))


type Operation = Put | Get | Delete | Txn | Addition | Acknowledgement


class TxnResult(NamedTuple):
    """The result of a transaction.  It is true if the conditions held.

    The methods return the result of one operation with its type, and raise TypeError if it has another.
    """

    succeeded: bool
    revision: int
    """The store's revision after it."""
    results: list[Any]
    """The results of the executed operations, in order."""

    def __bool__(self) -> bool:
        return self.succeeded

    def item(self, position: int) -> Item | None:
        """Return the result of a Get of one key, or of a Put."""
        return None if self.results[position] is None else self._typed(position, Item)

    def items(self, position: int) -> list[Item]:
        """Return the result of a Get of a prefix or a range, or of a Delete with previous values."""
        return self._typed(position, list)

    def deleted(self, position: int) -> int:
        """Return the result of a Delete."""
        return self._typed(position, int)

    def nested(self, position: int) -> TxnResult:
        """Return the result of a Txn."""
        return self._typed(position, TxnResult)

    def _typed[T](self, position: int, kind: type[T]) -> T:
        result = self.results[position]
        if not isinstance(result, kind):
            raise TypeError(f"the result of operation {position} is {type(result).__name__}, not {kind.__name__}")
        return result


def collected(txn: Txn) -> Txn:
    """Return *txn* with tuples in place of all its iterables, which the request and the result both read."""
    then, otherwise = (
        tuple(collected(each) if isinstance(each, Txn) else each for each in _operations(operations))
        for operations in (txn.then, txn.otherwise)
    )
    return Txn(tuple(txn.when), then, otherwise)


def _operations(given: Iterable[Operation]) -> list[Operation]:
    operations: list[Any] = list(given)
    if not all(isinstance(each, Put | Get | Delete | Txn | Addition | Acknowledgement) for each in operations):
        raise TypeError("then and otherwise are lists of Put, Get, Delete and Txn, and of the operations of queues")
    return operations


def operations_in(txn: Txn) -> Iterator[Operation]:
    """Yield the operations of both lists, with those of nested transactions in their place."""
    for operation in (*txn.then, *txn.otherwise):
        if isinstance(operation, Txn):
            yield from operations_in(operation)
        else:
            yield operation


def executed(txn: Txn, response: rpc.TxnResponse) -> Iterator[Operation]:
    """Yield those operations_in() *txn* that have run."""
    for operation, answer in zip(txn.then if response.succeeded else txn.otherwise, response.responses, strict=True):
        if isinstance(operation, Txn):
            yield from executed(operation, answer.response_txn)
        else:
            yield operation


def request_of(txn: Txn, of_queues: Iterator[rpc.RequestOp] | None = None) -> rpc.TxnRequest:
    """Convert *txn* to a TxnRequest.  *of_queues* has the encoded operations of queues, as operations_in() yields."""

    def encoded(operation: Operation) -> rpc.RequestOp:
        if isinstance(operation, Txn):
            return rpc.RequestOp(request_txn=request_of(operation, of_queues))
        if not isinstance(operation, Addition | Acknowledgement):
            return operation.encoded()
        if of_queues is None:
            raise TypeError("the operations of queues work only in a client's txn() and transaction()")
        return next(of_queues)

    return rpc.TxnRequest(
        compare=[compare for condition in txn.when for compare in compares_of(condition)],
        success=[encoded(operation) for operation in txn.then],
        failure=[encoded(operation) for operation in txn.otherwise],
    )


def result_of(txn: Txn, response: rpc.TxnResponse, revision: int = 0) -> TxnResult:
    """Convert the *response* to *txn* to its result.  A nested one has the *revision* of the outer one."""
    done, revision = txn.then if response.succeeded else txn.otherwise, revision or response.header.revision
    results = [_result(operation, answer, revision) for operation, answer in zip(done, response.responses, strict=True)]
    _warn_of_compared_prefixes(txn)
    return TxnResult(response.succeeded, revision, results)


def _warn_of_compared_prefixes(txn: Txn) -> None:
    """Warn of the conditions' keys that were probably meant as prefixes."""
    for compare, *_ in map(compares_of, txn.when):
        # The response does not show whether a compared key exists.  If an operation also uses it, it is no prefix.
        if compare.key.endswith(b"/") and not _has_operation_on(txn, compare.key):
            warn_of_slash("Key", compare.key, compare.range_end)


def _has_operation_on(txn: Txn, key: bytes) -> bool:
    return any(encode(getattr(each, "key", None) or b"") == key for each in (*txn.then, *txn.otherwise))


def previous_of(answer: rpc.PutResponse) -> Item | None:
    """Return the item that a put has replaced."""
    return item_of(answer.prev_kv) if answer.HasField("prev_kv") else None


def _result(operation: Operation, answer: rpc.ResponseOp, revision: int) -> object:
    if isinstance(operation, Get | Delete) and not (
        answer.response_range.count or answer.response_delete_range.deleted
    ):
        warn_of_slash(type(operation).__name__, *interval(operation.key, operation.prefix, operation.end))
    match operation:
        case Get(prefix=None, end=None):
            kvs = answer.response_range.kvs
            return item_of(kvs[0]) if kvs else None
        case Get():
            return [item_of(kv) for kv in answer.response_range.kvs]
        case Delete(previous=True):
            return [item_of(kv) for kv in answer.response_delete_range.prev_kvs]
        case Delete():
            return int(answer.response_delete_range.deleted)
        case Txn():
            return result_of(operation, answer.response_txn, revision)
        case _:
            return previous_of(answer.response_put)
