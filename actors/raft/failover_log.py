"""A part of RaftActor: logs each change of leader, with its cause and duration, and the pauses that can cause one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.raft.events import BecameCandidate, Ending, HandoverStarted, LeaderChanged, LeadershipEnded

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
        self._logger = logger.bind(local_member_id=f"{node.id:x}")
        self._ticked_s: float | None = None
        self._has_leader = False
        """As the events say. The core loses its leader in a tick, before the event arrives."""
        self._logs_candidacy = False
        """Only the first candidacy after each leader is logged."""
        self._ended: LeadershipEnded | None = None
        self._since_s = now_s()
        """Time of the last sign of life of the previous leader, or of this member's start."""
        self._warning_due_s = self._since_s + REMINDER_S

    def note(self, event: RaftEvent) -> None:
        if isinstance(event, LeadershipEnded):
            self._note_end(event)
        elif isinstance(event, LeaderChanged):
            self._has_leader = bool(event.leader_id)
            if event.leader_id:
                self._note_leader(event)
        elif isinstance(event, BecameCandidate) and self._logs_candidacy:
            self._logs_candidacy = False
            self._logger.info("this member is a candidate", term=event.term)
        elif isinstance(event, HandoverStarted):
            self._logger.info("this leader looks for a successor", term=event.term, reason=event.reason)

    def tick(self) -> None:
        node, now_s = self._node, self._now_s()
        if self._ticked_s is not None:
            self._note_interval(now_s - self._ticked_s)
        self._ticked_s = now_s
        if node.leader_id or self._has_leader or now_s < self._warning_due_s:
            return
        self._warning_due_s = now_s + REMINDER_S
        voters = node.conf_state.voters
        self._logger.warning(
            "no leader: writes and linearizable reads fail until a majority of the voters works",
            waited_s=round(now_s - self._since_s, 1),
            voters=len(voters),
            unreachable=[self._name(voter) for voter in voters if voter != node.id and voter not in self.connected],
        )

    def _note_interval(self, took_s: float) -> None:
        """Log a late tick. The limit for heartbeats is etcd's."""
        node, expected_s = self._node, 2 * self._tick_s
        if took_s > node.config.election_ticks * self._tick_s:
            self._logger.warning(
                "this member did not run for longer than the election timeout", took_s=round(took_s, 3)
            )
        if took_s > expected_s and node.leader_id == node.id and not node.is_sole_voter:
            self._logger.warning(
                "leader failed to send out heartbeat on time",
                interval_s=self._tick_s,
                expected_s=expected_s,
                exceeded_s=round(took_s - expected_s, 3),
            )

    def _note_end(self, event: LeadershipEnded) -> None:
        now_s = self._now_s()
        self._ended, self._since_s = event, now_s - event.silent_ticks * self._tick_s
        self._warning_due_s = now_s + FIRST_WARNING_TIMEOUTS * self._node.config.election_ticks * self._tick_s
        self._logs_candidacy = event.ending is not Ending.TRANSFERRED
        logger = self._logger.bind(
            leader=self._name(event.leader_id), leader_id=f"{event.leader_id:x}", term=event.term
        )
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
