"""The results of corruption checks: logged, counted, and reported to the cluster as alarms.

An alarm is proposed until it is active, because proposals can be lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft import Propose
from actcd.actors.messages.state_questions import ActiveAlarms
from actcd.core.alarms.revisions import RESTORE_ONE_FILE
from actcd.core.apply.applier import encode_activation
from actcd.core.metrics import Sample
from actcd.core.types import MemberId, RequestId
from actcd.proto.rpc_pb2 import AlarmType

if TYPE_CHECKING:
    from collections.abc import Sequence

    import structlog

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.serve import ProposalsDropped
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.alarms.corruption import Verdict
    from actcd.core.clock import Clock
    from actcd.core.mvcc.upkeep.hashing import HashKv

RETRY_S: Final = 5.0
"""Interval at which an alarm is proposed again."""

PASSED, FAILED, INCOMPLETE = "passed", "failed", "incomplete"


class Findings:
    """Reports what the checks found."""

    def __init__(
        self,
        replies: PendingReplies,
        raft: Address[RaftMessage],
        proposer: Address[ProposalsDropped],
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._replies = replies
        self._raft = raft
        self._proposer = proposer
        self._clock = clock
        self._logger = logger
        self._counts: dict[tuple[str, str], int] = {}
        self._raising: set[MemberId] = set()
        """Members whose CORRUPT alarm was proposed but is not active yet."""
        self._raise_again_s = 0.0

    def report(self, check: str, own: HashKv, found: Verdict) -> None:
        """Log and count the result of *check*, which compared members with *own*."""
        about = {"check": check, "revision": own.revision, "compact_revision": own.compact_revision}
        outcome = FAILED if found.alarms else INCOMPLETE if found.left else PASSED
        self._counts[check, outcome] = self._counts.get((check, outcome), 0) + 1
        for member, reason in found.alarms:
            self._logger.error("corruption was found", corrupt_id=f"{member:x}", reason=reason, **about)
        for member, answer in found.left.items():
            self._logger.warning(
                "could not compare this member with another; the comparison will be repeated",
                peer_id=f"{member:x}",
                reason=answer.reason,
                **about,
            )
        if outcome is PASSED:
            self._logger.info("corruption check passed", **about)

    def report_revisions(self, revisions: str) -> None:
        """Log that the same entries have led the members to different *revisions*."""
        self._logger.error(
            "the members began with different data, as after restores from different files",
            revisions=revisions,
            remedy=RESTORE_ONE_FILE,
        )

    def raise_alarm(self, member: MemberId) -> None:
        """Raise the CORRUPT alarm for *member*."""
        self._raising.add(member)
        self._raise_again_s = self._clock.monotonic_s() + RETRY_S
        self._propose(member)

    @property
    def is_waiting(self) -> bool:
        return bool(self._raising)

    def tick(self) -> None:
        """Check whether the raised alarms are active."""
        if self._raising:
            self._replies.query(ActiveAlarms(), self._follow_alarms)

    def samples(self) -> list[Sample]:
        return [Sample("actcd_corruption_checks_total", count, key) for key, count in sorted(self._counts.items())]

    def _follow_alarms(self, active: Sequence[tuple[MemberId, int]]) -> None:
        self._raising -= {member for member, alarm in active if alarm == AlarmType.CORRUPT}
        now_s = self._clock.monotonic_s()
        if now_s >= self._raise_again_s:
            self._raise_again_s = now_s + RETRY_S
            for member in sorted(self._raising):
                self._propose(member)

    def _propose(self, member: MemberId) -> None:
        self._raft.tell(Propose([(RequestId(0), encode_activation(member, AlarmType.CORRUPT))], self._proposer))
