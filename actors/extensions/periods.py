"""The period of a job of `NodeApi.every`, which outlasts restarts and changes of the leader.

Its beginning is an ordinary key beside the cursors of followers, so etcd can apply it, and no follower receives it.
A failed run stores nothing. The job is therefore still due after a restart of the member, a change of its entry, or at
another leader, and soon succeeds or counts as failing again.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Final
from urllib.parse import quote

from actcd.actors.extensions.cursors import member_suffix
from actcd.core.prefixes import CURSORS

if TYPE_CHECKING:
    from actcd.actors.extensions.info import ExtensionInfo
    from actcd.actors.extensions.links import Links

UNSTORED_S_MAX: Final = 60.0
"""Periods up to this length are not stored: each run would cost a revision, and a restart delays them little."""


class Period:
    """Its methods block, and raise the errors of the client."""

    def __init__(self, info: ExtensionInfo, links: Links, job: str, interval_s: float) -> None:
        self._clock = info.clock
        self._links = links
        self._job = job
        self._failed_runs_s = info.failed_runs_s
        self._interval_s = interval_s
        member = member_suffix(info.member_name, is_shared=links.is_bound_to_term)
        self._key = f"{CURSORS}{info.name}{member}#{quote(job, safe='')}"
        self.first_wait_s = interval_s
        """The pause before the first run of this instance."""

    def resume(self) -> None:
        """Continue the stored period, or else begin one."""
        if self._interval_s <= UNSTORED_S_MAX:
            return
        # A member's own job must start without a majority, too. A new leader needs the last write of the former one.
        stored = self._links.client.get(self._key, local=not self._links.is_bound_to_term)
        left_s = None if stored is None else time_left_s(stored.value, self._clock.wall_s(), self._interval_s)
        if left_s is None:
            self.begin()
        else:
            since_failure_s = self._clock.monotonic_s() - self._failed_runs_s.get(self._job, -inf)
            self.first_wait_s = max(left_s, self._interval_s - since_failure_s)

    def note_failure(self) -> None:
        """Keep the instance after a crash from repeating the run at once."""
        self._failed_runs_s[self._job] = self._clock.monotonic_s()

    def begin(self) -> None:
        """Store that a period begins now. The decimal point distinguishes the value from a follower's cursor."""
        if self._interval_s > UNSTORED_S_MAX:
            self._links.client.put(self._key, f"{self._clock.wall_s():.6f}")


def time_left_s(stored: bytes, now_s: float, interval_s: float) -> float | None:
    """Return the rest of the period that began at the time *stored*; None if that is no time, or in the future."""
    try:
        age_s = now_s - float(stored)
    except ValueError:
        return None
    return max(interval_s - age_s, 0.0) if age_s >= 0 else None
