"""A part of LeaseActor: etcd's metrics of leases."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.metrics import TTL_BOUNDS_S, Histogram, Sample

if TYPE_CHECKING:
    from actcd.core.lease.lease_events import Granted


class LeaseCounters:
    def __init__(self) -> None:
        self.counts_grants = False
        """False while ApplyActor reports the leases that existed at the start."""
        self.renewed = self.revoked = self.expired = 0
        self._granted = 0
        self._ttls = Histogram(TTL_BOUNDS_S)

    def count_granted(self, message: Granted) -> None:
        if self.counts_grants:
            self._granted += len(message.leases)
            for _, ttl_s in message.leases:
                self._ttls.observe(ttl_s)

    def samples(self) -> list[Sample]:
        return [
            Sample("etcd_debugging_lease_granted_total", self._granted),
            Sample("etcd_debugging_lease_renewed_total", self.renewed),
            Sample("etcd_debugging_lease_revoked_total", self.revoked),
            Sample("etcd_debugging_lease_ttl_total", self._ttls.distribution()),
            Sample("etcd_debugging_server_lease_expired_total", self.expired),
        ]
