"""Decides which applied entries stay in the log in memory. A member that lacks earlier ones needs a snapshot.

Every member keeps a *tail* of recent entries, because it may become the leader. The leader also keeps what a member has
not acknowledged, as long as that member advances. Otherwise the writes during one snapshot would require the next.
That includes a member that loses ground: during a burst of writes, so does one that is faster than the average load.
"""

from __future__ import annotations

from math import ceil
from typing import TYPE_CHECKING, Final

from actcd.core.raft.events import CatchUpAbandoned, EntriesKept
from actcd.core.raft.lag import SYNC_TIMEOUTS_MAX
from actcd.core.raft.tracker import ProgressState
from actcd.core.types import Index

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode
    from actcd.core.raft.tracker import Progress
    from actcd.core.types import MemberId

TAIL_BYTES_MAX = 128 << 20
TAIL_ALONE_BYTES_MAX: Final = 8 << 20
"""The tail's limit in a cluster of one, where no other member needs applied entries."""

CATCH_UP_BYTES_MAX = 1 << 30
"""Maximum memory of the applied entries that a leader keeps for other members, unless half of the quota is more."""

SNAPSHOT_PATIENCE_S: Final = 30.0
"""Seconds that the leader waits for each acknowledgement after a snapshot, whose installation takes time."""

BATCH_ENTRIES: Final = 1000
BATCH_BYTES: Final = 1 << 20
"""Between two ticks, entries are dropped whenever that many, or that size, have been applied."""

DROPPED_ENTRIES_MAX: Final = 50_000
"""Maximum number of entries to drop at a time. Freeing millions would stop the member."""


class _Peer:
    """The last acknowledgement of a member, and the ticks until which the leader waits for the next one."""

    def __init__(self) -> None:
        self.match = 0
        self.replicates_until = 0
        """Applies while the member is connected. It is short, so that a hung member costs little memory."""
        self.recovers_until = 0
        """Applies from the start of a snapshot, and is renewed until the member has reached the tail."""


class Retention:
    """Compacts the log of *node*. The tail has *tail_entries*, and the store holds up to *quota_bytes*."""

    def __init__(self, node: RaftNode, tail_entries: int, quota_bytes: int, tick_s: float) -> None:
        self._node = node
        self._tail_entries = tail_entries
        self._batch_entries = min(BATCH_ENTRIES, tail_entries)
        self._bytes_max = max(CATCH_UP_BYTES_MAX, quota_bytes // 2)  # a larger store takes longer to send
        self._tick_s = tick_s
        self._ticks = 0
        self._applied = node.applied
        """The applied index at the last compaction."""
        self._peers: dict[MemberId, _Peer] = {}

    def tick(self) -> None:
        self._ticks += 1
        self._compact()

    def note_applied(self) -> None:
        node, before = self._node, self._applied
        if node.applied - before >= self._batch_entries or node.log.memory_bytes(before, node.applied) >= BATCH_BYTES:
            self._compact()

    def note_snapshot(self, member: MemberId, took_s: float) -> None:
        """Record that a snapshot has reached *member*. Its installation may take as long as the transfer."""
        self._peers.setdefault(member, _Peer()).recovers_until = self._tick_after(max(took_s, SNAPSHOT_PATIENCE_S))

    def _compact(self) -> None:
        node, log = self._node, self._node.log
        self._applied = node.applied
        self._peers = {member: self._peers.get(member) or _Peer() for member in node.progress if member != node.id}
        until = before_tail = self._before_tail()
        abandoned: list[CatchUpAbandoned] = []
        for member, peer in self._peers.items():
            progress = node.progress[member]
            self._follow(peer, progress, before_tail)
            index = progress.match if progress.state is ProgressState.REPLICATE else Index(progress.next - 1)
            if log.first - 1 <= index < before_tail:
                size_bytes = log.memory_bytes(index, node.applied)
                if size_bytes > self._bytes_max:
                    abandoned.append(CatchUpAbandoned(member, index, size_bytes, "the entries take too much memory"))
                elif not self._advances(peer, progress):
                    abandoned.append(CatchUpAbandoned(member, index, size_bytes, "the member does not advance"))
                else:
                    until = min(until, index)
                    if size_bytes > TAIL_BYTES_MAX:
                        node.emit(EntriesKept(member, size_bytes, self._bytes_max))
        node.compact(Index(min(until, log.first - 1 + DROPPED_ENTRIES_MAX)))
        for event in abandoned:
            if event.last_index < log.first - 1:
                node.emit(event)

    def _before_tail(self) -> int:
        node = self._node
        is_alone = node.is_sole_voter and not node.conf_state.learners
        by_size = node.log.before_newest(TAIL_ALONE_BYTES_MAX if is_alone else TAIL_BYTES_MAX)
        return min(max(node.applied - self._tail_entries, by_size), node.applied)

    def _follow(self, peer: _Peer, progress: Progress, before_tail: int) -> None:
        """Renew the time limits of a member that gets a snapshot, has acknowledged further entries, or lacks none."""
        if progress.state is ProgressState.SNAPSHOT:  # the transport ends a transfer that stands still
            peer.recovers_until = self._tick_after(SNAPSHOT_PATIENCE_S)
        if progress.match > peer.match or progress.match >= self._node.applied:
            peer.replicates_until = self._ticks + SYNC_TIMEOUTS_MAX * self._node.config.election_ticks
            if self._ticks < peer.recovers_until and progress.match < before_tail:
                peer.recovers_until = max(peer.recovers_until, self._tick_after(SNAPSHOT_PATIENCE_S))
        peer.match = progress.match

    def _advances(self, peer: _Peer, progress: Progress) -> bool:
        is_connected = progress.state is ProgressState.REPLICATE
        return self._ticks < peer.recovers_until or (is_connected and self._ticks < peer.replicates_until)

    def _tick_after(self, duration_s: float) -> int:
        return self._ticks + ceil(duration_s / self._tick_s)
