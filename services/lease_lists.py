"""The lists in responses about leases: the keys of a lease, and all leases.

Both can have a million items. They are sorted and encoded in pieces, so that a worker does not keep the GIL.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.pieces import in_pieces, sorted_positions
from actcd.proto.rpc_pb2 import LeaseLeasesResponse, LeaseStatus, LeaseTimeToLiveResponse

if TYPE_CHECKING:
    from actcd.core.mvcc.sorted_keys import SortedKeys
    from actcd.core.types import LeaseId

INLINE_ITEMS_MAX = 1000
"""Longer lists are encoded by a worker: a hundred thousand leases take a quarter of a second."""


def encode_keys(keys: SortedKeys) -> bytes:
    """Return the field `keys` of a LeaseTimeToLiveResponse."""
    return b"".join([LeaseTimeToLiveResponse(keys=some).SerializeToString() for some in keys.parts()])


def encode_leases(expiries: dict[LeaseId, float]) -> bytes:
    """Return the field `leases` of a LeaseLeasesResponse, in the order of expiry."""
    pairs = [(expiry_s, lease) for lease, expiry_s in expiries.items()]
    ids = [pairs[at][1] for at in sorted_positions(pairs, reverse=False)]
    pieces = ([LeaseStatus(ID=lease) for lease in some] for some in in_pieces(ids, INLINE_ITEMS_MAX))
    return b"".join([LeaseLeasesResponse(leases=some).SerializeToString() for some in pieces])
