# Made by tools/genclient.py of client/aio/renewer.py: change that one.
"""The renewal of a client's leases in the background, and the report of lost ones."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.client.blocking.callbacks import notify
from actcd.client.drivers.blocking import Background, Cancelled, Lock, Signal, now
from actcd.client.errors import Closed, EtcdError, LeaseNotFound, Unavailable
from actcd.client.forks import note_fork
from actcd.client.log import logger, report
from actcd.client.methods import KEEP_ALIVE, REVOKE
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.blocking.caller import Caller
    from actcd.client.blocking.workers import Workers
    from actcd.client.lease_clock import LeaseClock

REVOKE_TIMEOUT_S: Final = 3.0
"""Seconds that the program waits for a revocation.  After that, it is retried in the background."""
ATTEMPT_SHARE: Final = 1 / 3
"""The share of a lease's remaining time that one connection gets to renew it, before a new one is opened."""
POLL_S: Final = 1.0
"""Seconds between checks whether the server has closed the idle connection."""


class Renewal:
    """A lease that is being renewed."""

    def __init__(self, lease_id: int, ttl_s: float, clock: LeaseClock, on_lost: Callable[[], object] | None) -> None:
        self.id = lease_id
        self.ttl_s = ttl_s
        self.clock = clock
        self.on_lost = on_lost


class Renewer:
    """Renews all leases of a client in the background, on a connection that has no other calls.

    The reports have a thread of their own, because a renewal may wait for its answer.
    """

    def __init__(self, calls: Caller, renewals: Caller, workers: Workers) -> None:
        self._workers = workers
        self._calls = calls
        self._caller = renewals
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Start without leases: they belong to the parent process."""
        self._leases: set[Renewal] = set()
        self._changed = Signal()
        self._starting = Lock()
        self._renewing: Background | None = None
        self._is_closed = self._must_check = False

    def check_all(self) -> None:
        """Renew all leases now.  A restore of the cluster may have ended them before their time."""
        self._must_check = True
        self._changed.set()

    def add(self, lease: Renewal) -> None:
        """Renew *lease* from now on."""
        self._leases.add(lease)
        if self._is_closed:  # checked afterwards, because close() takes no lock
            self.remove(lease)
            raise Closed("the client is closed")
        self._changed.set()
        with self._starting:
            if self._renewing is None or not self._renewing.is_running:
                self._renewing = self._workers.start(self._renew_all, "etcd leases")
                self._workers.start(self._report, "etcd lost leases")

    def remove(self, lease: Renewal) -> None:
        """Stop renewing *lease*.  It counts as lost, and is not reported."""
        lease.on_lost = None
        self._leases.discard(lease)
        lease.clock.renewed(0.0, now())
        self._changed.set()

    def revoke(self, lease: Renewal) -> None:
        """Revoke *lease*.  If that takes long, continue in the background: others may wait for it, as for a lock."""
        self.remove(lease)
        self._calls.shield.start(lambda: self._revoke_now_or_later(lease), must_finish=True).result()

    def _revoke_now_or_later(self, lease: Renewal) -> None:
        try:
            self._revoke(lease, REVOKE_TIMEOUT_S)
        except Unavailable:
            self._revoke_later(lease)
        except EtcdError:
            raise
        except Cancelled:
            self._revoke_later(lease)
            raise

    def _revoke(self, lease: Renewal, timeout_s: float) -> None:
        with suppress(LeaseNotFound, Closed):
            self._calls.call(REVOKE, rpc.LeaseRevokeRequest(ID=lease.id), timeout_s=timeout_s)

    def _revoke_later(self, lease: Renewal) -> None:
        def revoke() -> None:
            with suppress(EtcdError):  # then it expires
                self._revoke(lease, lease.ttl_s)

        if not self._is_closed:
            self._workers.start(revoke, "etcd ended lease")

    def close(self) -> None:
        """Revoke all leases; those that cannot be revoked in time expire."""
        try:
            self._is_closed = True
            self._changed.set()
            deadline_s = now() + REVOKE_TIMEOUT_S
            for lease in self._leases.copy():
                if now() < deadline_s:
                    with suppress(EtcdError):
                        self.revoke(lease)
                else:
                    self.remove(lease)
        finally:
            self._caller.close()

    def _renew_all(self) -> None:
        while not self._is_closed:
            seen_count, now_s = self._changed.count, now()
            leases = [lease for lease in self._leases.copy() if not lease.clock.is_over(now_s)]
            if self._must_check:
                self._must_check = False
                for lease in leases:
                    lease.clock.due_s = now_s
            due = [lease for lease in leases if lease.clock.due_s <= now_s]
            next_s = min((lease.clock.due_s for lease in leases), default=None)
            if due:
                self._renew(due)
                continue
            if next_s is not None and self._caller.line is None:  # the renewal may have too little time to connect
                with suppress(Exception):  # it meets the same error, and reports it
                    self._caller.connect(min(next_s, now() + 1.0), "renew leases")
            self._pause(seen_count, next_s)

    def _pause(self, seen_count: int, until_s: float | None) -> None:
        """Wait until a renewal is due, the leases change, or the server closes the connection, as a restore does."""
        line = self._caller.line
        if until_s is None:
            self._changed.wait(seen_count, None)
            return
        while True:
            has_changed = self._changed.wait(seen_count, min(until_s - now(), POLL_S))
            if line is not None and not line.channel.poll():
                self._must_check = True
                return
            if has_changed or now() >= until_s:
                return

    def _report(self) -> None:
        while not self._is_closed:
            seen_count, now_s = self._changed.count, now()
            leases = self._leases.copy()
            for lease in leases:
                if lease.clock.is_over(now_s) and lease in self._leases:
                    self._report_loss(lease)
            next_s = min((lease.clock.ends_s for lease in leases if not lease.clock.is_over(now_s)), default=None)
            self._changed.wait(seen_count, None if next_s is None else next_s - now_s)

    def _report_loss(self, lease: Renewal) -> None:
        """Call on_lost in a thread of its own: a slow callback must not delay those of other leases."""
        on_lost = lease.on_lost
        self.remove(lease)
        report(f"lease {lease.id:x} is lost", is_failure=True)
        if on_lost is not None:
            self._workers.start(lambda: notify(on_lost), "etcd on_lost")

    def _renew(self, leases: list[Renewal]) -> None:
        """Renew *leases* with one call.  Failed renewals are repeated soon, on a new connection if need be."""
        sent_s = now()
        left_s = min(lease.clock.ends_s for lease in leases) - sent_s
        deadline_s = sent_s + max(left_s * ATTEMPT_SHARE, 0.1)
        waiting: dict[int, list[Renewal]] = {}
        for lease in leases:
            waiting.setdefault(lease.id, []).append(lease)
        line = None
        try:
            first, *others = (rpc.LeaseKeepAliveRequest(ID=lease_id) for lease_id in waiting)
            line, exchange = self._caller.open(KEEP_ALIVE, first, deadline_s, "renew leases")
            try:
                for request in others:
                    exchange.send(request)
                while waiting and (answer := exchange.receive(deadline_s)) is not None:
                    response = rpc.LeaseKeepAliveResponse.FromString(answer)
                    for lease in waiting.pop(response.ID, ()):
                        if not lease.clock.is_over(now()):  # a loss is final
                            lease.clock.renewed(response.TTL, sent_s)
                    if response.TTL <= 0:
                        self._changed.set()
                exchange.end()
            finally:
                exchange.cancel()
            if waiting:
                self._caller.recover(exchange.outcome, line, 1, deadline_s, "renew leases", repeatable=True)
        except EtcdError as error:  # repeated until the lease's clock runs out
            if not isinstance(error, Closed):
                report(str(error), is_failure=True)
        except TimeoutError:
            if line is not None:
                self._caller.avoid(line, "renew leases: no answer in time")
        except Exception:  # noqa: BLE001 - from the program's hook
            logger().exception("a renewal has failed")
        for unanswered in waiting.values():
            for lease in unanswered:
                lease.clock.failed(now())
