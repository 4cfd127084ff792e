"""The block of ``queue.take()``: it holds one job, and deletes it, gives it back or records its failure."""

# ruff: noqa: SLF001 - these parts of jobs and leases are not for programs

from __future__ import annotations

from contextlib import suppress
from functools import partial
from os import getpid
from typing import TYPE_CHECKING, Final, NamedTuple, cast

from actcd.client.aio.lease import grant
from actcd.client.aio.queue_search import take_first
from actcd.client.aio.retries import Retries
from actcd.client.aio.tenure import process_name
from actcd.client.drivers.blocks import entering, watched_exit
from actcd.client.errors import Closed, EtcdError, LeaseLost, LeaseNotFound, NoSpace, OutcomeUnknown
from actcd.client.items import decode, item_of, name_of
from actcd.client.queues.entries import Record, State, first_of, state_after, success_in, withdrawal
from actcd.client.queues.jobs import Attempt, Job, Taken
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import TracebackType

    from actcd.client.aio.connections import Connections
    from actcd.client.aio.queue_search import Stop
    from actcd.client.durations import Duration
    from actcd.client.queues.entries import Entry
    from actcd.client.queues.layout import Layout

FINISH_S_MAX: Final = 30.0
"""Longest time for removing a value, and for putting it back.  The end of the program may have to wait for both."""
_WAY_OUT: Final = (
    "take() needs room for a claim: compact the history, delete keys or raise the quota, and then disarm the alarm "
    "(docs/troubleshooting.md#a-full-quota).  The queue's status(), discard() and get() work meanwhile"
)


class Terms(NamedTuple):
    """The arguments of take()."""

    timeout: Duration | None
    stop: Stop | None
    failures_max: int | None
    ttl: Duration
    on_lost: Callable[[], object] | None


class AsyncTaking[J: Job | None]:
    """One ``async with`` block of take().

    It has a lease to itself, which the next block reuses only if no claim can be attached to it.  In every other case
    the lease is revoked, which frees the job, and stops a delayed request from taking one.  The lease's last request
    says what becomes of the attempt then, so that close() and an interrupted block need no rules of their own.
    """

    def __init__(self, connections: Connections, layout: Layout, terms: Terms) -> None:
        self._connections = connections
        self._layout = layout
        self._terms = terms
        self._lease = connections.lease(terms.ttl)
        self._has_lost_answer = False
        self._job: Job | None = None
        self._process_id = 0

    async def __aenter__(self) -> J:
        if self._process_id:
            raise RuntimeError("the result of take() is for one block: call take() again")
        self._process_id = getpid()
        entering(self).if_skipped(lambda: self._lease._drop())  # noqa: PLW0108 - each attempt has another lease
        connections, terms = self._connections, self._terms
        try:
            with connections.while_open():
                await self._send_overdue()
                job = await take_first(connections, self._layout, self._take, terms.timeout, terms.stop)
                if job is not None:
                    job.check()
        except BaseException as error:
            await self._revoke()
            if isinstance(error, NoSpace):
                error.args = (f"{error}; {_WAY_OUT}",)
            raise
        self._job = job
        return cast("J", job)

    @watched_exit
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._job is not None and self._process_id == getpid():
            end = partial(self._end, self._job, kind)
            await self._connections.calls.shield.start(end, must_finish=True).result()

    async def _send_overdue(self) -> None:
        """Delete the jobs that were finished in an outage, before this client could take them again."""
        overdue = self._connections.overdue_jobs.get(self._layout, set())
        for entry in overdue.copy():
            await self._connections.txn(entry.removal(), repeatable=True)
            overdue.discard(entry)

    async def _take(self, candidates: Sequence[Entry]) -> Job | None:
        """Take the first of *candidates* that no other consumer has taken meanwhile."""
        entries = []
        for entry in candidates:
            state, pause_s = entry.due_state(self._terms.failures_max)
            if state is State.WAITING:
                entries.append(entry)
            elif not entries:
                with suppress(OutcomeUnknown, LeaseNotFound):  # the next search shows the result
                    await _record(self._connections, entry, None, state, pause_s)
                return None
        try:
            return await self._claim(entries)
        except LeaseNotFound:  # it was revoked while it was spare, or a restore has ended it
            pass
        except OutcomeUnknown:
            if self._has_lost_answer:
                raise
            self._has_lost_answer = True
        await self._revoke()
        return None

    async def _claim(self, entries: Sequence[Entry]) -> Job | None:
        await self._revoke()  # that of a request which the server has refused
        attempt, on_lost, holder = Attempt(), self._terms.on_lost, decode(process_name())
        lease = self._lease = self._connections.lease(self._terms.ttl, on_lost and partial(_tell, attempt, on_lost))
        lease._end_when_dropped()
        await lease._borrow()
        fence = self._layout.fence(lease.id)
        lease._set_last_request(withdrawal(entries, lease.id, fence))
        self._connections.check_open()  # checked afterwards, because close() may have found no last request
        request = first_of([entry.taking(holder, lease.id, fence) for entry in entries])
        answer = await self._connections.txn(request, repeatable=False)
        if (success := success_in(answer)) is None:
            lease._give_back()
            return None
        entry, item = entries[success[0]], item_of(success[1].responses[-1].response_range.kvs[0])
        return Job(Taken(entry.taken(holder, answer.header.revision), item, attempt), lease)

    async def _end(self, job: Job, error_kind: type[BaseException] | None) -> None:
        try:
            if job._attempt.is_acknowledged:
                self._lease._give_back()
            elif error_kind is None and not job._attempt.has_seen_loss:
                await self._acknowledge(job._entry)
            elif error_kind is None:
                await self._fail(job._entry, LeaseLost)
                raise _loss_of(job._entry)
            elif issubclass(error_kind, Exception):
                await self._fail(job._entry, error_kind)
        finally:
            await self._revoke()

    async def _revoke(self) -> None:
        with suppress(EtcdError):  # then it expires.  The error must not replace that of the block
            await self._lease.close()

    async def _fail(self, entry: Entry, error_kind: type[BaseException]) -> None:
        """Record a failure.  If that is impossible, the next consumer takes it for a death, which counts, too."""
        if self._connections.is_closing:  # the likely cause of the error.  close() gives the job back
            return
        self._lease._set_last_request(None)
        record = Record(entry.record.attempts, error=error_kind.__name__)
        state, pause_s = state_after(record.attempts, self._terms.failures_max)
        with suppress(EtcdError):
            if await _record(self._connections.within(FINISH_S_MAX), entry, record, state, pause_s):
                self._lease._give_back()

    async def _acknowledge(self, entry: Entry) -> None:
        """Delete the job.  In an outage the request is repeated, and then left to the next take()."""
        connections, request = self._connections.within(FINISH_S_MAX), entry.removal()
        if connections.is_closing:
            raise _loss_of(entry)
        self._lease._set_last_request(request)
        request.failure.add(request_range=rpc.RangeRequest(key=entry.keys.value, keys_only=True))
        unknown: list[OutcomeUnknown] = []

        async def send() -> rpc.TxnResponse:
            try:
                return await connections.txn(request, repeatable=False)
            except OutcomeUnknown as error:
                unknown.append(error)
                raise

        try:
            retries = Retries(connections.calls, f"the deletion of {name_of(entry.keys.value)}")
            answer = await retries.persist(send, lambda: connections.deadline_s)
        except EtcdError as error:
            connections.overdue_jobs.setdefault(self._layout, set()).add(entry)
            if unknown:
                raise unknown[0] from None
            if isinstance(error, Closed):
                raise _loss_of(entry) from error
            raise
        if answer.succeeded:
            self._lease._give_back()
        elif answer.responses[0].response_range.kvs or not (unknown or connections.is_closing):
            raise _loss_of(entry)


async def _record(connections: Connections, entry: Entry, record: Record | None, state: State, pause_s: int) -> bool:
    """End a failed attempt; return False if another consumer has taken the job."""
    lease_id = (await grant(connections, pause_s, None)).ID if pause_s else 0
    return (await connections.txn(entry.change(record, state, lease_id), repeatable=False)).succeeded


def _tell(attempt: Attempt, on_lost: Callable[[], object]) -> object:
    attempt.has_seen_loss = True
    return on_lost()


def _loss_of(entry: Entry) -> LeaseLost:
    return LeaseLost(f"{name_of(entry.keys.value)} was no longer held at the end of its block, so it may be done again")
