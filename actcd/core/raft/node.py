"""The raft state machine of one member: messages and ticks in, Ready out.

RaftNode owns the state that outlives a role (log, term, vote, commit index, configuration), the rules about terms that
hold in every role (raft paper 5.1), and the contents of each Ready. The behaviour of each role is in follower.py,
candidate.py and leader.py. There is no I/O and no clock here, and the random generator is passed in.

Writes are always asynchronous: take_ready may be called again before earlier entries are durable, and whatever depends
on them waits (Ready.after_sync, RaftNode.stable). Committed entries are handed out only when they are durable on this
member, too. A slow disk therefore delays only its own member, and after a restart no applied entry is missing in the
log.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from actcd.core.raft import confchange, events, growth
from actcd.core.raft.candidate import Candidate, PreCandidate
from actcd.core.raft.election import ending_by, in_leader_lease
from actcd.core.raft.follower import Follower
from actcd.core.raft.lag import Lag
from actcd.core.raft.leader import Leader
from actcd.core.raft.messages import NO_NODE, ConfState, EntryType, HardState, Message, MessageType, SnapshotMetadata
from actcd.core.raft.ready import ReadState, Ready, StablePoint, UnstableWrites
from actcd.core.raft.role import ProposeResult, Role, RoleBehaviour
from actcd.core.tuples import make_tuple
from actcd.core.types import Index, MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from random import Random

    from actcd.core.raft.log import RaftLog
    from actcd.core.raft.messages import ConfChange, ConfChangeV2, Entry, Snapshot
    from actcd.core.raft.tracker import Progress

_WITHOUT_TERM: Final = frozenset({MessageType.PROPOSE, MessageType.READ_INDEX})
# forwarded with the original sender, so they may return to it
_MAY_COME_BACK: Final = _WITHOUT_TERM | {MessageType.TRANSFER_LEADER}
_FROM_LEADER: Final = frozenset({MessageType.APPEND, MessageType.HEARTBEAT, MessageType.SNAPSHOT})
_VOTES: Final = frozenset({MessageType.VOTE, MessageType.PRE_VOTE})


@dataclass(frozen=True, slots=True)
class RaftConfig:
    """Configuration of one member.

    The caller defines the length of a tick. *uncommitted_bytes_max* 0 means no limit. *request_ticks* is the timeout
    of clients' requests.
    """

    member_id: MemberId
    election_ticks: int = 10
    heartbeat_ticks: int = 1
    pre_vote: bool = True
    check_quorum: bool = True
    message_bytes_max: int = 1 << 20
    inflight_messages_max: int = 512
    inflight_bytes_max: int = 32 << 20
    uncommitted_bytes_max: int = 0
    committed_bytes_per_ready_max: int = 1 << 20
    request_ticks: int = 70

    def __post_init__(self) -> None:
        if self.member_id == NO_NODE:
            raise ValueError("raft: member id 0 is reserved")
        if not 0 < self.heartbeat_ticks < self.election_ticks:
            raise ValueError(f"raft: {self.heartbeat_ticks=} must lie between 0 and {self.election_ticks=}")
        if self.inflight_messages_max < 1:
            raise ValueError("raft: at least one message must be allowed in flight")


class RaftNode:
    """One member. Not thread-safe.

    *log*, *hard_state* and *conf_state* were read from disk, *conf_state* as of *applied*. Raises ValueError if they
    contradict each other, which means that data was lost.
    """

    def __init__(
        self,
        config: RaftConfig,
        log: RaftLog,
        hard_state: HardState,
        conf_state: ConfState,
        applied: Index,
        random: Random,
    ) -> None:
        if not log.first - 1 <= applied <= log.last:
            raise ValueError(f"raft: applied up to {applied}, but the log holds {log.first} to {log.last}")
        if hard_state.commit > log.last:
            raise ValueError(f"raft: committed up to {hard_state.commit}, but the log ends at {log.last}")
        self.config = config
        self.id = config.member_id
        self.log = log
        self.term, self.vote = hard_state.term, hard_state.vote
        # The commit index is written without a sync and may have been lost. Applied entries were committed.
        self.commit = max(hard_state.commit, applied)
        self.applied = applied
        self.conf_state = confchange.validated(conf_state)
        self.leader_id = NO_NODE
        self.election_elapsed = 0
        self.election_timeout = 0
        self.disk_stalled = False
        """Whether writes have been pending for too long."""
        self.room_bytes = growth.BOUNDLESS
        """Bytes of log that still fit on the disk."""
        self.growth_room = self.majority_growth_room = growth.BOUNDLESS
        """This member's room for growth (growth.py), and the last known one of a majority."""
        self.writes = UnstableWrites(log.last)
        self.lag = Lag(config.election_ticks, config.request_ticks)
        self._random = random
        self._applied_conf_state = self.conf_state
        self._handed = log.last
        self._handed_state = hard_state
        self._stable_term = hard_state.term
        self._delivered = applied
        self._snapshot: Snapshot | None = None
        self._restoring = Index(0)
        self._messages: list[Message] = []
        self._after_sync: list[Message] = []
        self._reads: list[ReadState] = []
        self._events: list[events.RaftEvent] = []
        self._candidate: Candidate | None = None
        """This member's election in the current term, until that term has a leader."""
        self._restart_election_timer()
        self._behaviour: RoleBehaviour = Follower(self)

    # State for the driver.

    @property
    def role(self) -> Role:
        """This member's current role."""
        return self._behaviour.role

    @property
    def progress(self) -> Mapping[MemberId, Progress]:
        """The leader's replication state of each member, by ascending id; empty in other roles. Read-only."""
        return self._behaviour.progress

    @property
    def promotable(self) -> bool:
        """Whether this member may start an election: it is a voter, and is not restoring a snapshot."""
        return not self._restoring and confchange.votes(self.conf_state, self.id)

    @property
    def is_sole_voter(self) -> bool:
        return self.conf_state.voters == (self.id,)

    @property
    def is_fit_to_lead(self) -> bool:
        """Whether this member may start an election ahead of its timeout."""
        return not (self.disk_full or self.disk_stalled or self.lag.is_behind)

    @property
    def is_term_durable(self) -> bool:
        return self._stable_term == self.term

    def has_unapplied_change(self) -> bool:
        """Whether a configuration change is committed, but not applied yet. Do not call it during a restore."""
        unapplied = self.log.entries(self.applied + 1, self.commit + 1)
        return any(entry.type is not EntryType.NORMAL for entry in unapplied)

    # Input.

    def step(self, message: Message) -> None:
        """Process a message from another member. Invalid messages are dropped with an event; none raises an error."""
        foreign = message.sender != self.id or message.type in _MAY_COME_BACK
        if message.to != self.id or message.sender == NO_NODE or not foreign:
            self.refuse(message, "it is not from another member to this one")
            return
        if message.term == 0:
            if message.type not in _WITHOUT_TERM:
                self.refuse(message, "it has no term")
                return
        elif message.term < self.term:
            self._answer_lower_term(message)
            return
        elif message.term > self.term and not self._follow_higher_term(message):
            return
        if message.type in _VOTES:
            self._behaviour.on_vote_request(message)
        elif message.type is MessageType.VOTE_RESPONSE and self._candidate and self.role is not Role.CANDIDATE:
            self._candidate.on_late_vote(message)
        else:
            self._behaviour.step(message)

    def tick(self) -> None:
        """Advance the clock by one tick, which may start an election or send heartbeats."""
        self.lag.note_commit(self.commit)
        received = self.lag.commit if self.disk_full else self.commit  # a full disk drops new entries
        self.lag.tick(received, self._deliverable(), self.applied)
        if self.role is not Role.LEADER and self._waits_for_disk():
            self._behaviour.tick_during_sync()
        else:
            self._behaviour.tick()

    def report_late(self, ticks: int) -> None:
        """Report that the last tick took as long as *ticks*, although a quorum responds promptly."""
        self._behaviour.report_late(ticks)

    def report_gone(self, peer: MemberId) -> None:
        """Report that the process of *peer* seems to have ended. If it was the leader, poll for an election at once.

        A mistake is harmless, because members that still follow the leader ignore the poll.
        """
        if peer == self.leader_id and self.role is Role.FOLLOWER and self.config.pre_vote and self.config.check_quorum:
            self.note_ending(events.Ending.GONE)
            self._set_leader(NO_NODE)
            if self.promotable and self.is_fit_to_lead:
                self.campaign()

    def report_disk_stall(self, *, stalled: bool) -> None:
        """Report that writes to the disk have stalled, or that they have recovered."""
        if stalled and not self.disk_stalled:
            self.disk_stalled = True
            self._behaviour.disk_stalled()
        elif not stalled and self.disk_stalled:
            self.disk_stalled = False
            if self.role is not Role.LEADER:
                self._restart_election_timer()  # this member has answered no messages during the stall

    @property
    def disk_full(self) -> bool:
        """Whether there is no space for further entries."""
        return self.room_bytes <= 0

    def report_disk_space(self, size_bytes: int) -> None:
        """Set the space left for the log. Appended entries are subtracted from it until the next report.

        Without space, this member drops further entries as if they were lost in the network. It still votes, and a
        leader offers leadership to the others.
        """
        self.room_bytes = size_bytes
        if self.disk_full:
            self._behaviour.disk_filled()

    def propose(self, datas: Sequence[bytes]) -> ProposeResult:
        """Propose a normal entry for each of *datas*: all of them or none."""
        return self._behaviour.propose(EntryType.NORMAL, datas)

    def propose_conf_change(self, data: bytes, entry_type: EntryType = EntryType.CONF_CHANGE) -> ProposeResult:
        """Propose an encoded configuration change. Only one may be pending."""
        return self._behaviour.propose(entry_type, (data,))

    def read_index(self, context: int) -> bool:
        """Start a ReadIndex round.

        A ReadState with *context* contains the index that a linearizable read must wait for.

        Returns False without a leader. The response may be lost with a message or a leader: repeat the call after a
        timeout. *context* is an unsigned 64-bit number.
        """
        return self._behaviour.read_index(self.id, context.to_bytes(8, "big"))

    def transfer_leader(self, to: MemberId) -> None:
        """Request a leadership transfer to *to*. Nothing happens if *to* is not a voter, or if there is no leader."""
        self._behaviour.transfer_leader(to)

    def hand_over(self, reason: str) -> None:
        """Transfer leadership to the voter that first syncs a new entry. Nothing happens unless this member leads."""
        self._behaviour.hand_over(reason)

    def report_unreachable(self, peer: MemberId) -> None:
        """Report that a message to *peer* was probably lost."""
        self._behaviour.report_unreachable(peer)

    def report_snapshot(self, peer: MemberId, ok: bool) -> None:
        """Report whether a snapshot reached *peer*."""
        self._behaviour.report_snapshot(peer, ok=ok)

    def stable(self, term: Term, index: Index) -> None:
        """Report that a Ready is durable, given its *stable* point. Call it once for each, in order."""
        if self.writes.finish((term, index)):
            self._stable_term = term
            self._behaviour.made_durable(term)

    def awaits_snapshot(self, index: Index) -> bool:
        """Whether the store is being replaced by a snapshot at *index* or later."""
        return index <= self._restoring

    def stable_snapshot(self, index: Index) -> None:
        """Report that the store has been replaced by the snapshot at *index* from a Ready."""
        if index >= self._restoring:
            self._restoring = Index(0)
        self.applied = max(self.applied, index)
        self._applied_conf_state = self.conf_state

    def applied_to(self, index: Index) -> None:
        """Report that all entries up to *index* are applied.

        Call apply_conf_change for configuration changes before.
        """
        assert index <= self._delivered, (index, self._delivered)
        if index > self.applied:
            self.applied = index
            self._applied_conf_state = self.conf_state
            self._behaviour.applied_moved()

    def apply_conf_change(self, change: ConfChange | ConfChangeV2) -> ConfState:
        """Apply a committed configuration change, before applied_to reports its index.

        Return the current configuration.

        An invalid change has no effect except an event, equally on all members. While a snapshot is being restored,
        earlier changes have no effect, because the snapshot's configuration includes them.
        """
        if self._restoring:
            return self.conf_state
        try:
            conf_state = confchange.apply_change(self.conf_state, change)
        except confchange.InvalidConfChangeError as error:
            self.emit(events.ConfChangeRefused(str(error)))
        else:
            self._switch(conf_state)
        return self.conf_state

    def compact(self, index: Index) -> None:
        """Remove log entries up to *index*. Members that need them will get a snapshot of the store."""
        assert index <= self.applied, (index, self.applied)
        self.log.compact(index)

    def campaign(self, *, transferred: bool = False) -> None:
        """Start an election now. *transferred*: the leader requested it, so no pre-vote is needed."""
        if self.role is Role.LEADER:
            return
        if not self.promotable:
            self.emit(events.CampaignRefused(self.term, "not a voter, or restoring a snapshot"))
            return
        if self.has_unapplied_change():
            # The voters are about to change (raft thesis 4.1).
            self.emit(events.CampaignRefused(self.term, "a configuration change is not applied yet"))
            return
        self.note_ending(events.Ending.TRANSFERRED if transferred else events.Ending.SILENT)
        if self.config.pre_vote and not transferred:
            self._restart_election_timer()
            self._change_role(PreCandidate(self), NO_NODE)
        else:
            self.become_candidate(transferred=transferred)

    # Output.

    def has_ready(self) -> bool:
        """Whether take_ready would return anything."""
        term, vote, commit = self._handed_state
        return bool(
            self.log.last > self._handed
            or self.commit != commit
            or self._deliverable() > self._delivered
            or self._messages
            or self._after_sync
            or self._behaviour.has_unsent
            or self._reads
            or self._events
            or self._snapshot
            or self.term != term
            or self.vote != vote
        )

    def take_ready(self) -> Ready:
        """Return everything to be done since the last call. The Ready may be empty."""
        self._behaviour.flush()
        log, snapshot = self.log, self._snapshot
        entries = log.entries(self._handed + 1, log.last + 1) if log.last > self._handed else ()
        before = self._handed_state
        term_moved = self.term != before.term or self.vote != before.vote
        changed = term_moved or self.commit != before.commit
        state = make_tuple(HardState, (self.term, self.vote, self.commit)) if changed else before
        must_sync = bool(entries or snapshot) or term_moved
        stable = make_tuple(StablePoint, (self.term, log.last)) if must_sync else None
        if stable is not None:
            self.writes.begin(stable)
        if not self.writes:
            # No write is pending, so these messages do not have to wait.
            self._messages += self._after_sync
            self._after_sync = []
        ready = make_tuple(
            Ready,
            (
                entries,
                state if changed else None,
                snapshot,
                tuple(self._messages),
                tuple(self._after_sync),
                self._take_committed(),
                tuple(self._reads),
                tuple(self._events),
                must_sync,
                stable,
            ),
        )
        self._handed, self._handed_state, self._snapshot = log.last, state, None
        self._messages.clear()
        self._after_sync.clear()
        self._reads.clear()
        self._events.clear()
        return ready

    # Methods for the roles.

    def send(self, message: Message) -> None:
        """Send *message* without waiting for writes."""
        self._messages.append(message)

    def send_after_sync(self, message: Message) -> None:
        """Send *message* when the whole current state is durable.

        For acknowledgements, votes and vote requests. If a candidate lost its latest entries in a restart, it must not
        receive votes that were granted because of them (raft thesis 3.8).
        """
        waiting = self._after_sync
        if waiting and _supersedes(message, waiting[-1]):
            waiting.pop()
        waiting.append(message)

    def answer_read(self, state: ReadState) -> None:
        """Report that a read has its index."""
        self._reads.append(state)

    def emit(self, event: events.RaftEvent) -> None:
        self._events.append(event)

    def note_ending(self, ending: events.Ending) -> None:
        """Report why this member gives up its leader, before it does so."""
        if self.leader_id != NO_NODE:
            silent_ticks = self.election_elapsed if ending is events.Ending.SILENT else 0
            self.emit(events.LeadershipEnded(self.term, self.leader_id, ending, silent_ticks))

    def refuse(self, message: Message, reason: str) -> None:
        """Drop *message* with an event that gives the reason."""
        self.emit(events.MessageRefused(message.sender, message.type, reason))

    def become_follower(self, term: Term, leader_id: MemberId) -> None:
        """Follow *leader_id* in *term*; NO_NODE if the leader is not known yet."""
        if leader_id == self.leader_id:
            self._set_leader(NO_NODE)  # the same leader was elected again, which also counts as a change
        self._enter_term(term)
        self.emit(events.BecameFollower(term))
        self._change_role(Follower(self), leader_id)

    def become_candidate(self, *, transferred: bool) -> None:
        """Start an election in the next term, and vote for this member."""
        self._enter_term(Term(self.term + 1))
        self.vote = self.id
        self._candidate = Candidate(self, transferred=transferred)
        self._change_role(self._candidate, NO_NODE)

    def become_leader(self, *, transferred: bool = False) -> None:
        """Lead the current term."""
        self._enter_term(self.term)
        self.emit(events.BecameLeader(self.term))
        self._change_role(Leader(self, transferred=transferred), self.id)

    def record_leader_message(self, leader_id: MemberId) -> None:
        """Record a message from the current leader, which restarts the election timeout."""
        self.election_elapsed = 0
        self._set_leader(leader_id)

    def commit_to(self, index: Index) -> None:
        """Increase the commit index to *index*, unless it is higher already."""
        assert index <= self.log.last, (index, self.log.last)
        self.commit = max(self.commit, index)

    def replace_from(self, index: Index) -> None:
        """Remove the log's entries from *index* on, because another leader replaces them."""
        assert index > self.commit, (index, self.commit)
        self.log.truncate(index)
        self.writes.cut(self.log.last)
        self._handed = min(self._handed, self.log.last)
        self.emit(events.TruncatedLog(index, self.term))

    def restore(self, snapshot: Snapshot, conf_state: ConfState) -> None:
        """Restart the log after *snapshot*. *conf_state* is its validated configuration."""
        index, term = snapshot.metadata.index, snapshot.metadata.term
        self.writes.cut(self.commit)
        self.log.restart(index, term)
        self.commit = self._handed = self._delivered = self._restoring = index
        self._snapshot = snapshot
        self.emit(events.SnapshotRestored(index, term))
        self._switch(conf_state)

    def snapshot_metadata(self) -> SnapshotMetadata:
        """Return the minimum position of a snapshot that is sent now. The driver may send a later one."""
        term = self.log.term(self.applied)
        assert term is not None, (self.applied, self.log.first)
        return SnapshotMetadata(self._applied_conf_state, self.applied, term)

    def _follow_higher_term(self, message: Message) -> bool:
        """Enter the term of *message* if necessary. Return False if the message has to be ignored."""
        if message.type in _VOTES and in_leader_lease(self, message):
            self.emit(events.VoteIgnored(message.term, message.sender))
            return False
        if message.type is MessageType.PRE_VOTE:
            return True
        if message.type is MessageType.PRE_VOTE_RESPONSE and not message.reject:
            return True  # it has the term of the request, which no member has entered yet
        self.note_ending(ending_by(self, message))
        self.become_follower(message.term, message.sender if message.type in _FROM_LEADER else NO_NODE)
        return True

    def _answer_lower_term(self, message: Message) -> None:
        """Send the current term to a stale leader or pre-candidate. Drop all other messages of earlier terms.

        A member that increased its term while it was disconnected ignores the leader's messages, and the others ignore
        its vote requests. This response makes the leader step down, which ends the deadlock.
        """
        if message.type is MessageType.PRE_VOTE:
            self.send(Message(MessageType.PRE_VOTE_RESPONSE, message.sender, self.id, term=self.term, reject=True))
        elif message.type in {MessageType.APPEND, MessageType.HEARTBEAT} and (
            self.config.check_quorum or self.config.pre_vote
        ):
            self.send_after_sync(Message(MessageType.APPEND_RESPONSE, message.sender, self.id, term=self.term))

    def _enter_term(self, term: Term) -> None:
        if term != self.term:
            assert term > self.term, (term, self.term)
            self.term, self.vote = term, NO_NODE
            self._candidate = None
        self._restart_election_timer()

    def _waits_for_disk(self) -> bool:
        """Whether the election timer stands still, as etcd's does during a sync.

        An election takes two syncs in a row, which may outlast a timeout. And if shared storage has stalled, an etcd
        leader sends nothing, although it has not failed.
        """
        return self.disk_stalled or (bool(self.writes) and not self.disk_full)

    def _restart_election_timer(self) -> None:
        self.election_elapsed = 0
        self.election_timeout = self.config.election_ticks + self._random.randrange(self.config.election_ticks)

    def _change_role(self, behaviour: RoleBehaviour, leader_id: MemberId) -> None:
        self._behaviour.end()
        self._behaviour = behaviour
        self._set_leader(leader_id)
        behaviour.begin()

    def _set_leader(self, leader_id: MemberId) -> None:
        if leader_id != self.leader_id:
            self.emit(events.LeaderChanged(self.term, leader_id, self.leader_id))
            self.leader_id = leader_id
            if leader_id != NO_NODE:
                self._candidate = None

    def _switch(self, conf_state: ConfState) -> None:
        if conf_state != self.conf_state:
            self.conf_state = conf_state
            self.emit(events.ConfChanged(conf_state))
            self._behaviour.conf_changed()

    def _deliverable(self) -> Index:
        # Applied entries count as committed after a restart. If their leader's term were lost then, a stale leader
        # could contradict them.
        if self._restoring or self._stable_term < self.term:
            return self._delivered
        return min(self.commit, self.writes.stable)

    def _take_committed(self) -> tuple[Entry, ...]:
        last = self._deliverable()
        if last <= self._delivered:
            return ()
        committed = self.log.entries_within(self._delivered + 1, last + 1, self.config.committed_bytes_per_ready_max)
        self._delivered = committed[-1].index
        return committed


def _supersedes(message: Message, earlier: Message) -> bool:
    """Whether *message* makes *earlier* redundant: the leader needs only the latest of several acknowledgements."""
    return (
        message.type is MessageType.APPEND_RESPONSE
        and message[:4] == earlier[:4]  # type, to, sender, term
        and not (message.reject or earlier.reject)
        and message.index >= earlier.index
    )
