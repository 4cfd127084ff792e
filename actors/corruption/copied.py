"""The check after a snapshot from the leader, which lets this member's hash count again (core/alarms/copy_mark.py)."""

from __future__ import annotations

from functools import partial
from math import inf
from typing import TYPE_CHECKING, Final

from actcd.actors.corruption.initial import RETRY_S_MAX
from actcd.actors.messages.apply import ConfirmCopy
from actcd.actors.messages.state_questions import CopyMark
from actcd.core.alarms.corruption import compare

if TYPE_CHECKING:
    from actcd.actors.corruption.findings import Findings
    from actcd.actors.corruption.hashes import MemberHashes
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.alarms.corruption import Answer
    from actcd.core.clock import Clock
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.types import MemberId

COPY: Final = "copy"
POLL_S: Final = 1.0


class CopyCheck:
    """Raises no alarm, because a difference does not show which member is wrong. The leader's seat reports it."""

    def __init__(
        self,
        replies: PendingReplies,
        apply: Address[ConfirmCopy],
        hashes: MemberHashes,
        findings: Findings,
        clock: Clock,
    ) -> None:
        self._replies = replies
        self._apply = apply
        self._hashes = hashes
        self._findings = findings
        self._clock = clock
        self._due_s: float | None = 0.0
        """None while a step is under way."""
        self._retry_s = POLL_S
        self._mark = b""
        """Identifies the received snapshot that is being verified. A newer one resets `_own` and `_equal`."""
        self._own: HashKv | None = None
        self._equal: set[MemberId] = set()

    @property
    def due_s(self) -> float:
        return inf if self._due_s is None else self._due_s

    def tick(self, now_s: float) -> None:
        if self._due_s is not None and now_s >= self._due_s and self._hashes.voters():
            self._due_s = None
            self._replies.query(CopyMark(), self._step)

    def _step(self, mark: bytes) -> None:
        self._hashes.is_copy = bool(mark)
        if mark != self._mark:
            self._mark, self._own, self._equal, self._retry_s = mark, None, set(), POLL_S
        if not mark:
            self._pause(POLL_S)
        elif self._own is None:
            self._hashes.own(self._keep)
        else:
            left = self._hashes.voters().intersection(self._hashes.others()) - self._equal
            own, is_latest = self._own, self._own.revision == self._own.compact_revision
            self._hashes.request(sorted(left), own.revision, partial(self._judge, own), is_latest=is_latest)

    def _keep(self, own: HashKv) -> None:
        self._own = own
        self._pause(POLL_S)  # for the others to reach that revision

    def _judge(self, own: HashKv, answers: dict[MemberId, Answer]) -> None:
        found = compare(own, answers)
        self._equal |= answers.keys() - found.left.keys() - dict(found.alarms).keys()
        if found.passed or found.alarms:
            self._findings.report(COPY, own, found)
        if found.passed:
            self._apply.tell(ConfirmCopy(self._mark))
        if any(answer.for_good for answer in found.left.values()):
            self._own = None
        self._pause(POLL_S if found.passed else self._retry_s)
        self._retry_s = min(2 * self._retry_s, RETRY_S_MAX)

    def _pause(self, length_s: float) -> None:
        self._due_s = self._clock.monotonic_s() + length_s
