"""Lets a leader apply a committed change of members before it answers from its list of members.

A leader commits on its followers' disks, so a follower may have acknowledged a change that the leader has not applied.
Unlike a linearizable read, this wait needs no quorum, and other unapplied entries do not cause it. So a cluster without
a quorum still gives its reasons, and a leader with a slow disk can still be moved at once.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.raft_questions import LeadsWithOldMembers

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.messages.raft import QueryRaft
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock

WAIT_S_MAX: Final = 5.0
"""After this time, a request continues with the old members, as at a follower that lags."""


class CurrentMembers:
    """The waiting requests of one actor. Belongs to its thread."""

    def __init__(self, raft: Address[QueryRaft], replies: PendingReplies, clock: Clock) -> None:
        self._raft = raft
        self._replies = replies
        self._clock = clock
        self._waiting: list[tuple[Callable[[], None], float]] = []
        """The functions to call, each with its deadline."""

    def wait(self, then: Callable[[], None]) -> None:
        """Call *then* once this member has applied all committed changes of members, or does not lead."""
        self._check(then, self._clock.monotonic_s() + WAIT_S_MAX)

    @property
    def is_waiting(self) -> bool:
        return bool(self._waiting)

    def tick(self) -> None:
        waiting, self._waiting = self._waiting, []
        for then, deadline_s in waiting:
            self._check(then, deadline_s)

    def _check(self, then: Callable[[], None], deadline_s: float) -> None:
        def with_answer(are_old: bool) -> None:
            if are_old and self._clock.monotonic_s() < deadline_s:
                self._waiting.append((then, deadline_s))
            else:
                then()

        self._replies.query_raft(self._raft, LeadsWithOldMembers(), with_answer)
