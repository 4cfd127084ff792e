"""Ready, the output of RaftNode, and the state of its writes.

UnstableWrites tracks which appended entries are durable. docs/internals/raft-loop.md describes the order in which a
Ready is processed.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.types import Index, Term

if TYPE_CHECKING:
    from actcd.core.raft.events import RaftEvent
    from actcd.core.raft.messages import Entry, HardState, Message, Snapshot


class ReadState(NamedTuple):
    """The linearizable read with this *context* may be served once *index* has been applied."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index
    context: int


class StablePoint(NamedTuple):
    """Arguments for RaftNode.stable once a Ready is durable: the node's term and last index at that Ready."""

    term: Term
    index: Index  # type: ignore[assignment]  # hides the unused tuple.index


class Ready(NamedTuple):
    """Everything that raft needs done next.

    Write *snapshot*, *entries* and *hard_state* to the log in this order, after those of every earlier Ready, and sync
    if *must_sync*. Send *messages* at any time. Send *after_sync* only when this Ready and all earlier ones are
    durable: queue it behind the writes, even if this Ready writes nothing. If *stable* is set, call
    ``node.stable(*ready.stable)`` at that moment, too, once for each such Ready and in order. *committed* may be
    applied immediately, because these entries are already durable on this member. When the store has been replaced by
    *snapshot*, call ``node.stable_snapshot``.
    """

    entries: tuple[Entry, ...]
    hard_state: HardState | None
    snapshot: Snapshot | None
    messages: tuple[Message, ...]
    after_sync: tuple[Message, ...]
    committed: tuple[Entry, ...]
    reads: tuple[ReadState, ...]
    events: tuple[RaftEvent, ...]
    must_sync: bool
    stable: StablePoint | None


class UnstableWrites:
    """Tracks which part of the log is durable. Writes start and finish in order.

    A pending write may contain entries that were truncated later. When it finishes, only the entries before the
    truncation count as durable, even if the log has an entry of the same term and index again: that one belongs to a
    later write.
    """

    def __init__(self, stable: Index) -> None:
        self.stable = stable
        self._in_flight: deque[tuple[StablePoint, Index]] = deque()

    def __bool__(self) -> bool:
        """Whether any write is pending."""
        return bool(self._in_flight)

    def __len__(self) -> int:
        return len(self._in_flight)

    def begin(self, point: StablePoint) -> None:
        """Record the start of a write that makes the log durable up to *point*."""
        self._in_flight.append((point, point.index))

    def cut(self, last: Index) -> None:
        """Record that the log was truncated after *last*."""
        self.stable = min(self.stable, last)
        self._in_flight = deque((point, min(index, last)) for point, index in self._in_flight)

    def finish(self, point: tuple[Term, Index]) -> bool:
        """Record the end of the oldest write with this *point* and of all earlier ones; False if there is none."""
        covered = 0
        for count, (begun, _) in enumerate(self._in_flight, 1):
            if begun == point:
                covered = count
                break
        for _ in range(covered):
            self.stable = self._in_flight.popleft()[1]
        return covered > 0
