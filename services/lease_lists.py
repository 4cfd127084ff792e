"""The lists in responses about leases: the keys of a lease, and all leases.

Both can have a million items, so they are sorted and encoded in steps.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.steps import joined, next_rows, sorted_positions
from actcd.proto.rpc_pb2 import LeaseLeasesResponse, LeaseStatus, LeaseTimeToLiveResponse

if TYPE_CHECKING:
    from actcd.core.mvcc.index.sorted_keys import SortedKeys
    from actcd.core.steps import Steps
    from actcd.core.types import LeaseId


def encode_keys(start: bytes, keys: SortedKeys) -> Steps[bytes]:
    """Return the *start* of a LeaseTimeToLiveResponse with its field `keys`."""
    pieces = [start]
    for some in keys.batches():
        if len(pieces) > 1:
            yield
        pieces.append(LeaseTimeToLiveResponse(keys=some).SerializeToString())
    return (yield from joined(pieces))


def encode_leases(header: bytes, expiries: dict[LeaseId, float]) -> Steps[bytes]:
    """Return the LeaseLeasesResponse, in the order of expiry."""
    pairs = list(zip(expiries.values(), expiries, strict=True))
    positions = iter((yield from sorted_positions(pairs, reverse=False)))
    pieces = [header]
    while some := next_rows(positions):
        if len(pieces) > 1:
            yield
        pieces.append(LeaseLeasesResponse(leases=[LeaseStatus(ID=pairs[at][1]) for at in some]).SerializeToString())
    return (yield from joined(pieces))
