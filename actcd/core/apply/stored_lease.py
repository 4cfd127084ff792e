"""The values of the bucket `lease`, for data that leaves its cluster."""

from __future__ import annotations

from actcd.proto.lease_pb2 import Lease


def without_checkpoint(stored: bytes) -> bytes:
    """Return a value of the bucket `lease` without its remaining time, for data on which an etcd may start.

    With its default settings, etcd never clears that time, so the lease would expire although it is renewed.
    """
    lease = Lease.FromString(stored)
    return Lease(ID=lease.ID, TTL=lease.TTL).SerializeToString() if lease.RemainingTTL else stored
