"""The leader's view of one member's log, and flow control.

A member is probed until its log matches. Then entries are sent without waiting for responses. While it receives a
snapshot, nothing is sent. Raft paper 5.3 (nextIndex, matchIndex); raft thesis 10.2.1 (pipelining).
"""

from __future__ import annotations

from collections import deque
from enum import Enum

from actcd.core.types import Index


class ProgressState(Enum):
    """How a member is brought up to date."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class Progress:
    """The replication state of one member, in one term."""

    __slots__ = (
        "active",
        "applied",
        "commit_sent",
        "growth_room",
        "in_flight",
        "match",
        "next",
        "paused",
        "snapshot_index",
        "state",
        "was_active",
    )

    def __init__(self, next_index: int, match: int = 0, *, active: bool = False) -> None:
        self.state = ProgressState.PROBE
        """Changed only by _enter, which resets the fields that belong to a state."""
        self.match = Index(match)
        """The member has synced the leader's log up to here. Invariant: it never decreases."""
        self.next = Index(next_index)
        """The first index of the next append. Invariant: match < next <= the leader's last index + 1."""
        self.paused = False
        """Whether the next append waits for a response: after a probe, or because the window is full."""
        self.active = active
        """Whether the member has responded since the last quorum check."""
        self.was_active = False
        """Whether the member responded in the period before the last quorum check."""
        self.applied = Index(0)
        """The applied index in its last response to a heartbeat; 0 if it reports none."""
        self.growth_room: int | None = None
        """The room for growth in that response (growth.py); None before the first."""
        self.snapshot_index = Index(0)
        """The index of the snapshot on its way. Invariant: it is 0 outside SNAPSHOT."""
        self.commit_sent = Index(0)
        """The commit index that the member may know; lowered if messages may be lost. Invariant: <= the leader's."""
        self.in_flight: deque[Index] = deque()
        """The window: the last index of each unacknowledged append. Invariant: they ascend, lie between match and next
        exclusively, and there is none outside REPLICATE."""

    def probe(self) -> None:
        """Send one append at a time, starting after the last match, or after a snapshot that has probably arrived."""
        after = max(self.match, self.snapshot_index) if self.state is ProgressState.SNAPSHOT else self.match
        self._enter(ProgressState.PROBE, after + 1)
        self.commit_sent = min(self.commit_sent, after)

    def replicate(self) -> None:
        """Send entries without waiting for responses."""
        self._enter(ProgressState.REPLICATE, self.match + 1)

    def await_snapshot(self, index: Index) -> None:
        """Send nothing until a snapshot at *index* has arrived or failed."""
        self._enter(ProgressState.SNAPSHOT, index + 1)
        self.snapshot_index = self.commit_sent = index

    def end_snapshot(self, *, arrived: bool) -> None:
        """Probe again, after the snapshot if it has *arrived*. The first probe waits for a message from the member."""
        if not arrived:
            self.snapshot_index = Index(0)
        self.probe()
        self.paused = True

    @property
    def blocked(self) -> bool:
        """Whether only heartbeats may be sent now."""
        return self.paused or self.state is ProgressState.SNAPSHOT

    def sent(self, last: Index, *, any_entries: bool, in_flight_max: int) -> None:
        """Record an append with entries up to *last*."""
        if self.state is ProgressState.REPLICATE:
            if any_entries:
                self.next = Index(last + 1)
                self.in_flight.append(last)
            # An append that is sent while the window is full is a probe: the next one waits for a response.
            self.paused = len(self.in_flight) >= in_flight_max
        else:
            self.paused = self.paused or any_entries

    def wants_commit(self, commit: Index) -> bool:
        """Whether sending *commit* could increase the member's commit index."""
        return commit > self.commit_sent and self.commit_sent < self.next - 1

    def acknowledged(self, index: Index) -> bool:
        """Record that the member's log matches up to *index*. Return False if that was known."""
        if index <= self.match:
            return False
        self.match = index
        self.next = Index(max(self.next, index + 1))
        self.paused = False
        return True

    def release(self, index: Index) -> None:
        """Remove all messages up to *index* from the window."""
        in_flight = self.in_flight
        while in_flight and in_flight[0] <= index:
            in_flight.popleft()

    def rejected(self, index: Index, hint: Index) -> bool:
        """Process a rejection at *index*: continue at *hint* or before. Return False if the rejection is outdated."""
        if self.state is ProgressState.REPLICATE:
            if index <= self.match:
                return False
            self.probe()
            return True
        if self.state is ProgressState.SNAPSHOT or index != self.next - 1:
            return False
        self.next = Index(max(min(index, hint + 1), self.match + 1))
        self.commit_sent = min(self.commit_sent, Index(self.next - 1))
        self.paused = False
        return True

    def _enter(self, state: ProgressState, next_index: int) -> None:
        self.state = state
        self.next = Index(next_index)
        self.paused = False
        self.snapshot_index = Index(0)
        self.in_flight.clear()
