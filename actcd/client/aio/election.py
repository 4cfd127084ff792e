"""Elections: the oldest candidate leads, and the value of its key describes it."""

from __future__ import annotations

import os
from contextlib import aclosing, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Self

from actcd.client.aio.callbacks import notify
from actcd.client.aio.lease import wait_for_loss
from actcd.client.aio.response_watch import AsyncResponseWatch
from actcd.client.aio.retries import Retries
from actcd.client.aio.tenure import AsyncTenure
from actcd.client.cursor import Watched
from actcd.client.drivers.aio import Job, coroutine_function, current, for_caller
from actcd.client.drivers.blocks import entering, watched_exit
from actcd.client.errors import (
    Closed,
    Compacted,
    Conflict,
    EtcdError,
    FutureRevision,
    LeaseLost,
    LeaseNotFound,
    NoSpace,
)
from actcd.client.items import Item, encode, item_of, name_of
from actcd.client.recipes import first_created, put_if_held
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine
    from types import TracebackType

    from actcd.client.aio.connections import Connections
    from actcd.client.aio.tenure import Place
    from actcd.client.drivers.aio import JobFunction
    from actcd.client.durations import Duration
    from actcd.client.items import Value
    from actcd.client.recipes import Queueing


_OF_THE_STORE = (Compacted, Conflict, FutureRevision, LeaseLost, LeaseNotFound, NoSpace)
"""Errors that follow from the state of the store, which may be another one in the next term."""


class AsyncElection(AsyncTenure):
    """An election that this client observes, or takes part in; the end of a ``with`` block resigns."""

    def __init__(
        self,
        connections: Connections,
        queue: Queueing,
        ttl: Duration,
        on_lost: Callable[[], object] | None,
        raise_on_lost: bool,
    ) -> None:
        super().__init__(connections, queue, ttl, on_lost, raise_on_lost)
        self._jobs: dict[Place, Job[Any]] = {}
        """The functions that run() is running."""
        self._resignations_count = 0
        self._is_in_block = False

    @for_caller
    async def campaign(self, value: Value = b"", timeout: Duration | None = None) -> bool:
        """Stand for election with *value*, and wait to lead; return False if that was not within *timeout* seconds.

        The task that leads remains the leader, and takes the new value.  Other tasks that share the object wait.
        """
        encoded, place = encode(value), self._place()
        if place is not None and place.revision and place.owner is current():
            if await self._stays(place, encoded, timeout):
                self._clear_failure()
                return True
            place.lease._lose()  # noqa: SLF001 - not for programs
            self._forget(place)
        place = await self._begin(encoded, timeout)
        if place is not None:  # without a block, a program may drop the object, and lead until it ends
            place.end_when_dropped(self._is_in_block)
        return place is not None

    @for_caller
    async def proclaim(self, value: Value) -> None:
        """Change the leader's value; raises NotHeld, and LeaseLost if the leadership is over."""
        place = self._held()
        if not await self._change(place, encode(value)):
            raise LeaseLost(f"{name_of(self._queue.key(place.lease.id))} no longer leads")

    @for_caller
    async def resign(self) -> None:
        """Give up the leadership, and end run().  Does nothing if this client is not a candidate.

        Raises LeaseLost if the leadership was lost, unless that would replace an exception of the leader's work.
        """
        place = self._place()
        await self._resign(may_raise=place is not None and not place.is_failing)

    @coroutine_function
    def run[T](self, job: JobFunction[T], value: Value = b"") -> Coroutine[Any, Any, T | None]:
        """Run *job* whenever this client leads: campaign with *value*, and again after each loss of leadership.

        At a loss, the job is stopped: a blocking one by the threading.Event that is its argument, a coroutine function
        by cancellation.  If the job ends by itself, this resigns, and returns its result or raises its error; but after
        errors of the store it campaigns again.  It returns None after resign(), and when the client is closed.
        """
        return self._run(job, value, self._resignations_count)  # counted now, because a new task begins later

    async def _run[T](self, job: JobFunction[T], value: Value, resignations_count: int) -> T | None:
        encoded = encode(value)
        retries = Retries(self._connections.calls, f"the election {self._name}")

        def is_wanted() -> bool:
            return self._resignations_count == resignations_count and not self._connections.is_closing

        has_access = False
        while is_wanted():
            term, place = Job(job), None
            try:
                if not has_access:
                    await self.leader()
                    has_access = True
                place = await self._begin(encoded, None, partial(self._depose, term), is_wanted)
                if place is not None and (done := await self._serve(place, term, is_wanted)) is not None:
                    return done[0]
                retries.reset()
            except (EtcdError, ExceptionGroup) as error:
                causes = _causes_of(error)
                errors = [each for each in causes if isinstance(each, EtcdError)]
                if len(errors) < len(causes):
                    raise
                if not is_wanted():
                    break
                # A refusal of the first request, or of the job's, shows a mistake of the program.
                is_refusal = not all(retries.is_transient(each) or isinstance(each, _OF_THE_STORE) for each in errors)
                if is_refusal and (place is not None or not has_access):
                    raise
                with suppress(Closed):
                    await retries.pause(errors[0])
        return None

    async def leader(self) -> Item | None:
        """Return the leader's key and value, or None."""
        answer = await self._connections.read(first_created(self._queue.rivals))
        return item_of(answer.kvs[0]) if answer.kvs else None

    async def observe(self) -> AsyncIterator[Item]:
        """Yield the present leader, if there is one, then each new leader and each new value."""
        async with aclosing(leaders(self._connections, self._queue.rivals)) as responses:
            async for response in responses:
                yield item_of(response.kvs[0])

    async def __aenter__(self) -> Self:
        entering(self).if_skipped(partial(self._drop_places_of, current()))
        self._is_in_block = True
        for place in list(self._places):
            place.end_when_dropped()
        return self

    @watched_exit
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._is_in_block = False
        await self._resign(may_raise=error is None)

    def _drop_places_of(self, task: object) -> None:
        for place in list(self._places):
            if place.owner is task:
                self._drop(place)

    async def _stays(self, place: Place, value: bytes, timeout_s: Duration | None) -> bool:
        """Whether *place* still leads; it then has *value*."""
        if place.lease.lost:
            return False
        is_held = (
            not await self._is_lost(place) if place.value == value else await self._change(place, value, timeout_s)
        )
        return is_held and not place.lease.lost

    async def _change(self, place: Place, value: bytes, timeout_s: Duration | None = None) -> bool:
        """Set the value of the key; return False if the key is gone."""
        change = put_if_held(self._queue.key(place.lease.id), place.revision, value, place.lease.id)
        place.value = None
        answer = await self._connections.within(timeout_s).txn(change, repeatable=False)
        place.value = value
        return bool(answer.succeeded)

    async def _resign(self, *, may_raise: bool) -> None:
        """End the tenure.  A running job ends it when it has stopped, so that two leaders' jobs do not overlap."""
        self._resignations_count += 1
        jobs, released = self._jobs.copy(), self._released()
        for place, job in jobs.items():
            if place.process_id == os.getpid():
                job.stop()
        if released not in jobs:
            await self._end(released, may_raise=may_raise)

    async def _serve[T](self, place: Place, job: Job[T], is_wanted: Callable[[], bool]) -> tuple[T | None] | None:
        """Run *job* for one term, and end the tenure.  Return its result if it has ended by itself, as leader."""
        renewer = self._connections.renewer
        self._jobs[place] = job
        try:
            renewer.add_job(job)
            if job.is_stopped or not is_wanted():  # checked afterwards, because resign() and close() take no lock
                return None
            self._connections.workers.start(partial(self._guard, place, job), "etcd election")
            result = await job.run()
            return None if job.is_stopped or await self._is_lost(place) else (result,)
        finally:
            del self._jobs[place]
            try:
                with suppress(EtcdError):  # then the lease expires
                    await self._end(place, may_raise=False)
            finally:
                renewer.remove_job(job)

    async def _guard[T](self, place: Place, job: Job[T]) -> None:
        """Stop *job* when its key is deleted.  This may wait for a member, so the lease's clock stops it, too."""
        await wait_for_loss(self._connections, place.lease, self._queue.key(place.lease.id))
        place.lease._lose()  # noqa: SLF001 - not for programs
        job.stop()

    async def _depose[T](self, job: Job[T]) -> None:
        job.stop()
        await notify(self._on_lost)


async def leaders(connections: Connections, prefix: bytes) -> AsyncGenerator[rpc.RangeResponse]:
    """Yield a response with a header and the leader's key, for each leader and each new value."""
    read = partial(connections.read, first_created(prefix))
    retries = Retries(connections.calls, f"the observation of {name_of(prefix[:-1])}")
    shown = None
    answer = await read()
    with suppress(Closed):
        while True:
            leader = answer.kvs[0] if answer.kvs else None
            if leader is not None and leader != shown:
                shown = leader
                yield rpc.RangeResponse(header=answer.header, kvs=[leader])
            watched = Watched(prefix, prefix_end(prefix)) if leader is None else Watched(leader.key)
            watch = AsyncResponseWatch(connections, watched, answer.header.revision + 1)
            with suppress(Compacted):  # the read shows the result
                await retries.persist(watch.start)
                async with watch, aclosing(_values_of_first_key(connections, watch)) as values:
                    async for value in values:
                        shown = value.kvs[0]
                        yield value
            answer = await retries.persist(read)


async def _values_of_first_key(
    connections: Connections, watch: AsyncResponseWatch
) -> AsyncGenerator[rpc.RangeResponse]:
    """Yield the puts of the first key that *watch* reports, until that key is deleted; raises Closed."""
    key = b""
    async for response in watch:
        for event in response.events:
            key = key or event.kv.key
            if event.kv.key != key:
                continue
            if event.type == event.DELETE:
                return
            if connections.namespace is not None:
                event.kv.key = connections.namespace.outside(key)
            yield rpc.RangeResponse(header=response.header, kvs=[event.kv])
    raise Closed("the client is closed")


def _causes_of(error: Exception) -> list[Exception]:
    if isinstance(error, ExceptionGroup):
        return [cause for each in error.exceptions for cause in _causes_of(each)]
    return [error]
