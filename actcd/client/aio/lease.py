"""A lease that the client renews."""

from __future__ import annotations

import math
import os
import sys
from contextlib import suppress
from copy import deepcopy
from typing import TYPE_CHECKING, Final, Self

from actcd.client.aio.retries import Retries
from actcd.client.cursor import Watched
from actcd.client.drivers.aio import Lock, Startable, current, now
from actcd.client.drivers.blocks import entering, watched_exit
from actcd.client.durations import seconds_of
from actcd.client.errors import Closed, Compacted, LeaseLost, LeaseNotFound, LeaseOverdue
from actcd.client.forks import notice_fork
from actcd.client.items import name_of
from actcd.client.lease_clock import LeaseClock, Renewal
from actcd.client.log import AwaitReminder, logger
from actcd.client.methods import GRANT, KEEP_ALIVE, REVOKE, TXN
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import TracebackType

    from actcd.client.aio.connections import Connections
    from actcd.client.aio.watch import AsyncWatch
    from actcd.client.durations import Duration
    from actcd.client.items import Event

CHECK_S: Final = 1.0
"""Seconds between checks of a lease while its holder waits for an event."""


class AsyncLease(Startable):
    """A lease that is renewed until close(), which revokes it and deletes its keys.

    It belongs to the process that requested it; a forked child sees it as lost.
    """

    # Defaults of the class, because __del__() also runs after an interrupted __init__().
    _renewal: Renewal | None = None
    _has_keys = False
    _ends_when_dropped = False

    def __init__(
        self, connections: Connections, ttl: Duration, on_lost: Callable[[], object] | None, existing_id: int = 0
    ) -> None:
        self.ttl = seconds_of(ttl)
        """In seconds; the server may have granted more."""
        self._requested_ttl_s = self.ttl
        self.id = 0
        self.clock = LeaseClock(0.0, 0.0)
        self._connections = connections
        self._on_lost = on_lost
        self._existing_id = existing_id
        self._process_id = 0
        self._starting = Lock()
        self._reminder = AwaitReminder("keep_lease" if existing_id else "")  # a new lease fails at its first use

    def __index__(self) -> int:
        if not self.id:  # 0 would put a key that never expires
            raise ValueError("the lease is not granted yet: it has to be awaited or entered first")
        self._has_keys = True
        return self.id

    def __del__(self) -> None:
        """End a lease whose block was interrupted.

        Warn of ``put(key, value, lease=client.lease(60))``, after which the key expires with other clients.
        """
        if self._ends_when_dropped:
            self._drop()
        elif self._has_keys and self._on_lost is None and not sys.is_finalizing() and not self.lost:
            logger().warning(
                "lease %x is no longer referenced, but is renewed until the client is closed; "
                "for keys that expire, use put(..., ttl=%g) or grant_lease()",
                self.id,
                self.ttl,
            )

    async def __aenter__(self) -> Self:
        entering(self).if_skipped(self._drop)
        self._end_when_dropped()
        return await super().__aenter__()

    @watched_exit
    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    @property
    def lost(self) -> bool:
        """Whether the lease may have expired, with its keys.  Decided by the local clock, without a request."""
        return self.clock.is_over(now()) or self._process_id != os.getpid()

    @property
    def remaining(self) -> float:
        """The minimum number of seconds until the lease expires."""
        return 0.0 if self.lost else max(self.clock.ends_s - now(), 0.0)

    def check(self) -> None:
        """Raise LeaseLost if the lease may have ended."""
        if self.lost:
            if self.clock.has_ended_early:
                raise LeaseLost(f"lease {self.id:x} has ended")
            raise LeaseOverdue(f"lease {self.id:x} may have ended: it was not renewed within its {self.ttl:g} s")

    async def start(self) -> None:
        """Request the lease, unless it is already granted."""
        self._reminder.dismiss()
        async with self._starting:
            if not self.id:
                await self._request()

    async def _request(self) -> None:
        connections = self._connections
        deadline_s = now() + connections.timeout_s
        answer: rpc.LeaseKeepAliveResponse | rpc.LeaseGrantResponse
        while True:
            sent_s = now()
            if self._existing_id:
                answer = await renew_once(connections, self._existing_id, None)
                connections.renewer.on_renewed(answer)
            else:
                answer = await grant(connections, max(1, math.ceil(self.ttl)), None)
            # After a failover, much of the time to live may have passed.  That lease has no keys, and expires.
            if now() - sent_s < answer.TTL / 2 or now() >= deadline_s:
                break
        self.id, self.ttl = answer.ID, answer.TTL
        self.clock = LeaseClock(answer.TTL, sent_s)
        self._process_id = os.getpid()
        self._renewal = Renewal(self.id, self.ttl, self.clock, self._on_lost)
        await connections.renewer.add(self._renewal)

    async def close(self) -> None:
        """Revoke the lease, which deletes its keys.  If no member answers before its end, it expires."""
        self._reminder.dismiss()
        if self._renewal is not None and self._process_id == os.getpid():
            self._process_id = 0
            await self._connections.renewer.revoke(self._renewal)

    def abandon(self) -> None:
        """Stop renewing the lease, so that it expires."""
        if self._renewal is not None and self._process_id == os.getpid():
            self._process_id = 0
            self._connections.renewer.remove(self._renewal)

    async def _borrow(self) -> None:
        """Start as one of the client's spare leases, or else as a new one."""
        notice_fork()
        renewer = self._connections.renewer
        if (renewal := renewer.spares.take(self._requested_ttl_s, now())) is None:
            await self.start()
            return
        self.id, self.ttl, self.clock = renewal.id, renewal.ttl_s, renewal.clock
        self._process_id = os.getpid()
        self._renewal, renewal.on_lost = renewal, self._on_lost

    def _give_back(self) -> None:
        """Make the lease a spare one.  It must have no keys, and no request in flight that could attach one."""
        renewal, self._renewal, self._process_id = self._renewal, None, 0
        if renewal is not None:
            renewal.on_lost = renewal.last_request = None
            self._connections.renewer.spares.add(renewal, self._requested_ttl_s, now())

    def _set_last_request(self, request: rpc.TxnRequest | None) -> None:
        """Set the transaction that is sent before the lease is revoked, for whatever reason.  It may be repeated."""
        if request is not None and (namespace := self._connections.namespace) is not None:
            request = deepcopy(request)
            namespace.passages[TXN.path].enter(request)
        if (renewal := self._renewal) is not None:
            renewal.last_request = request

    def _drop(self) -> None:
        """Have the lease revoked in the background, unless it has ended.  Finalizers can call this."""
        if self._renewal is not None:
            self._process_id = 0
            self._connections.renewer.drop(self._renewal)

    def _end_when_dropped(self, ends: bool = True) -> None:
        """Set whether the lease is revoked when nothing refers to this object any more."""
        self._ends_when_dropped = ends

    @property
    def _is_given_up(self) -> bool:
        """Whether the program has ended the lease, the calling task has closed the client, or this is a fork."""
        is_closed_by_caller = self._renewal is not None and self._renewal.closed_by is current()
        return self._process_id != os.getpid() or is_closed_by_caller

    def _lose(self) -> None:
        """Count the lease as lost from now on, and report it.  close() still revokes it."""
        self.clock.end(now())
        if self._renewal is not None:
            self._connections.renewer.remove(self._renewal)


async def next_or_check(watch: AsyncWatch[Event], timeout_s: float) -> Event | None:
    """Return the next event, or None after CHECK_S.  A watch that reconnects over a slow link gets more time."""
    return await watch.next(min(timeout_s, max(CHECK_S, watch._grace_s)))  # noqa: SLF001 - not for programs


async def wait_for_loss(connections: Connections, lease: AsyncLease, key: bytes) -> None:
    """Wait until *lease* has ended, its *key* is deleted, or the client is closed.  No error ends the wait."""
    retries = Retries(connections.calls, f"the check of {name_of(key)}")
    with suppress(Closed):
        while not lease.lost:
            try:
                answer = await connections.within(lease.remaining).read(rpc.RangeRequest(key=key, keys_only=True))
                if not answer.kvs:
                    return
                async with connections.watch(Watched(key, without_puts=True), answer.header.revision + 1) as watch:
                    retries.reset()
                    while not lease.lost:
                        if await next_or_check(watch, lease.remaining) is not None:
                            return
            except Compacted:
                pass  # the read shows the result
            except Exception as error:  # noqa: BLE001 - also from the program's hook
                await retries.pause(error)


async def grant(connections: Connections, ttl_s: int, timeout_s: Duration | None) -> rpc.LeaseGrantResponse:
    """Request a new lease.  It is revoked if the call is cancelled, because the program never learns its id."""
    answer: rpc.LeaseGrantResponse = await connections.calls.shield.start(
        lambda: connections.call(GRANT, rpc.LeaseGrantRequest(TTL=ttl_s), timeout_s=timeout_s),
        undo=lambda granted: revoke(connections, granted.ID, None),
    ).result()
    return answer


async def revoke(connections: Connections, lease_id: int, timeout_s: Duration | None) -> None:
    """End a lease, unless it has ended."""
    with suppress(LeaseNotFound):
        await connections.call(REVOKE, rpc.LeaseRevokeRequest(ID=lease_id), b"%x" % lease_id, b"", timeout_s)


async def renew_once(connections: Connections, lease_id: int, timeout_s: Duration | None) -> rpc.LeaseKeepAliveResponse:
    """Renew a lease; raises LeaseNotFound."""
    request, name = rpc.LeaseKeepAliveRequest(ID=lease_id), b"%x" % lease_id
    answer: rpc.LeaseKeepAliveResponse = await connections.call(KEEP_ALIVE, request, name, b"", timeout_s)
    if answer.TTL <= 0:
        raise LeaseNotFound(f"renew lease {lease_id:x}: requested lease not found")
    return answer
