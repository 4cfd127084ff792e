"""Replication of the leader's log to the other members.

Raft paper 5.3 (AppendEntries) and 7 (InstallSnapshot); raft thesis 10.2.1 (pipelining). Appends and heartbeats are
deferred to *flush*, so that one message contains everything since the last Ready. Proposals, reads and elections are
not handled here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft import confchange, events, growth, quorum
from actcd.core.raft.messages import Entry, Message, MessageType, Snapshot
from actcd.core.raft.tracker import Progress, ProgressState
from actcd.core.types import Index, MemberId

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode

PROBE_BYTES_MAX: Final = 4096
"""A probe has entries only if the member lacks at most this much, because probes are repeated at every heartbeat."""


class Replication:
    """The replication state of every member, by ascending id, and the messages to them."""

    def __init__(self, node: RaftNode) -> None:
        self._node = node
        self.progress: dict[MemberId, Progress] = {
            member: Progress(node.log.last + 1) for member in confchange.members(node.conf_state)
        }
        own = self.progress[node.id]
        own.replicate()
        own.acknowledged(node.writes.stable)
        self.owes_appends = self.owes_heartbeats = False

    def follow_configuration(self) -> None:
        """Adopt the current configuration, and send appends to new members."""
        # New members count as active; otherwise the next quorum check might come before their first response.
        self.progress = {
            member: self.progress.get(member) or Progress(max(self._node.log.last, 1), active=True)
            for member in confchange.members(self._node.conf_state)
        }
        self.owes_appends = True

    def agreed(self) -> Index:
        """Return the highest index that is durable on a quorum."""
        matches = {member: progress.match for member, progress in self.progress.items()}
        return Index(quorum.committed_index(self._node.conf_state, matches))

    def best_applied(self) -> int:
        """Return the highest applied index of the voters that respond; 0 if one of them does not report it."""
        indexes = [self._node.applied, *[each.applied for each in self._responding_voters()]]
        return max(indexes) if all(indexes) else 0

    def majority_growth_room(self) -> int:
        """Return the room of a majority of voters that respond. A silent one would not commit a deletion."""
        node = self._node
        rooms = [
            growth.after_entries(each.growth_room, node.log.bytes_after(each.match))
            for each in self._responding_voters()
            if each.growth_room is not None
        ]
        room = growth.of_majority([node.growth_room, *rooms], len(node.conf_state.voters))
        return node.majority_growth_room if room is None else room

    def _responding_voters(self) -> list[Progress]:
        others = [self.progress[voter] for voter in self._node.conf_state.voters if voter != self._node.id]
        return [each for each in others if each.active or each.was_active]

    def take_quorum_active(self) -> bool:
        """Return whether a quorum was active since the last call."""
        active = {member: progress.active or member == self._node.id for member, progress in self.progress.items()}
        for progress in self.progress.values():
            progress.was_active, progress.active = progress.active, False
        return quorum.vote_result(self._node.conf_state, active) is quorum.VoteResult.WON

    def flush(self, heartbeat_context: bytes) -> None:
        """Send the heartbeats and appends that are due."""
        if self.owes_heartbeats:
            self.owes_heartbeats = False
            self._send_heartbeats(heartbeat_context)
        if self.owes_appends:
            self.owes_appends = False
            for peer, progress in self.progress.items():
                if peer != self._node.id:
                    while self._send_append(peer, progress):
                        pass
                    if not progress.blocked and progress.wants_commit(self._node.commit):
                        self._send_append(peer, progress, even_if_empty=True)

    def refused(self, message: Message, progress: Progress) -> None:
        """Process a rejected append: go back to where the logs may match, and probe there."""
        hint = message.reject_hint
        if message.log_term:
            # Entries whose term is higher than the member's term at the hint cannot match.
            hint, _ = self._node.log.conflict_hint(hint, message.log_term)
        if progress.rejected(message.index, hint):
            self._send_append(message.sender, progress, even_if_empty=True)

    def acknowledged(self, progress: Progress, index: Index) -> bool:
        """Record that a member has all entries up to *index*. Return False if the response changes nothing."""
        news = progress.acknowledged(index)
        if not news and not (index == progress.match and progress.state is ProgressState.PROBE):
            return False
        if progress.state is ProgressState.PROBE:
            progress.replicate()
        elif progress.state is ProgressState.REPLICATE:
            progress.release(index)
        elif progress.match >= self._node.log.first - 1:
            # The member has reached the start of the log, by this snapshot or otherwise, so appends suffice.
            progress.replicate()
        self.owes_appends = True
        return True

    def answered_heartbeat(self, peer: MemberId, progress: Progress) -> None:
        """Resume sending to a member that responds again."""
        progress.paused = False
        # A member with a full window, or one that is probed, gets an append even without entries. Its response lets
        # replication continue.
        if progress.match < self._node.log.last or progress.state is ProgressState.PROBE:
            self._send_append(peer, progress, even_if_empty=True)

    def _send_heartbeats(self, context: bytes) -> None:
        node = self._node
        for peer, progress in self.progress.items():
            if peer != node.id:
                # Beyond its match index, a member's log may differ from the leader's, so nothing there is committed for
                # it.
                commit = min(progress.match, node.commit)
                progress.commit_sent = commit
                node.send(
                    Message(
                        MessageType.HEARTBEAT,
                        peer,
                        node.id,
                        term=node.term,
                        index=Index(node.lag.best_applied),
                        commit=commit,
                        reject_hint=growth.encode(node.majority_growth_room),
                        context=context,
                    )
                )

    def _send_append(self, peer: MemberId, progress: Progress, *, even_if_empty: bool = False) -> bool:
        """Send one append if it is necessary and allowed. Return True if another one may follow immediately."""
        node, log, config = self._node, self._node.log, self._node.config
        if progress.blocked:
            return False
        previous = Index(progress.next - 1)
        previous_term = log.term(previous)
        if previous_term is None:
            self._send_snapshot(peer, progress)
            return False
        entries: tuple[Entry, ...] = ()
        commit = node.commit
        if previous < log.last:
            if progress.state is ProgressState.PROBE and log.bytes_after(previous) > PROBE_BYTES_MAX:
                progress.paused = even_if_empty = True
                commit = Index(0)  # an append that only moves the commit index would get no response
            elif not self._is_window_full(progress):
                entries = log.entries_within(progress.next, log.last + 1, config.message_bytes_max)
        if not entries and not even_if_empty:
            return False
        node.send(
            Message(
                MessageType.APPEND,
                peer,
                node.id,
                term=node.term,
                index=previous,
                log_term=previous_term,
                entries=entries,
                commit=commit,
            )
        )
        progress.commit_sent = commit
        progress.sent(
            Index(previous + len(entries)), any_entries=bool(entries), in_flight_max=config.inflight_messages_max
        )
        return bool(entries)

    def _is_window_full(self, progress: Progress) -> bool:
        log, config, in_flight = self._node.log, self._node.config, progress.in_flight
        return bool(in_flight) and (
            len(in_flight) >= config.inflight_messages_max
            or log.bytes_after(progress.match) - log.bytes_after(in_flight[-1]) >= config.inflight_bytes_max
        )

    def _send_snapshot(self, peer: MemberId, progress: Progress) -> None:
        """Request that a snapshot be sent to an active member that needs compacted entries."""
        if not progress.active:
            return
        node, metadata = self._node, self._node.snapshot_metadata()
        progress.await_snapshot(metadata.index)
        node.emit(events.SnapshotSent(peer, metadata.index))
        node.send(
            Message(
                MessageType.SNAPSHOT,
                peer,
                node.id,
                term=node.term,
                entries=node.log.term_bounds,
                snapshot=Snapshot(metadata),
            )
        )
