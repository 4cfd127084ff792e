"""A client's write, from its arrival at a listener until its result."""

from __future__ import annotations

from enum import Enum
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.core.wire import tags

if TYPE_CHECKING:
    from actcd.core.types import RequestId
    from actcd.net.rpc import Call
    from actcd.net.supervision import Owner

_KEY_CHANGES: Final = frozenset(tags.ENTRY_PUT + tags.ENTRY_DELETE_RANGE + tags.ENTRY_TXN)
"""The first bytes of puts, deletions and transactions."""


class WriteState(Enum):
    QUEUED = 0
    """Raft does not have it, so it has no effect if it fails now."""
    PROPOSED = 1
    APPLYING = 2
    """It is committed, and its long work has begun. It does not time out, and its bytes are no longer in flight."""
    FAILED = 3
    """Its call has got an error, but a proposed entry may still be applied."""


class PendingWrite:
    __slots__ = (
        "call",
        "changes_keys",
        "data",
        "owner",
        "proposed_s",
        "request_id",
        "since_s",
        "state",
        "tag",
        "timeout_s",
    )

    def __init__(
        self, request_id: RequestId, call: Call, since_s: float, tag: bytes, data: bytes, owner: Owner | None
    ) -> None:
        """Describe the entry *data*, which contains a request with this *tag* that arrived at *since_s*."""
        self.request_id = request_id
        self.call = call
        self.tag = tag
        self.data = data
        self.owner = owner
        self.changes_keys = data[0] in _KEY_CHANGES
        self.since_s = since_s
        self.proposed_s = since_s
        deadline_s = call.deadline_s
        self.timeout_s = inf if deadline_s is None else max(deadline_s - since_s, 0.001)
        self.state = WriteState.QUEUED
