"""Reads that wait until a quorum has confirmed the leader.

Each read gets the next number of the leader's term. Heartbeats contain the highest number so far, and their responses
return it, so a response confirms only reads that are older than its heartbeat. The contexts of the requests would not
do as numbers: a member may reuse one, and an old response must not confirm the newer read. Raft thesis section 6.4.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.raft import quorum
from actcd.core.types import Index, MemberId

if TYPE_CHECKING:
    from actcd.core.raft.messages import ConfState

NUMBER_BYTES: Final = 8


class Read(NamedTuple):
    """A pending read: the member that requested it, its context there, and the commit index that it must see."""

    requester: MemberId
    context: bytes
    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class ReadOnlyQueue:
    """The unconfirmed reads of one leader in one term, oldest first."""

    def __init__(self, self_id: MemberId) -> None:
        self._self_id = self_id
        self._unconfirmed: deque[Read] = deque()
        self._confirmed_count = 0
        self._reached: dict[MemberId, int] = {}

    def __len__(self) -> int:
        return len(self._unconfirmed)

    def add(self, read: Read) -> None:
        """Add a read. The next heartbeat asks for its confirmation."""
        self._unconfirmed.append(read)

    def heartbeat_context(self) -> bytes:
        """Return the context of a heartbeat that is sent now; empty if no read is waiting."""
        return self._issued().to_bytes(NUMBER_BYTES, "big") if self._unconfirmed else b""

    def answered(self, member: MemberId, context: bytes) -> None:
        """Process a heartbeat's response. Numbers that were never issued are ignored."""
        number = int.from_bytes(context, "big")
        if len(context) == NUMBER_BYTES and self._reached.get(member, 0) < number <= self._issued():
            self._reached[member] = number

    def take_confirmed(self, conf_state: ConfState) -> list[Read]:
        """Remove and return the reads that a quorum of *conf_state* has confirmed."""
        self._reached[self._self_id] = self._issued()
        count = quorum.committed_index(conf_state, self._reached) - self._confirmed_count
        if count <= 0:
            return []
        self._confirmed_count += count
        return [self._unconfirmed.popleft() for _ in range(count)]

    def _issued(self) -> int:
        return self._confirmed_count + len(self._unconfirmed)
