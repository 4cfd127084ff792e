# Generated from actcd/client/aio/taking.py by `make generate`; do not edit.
"""The block of ``queue.take()``: it holds one value, and deletes it or gives it back at its end."""

# ruff: noqa: SLF001 - these parts of queues and leases are not for programs

from __future__ import annotations

from contextlib import suppress
from functools import partial
from os import getpid
from typing import TYPE_CHECKING, Final, cast

from actcd.client.blocking.retries import Retries
from actcd.client.drivers.blocking import now
from actcd.client.drivers.blocks import entering, watched_exit
from actcd.client.errors import EtcdError, LeaseLost, LeaseNotFound, OutcomeUnknown, RequestTooLarge
from actcd.client.items import name_of
from actcd.client.jobs import Job, Taken, marking, still_free, taken_by
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import TracebackType

    from actcd.client.blocking.connections import Connections
    from actcd.client.blocking.queue import Queue
    from actcd.client.durations import Duration
    from actcd.proto.kv_pb2 import KeyValue

FINISH_S_MAX: Final = 30.0
"""Longest time for removing a value, and for putting it back.  The end of the program may have to wait for both."""
PROMPT_ATTEMPTS: Final = 3
"""Attempts that follow each other without a pause.  After a later failure, the value is held until the lease expires,
so that it blocks no other value, and a short outage does not use up its attempts."""


class Taking[J: Job | None]:
    """One ``with`` block of take().

    It has a lease to itself, which the next block reuses only if no marker can be attached to it.  In every other case
    the lease ends, which gives the value back, and stops a delayed request from taking one.
    """

    def __init__(
        self, queue: Queue, timeout: Duration | None, ttl: Duration, on_lost: Callable[[], object] | None
    ) -> None:
        self._queue = queue
        self._connections = queue._connections
        self._timeout = timeout
        self._ttl = ttl
        self._on_lost = on_lost
        self._lease = self._connections.lease(ttl)
        self._may_reuse_lease = True
        self._taken: Taken | None = None
        self._process_id = 0

    def __enter__(self) -> J:
        if self._process_id:
            raise RuntimeError("the result of take() is for one block: call take() again")
        self._process_id = getpid()
        entering(self).if_skipped(lambda: self._lease._drop())  # noqa: PLW0108 - each attempt has another lease
        connections = self._connections.within(self._timeout)
        try:
            with connections.while_open():
                taken = self._queue._first(connections, partial(self._take, connections))
                job = None if taken is None else Job(taken, self._lease)
                if job is not None:
                    job.check()
        except BaseException:
            self._revoke()
            raise
        self._taken = taken
        return cast("J", job)

    @watched_exit
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._taken is not None and self._process_id == getpid():
            end = partial(self._end, self._taken, kind)
            self._connections.calls.shield.start(end, must_finish=True).result()

    def _take(self, connections: Connections, candidates: Sequence[KeyValue]) -> Taken | None:
        """Take the first of *candidates* that no other consumer has taken meanwhile."""
        reads = [rpc.RequestOp(request_range=rpc.RangeRequest(key=kv.key)) for kv in candidates]
        kvs = still_free(candidates, connections.txn(rpc.TxnRequest(success=reads), repeatable=True))
        if not kvs:
            return None
        while True:
            self._revoke()  # that of an attempt which the server has refused
            lease = self._lease = connections.lease(self._ttl, self._on_lost)
            lease._end_when_dropped()
            lease._borrow()
            with suppress(LeaseNotFound):  # it was revoked while it was spare, or a restore has ended it
                taken = taken_by(self._mark(connections, kvs), kvs, lease.id)
                if taken is None:
                    lease._give_back()
                return taken

    def _mark(self, connections: Connections, kvs: Sequence[KeyValue]) -> rpc.TxnResponse:
        try:
            return self._send(connections, marking(kvs, self._lease.id))
        except RequestTooLarge:
            if len(kvs) > 1:
                raise
            # The value has nearly the largest size, and must not block the queue.
            return self._send(connections, marking(kvs, self._lease.id, copies=False))

    def _send(self, connections: Connections, request: rpc.TxnRequest) -> rpc.TxnResponse:
        try:
            return connections.txn(request, repeatable=False)
        except OutcomeUnknown:
            self._may_reuse_lease = False  # if that request arrives after the block, it takes the next value
            return connections.txn(request, repeatable=True)

    def _end(self, taken: Taken, error_kind: type[BaseException] | None) -> None:
        try:
            if error_kind is None:
                Job(taken, self._lease).check()  # a holder that has seen the loss may have skipped its work
                self._acknowledge(taken)
                if self._may_reuse_lease:
                    self._lease._give_back()
            elif issubclass(error_kind, Exception) and taken.kv.version >= PROMPT_ATTEMPTS:
                self._lease.abandon()
        finally:
            self._revoke()

    def _revoke(self) -> None:
        with suppress(EtcdError):  # then it expires.  The error must not replace that of the block
            self._lease.close()

    def _acknowledge(self, taken: Taken) -> None:
        """Delete the value.  The request is repeated in an outage, for as long as the lease lasts."""
        lease, name = self._lease, name_of(taken.kv.key)
        connections = self._connections.within(FINISH_S_MAX)
        unknown: list[OutcomeUnknown] = []

        def send() -> rpc.TxnResponse:
            try:
                within_lease = connections.within(min(lease.remaining, connections.left_s))
                return within_lease.txn(taken.acknowledgement(), repeatable=False)
            except OutcomeUnknown as error:
                unknown.append(error)
                raise

        try:
            answer = Retries(connections.calls, f"the deletion of {name}").persist(
                send, lambda: min(connections.deadline_s, now() + lease.remaining)
            )
        except EtcdError:
            if unknown:
                raise unknown[0] from None
            raise
        if answer.succeeded:
            return
        if not unknown or taken.is_left(answer):
            raise LeaseLost(f"{name} was no longer held at the end of its block, so another consumer may get it")
        if lease.lost:  # then another block may have deleted the value, and not the unanswered request
            raise unknown[0]
