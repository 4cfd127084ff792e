"""Writes that wait for space in the quota or on the disk. They are not proposed yet, so they delay no other request."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.serve import proposal_queue
from actcd.core.apply.write_admission import patience_s
from actcd.net import supervision
from actcd.net.rpc import Call  # noqa: TC001 - a compiled NamedTuple wants it when it runs
from actcd.net.supervision import Owner  # noqa: TC001

if TYPE_CHECKING:
    from collections.abc import Callable

HOLD_S_MAX: Final = 5.0
"""A write is rejected after this time, or shortly before its deadline. Its client then knows that it has no effect."""


class HeldWrite(NamedTuple):
    call: Call
    tag: bytes
    body: bytes
    cost: int
    until_s: float
    owner: Owner | None


class HeldWrites:
    """Belongs to the listener's thread. All times are monotonic seconds."""

    def __init__(self) -> None:
        self._writes: list[HeldWrite] = []
        self._size_bytes = 0

    def __len__(self) -> int:
        return len(self._writes)

    def add(self, call: Call, tag: bytes, body: bytes, cost: int, now_s: float) -> bool:
        """Hold a write. Return False if too many are held."""
        if len(self) >= proposal_queue.WAITING_CALLS_MAX or self._size_bytes >= proposal_queue.QUEUED_BYTES_MAX:
            return False
        hold_s = HOLD_S_MAX if call.deadline_s is None else min(patience_s(call.deadline_s - now_s), HOLD_S_MAX)
        self._keep(HeldWrite(call, tag, body, cost, now_s + hold_s, supervision.owner()))
        return True

    def review(self, must_wait: Callable[[HeldWrite], bool], release: Callable[[HeldWrite], None]) -> None:
        """Release the writes that wait no longer, the oldest first, and forget those whose clients have left."""
        writes, self._writes, self._size_bytes = self._writes, [], 0
        for write in writes:
            if write.call.done:
                continue
            if must_wait(write):
                self._keep(write)
            else:
                supervision.run(write.owner, release, write)

    def _keep(self, write: HeldWrite) -> None:
        self._writes.append(write)
        self._size_bytes += len(write.body)
