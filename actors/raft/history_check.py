"""A part of RaftActor: holds back a peer's messages until its history is known to fit this member's.

Each peer is asked for its list of members (see core/membership/lost_data.py):

    this member                  the peer's list             result
    has only its initial log     shows it as published       this member was emptied: it stops
    has founded an empty store   comes from a restore        this member has missed the restore: it stops
    has published itself         shows it as never started   the peer lags, or is younger; its majority decides

A new member accepts no peer without an answer. An established one does, because waiting could cost a majority.
A restarted etcd 3.5 answers while it is still replaying its log, so its first lists may lack a publication. A founder
therefore votes for a peer with later entries only after an election timeout of answers, at one per tick.
The check runs from the start until there is a leader, and again after a long time without one.

The sole founder of a cluster that has grown since has no peer to ask. It stops when a leader that it has never added
contacts it.
"""

from __future__ import annotations

from collections import Counter, deque
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.state_questions import CurrentCluster
from actcd.core.membership.lost_data import emptied, founded_again, not_restored, outlived, publications_in
from actcd.core.raft.bootstrap import BOOTSTRAP_TERM
from actcd.core.raft.confchange import members
from actcd.core.raft.messages import EntryType, MessageType
from actcd.core.raft.role import Role
from actcd.services.http.peer_requests import CONFIRMED_MEMBERS_PATH, MEMBERS_PATH

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.messages.common import Reply
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.membership.cluster import Cluster
    from actcd.core.raft.messages import Message
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import MemberId

ASK_TIMEOUT_S: Final = 5.0
"""Time limit for a peer's list of members. It includes an election, because the peer needs a leader to confirm it."""

HELD_MAX: Final = 16
"""Maximum number of held messages of each peer. Raft repeats those that are dropped."""

LEADERLESS_TIMEOUTS: Final = 3
"""After this many election timeouts without a leader, the peers may have been replaced."""

_FROM_LEADERS: Final = frozenset({MessageType.APPEND, MessageType.HEARTBEAT, MessageType.SNAPSHOT})
_FROM_CANDIDATES: Final = frozenset({MessageType.PRE_VOTE, MessageType.VOTE})


def expect_no_other_leader(node: RaftNode, messages: Sequence[Message]) -> None:
    """Raise DataLost if *node* is the only voter, and one of *messages* is from a leader that it cannot have elected.

    Both logs have the same terms and indexes, so raft would append that leader's entries to different data.
    """
    conf_state = node.conf_state
    if conf_state.voters != (node.id,):
        return
    term_min = node.term if node.role is Role.LEADER else node.term + 1  # its own leader may just have been removed
    for message in messages:
        if message.type in _FROM_LEADERS and message.term >= term_min and message.sender not in members(conf_state):
            unapplied = node.log.entries(max(node.applied + 1, node.log.first), node.log.last + 1)
            if all(entry.type is EntryType.NORMAL for entry in unapplied):
                raise founded_again(node.id, message.sender)


class HistoryCheck:
    """The state of the check. Belongs to RaftActor's thread. Its callbacks raise DataLost."""

    def __init__(
        self,
        node: RaftNode,
        cluster_id: int,
        peers: Address[PeerRequest],
        replies: PendingReplies,
        reply_to: Address[Reply],
        logger: structlog.stdlib.BoundLogger,
        *,
        is_new: bool,
    ) -> None:
        self.is_new = is_new
        """Whether this member has only its initial log. Until that changes, it must not propose its publication."""
        self.is_active = True
        self._node = node
        self._cluster_id = f"{cluster_id:x}"
        self._peers = peers
        self._replies = replies
        self._reply_to = reply_to
        self._logger = logger
        self._accepted: set[MemberId] = set()
        self._asked: set[MemberId] = set()
        self._answer_counts: Counter[MemberId] = Counter()
        """How often each peer has shown this member as never started."""
        self._warned: set[MemberId] = set()
        self._held: dict[MemberId, deque[Message]] = {}
        self._leaderless_ticks = 0

    def step(self, messages: Sequence[Message]) -> None:
        """Pass the messages of accepted peers to raft, and hold the others."""
        for message in messages:
            sender = message.sender
            if sender in self._accepted or sender == self._node.id:
                self._pass_on(message)
                continue
            if message.type is not MessageType.SNAPSHOT:  # its file is deleted if raft does not take it at once
                self._held.setdefault(sender, deque(maxlen=HELD_MAX)).append(message)
            self._ask(sender)

    def follow_raft(self) -> None:
        """End the check when it is no longer needed. Call it after each change of raft, while `is_active`."""
        node = self._node
        if (node.log.term(node.applied) or 0) > BOOTSTRAP_TERM:  # applied entries are durable
            self.is_new = False
        if node.leader_id and not self.is_new:
            self.is_active = False
            self._held.clear()

    def tick(self) -> None:
        node = self._node
        self._leaderless_ticks = 0 if node.leader_id else self._leaderless_ticks + 1
        if self.is_new:  # ask silent peers, too: any of them may know this member
            for peer in sorted({*members(node.conf_state), *self._held} - {node.id}):
                self._ask(peer)
        elif self._leaderless_ticks == LEADERLESS_TIMEOUTS * node.config.election_ticks:
            self.is_active = True
            self._accepted.clear()

    def _ask(self, peer: MemberId) -> None:
        if peer in self._asked:
            return
        self._asked.add(peer)
        if self.is_new:
            self._get(peer, MEMBERS_PATH, self._judge_as_new)
        else:  # before the request, so that the answer is younger than the publication
            self._replies.query(CurrentCluster(), partial(self._ask_as_established, peer))

    def _judge_as_new(self, peer: MemberId, published: dict[MemberId, bool] | None) -> None:
        if not self.is_new:
            self._accept(peer)
        elif published is None:
            self._asked.discard(peer)
            if peer in self._held and peer not in self._warned:
                self._warned.add(peer)
                self._logger.warning("ignoring a peer until it returns its list of members", peer_id=f"{peer:x}")
        elif published.get(self._node.id):
            raise emptied(self._node.id, peer)
        else:
            self._answer_counts[peer] += 1
            self._accept(peer)

    def _ask_as_established(self, peer: MemberId, cluster: Cluster) -> None:
        if any(member.id == self._node.id and member.client_urls for member in cluster.members):
            self._get(peer, MEMBERS_PATH, self._judge_as_established)
        else:
            self._accept(peer)

    def _judge_as_established(self, peer: MemberId, published: dict[MemberId, bool] | None) -> None:
        if self._denies_start(published):
            self._get(peer, CONFIRMED_MEMBERS_PATH, self._judge_confirmed)
        else:
            self._accept(peer)

    def _judge_confirmed(self, peer: MemberId, published: dict[MemberId, bool] | None) -> None:
        if self._denies_start(published):
            raise outlived(self._node.id, peer)
        self._accept(peer)

    def _has_founding_log(self) -> bool:
        """Whether the log has only the entries that found an empty store.

        The snapshot of a restore has their last index and term, so raft would append to them, and send no data.
        """
        log = self._node.log
        return self.is_new and log.first == 1 and log.last_term == BOOTSTRAP_TERM

    def _denies_start(self, published: dict[MemberId, bool] | None) -> bool:
        return published is not None and published.get(self._node.id) is False

    def _accept(self, peer: MemberId) -> None:
        self._asked.discard(peer)
        self._accepted.add(peer)
        for message in self._held.pop(peer, ()):
            self._pass_on(message)

    def _pass_on(self, message: Message) -> None:
        """Give *message* to raft, unless it asks for a vote too early. Its sender then campaigns again."""
        has_later_entries = message.type in _FROM_CANDIDATES and message.log_term > BOOTSTRAP_TERM
        is_early = self._answer_counts[message.sender] < self._node.config.election_ticks
        if not (has_later_entries and is_early and self._has_founding_log()):
            self._node.step(message)

    def _get(self, peer: MemberId, path: str, then: Callable[[MemberId, dict[MemberId, bool] | None], None]) -> None:
        own = self._cluster_id

        def with_answer(answer: object) -> None:
            if isinstance(answer, PeerResponse) and answer.status == HTTPStatus.OK and answer.cluster_id == own:
                if answer.is_restored and self._has_founding_log():
                    raise not_restored(self._node.id, peer)
                then(peer, publications_in(answer.body))
            else:
                then(peer, None)

        self._peers.tell(
            PeerRequest(self._replies.expect(with_answer), peer, "GET", path, b"", self._reply_to, ASK_TIMEOUT_S)
        )
