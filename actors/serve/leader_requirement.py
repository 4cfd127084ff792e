"""A part of ServeActor: the calls and streams of clients that require a leader, while the member has none."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.errors import MemberBehind, NoLeader
from actcd.core.raft.leader_absence import Absence, absence_after
from actcd.net import supervision
from actcd.services.errors import status_of
from actcd.services.interceptors.availability import requires_leader
from actcd.services.interceptors.long_running import EVENT_METHODS, RENEWAL_METHODS

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.errors import EtcdError
    from actcd.services.interceptors.long_running import LongRunningStreams
    from actcd.services.proposal_timeouts import Leadership


class LeaderRequirement:
    """Lets new calls wait for one election, and then ends streams, so that their clients move to another member."""

    def __init__(self, leadership: Leadership, streams: LongRunningStreams) -> None:
        self._leadership = leadership
        self._streams = streams
        self._waiting: list[Callable[[], None]] | None = None
        """Calls that wait for the current election; None without one."""

    @property
    def is_electing(self) -> bool:
        return self._waiting is not None

    def begin_election(self) -> None:
        self._waiting = []

    def after_election(self, then: Callable[[], None]) -> None:
        assert self._waiting is not None
        self._waiting.append(supervision.bound(then))

    def end_election(self) -> None:
        """Resume the waiting calls, with or without a leader."""
        waiting, self._waiting = self._waiting, None
        for then in waiting or []:
            then()

    def tick_without_leader(self, now_s: float) -> None:
        absence = absence_after(now_s - self._leadership.lost_s, self._leadership.election_timeout_s)
        if absence >= Absence.OVERDUE:
            self.end_election()
            self._end_streams(RENEWAL_METHODS, NoLeader())
        if absence >= Absence.LASTING:
            self._end_streams(EVENT_METHODS, NoLeader())

    def end_delayed_watches(self) -> None:
        """End the watches of a member that is behind. Streams of renewals stay open, because it only forwards them."""
        self._end_streams(EVENT_METHODS, MemberBehind())

    def _end_streams(self, methods: frozenset[str], error: EtcdError) -> None:
        self._streams.finish(status_of(error), lambda each: each.method in methods and requires_leader(each))
