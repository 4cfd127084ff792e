"""Events inside raft, for logs, metrics and tests.

Ready.events contains them in chronological order. They do not influence raft. Each has an *event_kind*, because named
tuples of different types would otherwise be equal if their fields are.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from actcd.core.raft.messages import ConfState, MessageType
    from actcd.core.types import Index, MemberId, Term


class BecameFollower(NamedTuple):
    """This member became a follower in *term*."""

    term: Term
    event_kind: str = "became follower"


class BecamePreCandidate(NamedTuple):
    """This member polls for an election. Its *term* has not changed."""

    term: Term
    event_kind: str = "became pre candidate"


class BecameCandidate(NamedTuple):
    """This member is a candidate in *term*."""

    term: Term
    event_kind: str = "became candidate"


class BecameLeader(NamedTuple):
    """This member won the election of *term*."""

    term: Term
    event_kind: str = "became leader"


class LeaderChanged(NamedTuple):
    """The leader that this member knows has changed. An id of 0 means no leader."""

    term: Term
    leader_id: MemberId
    previous_id: MemberId
    event_kind: str = "leader changed"


class VoteCast(NamedTuple):
    """This member responded to a request for a vote or pre-vote."""

    term: Term
    candidate_id: MemberId
    pre_vote: bool
    granted: bool
    event_kind: str = "vote cast"


class VoteIgnored(NamedTuple):
    """A request for a vote or pre-vote was ignored: the leader was active recently, or the term is not durable."""

    term: Term
    candidate_id: MemberId
    event_kind: str = "vote ignored"


class CampaignRefused(NamedTuple):
    """This member did not start an election, for the *reason* given."""

    term: Term
    reason: str
    event_kind: str = "campaign refused"


class QuorumLost(NamedTuple):
    """The leader stepped down, because it received nothing from a quorum for an election timeout."""

    term: Term
    event_kind: str = "quorum lost"


class TruncatedLog(NamedTuple):
    """Uncommitted entries from *index* on were replaced by those of another leader."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index
    term: Term
    event_kind: str = "truncated log"


class SnapshotSent(NamedTuple):
    """The leader requested that a snapshot be sent to a member, which needs entries that were compacted."""

    peer_id: MemberId
    index: Index  # type: ignore[assignment]  # hides the unused tuple.index
    event_kind: str = "snapshot sent"


class SnapshotRestored(NamedTuple):
    """The log was replaced by a snapshot from the leader, and starts after it."""

    index: Index  # type: ignore[assignment]  # hides the unused tuple.index
    term: Term
    event_kind: str = "snapshot restored"


class HandoverStarted(NamedTuple):
    """The leader looks for a successor, for the *reason* given."""

    term: Term
    reason: str
    event_kind: str = "handover started"


class Ending(Enum):
    """Why a leadership has ended, as far as this member knows."""

    GONE = "its process has ended"
    SILENT = "it was silent for an election timeout"
    TRANSFERRED = "it handed over"
    QUORUM_LOST = "no majority responded to it"
    STALLED = "its disk has stalled"
    SUPERSEDED = "another member has begun a later term"


class LeadershipEnded(NamedTuple):
    """This member no longer follows the leader of *term*, or no longer leads. LeaderChanged comes next."""

    term: Term
    leader_id: MemberId
    ending: Ending
    silent_ticks: int
    event_kind: str = "leadership ended"


class ConfChanged(NamedTuple):
    """A new configuration is in force."""

    conf_state: ConfState
    event_kind: str = "conf changed"


class ConfChangeRefused(NamedTuple):
    """A configuration change was rejected, for the *reason* given."""

    reason: str
    event_kind: str = "conf change refused"


class TransferStarted(NamedTuple):
    """The leader began to transfer leadership to *peer_id*. Proposals wait until the transfer ends."""

    peer_id: MemberId
    event_kind: str = "transfer started"


class TransferAborted(NamedTuple):
    """The leadership transfer to *peer_id* timed out or became impossible."""

    peer_id: MemberId
    event_kind: str = "transfer aborted"


class MessageRefused(NamedTuple):
    """An invalid message was dropped, for the *reason* given."""

    peer_id: MemberId
    type: MessageType
    reason: str
    event_kind: str = "message refused"


class EntriesKept(NamedTuple):
    """The applied entries that *peer_id* lacks take *size_bytes* of memory. The leader drops them at *limit_bytes*."""

    peer_id: MemberId
    size_bytes: int
    limit_bytes: int
    event_kind: str = "entries kept"


class CatchUpAbandoned(NamedTuple):
    """The leader no longer keeps the entries after *last_index* for *peer_id*. They took *size_bytes* of memory."""

    peer_id: MemberId
    last_index: Index
    size_bytes: int
    reason: str
    event_kind: str = "catch-up abandoned"


class CommitBeyondLog(NamedTuple):
    """The leader's commit index is beyond the end of this member's log, which was damaged, truncated or replaced."""

    commit_index: Index
    last_index: Index
    event_kind: str = "commit beyond log"


class LogsDiverged(NamedTuple):
    """The leader lacks entries that this member has committed. The member must stop before it writes or sends more."""

    leader_id: MemberId
    commit_index: Index
    event_kind: str = "logs diverged"


RaftEvent = (
    BecameFollower
    | BecamePreCandidate
    | BecameCandidate
    | BecameLeader
    | LeaderChanged
    | VoteCast
    | VoteIgnored
    | CampaignRefused
    | QuorumLost
    | TruncatedLog
    | SnapshotSent
    | SnapshotRestored
    | HandoverStarted
    | LeadershipEnded
    | ConfChanged
    | ConfChangeRefused
    | TransferStarted
    | TransferAborted
    | MessageRefused
    | EntriesKept
    | CatchUpAbandoned
    | CommitBeyondLog
    | LogsDiverged
)
