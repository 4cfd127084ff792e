"""Leases, their renewal in the background, and the report of lost ones."""

from __future__ import annotations

import math
import os
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.client.aio.callbacks import notify
from actcd.client.drivers.aio import Background, Cancelled, Lock, Signal, Startable, now
from actcd.client.errors import Closed, EtcdError, LeaseLost, LeaseNotFound, Unavailable
from actcd.client.forks import note_fork
from actcd.client.lease_clock import LeaseClock
from actcd.client.methods import GRANT, KEEP_ALIVE, REVOKE
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.aio.caller import Caller
    from actcd.client.aio.workers import Workers

REVOKE_TIMEOUT_S: Final = 3.0
"""Seconds that the program waits for a revocation.  After that, it is retried in the background."""
ATTEMPT_SHARE: Final = 1 / 3
"""The share of a lease's remaining time that one member gets to renew it, before the next member is asked."""


class AsyncLease(Startable):
    """A lease that is renewed until close(), which revokes it and deletes its keys.

    It belongs to the process that requested it; a forked child sees it as lost.
    """

    def __init__(self, caller: Caller, renewer: Renewer, ttl: float, on_lost: Callable[[], object] | None) -> None:
        self.ttl = ttl
        """In seconds; the server may have granted more."""
        self.id = 0
        self.clock = LeaseClock(0.0, 0.0)
        self._caller = caller
        self._renewer = renewer
        self._on_lost = on_lost
        self._process_id = 0
        self._is_reported = False

    def __index__(self) -> int:
        if not self.id:  # 0 would put a key that never expires
            raise ValueError("the lease is not granted yet: it has to be awaited or entered first")
        return self.id

    @property
    def lost(self) -> bool:
        """Whether the lease may have expired, with its keys.  Decided by the local clock, without a request."""
        return self.clock.is_over(now()) or self._process_id != os.getpid()

    @property
    def remaining(self) -> float:
        """The minimum number of seconds until the lease expires."""
        return 0.0 if self.lost else self.clock.ends_s - now()

    def check(self) -> None:
        """Raise LeaseLost if the lease may have ended."""
        if self.lost:
            raise LeaseLost(f"lease {self.id:x} may have ended: it was not renewed within its {self.ttl:g} s")

    async def start(self) -> None:
        """Request the lease, unless it is already granted."""
        if self.id:
            return
        deadline_s = self._caller.deadline(None)
        while True:
            sent_s = now()
            answer = await self._caller.call(GRANT, rpc.LeaseGrantRequest(TTL=max(1, math.ceil(self.ttl))))
            # After a failover, much of the time to live may have passed.  That lease has no keys, and expires.
            if now() - sent_s < answer.TTL / 2 or now() >= deadline_s:
                break
        self.id, self.ttl = answer.ID, answer.TTL
        self.clock = LeaseClock(answer.TTL, sent_s)
        self._process_id = os.getpid()
        await self._renewer.add(self)

    async def close(self) -> None:
        """Revoke the lease, which deletes its keys.  If no member answers before its end, it expires."""
        if self._process_id == os.getpid():
            self.abandon()
            try:
                await self._caller.call(REVOKE, rpc.LeaseRevokeRequest(ID=self.id), timeout_s=REVOKE_TIMEOUT_S)
            except (LeaseNotFound, Closed):
                pass
            except Unavailable:
                self._renewer.revoke_later(self)
            except Cancelled:
                self._renewer.revoke_later(self)
                raise

    def abandon(self) -> None:
        """Stop renewing the lease, so that it expires."""
        self._renewer.remove(self)
        self._is_reported = True
        self.clock.renewed(0.0, now())
        self._process_id = 0

    def report(self, workers: Workers) -> None:
        """Call on_lost, once, in a task of its own: a slow callback must not delay those of other leases."""
        if not self._is_reported and self._on_lost is not None:
            self._is_reported = True
            workers.start(lambda: notify(self._on_lost), "etcd on_lost")


class Renewer:
    """Renews all leases of a client in the background, and reports lost ones.

    The reports have a task of their own, because a renewal may wait for its answer.
    """

    def __init__(self, caller: Caller, workers: Workers) -> None:
        self._workers = workers
        self._caller = caller
        self._begin()
        note_fork(self)

    def _begin(self) -> None:
        self._leases: dict[int, AsyncLease] = {}
        self._changed = Signal()
        self._starting = Lock()
        self._renewing: Background | None = None
        self._is_closed = False

    def after_fork(self) -> None:
        """Start without leases: they belong to the parent process."""
        self._begin()

    async def add(self, lease: AsyncLease) -> None:
        """Renew *lease* from now on."""
        async with self._starting:
            if self._is_closed:
                raise Closed("the client is closed")
            self._leases[lease.id] = lease
            self._changed.set()
            if self._renewing is None or not self._renewing.is_running:
                self._renewing = self._workers.start(self._renew_all, "etcd leases")
                self._workers.start(self._report, "etcd lost leases")

    def remove(self, lease: AsyncLease) -> None:
        """Stop renewing a lease."""
        self._leases.pop(lease.id, None)
        self._changed.set()

    def revoke_later(self, lease: AsyncLease) -> None:
        """Revoke *lease* in the background, so that others need not wait for its end, such as for a lock."""
        if not self._is_closed:
            self._workers.start(lambda: self._revoke(lease), "etcd ended lease")

    async def _revoke(self, lease: AsyncLease) -> None:
        with suppress(EtcdError):  # then it expires
            await self._caller.call(REVOKE, rpc.LeaseRevokeRequest(ID=lease.id), timeout_s=lease.ttl)

    async def close(self) -> None:
        """Revoke all leases; those that cannot be revoked in time expire."""
        async with self._starting:
            self._is_closed = True
            self._changed.set()
        deadline_s = now() + REVOKE_TIMEOUT_S
        for lease in list(self._leases.values()):
            if now() < deadline_s:
                with suppress(EtcdError):
                    await lease.close()
            else:
                lease.abandon()

    async def _renew_all(self) -> None:
        while not self._is_closed:
            seen_count, now_s = self._changed.count, now()
            leases = [lease for lease in self._leases.copy().values() if not lease.clock.is_over(now_s)]
            due = [lease for lease in leases if lease.clock.due_s <= now_s]
            if due:
                await self._renew(due)
            else:
                next_s = min((lease.clock.due_s for lease in leases), default=None)
                await self._changed.wait(seen_count, None if next_s is None else next_s - now_s)

    async def _report(self) -> None:
        while not self._is_closed:
            seen_count, now_s = self._changed.count, now()
            leases = list(self._leases.values())
            for lease in leases:
                if lease.clock.is_over(now_s):
                    self.remove(lease)
                    lease.report(self._workers)
            next_s = min((lease.clock.ends_s for lease in leases if not lease.clock.is_over(now_s)), default=None)
            await self._changed.wait(seen_count, None if next_s is None else next_s - now_s)

    async def _renew(self, leases: list[AsyncLease]) -> None:
        """Renew *leases* with one call.  Failed renewals are repeated soon, at another member if need be."""
        sent_s = now()
        left_s = min(lease.clock.ends_s for lease in leases) - sent_s
        deadline_s = sent_s + max(left_s * ATTEMPT_SHARE, 0.1)
        waiting = {lease.id: lease for lease in leases}
        line = None
        try:
            line, exchange = await self._caller.open(
                KEEP_ALIVE, rpc.LeaseKeepAliveRequest(ID=leases[0].id), deadline_s, "renew leases"
            )
            try:
                for lease in leases[1:]:
                    await exchange.send(rpc.LeaseKeepAliveRequest(ID=lease.id))
                while waiting and (answer := await exchange.receive(deadline_s)) is not None:
                    response = rpc.LeaseKeepAliveResponse.FromString(answer)
                    renewed = waiting.pop(response.ID, None)
                    if renewed is not None and not renewed.lost:  # a loss is final
                        renewed.clock.renewed(response.TTL, sent_s)
                        if not response.TTL:
                            self._changed.set()
            finally:
                await exchange.cancel()
            if waiting:
                await self._caller.recover(exchange.outcome, line, 1, deadline_s, "renew leases", repeatable=True)
        except Closed:
            return
        except TimeoutError:
            if line is not None:
                self._caller.avoid(line)
        except EtcdError:
            pass  # repeated until the lease's clock runs out
        for lease in waiting.values():
            lease.clock.failed(now())
