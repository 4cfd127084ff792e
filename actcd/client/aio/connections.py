"""The connections that all features of a client share, and the choice of their endpoints."""

from __future__ import annotations

import math
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self

from actcd.client.aio.caller import Caller
from actcd.client.aio.conflicts import WaitingLists
from actcd.client.aio.lease import AsyncLease
from actcd.client.aio.membership import Membership
from actcd.client.aio.renewer import REVOKE_TIMEOUT_S, Renewer
from actcd.client.aio.watch import AsyncWatch
from actcd.client.aio.watch_streams import WatchStreams
from actcd.client.aio.workers import Workers
from actcd.client.drivers.aio import Shield, interrupts_client, now
from actcd.client.durations import wait_limit_s
from actcd.client.errors import Closed, EtcdError
from actcd.client.methods import RANGE, REPEATABLE_TXN, TXN
from actcd.client.queues.sections import KnownQueues

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from google.protobuf.message import Message

    from actcd.client.aio.line import Login
    from actcd.client.cursor import Watched
    from actcd.client.durations import Duration
    from actcd.client.items import Event
    from actcd.client.methods import Method
    from actcd.client.namespace import KeyNamespace
    from actcd.client.queues.entries import Entry
    from actcd.client.queues.layout import Layout
    from actcd.client.settings import Settings
    from actcd.proto import rpc_pb2 as rpc

CALL_S_MIN: Final = 2.0
"""Seconds for each call of an operation with a timeout, even if less time is left: acquire(timeout=0) has to ask."""


class Connections(NamedTuple):
    """The three connections of one client, each opened when it is needed: for calls, for watches and for renewals.

    Threads that wait for events would delay the answers to calls, and a renewal must never queue behind either.
    """

    calls: Caller
    watches: Caller
    streams: WatchStreams
    renewer: Renewer
    membership: Membership
    workers: Workers
    updates: WaitingLists
    known_queues: KnownQueues
    wanted_jobs: set[bytes]
    """The keys of the jobs that tasks of this client are about to take, so that its others try the next ones."""
    overdue_jobs: dict[Layout, set[Entry]]
    """The finished jobs of each queue that an outage has kept from being deleted."""
    namespace: KeyNamespace | None
    deadline_s: float = math.inf
    """The end of the operation that the calls belong to."""

    @classmethod
    def of(cls, settings: Settings, login: Login, prefix: bytes = b"") -> Self:
        """Return the connections of a new client, whose keys all begin with *prefix*."""
        namespace = None
        if prefix:
            from actcd.client.namespace import KeyNamespace

            namespace = KeyNamespace(prefix)
        workers = Workers()
        calls = Caller(settings, login, workers=workers)
        watches = Caller(settings, login, calls.candidates, workers=workers)
        membership = Membership(calls, workers)

        def on_connect() -> None:
            membership.start_syncing()
            workers.resume()

        calls.on_connect = watches.on_connect = on_connect
        renewer = Renewer(calls, workers)
        calls.on_other_cluster = renewer.check_all
        streams = WatchStreams(watches, workers)
        return cls(
            calls, watches, streams, renewer, membership, workers, WaitingLists(), KnownQueues(), set(), {}, namespace
        )

    def within(self, timeout_s: Duration | None) -> Self:
        """Return the same connections for an operation that ends after *timeout_s*; None: it has no limit."""
        limit_s = wait_limit_s(timeout_s)
        return self._replace(deadline_s=math.inf if limit_s is None else now() + limit_s)

    @property
    def is_closing(self) -> bool:
        """Whether close() has begun.  Calls still work while it revokes the leases."""
        return self.renewer.is_closed

    def check_open(self) -> None:
        """Raise Closed if close() has begun."""
        if self.is_closing:
            raise Closed("the client is closed")

    @contextmanager
    def while_open(self) -> Iterator[None]:
        """Replace the outcome of a wait by Closed if close() has begun, whose revocations may have caused it."""
        self.check_open()
        try:
            yield
        except EtcdError:
            self.check_open()
            raise
        self.check_open()

    @property
    def left_s(self) -> float:
        """The remaining time of the operation."""
        return max(self.deadline_s - now(), 0.0)

    @property
    def timeout_s(self) -> float:
        """The timeout of the next call."""
        return min(self.calls.settings.timeout_s, max(self.deadline_s - now(), CALL_S_MIN))

    async def call(
        self, method: Method, request: Message, key: bytes = b"", end: bytes = b"", timeout_s: Duration | None = None
    ) -> Any:
        """Return the answer to *request*, whose keys are in the client's namespace; raises EtcdError."""
        if timeout_s is None and self.deadline_s < math.inf:
            timeout_s = self.timeout_s
        passage = None if self.namespace is None else self.namespace.passages.get(method.path)
        if passage is None:
            return await self.calls.call(method, request, key, end, timeout_s)
        inside = passage.request()
        inside.CopyFrom(request)
        passage.enter(inside)
        answer = await self.calls.call(method, inside, key, end, timeout_s)
        passage.leave(answer)
        return answer

    async def read(self, request: rpc.RangeRequest, timeout_s: Duration | None = None) -> rpc.RangeResponse:
        """Return the response to a linearizable read."""
        response: rpc.RangeResponse = await self.call(RANGE, request, request.key, request.range_end, timeout_s)
        return response

    async def txn(
        self, request: rpc.TxnRequest, *, repeatable: bool, timeout_s: Duration | None = None
    ) -> rpc.TxnResponse:
        """Return the response to a transaction.  One that has the same result a second time is *repeatable*."""
        method = REPEATABLE_TXN if repeatable else TXN
        key = request.compare[0].key if request.compare else b""
        if key:
            method = method._replace(verb="txn on")
        response: rpc.TxnResponse = await self.call(method, request, key, b"", timeout_s)
        return response

    def watch(self, watched: Watched, start_revision: int) -> AsyncWatch[Event]:
        """Return a watch that has not started yet."""
        return AsyncWatch(self, watched, start_revision, reloads=False)

    def lease(self, ttl: Duration, on_lost: Callable[[], object] | None = None, lease_id: int = 0) -> AsyncLease:
        """Return a lease that is not granted yet, or the existing lease *lease_id* that is not renewed yet."""
        return AsyncLease(self, ttl, on_lost, lease_id)

    async def close(self) -> None:
        """Revoke the leases, and end watches, connections and background tasks."""
        self.calls.shield.check_loop()
        await Shield().start(self._close, must_finish=True).result()
        await self.workers.join()

    async def _close(self) -> None:
        try:
            await self.renewer.close()
            if not interrupts_client():
                await self.calls.shield.settle(REVOKE_TIMEOUT_S)
        finally:
            await self.watches.close()
            self.streams.close()
            await self.calls.close()
