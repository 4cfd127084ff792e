"""A part of RaftActor: the proposals of this member, from their arrival until their outcome is known."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.actors.messages.serve import ProposalsDropped
from actcd.core.errors import EtcdError, LeaderChanged, NoSpace, ProposalDropped, TimeoutDueToConnectionLost
from actcd.core.raft.open_proposals import OpenProposals
from actcd.core.raft.role import ProposeResult, Role

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.raft import Propose
    from actcd.actors.raft.lease_entries import LeaseEntries
    from actcd.actors.runtime.address import Address
    from actcd.core.raft.node import RaftNode
    from actcd.core.raft.ready import Ready
    from actcd.core.types import RequestId

HELD_PROPOSALS_MAX = 10_000
"""Maximum number of proposals that wait for a leader. Further ones are rejected."""

HELD_BYTES_MAX = 64 << 20
"""Maximum total size of these proposals: each may be as large as the largest request."""

BREAK_WAIT_TIMEOUTS: Final = 2
"""How long proposals wait after the connection to the leader broke, in election timeouts.

By then, either they are committed, or a new term has begun and decides their outcome.
"""


class Proposals:
    """Belongs to RaftActor's thread. A proposal is *gathered* during a write, *held* without a leader, then *open*.

    Proposals reach raft in the order of their arrival. A lease's checkpoint and its clearing depend on that.
    """

    def __init__(self, node: RaftNode, lease_entries: LeaseEntries, ticks_max: int, *, is_new: bool) -> None:
        """Proposers wait for at most *ticks_max*."""
        self.is_new = is_new
        """Whether this member has only its initial log, and must not propose yet."""
        self._node = node
        self._lease_entries = lease_entries
        self._ticks_max = ticks_max
        self._tick_count = 0
        self._gathered: list[Propose] = []
        self._gathered_bytes = 0
        self._is_gathering = True
        self._held: deque[tuple[int, Propose]] = deque()
        """The proposals that wait for a leader, each with the tick at which it started to wait."""
        self._held_count = self._held_bytes = 0
        self._open: OpenProposals[Address[ProposalsDropped]] = OpenProposals()
        self._breaks: dict[int, int] = {}
        """The term of each recent tick at which messages to the leader were lost."""

    @property
    def are_open(self) -> bool:
        """Whether clients of this member wait for a commit."""
        return len(self._open) > 0

    def add(self, message: Propose) -> None:
        """Propose, or gather while the leader writes: each follower then gets one message instead of many."""
        if self._gathered or self._may_gather():
            self._gathered.append(message)
            self._gathered_bytes += _size_bytes(message)
        else:
            self._propose_or_hold(message)

    def release(self) -> None:
        """Pass waiting proposals to raft: held ones if it accepts them, gathered ones unless their batch may grow."""
        while self._held and self._propose(self._held[0][1]):
            self._take_held()
        if self._gathered and not self._may_gather():
            gathered, self._gathered, self._gathered_bytes = self._gathered, [], 0
            for message in gathered:
                self._propose_or_hold(message)
        if not self._held and not self._gathered:
            self._lease_entries.forget_seen()

    def note_sync(self) -> None:
        self._is_gathering = True

    def note_break(self) -> None:
        """Record that messages to the leader were lost. Within its term, proposals must not be repeated."""
        self._breaks[self._tick_count] = self._node.term

    def follow(self, ready: Ready) -> None:
        """Report the proposals that *ready* shows to be lost, or whose outcome its snapshot hides."""
        if ready.must_sync and len(self._node.writes) > 1:
            self._is_gathering = False  # the next sync begins as soon as the current one ends
            self.release()
        if ready.snapshot is not None:
            _report(self._open.take_up_to_term(ready.snapshot.metadata.term), TimeoutDueToConnectionLost)
        if ready.committed:
            _report(self._open.take_lost(ready.committed), LeaderChanged)

    def tick(self) -> None:
        node = self._node
        self._tick_count += 1
        overdue = self._tick_count - self._ticks_max - 1
        self._open.take_up_to_tick(overdue)
        while self._held and self._held[0][0] <= overdue:
            _refuse(self._take_held(), ProposalDropped)
        broken_tick = self._tick_count - BREAK_WAIT_TIMEOUTS * node.config.election_ticks
        if self._breaks.pop(broken_tick, None) == node.term and node.leader_id:
            _report(self._open.take_up_to_tick(broken_tick), TimeoutDueToConnectionLost)

    def _may_gather(self) -> bool:
        node = self._node
        has_room = self._gathered_bytes < node.config.message_bytes_max
        # A single member sends no messages, and WalActor combines its writes.
        return len(node.progress) > 1 and bool(node.writes) and self._is_gathering and has_room

    def _propose_or_hold(self, message: Propose) -> None:
        if not self._held and self._propose(message):
            return
        count, size_bytes = self._held_count + len(message.proposals), self._held_bytes + _size_bytes(message)
        if count <= HELD_PROPOSALS_MAX and size_bytes <= HELD_BYTES_MAX:
            self._held.append((self._tick_count, message))
            self._held_count, self._held_bytes = count, size_bytes
        else:
            _refuse(message, ProposalDropped)

    def _take_held(self) -> Propose:
        _, message = self._held.popleft()
        self._held_count -= len(message.proposals)
        self._held_bytes -= _size_bytes(message)
        return message

    def _propose(self, message: Propose) -> bool:
        """Append, forward or reject *message*. Return False if it has to wait for a leader instead."""
        node, led_term = self._node, message.led_term
        if led_term is not None and (node.role is not Role.LEADER or node.term != led_term):
            _refuse(message, ProposalDropped)
            return True
        datas = [data for _, data in message.proposals]
        outdated: list[RequestId] = []
        if message.leases:
            outdated = self._outdated(message)
            datas = [data for request_id, data in message.proposals if request_id not in outdated]
        result = ProposeResult.NO_LEADER if self.is_new else node.propose(datas)
        if result is ProposeResult.NO_LEADER or result is ProposeResult.TRANSFERRING:
            return False
        if not result.accepted:
            _refuse(message, NoSpace if result is ProposeResult.DISK_FULL else ProposalDropped)
        elif outdated:
            message.refuse_to.tell(ProposalsDropped(outdated, ProposalDropped()))
        elif led_term is None and len(node.progress) != 1:  # a cluster of one loses no proposals
            self._open.add(message.proposals, message.refuse_to, node.term, self._tick_count)
        return True

    def _outdated(self, message: Propose) -> list[RequestId]:
        """Return the proposals that may hit a new lease with the id of the one that they are meant for."""
        return [
            request_id
            for (request_id, _), leases in zip(message.proposals, message.leases, strict=True)
            if self._lease_entries.is_any_granted_again(leases)
        ]


def _size_bytes(message: Propose) -> int:
    return sum([len(data) for _, data in message.proposals])


def _refuse(message: Propose, reason: type[EtcdError]) -> None:
    message.refuse_to.tell(ProposalsDropped([request_id for request_id, _ in message.proposals], reason()))


def _report(taken: Sequence[tuple[Address[ProposalsDropped], list[RequestId]]], reason: type[EtcdError]) -> None:
    for proposer, request_ids in taken:
        proposer.tell(ProposalsDropped(request_ids, reason()))
