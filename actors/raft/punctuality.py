"""A part of RaftActor: notices that the leader's ticks are late, and measures whether the others are more punctual."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft.fitness import SLOW_FACTOR
from actcd.core.raft.role import Role

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.raft.node import RaftNode

PING: Final = 0
"""Context of the ReadIndex round that measures the response time of a quorum. Those of reads are higher."""


class Punctuality:
    """Times a ReadIndex round after a late tick. Belongs to RaftActor's thread."""

    def __init__(self, node: RaftNode, tick_s: float, now_s: Callable[[], float]) -> None:
        self.missed_count = 0
        """How often a leader has missed a whole heartbeat."""
        self._node = node
        self._tick_s = tick_s
        self._now_s = now_s
        self._ticked_s = now_s()
        self._ping: tuple[float, float] | None = None
        """The start of the running round, and the length of the late tick before it, in seconds."""

    def tick(self) -> None:
        now_s = self._now_s()
        took_s, self._ticked_s = now_s - self._ticked_s, now_s
        if self._node.role is not Role.LEADER:
            self._ping = None
            return
        self.missed_count += took_s > 2 * self._tick_s
        if round(took_s / self._tick_s) > 1 and self._ping is None:
            self._ping = now_s, took_s
            self._node.read_index(PING)

    def end_ping(self) -> None:
        """Count the late tick against the leader if the quorum has responded in a fraction of the delay."""
        if self._ping is not None:
            (began_s, took_s), self._ping = self._ping, None
            if SLOW_FACTOR * (self._now_s() - began_s) < took_s - self._tick_s:
                self._node.report_late(round(took_s / self._tick_s))
