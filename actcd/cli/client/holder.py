"""The tenure of `actcd lock` and `elect`: the client's, with etcdctl's patience at its start and its end."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.client.blocking.lease import renew_once, revoke, wait_for_loss
from actcd.client.blocking.retries import Retries
from actcd.client.blocking.tenure import Tenure
from actcd.client.errors import EtcdError, LeaseNotFound, LeaseOverdue
from actcd.proto.rpc_pb2 import RangeRequest

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.blocking.connections import Connections
    from actcd.client.blocking.lease import Lease
    from actcd.proto.rpc_pb2 import RangeResponse

ATTEMPT_S: Final = 1.5
"""Timeout of a request on the connection that was idle during the tenure.  Its member may hang by now."""


class Holder(Tenure):
    """Holds a lock, or leads an election: both have the same keys."""

    _has_waited = False
    _resumed: Lease | None = None

    def acquire(self, value: bytes) -> int:
        """Wait for the tenure, and return the store's revision at its start.

        If an outage outlasts the lease, queue again with another one.  Raises LeaseLost after a revocation.
        """
        retries, place = Retries(self._connections.calls, f"the wait for {self._name}"), None
        while place is None:
            try:
                place = self._begin(value, None)
            except EtcdError as error:
                if not (isinstance(error, LeaseOverdue) or (self._has_waited and retries.is_transient(error))):
                    raise
                retries.pause(error)
        return place.served_revision

    def read(self) -> RangeResponse:
        """Read the key."""
        request = RangeRequest(key=self.own_key)
        return Retries(self._connections.calls, f"the read of {self.key}").persist(
            lambda: self._connections.read(request), lambda: self.lease.clock.ends_s
        )

    @property
    def own_key(self) -> bytes:
        """The exact bytes of `key`."""
        return self._queue.key(self.lease.id)

    def wait_for_loss(self) -> None:
        """Wait until the key may be gone.  `lost` then says whether the lease is gone, too."""
        lease = self.lease
        wait_for_loss(self._connections, lease, self.own_key)
        if not lease.lost:
            with suppress(EtcdError):
                try:
                    renew_once(self._connections, lease.id, ATTEMPT_S)
                except LeaseNotFound:
                    lease.abandon()

    def resume_renewals(self) -> None:
        """Keep renewing the lost lease if it still exists.  Elections and pauses of the cluster extend leases."""
        lease = self._resumed = self._connections.lease(0, self.resume_renewals, self.lease.id)
        with suppress(EtcdError):
            Retries(self._connections.calls, f"the renewal of {self.key}").persist(lease.start)

    @property
    def may_have_expired(self) -> bool:
        """Whether the lease is lost, and no later renewal shows that it has lasted."""
        return self._latest_lease().lost

    def release(self) -> None:
        """Revoke the lease.  Keep trying until it expires, because the process leaves no thread behind to do so."""
        lease = self._latest_lease()
        left_s = lease.remaining
        lease.abandon()
        for timeout_s in (ATTEMPT_S, max(left_s, ATTEMPT_S)):
            with suppress(EtcdError):
                revoke(self._connections, self.lease.id, timeout_s)
                return

    def _latest_lease(self) -> Lease:
        return self._resumed or self.lease

    def _wait(self, connections: Connections, lease: Lease, revision: int, is_wanted: Callable[[], bool]) -> int:
        self._has_waited = True
        return super()._wait(connections, lease, revision, is_wanted)
