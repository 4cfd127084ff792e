"""Whether the server or the client applies the filters of a range to its next page.  Pure.

With a filter, etcd reads the whole rest of the range for each page, which is quadratic if many keys match.  The client
then reads plain pages, and drops the other keys itself.  If few match, the server's filter saves more than it costs.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final, Self

if TYPE_CHECKING:
    from actcd.proto import rpc_pb2 as rpc
    from actcd.proto.kv_pb2 import KeyValue

KEYS_PER_MATCH_MAX: Final = 16
"""The client filters while at least one of this many keys has matched.  Both ways then cost etcd about the same."""
_FIELDS: Final = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


class RevisionFilter:
    """The bounds on the revisions of one range, and the share of its keys that has matched so far."""

    def __init__(self, bounds: list[int]) -> None:
        self._bounds = bounds
        self._keys_count = 0
        self._matches_count = 0
        self.is_in_client = False
        """Whether the client filters the next page."""

    @classmethod
    def of(cls, request: rpc.RangeRequest) -> Self | None:
        """Return the filter of *request*; None if it has none."""
        bounds = [getattr(request, name) for name in _FIELDS]
        return cls(bounds) if any(bounds) else None

    def prepare(self, request: rpc.RangeRequest) -> None:
        """Set or clear the bounds in the next page's *request*."""
        for name, bound in zip(_FIELDS, self._bounds, strict=True):
            setattr(request, name, 0 if self.is_in_client else bound)

    def matches(self, kv: KeyValue) -> bool:
        mod_min, mod_max, create_min, create_max = self._bounds
        is_mod_within = mod_min <= kv.mod_revision <= (mod_max or math.inf)
        return is_mod_within and create_min <= kv.create_revision <= (create_max or math.inf)

    def add_page(self, matches_count: int, left_count: int) -> None:
        """Record a page, from whose start *left_count* keys were left.  That shows how many the earlier ones passed."""
        self._keys_count = self._keys_count or left_count
        self.is_in_client = self._keys_count - left_count <= KEYS_PER_MATCH_MAX * self._matches_count
        self._matches_count += matches_count
