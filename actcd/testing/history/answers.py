"""Requests of clients, and checks of single responses.

A response contains its revision, and must match the state of the keys at that revision.  real_time.py checks whether
the revision was recent enough.
"""

from __future__ import annotations

import operator
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.client.methods import DELETE, PUT, RANGE, TXN
from actcd.proto.kv_pb2 import KeyValue
from actcd.proto.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from google.protobuf.message import Message

    from actcd.testing.history.revisions import Revisions

KINDS: Final = {method.path: (method.request, method.response) for method in (PUT, RANGE, DELETE, TXN)}
"""The methods whose responses can be checked, with the types of their messages."""

WHOLE: Final = frozenset(("key", "range_end", "revision", "serializable"))
"""Fields of a range request whose response must contain all keys of the range, unchanged."""

TARGETS: Final = {
    Compare.VERSION: "version",
    Compare.CREATE: "create_revision",
    Compare.MOD: "mod_revision",
    Compare.VALUE: "value",
    Compare.LEASE: "lease",
}
"""The names of the compared fields in Compare, which are the same in KeyValue."""
RESULTS: Final[dict[int, Callable[[Any, Any], bool]]] = {
    Compare.EQUAL: operator.eq,
    Compare.NOT_EQUAL: operator.ne,
    Compare.GREATER: operator.gt,
    Compare.LESS: operator.lt,
}


class Operation(NamedTuple):
    """A request, and the function that checks its response and returns the revision of the response."""

    method: str
    payload: bytes
    judge: Callable[[bytes], int]
    text: str
    linearizable: bool = True
    value: bytes = b""
    """The written value, if the request contains one."""


def operation(
    truth: Revisions, method: str, request: Message, text: str, *, linearizable: bool = True, value: bytes = b""
) -> Operation:
    """Return an Operation for a method in KINDS."""
    _, answer_kind = KINDS[method]
    return Operation(
        method,
        request.SerializeToString(),
        lambda answer: judge(truth, request, answer_kind.FromString(answer)),
        text,
        linearizable,
        value,
    )


def judge(truth: Revisions, request: Any, answer: Any) -> int:  # a request and response of KINDS
    """Check *answer* against the history, and return its revision.  Raises Failure."""
    revision: int = answer.header.revision
    if revision < truth.first:
        return revision  # from before the recording
    match request:
        case PutRequest():
            _judge_put(truth, request, answer, revision)
        case RangeRequest():
            _judge_range(truth, request, answer, request.revision or revision)
        case DeleteRangeRequest():
            _judge_delete(truth, request, answer, revision)
        case TxnRequest():
            wrote = has_written(answer)
            _judge_txn(truth, request, answer, revision, before=revision - 1 if wrote else revision)
    return revision


def has_written(answer: Any) -> bool:  # a response of KINDS
    """Whether the response reports a change."""
    match answer:
        case PutResponse():
            return True
        case DeleteRangeResponse():
            return bool(answer.deleted)
        case TxnResponse():
            return any(has_written(getattr(each, each.WhichOneof("response"))) for each in answer.responses)
    return False


def _judge_put(truth: Revisions, request: PutRequest, got: PutResponse, revision: int) -> None:
    _written(truth, request, revision)
    before = truth.get(request.key, revision - 1)
    if request.prev_kv:
        had = [got.prev_kv] if got.HasField("prev_kv") else []
        _same("the previous value of a put", had, [before] if before else [])


def _judge_range(truth: Revisions, request: RangeRequest, got: RangeResponse, revision: int) -> None:
    if revision < truth.first:
        return
    expected = truth.range(request.key, request.range_end, revision)
    what = f"a read at revision {revision}"
    if {field.name for field, _ in request.ListFields()} <= WHOLE:
        _same(what, got.kvs, expected)
        if got.count != len(got.kvs):
            raise Failure(f"a read of {len(got.kvs)} keys counts {got.count}")
        return
    held = {kv.key: kv for kv in map(KeyValue.FromString, expected)}
    for kv in got.kvs:
        if request.keys_only and kv.key in held:
            held[kv.key].ClearField("value")
        _same(what, [kv], [held[kv.key].SerializeToString(deterministic=True)] if kv.key in held else [])


def _judge_delete(truth: Revisions, request: DeleteRangeRequest, got: DeleteRangeResponse, revision: int) -> None:
    key, range_end = request.key, request.range_end
    if got.deleted:
        before = truth.range(key, range_end, revision - 1)
        if request.prev_kv:
            _same("what a delete removed", got.prev_kvs, before)
        gone = [change.key for change in truth.changes(revision) if change.tombstone]
        if gone != [KeyValue.FromString(kv).key for kv in before]:
            raise Failure(f"a delete at revision {revision} was answered with {got}, but removed {gone}")
    elif truth.range(key, range_end, revision):
        raise Failure(f"a delete of {key!r} found nothing at revision {revision}, where there is something")


def _judge_txn(truth: Revisions, request: TxnRequest, got: TxnResponse, revision: int, *, before: int) -> None:
    """Check the branch that was executed.  The comparisons were evaluated at revision *before*."""
    held = all(_holds(truth, compare, before) for compare in request.compare)
    if held is not got.succeeded:
        raise Failure(f"a transaction at revision {revision} says {got.succeeded}, but the comparison is {held}")
    for asked, answered in zip(request.success if held else request.failure, got.responses, strict=True):
        match asked.WhichOneof("request"):
            case "request_put":
                _written(truth, asked.request_put, revision)
            case "request_range" if before == revision:  # else the read includes earlier writes of the transaction
                _judge_range(
                    truth, asked.request_range, answered.response_range, asked.request_range.revision or revision
                )
            case "request_txn":
                _judge_txn(truth, asked.request_txn, answered.response_txn, revision, before=before)


def _holds(truth: Revisions, compare: Compare, revision: int) -> bool:
    name = TARGETS[compare.target]
    kvs = [KeyValue.FromString(kv) for kv in truth.range(compare.key, compare.range_end, revision)]
    if not kvs:
        if compare.target == Compare.VALUE:
            return False
        kvs = [KeyValue()]
    return all(RESULTS[compare.result](getattr(kv, name), getattr(compare, name)) for kv in kvs)


def _written(truth: Revisions, request: PutRequest, revision: int) -> None:
    """Check that *revision* contains the requested write."""
    key, value = request.key, request.value
    for change in truth.changes(revision):
        holds = request.ignore_value or KeyValue.FromString(change.kv).value == value
        if change.key == key and not change.tombstone and holds:
            return
    raise Failure(f"the write of {value!r} to {key!r} was acknowledged at revision {revision}, which does not hold it")


def _same(what: str, got: Sequence[KeyValue], expected: Sequence[bytes]) -> None:
    """Check that both contain the same KeyValues."""
    if [kv.SerializeToString(deterministic=True) for kv in got] != list(expected):
        shown = [KeyValue.FromString(kv) for kv in expected]
        raise Failure(f"{what} is {list(got)}, expected {shown}")
