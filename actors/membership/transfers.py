"""A part of MembershipActor: transfers of the leadership, for MoveLeader and before a leader stops."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.messages.common import Reply
from actcd.actors.messages.raft import HandOver, TransferLeader
from actcd.core.errors import BadLeaderTransferee, NotLeader, TimeoutLeaderTransfer

if TYPE_CHECKING:
    from actcd.actors.membership.surroundings import Surroundings
    from actcd.actors.messages.membership import MoveLeader, StepDown
    from actcd.actors.runtime.address import AnyDelivery


class LeadershipTransfers:
    """The requests that wait for another leader, each with its deadline."""

    def __init__(self, around: Surroundings, timeout_s: float) -> None:
        self._around = around
        self._timeout_s = timeout_s
        self._moves: list[tuple[MoveLeader, float]] = []
        self._stops: list[tuple[AnyDelivery, float]] = []

    def move(self, asked: MoveLeader) -> None:
        around = self._around
        if not around.role.is_leader:
            asked.reply_to.tell(Reply(asked.token, NotLeader()))
        elif asked.to == around.local:
            asked.reply_to.tell(Reply(asked.token, None))
        elif asked.to not in around.other_voters():
            asked.reply_to.tell(Reply(asked.token, BadLeaderTransferee()))
        else:
            around.logger.info("transferring leadership", to=f"{asked.to:x}")
            self._moves.append((asked, around.clock.monotonic_s() + self._timeout_s))
            around.raft.tell(TransferLeader(asked.to))

    def step_down(self, asked: StepDown) -> None:
        around = self._around
        if not around.role.is_leader or not around.is_voter_connected():
            asked.after.send()
            return
        self._stops.append((asked.after, around.clock.monotonic_s() + asked.timeout_s))
        around.raft.tell(HandOver())

    def follow_leader(self) -> None:
        role = self._around.role
        for asked, _ in [move for move in self._moves if move[0].to == role.leader]:
            asked.reply_to.tell(Reply(asked.token, None))
        self._moves = [move for move in self._moves if move[0].to != role.leader]
        if self._stops and not role.is_leader and role.leader:
            self._around.logger.info("transferring leadership before the stop", to=f"{role.leader:x}")
            self._release_stops()

    def follow_connections(self) -> None:
        if self._stops and not self._around.is_voter_connected():
            self._release_stops()

    @property
    def is_waiting(self) -> bool:
        return bool(self._moves or self._stops)

    def tick(self, now_s: float) -> None:
        for asked, deadline_s in self._moves:
            if deadline_s <= now_s:
                asked.reply_to.tell(Reply(asked.token, TimeoutLeaderTransfer()))
        self._moves = [move for move in self._moves if move[1] > now_s]
        for after, deadline_s in self._stops:
            if deadline_s <= now_s:
                after.send()
        self._stops = [stop for stop in self._stops if stop[1] > now_s]

    def _release_stops(self) -> None:
        stops, self._stops = self._stops, []
        for after, _ in stops:
            after.send()
