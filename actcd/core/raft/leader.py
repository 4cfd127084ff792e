"""The leader: it accepts proposals and decides which entries are committed.

Raft paper 5.4.2; raft thesis 3.10 (leadership transfer), 4 (configuration changes), 6.2 (step down without a quorum),
6.4 (reads). Replication to the other members is in replication.py.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.raft import confchange, events, growth, quorum
from actcd.core.raft.fitness import Fitness
from actcd.core.raft.messages import NO_NODE, Entry, EntryType, Message, MessageType, data_size
from actcd.core.raft.read_index import Read, ReadOnlyQueue
from actcd.core.raft.ready import ReadState
from actcd.core.raft.replication import Replication
from actcd.core.raft.role import ProposeResult, Role, RoleBehaviour, bare_entry
from actcd.core.raft.tracker import ProgressState
from actcd.core.types import Index, MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.core.raft.node import RaftNode
    from actcd.core.raft.tracker import Progress

READS_WAITING_MAX = 65536
"""Maximum number of reads that wait for a quorum. Further ones are dropped, and repeated by their senders."""

DEFERRED_BYTES_MAX = 64 << 20
"""Maximum size of the forwarded proposals that wait at the leader. Further ones are dropped."""


class Leader(RoleBehaviour):
    """Leads node.term."""

    role = Role.LEADER

    def __init__(self, node: RaftNode, *, transferred: bool) -> None:
        super().__init__(
            node,
            {
                MessageType.APPEND_RESPONSE: self._on_append_response,
                MessageType.HEARTBEAT_RESPONSE: self._on_heartbeat_response,
                MessageType.PROPOSE: self._on_propose,
                MessageType.READ_INDEX: self._on_read_index,
                MessageType.TRANSFER_LEADER: self._on_transfer_leader,
            },
        )
        self._replication = Replication(node)
        self._heartbeat_elapsed = 0
        self._transferee = NO_NODE
        self._offered_to = NO_NODE
        self._fitness = Fitness(node.config.election_ticks, transferred=transferred)
        self._handover_index = Index(0)
        """The first voter that acknowledges this entry becomes the successor; 0 if none is wanted."""
        self._deferred: list[Message] = []
        """Forwarded proposals that wait for the end of a transfer, or until a configuration change is applied."""
        self._deferred_bytes = 0
        # Entries of earlier leaders may include a configuration change. Instead of searching for one, reject new
        # changes until they are all applied.
        self._pending_conf_index = node.log.last
        self._reads = ReadOnlyQueue(node.id)
        self._early_reads: list[Message] = []

    def begin(self) -> None:
        """Append an empty entry. A leader cannot commit entries before one of its own term is replicated."""
        self._append(EntryType.NORMAL, b"")

    @property
    def progress(self) -> Mapping[MemberId, Progress]:
        """Replication state of each member."""
        return self._replication.progress

    @property
    def has_unsent(self) -> bool:
        """Whether appends or heartbeats are due."""
        return self._replication.owes_appends or self._replication.owes_heartbeats

    def flush(self) -> None:
        """Send the appends and heartbeats that are due. A heartbeat confirms the reads that are waiting now."""
        if self.has_unsent:
            self._replication.flush(self._reads.heartbeat_context())

    # Time.

    def tick(self) -> None:
        """Send heartbeats. Once per election timeout, check that a quorum is still responding."""
        node = self.node
        node.election_elapsed += 1
        self._heartbeat_elapsed += 1
        if node.election_elapsed >= node.config.election_ticks:
            node.election_elapsed = 0
            if not self._replication.take_quorum_active() and node.config.check_quorum:
                node.emit(events.QuorumLost(node.term))
                node.note_ending(events.Ending.QUORUM_LOST)
                node.become_follower(node.term, NO_NODE)
                return
            handing_over = self._transferee != NO_NODE
            self._abort_transfer()
            if handing_over and self._fitness.is_stalled_alone:
                # the successor did not take over in time, and this member cannot write
                node.note_ending(events.Ending.STALLED)
                node.become_follower(node.term, NO_NODE)
                return
            if node.disk_full:
                self.disk_filled()
        self._check_fitness()
        node.lag.best_applied = self._replication.best_applied()
        node.majority_growth_room = self._replication.majority_growth_room()
        if self._heartbeat_elapsed >= node.config.heartbeat_ticks:
            self._heartbeat_elapsed = 0
            self._replication.owes_heartbeats = True

    def _check_fitness(self) -> None:
        node, fitness = self.node, self._fitness
        best = max([self.progress[voter].match for voter in node.conf_state.voters], default=0)
        fitness.tick(node.log.last, best, node.commit, node.writes.stable, is_stalled=node.disk_stalled)
        if fitness.is_stalled_alone:
            self.hand_over("its disk has stalled")
        elif fitness.take_slow():
            self.hand_over("it is slower than the others")

    # Proposals.

    def propose(self, entry_type: EntryType, datas: Sequence[bytes]) -> ProposeResult:
        """Append the entries to the leader's log. The next flush sends them to the other members."""
        node = self.node
        if node.id not in self.progress:
            return ProposeResult.REMOVED
        if node.disk_full:
            return ProposeResult.DISK_FULL
        if self._transferee != NO_NODE:
            return ProposeResult.TRANSFERRING
        if self._exceeds_uncommitted(datas):
            return ProposeResult.UNCOMMITTED_LIMIT
        if entry_type is EntryType.NORMAL:
            last = node.log.last
            node.log.append_data(node.term, datas)
            node.room_bytes -= node.log.bytes_after(last)
            self._replication.owes_appends = True
            return ProposeResult.ACCEPTED
        result = ProposeResult.ACCEPTED
        for data in datas:
            result = self._propose_conf_change(entry_type, data)
        return result

    def _exceeds_uncommitted(self, datas: Sequence[bytes]) -> bool:
        limit = self.node.config.uncommitted_bytes_max
        if not limit:
            return False
        waiting, size = self.node.log.bytes_after(self.node.applied), sum(map(len, datas))
        return waiting > 0 and size > 0 and waiting + size > limit

    def _propose_conf_change(self, entry_type: EntryType, data: bytes) -> ProposeResult:
        node = self.node
        joint = bool(node.conf_state.voters_outgoing)
        leaves = entry_type is EntryType.CONF_CHANGE_V2 and not confchange.holds_changes(data)
        if self._pending_conf_index > node.applied:
            result = ProposeResult.CONF_CHANGE_PENDING
        elif joint is not leaves:
            result = ProposeResult.CONF_CHANGE_UNFIT
        else:
            self._append(entry_type, data)
            self._pending_conf_index = node.log.last
            return ProposeResult.ACCEPTED
        node.emit(events.ConfChangeRefused(result.value))
        return result

    def _on_propose(self, message: Message) -> None:
        """Accept proposals from a follower. It is not notified of a rejection, as with a lost message."""
        if self._transferee != NO_NODE or self._is_early_change(message):
            self._deferred_bytes += data_size(message.entries)
            if self._deferred_bytes <= DEFERRED_BYTES_MAX:
                self._deferred.append(message)
            return
        run: list[bytes] = []
        run_type = EntryType.NORMAL
        for entry in message.entries:
            if run and entry.type is not run_type:
                self.propose(run_type, run)
                run = []
            run_type = entry.type
            run.append(entry.data)
        if run:
            self.propose(run_type, run)

    def _is_early_change(self, message: Message) -> bool:
        """Whether *message* has a configuration change whose sender may have applied the previous one first."""
        is_behind = self.node.applied < self._pending_conf_index <= self.node.commit
        return is_behind and any(entry.type is not EntryType.NORMAL for entry in message.entries)

    def _release_deferred(self) -> None:
        deferred, self._deferred, self._deferred_bytes = self._deferred, [], 0
        for message in deferred:
            self._on_propose(message)

    def _append(self, entry_type: EntryType, data: bytes) -> None:
        log = self.node.log
        log.append((Entry(self.node.term, Index(log.last + 1), entry_type, data),))
        self._replication.owes_appends = True

    # Commit.

    def _on_append_response(self, message: Message) -> None:
        progress = self.progress.get(message.sender)
        if progress is None:
            return
        progress.active = True
        if message.reject:
            self._replication.refused(message, progress)
        elif message.index > self.node.log.last:
            self.node.refuse(message, "it acknowledges entries that were never sent")
        elif self._replication.acknowledged(progress, message.index):
            self._commit_by_counting()
            if message.sender == self._transferee and progress.match == self.node.log.last:
                self._send_timeout_now(message.sender)
            elif 0 < self._handover_index <= progress.match:
                self.transfer_leader(message.sender)

    def _on_heartbeat_response(self, message: Message) -> None:
        progress = self.progress.get(message.sender)
        if progress is None:
            return
        progress.active = True
        progress.applied, progress.growth_room = message.index, growth.decode(message.reject_hint)
        self._replication.answered_heartbeat(message.sender, progress)
        if message.context:
            self._reads.answered(message.sender, message.context)
            self._answer_confirmed_reads()

    def made_durable(self, term: Term) -> None:
        """Count the durable part of the leader's own log."""
        del term
        own = self.progress.get(self.node.id)
        if own is not None and own.acknowledged(self.node.writes.stable):
            self._commit_by_counting()

    def _commit_by_counting(self) -> None:
        node, reached = self.node, self._replication.agreed()
        # Raft 5.4.2: only entries of the current term are committed by counting replicas; earlier ones are committed
        # with them.
        if reached > node.commit and node.log.matches(reached, node.term):
            node.commit_to(reached)
            self._replication.owes_appends = True
            early, self._early_reads = self._early_reads, []
            for message in early:
                self._on_read_index(message)

    def report_unreachable(self, peer: MemberId) -> None:
        """Probe *peer*: entries that were sent ahead of its responses may be lost."""
        progress = self.progress.get(peer)
        if progress is not None and progress.state is ProgressState.REPLICATE:
            progress.probe()

    def report_snapshot(self, peer: MemberId, *, ok: bool) -> None:
        """Probe *peer* again after its next message."""
        progress = self.progress.get(peer)
        if progress is not None and progress.state is ProgressState.SNAPSHOT:
            progress.end_snapshot(arrived=ok)

    # Reads.

    def read_index(self, requester: MemberId, context: bytes) -> bool:
        """Queue a read until a quorum has confirmed this leader."""
        self._on_read_index(Message(MessageType.READ_INDEX, self.node.id, requester, entries=(bare_entry(context),)))
        return True

    def _on_read_index(self, message: Message) -> None:
        node = self.node
        if len(message.entries) != 1:
            node.refuse(message, "it does not identify a read")
        elif len(self._early_reads) + len(self._reads) >= READS_WAITING_MAX:
            node.refuse(message, "too many reads are waiting")
        elif not node.log.matches(node.commit, node.term):
            # A leader does not know the cluster's commit index before an entry of its own term is committed (raft
            # thesis 6.4).
            self._early_reads.append(message)
        elif self._confirms(message):
            self._answer_read(message.sender, message.entries[0].data, node.commit)
        else:
            self._reads.add(Read(message.sender, message.entries[0].data, node.commit))
            self._replication.owes_heartbeats = True
            self._answer_confirmed_reads()

    def _confirms(self, message: Message) -> bool:
        """Whether a forwarded read needs no heartbeats, because its sender and this leader form a quorum.

        When the sender forwarded the read, its term was still that of this leader. So neither of the two had voted for
        a later leader, and none was elected. This says nothing about reads from other members.
        """
        node = self.node
        if message.sender == node.id or message.log_term != node.term:
            return False
        votes = {node.id: True, message.sender: True}
        return quorum.vote_result(node.conf_state, votes) is quorum.VoteResult.WON

    def _answer_confirmed_reads(self) -> None:
        for read in self._reads.take_confirmed(self.node.conf_state):
            self._answer_read(*read)

    def _answer_read(self, requester: MemberId, context: bytes, index: Index) -> None:
        node = self.node
        if requester == node.id:
            node.answer_read(ReadState(index, int.from_bytes(context, "big")))
            return
        entries = (bare_entry(context),)
        node.send(
            Message(MessageType.READ_INDEX_RESPONSE, requester, node.id, term=node.term, index=index, entries=entries)
        )

    # Leadership transfers and configuration changes.

    def transfer_leader(self, to: MemberId) -> None:
        """Replicate the rest of the log to *to*, then request it to start an election.

        No proposal is appended until then.
        """
        node = self.node
        if to in {node.id, self._transferee} or not confchange.votes(node.conf_state, to):
            return
        self._abort_transfer()
        self._transferee, self._handover_index = to, Index(0)
        node.election_elapsed = 0
        node.emit(events.TransferStarted(to))
        if self.progress[to].match == node.log.last:
            self._send_timeout_now(to)
        else:
            self._replication.owes_appends = True

    def hand_over(self, reason: str) -> None:
        """Append an empty entry. The first voter that syncs it has a working disk, and is up to date."""
        node = self.node
        if self._transferee == NO_NODE and not self._handover_index and not node.is_sole_voter:
            node.emit(events.HandoverStarted(node.term, reason))
            self._append(EntryType.NORMAL, b"")
            self._handover_index = node.log.last

    def report_late(self, ticks: int) -> None:
        self._fitness.note_late(ticks)

    def disk_stalled(self) -> None:
        """Append an empty entry, whose commit would show that the other disks work."""
        if self._transferee == NO_NODE and not self.node.is_sole_voter:
            self._append(EntryType.NORMAL, b"")
            self._fitness.note_stall(self.node.log.last)

    def disk_filled(self) -> None:
        """Offer leadership to the other voters in turn: the leader does not know which of them have disk space.

        Until one takes over, this member stays leader, so that reads continue to work.
        """
        node = self.node
        others = [each for each in self.progress if each != node.id and confchange.votes(node.conf_state, each)]
        if others and self._transferee == NO_NODE:
            self._offered_to = min([each for each in others if each > self._offered_to] or others)
            self.transfer_leader(self._offered_to)

    def _on_transfer_leader(self, message: Message) -> None:
        self.transfer_leader(message.sender)

    def _send_timeout_now(self, to: MemberId) -> None:
        self.node.send(Message(MessageType.TIMEOUT_NOW, to, self.node.id, term=self.node.term))

    def _abort_transfer(self) -> None:
        if self._transferee != NO_NODE:
            self.node.emit(events.TransferAborted(self._transferee))
            self._transferee = NO_NODE
            self._leave_joint_if_due()
            self._release_deferred()
            if self.node.disk_stalled and not self._fitness.is_stalled_alone:
                self.disk_stalled()

    def conf_changed(self) -> None:
        """Adopt the new configuration. With fewer voters, more entries may be committed, and more reads confirmed."""
        self._replication.follow_configuration()
        self._commit_by_counting()
        self._answer_confirmed_reads()
        if not confchange.votes(self.node.conf_state, self._transferee):
            self._abort_transfer()

    def applied_moved(self) -> None:
        """Leave a joint configuration that ends automatically, and accept a change that has waited."""
        self._leave_joint_if_due()
        if self._deferred and self._transferee == NO_NODE:
            self._release_deferred()

    def _leave_joint_if_due(self) -> None:
        node = self.node
        if node.conf_state.auto_leave and node.applied >= self._pending_conf_index and self._transferee == NO_NODE:
            self._append(EntryType.CONF_CHANGE_V2, b"")
            self._pending_conf_index = node.log.last
