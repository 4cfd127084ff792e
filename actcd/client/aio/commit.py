"""Sends a program's transaction.  Operations of queues add conditions to it, whose failure is not the program's."""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING

from actcd.client.errors import LeaseLost
from actcd.client.items import name_of
from actcd.client.operations import Get, executed, operations_in, request_of
from actcd.client.queues.jobs import Acknowledgement, Addition
from actcd.client.queues.layout import END, number_after
from actcd.client.recipes import created_at, last_key
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from actcd.client.aio.connections import Connections
    from actcd.client.durations import Duration
    from actcd.client.operations import Operation, Txn


async def commit(connections: Connections, txn: Txn, timeout_s: Duration | None = None) -> rpc.TxnResponse:
    """Return the response to *txn*, which is collected()."""
    parts = [each for each in operations_in(txn) if isinstance(each, Addition | Acknowledgement)]
    if not parts:
        only_reads = all(isinstance(operation, Get) for operation in (*txn.then, *txn.otherwise))
        return await connections.txn(request_of(txn), repeatable=only_reads, timeout_s=timeout_s)
    answer = await commit_with(connections, parts, partial(request_of, txn), timeout_s)
    note_executed(executed(txn, answer))
    return answer


def note_executed(operations: Iterable[Operation]) -> None:
    """Mark the jobs that *operations* have deleted, so that the ends of their blocks do nothing."""
    for operation in operations:
        if isinstance(operation, Acknowledgement):
            operation.attempt.is_acknowledged = True


async def commit_with(
    connections: Connections,
    parts: Sequence[Addition | Acknowledgement],
    build: Callable[[Iterator[rpc.RequestOp]], rpc.TxnRequest],
    timeout_s: Duration | None = None,
) -> rpc.TxnResponse:
    """Return the response to the transaction that *build* makes with the encoded *parts*; raises LeaseLost."""
    held = [each.entry for each in parts if isinstance(each, Acknowledgement)]
    are_held = [compare for entry in held for compare in entry.unchanged]
    while True:
        keys: list[bytes] = []
        operations = []
        for part in parts:
            if isinstance(part, Addition):
                keys.append(await _new_key(connections, part, keys, timeout_s))
                operations.append(rpc.RequestOp(request_put=rpc.PutRequest(key=keys[-1], value=part.value)))
            else:
                operations.append(rpc.RequestOp(request_txn=part.entry.removal()))
        request = _requiring(build(iter(operations)), _are_free(keys), are_held)
        answer = await connections.txn(request, repeatable=False, timeout_s=timeout_s)
        if answer.succeeded or not parts:
            return answer
        for inner in (each.response_txn for each in answer.responses):
            if inner.succeeded:
                return rpc.TxnResponse(header=answer.header, responses=inner.responses)
            if not inner.responses[0].response_txn.succeeded:
                names = " or ".join(name_of(entry.keys.value) for entry in held)
                raise LeaseLost(f"the transaction has done nothing: {names} is done, or another consumer has taken it")


def _are_free(keys: list[bytes]) -> list[rpc.Compare]:
    """Return the conditions that *keys* do not exist: one for each queue and priority, to save operations."""
    compares: dict[bytes, rpc.Compare] = {}
    for key in keys:
        compare = compares.setdefault(key.rpartition(b"/")[0], created_at(key, 0))
        if compare.key != key:
            compare.range_end = key + b"\0"
    return [*compares.values()]


def _requiring(request: rpc.TxnRequest, are_free: list[rpc.Compare], are_held: list[rpc.Compare]) -> rpc.TxnRequest:
    """Return *request*, which now runs neither of its lists unless its new keys *are_free*, and its jobs *are_held*.

    If it can fail in several ways, nested transactions show which one.  Its first list stays at the top, because
    etcd's quota does not see nested puts.
    """
    if are_held or (are_free and (request.compare or request.failure)):
        why_not = rpc.RequestOp(request_txn=rpc.TxnRequest(compare=are_held))
        otherwise = rpc.TxnRequest(compare=are_free + are_held, success=request.failure, failure=[why_not])
        del request.failure[:]
        request.failure.add(request_txn=otherwise)
    request.compare.extend(are_free + are_held)
    return request


async def _new_key(
    connections: Connections, addition: Addition, used: list[bytes], timeout_s: Duration | None
) -> bytes:
    """Return a key that comes after those of the same priority, and after the *used* ones."""
    layout, now_ns = addition.layout, time.time_ns()
    prefix = layout.prefix + (b"%05d/" % addition.priority if layout.has_priorities else b"")
    last = next((int(key[len(prefix) :]) for key in reversed(used) if key.rpartition(b"/")[0] + b"/" == prefix), 0)
    if not layout.has_priorities:
        return prefix + b"%019d" % max(now_ns, last + 1)
    request = last_key(prefix + b"%016d" % (now_ns // 1000), prefix + END)  # etcd reads the whole interval
    while not last and (kvs := (await connections.read(request, timeout_s)).kvs):
        request.range_end = kvs[0].key
        if layout.id_of(kvs[0].key):
            last = int(kvs[0].key[len(prefix) :])
    return prefix + b"%016d" % number_after(last, now_ns)
