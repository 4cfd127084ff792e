"""Responses to vote requests, in any role.

Raft paper 5.2 and 5.4.1; raft thesis 9.6 (pre-vote) and 4.2.3 (members that have recently heard from a leader ignore
vote requests). Learners vote, too: they may have been promoted without knowing it yet.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.raft import events
from actcd.core.raft.messages import CAMPAIGN_TRANSFER, NO_NODE, Message, MessageType

if TYPE_CHECKING:
    from actcd.core.raft.node import RaftNode


def in_leader_lease(node: RaftNode, message: Message) -> bool:
    """Whether to ignore a vote request of a higher term, because the leader was active within an election timeout.

    Requests that result from a leadership transfer are never ignored.
    """
    return (
        node.config.check_quorum
        and message.context != CAMPAIGN_TRANSFER
        and node.leader_id != NO_NODE
        and node.election_elapsed < node.config.election_ticks
    )


def ending_by(node: RaftNode, message: Message) -> events.Ending:
    """Return what *message*, which has a higher term, says about the end of the current leader."""
    if message.type is MessageType.VOTE and message.context == CAMPAIGN_TRANSFER:
        return events.Ending.TRANSFERRED
    return events.Ending.SILENT if node.election_elapsed >= node.config.election_ticks else events.Ending.SUPERSEDED


def answer_vote(node: RaftNode, message: Message) -> None:
    """Grant or reject a vote or pre-vote of the current term, or a pre-vote of a higher term."""
    pre_vote = message.type is MessageType.PRE_VOTE
    if pre_vote and message.term > node.term and not node.is_term_durable:
        # The response would arrive together with this member's vote, and the poll would cancel that election.
        node.emit(events.VoteIgnored(message.term, message.sender))
        return
    free = (
        node.vote == message.sender
        or (node.vote == NO_NODE and node.leader_id == NO_NODE)
        or (pre_vote and message.term > node.term)
    )
    granted = free and node.log.reaches(message.index, message.log_term)
    node.emit(events.VoteCast(message.term, message.sender, pre_vote, granted))
    # A granted pre-vote has the term of the request: pre-candidates ignore any other.
    term = message.term if granted else node.term
    if granted and not pre_vote:
        node.election_elapsed = 0
        node.vote = message.sender
    # A pre-vote promises nothing. But if it overtook a vote that is being synced, it would cancel that election.
    response = MessageType.PRE_VOTE_RESPONSE if pre_vote else MessageType.VOTE_RESPONSE
    node.send_after_sync(Message(response, message.sender, node.id, term=term, reject=not granted))
