"""The interface between a node and its current role.

follower.py, candidate.py and leader.py implement it, with a small method for each type of message. RaftNode owns the
state that outlives a role (log, term, vote, configuration) and performs the transitions.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, ClassVar

from actcd.core.raft.election import answer_vote
from actcd.core.raft.messages import Entry, EntryType, Message, MessageType
from actcd.core.types import Index, Term

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.core.raft.node import RaftNode
    from actcd.core.raft.tracker import Progress
    from actcd.core.types import MemberId


class Role(Enum):
    """The role of a member in its term."""

    FOLLOWER = "follower"
    PRE_CANDIDATE = "pre-candidate"
    CANDIDATE = "candidate"
    LEADER = "leader"


class ProposeResult(Enum):
    """The result of a proposal. Even an accepted one may be lost when the leader changes."""

    ACCEPTED = "accepted"
    FORWARDED = "forwarded to the leader"
    NO_LEADER = "no leader"
    TRANSFERRING = "leadership is being transferred"
    UNCOMMITTED_LIMIT = "too many bytes are waiting to be applied"
    DISK_FULL = "the disk is too full for the log"
    REMOVED = "this member is not in the configuration"
    CONF_CHANGE_PENDING = "another configuration change is not applied yet"
    CONF_CHANGE_UNFIT = "a joint configuration has to be left first, or there is none to leave"

    @property
    def accepted(self) -> bool:
        """Whether the proposal was appended or forwarded. If not, it was dropped as a whole."""
        return self is ProposeResult.ACCEPTED or self is ProposeResult.FORWARDED  # a set would hash it in Python


class RoleBehaviour:
    """The behaviour of a node in one role, until the next transition.

    *handlers* has a method for each message type that is relevant in this role.
    """

    role: ClassVar[Role]

    def __init__(self, node: RaftNode, handlers: dict[MessageType, Callable[[Message], None]]) -> None:
        self.node = node
        self._handlers = handlers

    @property
    def progress(self) -> Mapping[MemberId, Progress]:
        """The leader's replication state of each member; empty in other roles."""
        return {}

    @property
    def has_unsent(self) -> bool:
        """Whether *flush* has anything to send."""
        return False

    def step(self, message: Message) -> None:
        """Process a message of the current term, or without a term.

        Types that are irrelevant in this role are dropped.
        """
        handler = self._handlers.get(message.type)
        if handler is not None:
            handler(message)

    def begin(self) -> None:
        """Start this role, which the node has just entered."""

    def end(self) -> None:
        """Leave this role. Its handlers refer to it, and would keep it in memory."""
        self._handlers = {}

    def tick(self) -> None:
        """Advance the clock by one tick. Start an election if there was no leader for a randomized timeout."""
        node = self.node
        node.election_elapsed += 1
        if node.election_elapsed >= self.timeout_ticks() and node.promotable:
            node.campaign()
            node.election_elapsed = 0

    def tick_during_sync(self) -> None:
        """React to a tick at which the election timer stands still."""

    def timeout_ticks(self) -> int:
        """Return the time without a leader after which this member starts an election."""
        return self.node.election_timeout

    def on_vote_request(self, request: Message) -> None:
        """Answer another member's request for a vote or pre-vote."""
        answer_vote(self.node, request)

    def propose(self, entry_type: EntryType, datas: Sequence[bytes]) -> ProposeResult:
        """Append entries with these *datas* to the leader's log, all or none."""
        del entry_type, datas
        return ProposeResult.NO_LEADER

    def read_index(self, requester: MemberId, context: bytes) -> bool:
        """Start a ReadIndex round. Return False without a leader."""
        del requester, context
        return False

    def transfer_leader(self, to: MemberId) -> None:
        """Request a leadership transfer to *to*. Without a leader, nothing happens."""

    def hand_over(self, reason: str) -> None:
        """Transfer leadership to the best voter, if this member has it."""

    def report_late(self, ticks: int) -> None:
        """React to a tick that took as long as *ticks*, while a quorum responded promptly."""

    def disk_stalled(self) -> None:
        """React to writes that have stalled.

        Followers and candidates do nothing; RaftNode starts no election meanwhile.
        """

    def disk_filled(self) -> None:
        """React to a full disk. Followers and candidates only stop accepting entries."""

    def made_durable(self, term: Term) -> None:
        """React to a finished sync: everything written in *term* up to then is durable."""

    def flush(self) -> None:
        """Send messages that were deferred so that they could be combined."""

    def conf_changed(self) -> None:
        """Adopt the node's new configuration."""

    def applied_moved(self) -> None:
        """React to an increased applied index."""

    def report_unreachable(self, peer: MemberId) -> None:
        """React to a message to *peer* that was probably lost."""

    def report_snapshot(self, peer: MemberId, *, ok: bool) -> None:
        """React to the end of sending a snapshot to *peer*."""


def bare_entry(data: bytes, entry_type: EntryType = EntryType.NORMAL) -> Entry:
    """Return an entry without a position, for the data of a proposal or the context of a read."""
    return Entry(Term(0), Index(0), entry_type, data)
