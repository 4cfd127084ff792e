"""A part of RaftActor: logs each change of leader, with both leaders, its cause and its duration."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft.events import Ending, HandoverStarted, LeaderChanged, LeadershipEnded

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    import structlog

    from actcd.core.membership.member import Member
    from actcd.core.raft.events import RaftEvent
    from actcd.core.raft.node import RaftNode
    from actcd.core.types import MemberId

FIRST_WARNING_TIMEOUTS: Final = 6
"""Election timeouts without a leader before the first warning. Several split votes take less."""

REMINDER_S: Final = 30.0
"""Interval of further warnings, and the time before the first one after a start."""


class FailoverLog:
    """Belongs to RaftActor's thread, which keeps *members* and *connected* up to date."""

    def __init__(
        self, node: RaftNode, tick_s: float, now_s: Callable[[], float], logger: structlog.stdlib.BoundLogger
    ) -> None:
        self.members: Sequence[Member] = ()
        self.connected: Collection[MemberId] = ()
        self._node = node
        self._tick_s = tick_s
        self._now_s = now_s
        self._logger = logger
        self._ended: LeadershipEnded | None = None
        self._since_s = now_s()
        """Time of the last sign of life of the previous leader, or of this member's start."""
        self._warning_due_s = self._since_s + REMINDER_S

    def note(self, event: RaftEvent) -> None:
        if isinstance(event, LeadershipEnded):
            self._note_end(event)
        elif isinstance(event, LeaderChanged) and event.leader_id:
            self._note_leader(event)
        elif isinstance(event, HandoverStarted):
            self._logger.info("this leader looks for a successor", term=event.term, reason=event.reason)

    def tick(self) -> None:
        node = self._node
        if node.leader_id or (now_s := self._now_s()) < self._warning_due_s:
            return
        self._warning_due_s = now_s + REMINDER_S
        voters = node.conf_state.voters
        self._logger.warning(
            "no leader: writes and linearizable reads fail until a majority of the voters works",
            waited_s=round(now_s - self._since_s, 1),
            voters=len(voters),
            unreachable=[self._name(voter) for voter in voters if voter != node.id and voter not in self.connected],
        )

    def _note_end(self, event: LeadershipEnded) -> None:
        now_s = self._now_s()
        self._ended, self._since_s = event, now_s - event.silent_ticks * self._tick_s
        self._warning_due_s = now_s + FIRST_WARNING_TIMEOUTS * self._node.config.election_ticks * self._tick_s
        logger = self._logger.bind(leader=self._name(event.leader_id), term=event.term)
        if event.ending is Ending.QUORUM_LOST:
            logger.warning("this leader steps down, because no majority responds")
        elif event.ending is not Ending.TRANSFERRED:
            logger.warning("lost the leader", reason=event.ending.value)

    def _note_leader(self, event: LeaderChanged) -> None:
        ended = self._ended
        logger = self._logger.bind(
            leader=self._name(event.leader_id),
            leader_id=f"{event.leader_id:x}",
            term=event.term,
            took_s=round(self._now_s() - self._since_s, 3),
        )
        if ended is None:
            logger.info("a leader is elected")
        elif ended.term == event.term:
            logger.info("the leader is back")
        else:
            logger.info("a leader is elected", previous=self._name(ended.leader_id), reason=ended.ending.value)

    def _name(self, member_id: MemberId) -> str:
        return next((each.name for each in self.members if each.id == member_id and each.name), f"{member_id:x}")
