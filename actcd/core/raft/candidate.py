"""Candidates and pre-candidates.

Raft paper 5.2; raft thesis 9.6 (pre-vote: a poll that does not increase any member's term). Members notice the end of a
leader at nearly the same moment, so random timeouts alone do not prevent a split vote. Of two rivals, the one with the
longer log goes first, and then the one with the lower id.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft import confchange, events
from actcd.core.raft.messages import CAMPAIGN_TRANSFER, NO_NODE, Message, MessageType
from actcd.core.raft.quorum import VoteResult, vote_result
from actcd.core.raft.role import Role, RoleBehaviour
from actcd.core.types import MemberId, Term

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.raft.node import RaftNode

SPLIT_VOTE_TICKS: Final = 3
"""Time after which the first of several candidates of a term tries again, if none has won."""

VOTERS_SYNC_TIMEOUTS_MAX: Final = 2
"""Most election timeouts that a candidate allows for its voters' syncs, because its own disk may have hung alone."""


class _Campaign(RoleBehaviour):
    """Collects the votes of one election. Only the first response of each member counts."""

    request: MessageType
    response: MessageType

    def __init__(self, node: RaftNode) -> None:
        super().__init__(
            node,
            {
                self.response: self._on_vote,
                MessageType.APPEND: self._on_leader,
                MessageType.HEARTBEAT: self._on_leader,
                MessageType.SNAPSHOT: self._on_leader,
            },
        )
        self._votes: dict[MemberId, bool] = {}

    def won(self) -> None:
        """Take the next role: a majority granted its vote."""
        raise NotImplementedError

    def precedes(self, request: Message) -> bool:
        """Whether this member goes before the sender of *request*."""
        node = self.node
        return (node.log.last_term, node.log.last, request.sender) > (request.log_term, request.index, node.id)

    def count(self, voter: MemberId, *, granted: bool) -> None:
        """Record a vote, and change the role if it decides the election."""
        self._votes.setdefault(voter, granted)
        result = vote_result(self.node.conf_state, self._votes)
        if result is VoteResult.WON:
            self.won()
        elif result is VoteResult.LOST:
            self.node.become_follower(self.node.term, NO_NODE)

    def ask(self, term: Term, send: Callable[[Message], None], context: bytes = b"") -> None:
        """Request the votes of all other voters for *term*."""
        node = self.node
        for voter in confchange.members(node.conf_state):
            if voter != node.id and confchange.votes(node.conf_state, voter):
                send(self.request_to(voter, term, context))

    def request_to(self, voter: MemberId, term: Term, context: bytes = b"") -> Message:
        log = self.node.log
        return Message(self.request, voter, self.node.id, term, log.last_term, log.last, context=context)

    def _on_vote(self, message: Message) -> None:
        self.count(message.sender, granted=not message.reject)

    def _on_leader(self, message: Message) -> None:
        """Follow the leader of this term: another candidate has won."""
        self.node.become_follower(message.term, message.sender)
        self.node.step(message)


class PreCandidate(_Campaign):
    """Polls the voters for the next term without entering it."""

    role = Role.PRE_CANDIDATE
    request = MessageType.PRE_VOTE
    response = MessageType.PRE_VOTE_RESPONSE

    def begin(self) -> None:
        """Request pre-votes. This member's own counts immediately: a pre-vote is not binding, so it needs no sync."""
        self.node.emit(events.BecamePreCandidate(self.node.term))
        self.ask(Term(self.node.term + 1), self.node.send)
        self.count(self.node.id, granted=True)

    def won(self) -> None:
        """Start the real election."""
        self.node.become_candidate(transferred=False)

    def on_vote_request(self, request: Message) -> None:
        """Become a follower if the sender of *request* goes first; otherwise ask it again for a missing pre-vote.

        The rival may have ignored the first request, because it still followed the leader. It withdraws at the second,
        so it gets no response: after a slow sync, that would count in its next poll, and split the vote.
        """
        node = self.node
        is_rival = request.type is self.request and request.term == node.term + 1
        if is_rival and not self.precedes(request):
            node.become_follower(node.term, NO_NODE)
        elif is_rival and request.sender not in self._votes:
            node.send(self.request_to(request.sender, request.term))
            return
        super().on_vote_request(request)

    def _on_vote(self, message: Message) -> None:
        # A pre-vote granted for an earlier term does not count in this poll.
        if message.reject or message.term == self.node.term + 1:
            super()._on_vote(message)


class Candidate(_Campaign):
    """Candidate in node.term."""

    role = Role.CANDIDATE
    request = MessageType.VOTE
    response = MessageType.VOTE_RESPONSE

    def __init__(self, node: RaftNode, *, transferred: bool) -> None:
        super().__init__(node)
        self._context = CAMPAIGN_TRANSFER if transferred else b""
        self._sync_ticks = 0

    def begin(self) -> None:
        """Request votes. This member's own vote counts once it is durable."""
        self.node.emit(events.BecameCandidate(self.node.term))
        self.ask(self.node.term, self.node.send_after_sync, self._context)

    def won(self) -> None:
        self.node.become_leader(transferred=self._context == CAMPAIGN_TRANSFER)

    def tick_during_sync(self) -> None:
        self._sync_ticks += 1

    def timeout_ticks(self) -> int:
        """Return the election timeout, plus the time of this member's sync: the voters may need as long for theirs."""
        node = self.node
        return node.election_timeout + min(self._sync_ticks, VOTERS_SYNC_TIMEOUTS_MAX * node.config.election_ticks)

    def on_vote_request(self, request: Message) -> None:
        """Shorten the election timeout if this member goes first, because the vote may be split.

        This needs pre-vote. Without it, an early second attempt would depose a rival that has won.
        """
        node = self.node
        if request.type is self.request and node.config.pre_vote and self.precedes(request):
            node.election_timeout = min(node.election_timeout, node.election_elapsed + SPLIT_VOTE_TICKS)
        super().on_vote_request(request)

    def on_late_vote(self, response: Message) -> None:
        """Count a vote that arrives after this role has ended, while its term still has no leader.

        Otherwise a voter whose sync outlasts the timeout would never count. A rejection is dropped, because losing this
        election must not end the next poll.
        """
        if not response.reject:
            self.count(response.sender, granted=True)

    def made_durable(self, term: Term) -> None:
        """Count this member's own vote, which was written together with the new term."""
        if term == self.node.term:
            self.count(self.node.id, granted=True)
