"""Select the segments to remove: first every change is kept, then fewer and fewer bases. Pure."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.timelines.upkeep import IDLE_BASE_EVERY_MS
from actcd.core.backup_ages import counted_ages

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.archive.format.catalog import Entry, Timeline

HOUR_MS: Final = 3_600_000
DAY_MS: Final = 24 * HOUR_MS
WEEK_MS: Final = 7 * DAY_MS
_MONDAY_MS: Final = 4 * DAY_MS
"""The first Monday after 1970 began."""


class Policy(NamedTuple):
    """Retention periods in days. 0: without limit."""

    detail: float = 7.0
    """Every change, so that any moment can be restored."""
    hourly: float = 30.0
    """One base for each hour; likewise the next two."""
    daily: float = 365.0
    weekly: float = 0.0


def counted_now_ms(timelines: Iterable[Timeline], now_ms: int, policy: Policy) -> int:
    """Return the time from which ages count: *now_ms*, less the long gaps among the recent segments of all *timelines*.

    Such a gap is an outage, or a clock that was set ahead. Gaps before `policy.detail` count in full, because pruning
    itself makes them.
    """
    times_ms = [entry.time_ms for timeline in timelines for entry in timeline.entries if entry.time_ms <= now_ms]
    times_ms.sort(reverse=True)
    counted_ms = now_ms
    for time_ms, age_ms in zip(times_ms, counted_ages(times_ms, now_ms, IDLE_BASE_EVERY_MS), strict=True):
        counted_ms = time_ms + int(age_ms)
        if age_ms > policy.detail * DAY_MS:
            break
    return counted_ms


def expendable(timelines: Iterable[Timeline], now_ms: int, policy: Policy) -> list[Entry]:
    """Return the segments that *policy* does not keep at *now_ms*, changes first.

    The last state of each timeline always remains, and with it the changes since its newest base.
    """
    found = [entry for timeline in timelines for entry in _expendable(timeline, now_ms, policy)]
    return sorted(found, key=lambda entry: (entry.kind, entry), reverse=True)


def _expendable(timeline: Timeline, now_ms: int, policy: Policy) -> Iterator[Entry]:
    if not policy.detail:
        return
    old = [base for base in timeline.bases if now_ms - base.time_ms > policy.detail * DAY_MS]
    if not old:
        return
    first = max(old, key=lambda base: (base.last_revision, base.time_ms))  # later moments are restored from it
    yield from (entry for entry in timeline.changes if entry.last_revision <= first.last_revision)
    yield from (entry for entry in timeline.auth if entry.last_revision < first.last_revision)
    kept = {first}
    for days, slot_ms in ((policy.hourly, HOUR_MS), (policy.daily, DAY_MS), (policy.weekly, WEEK_MS)):
        # The last base of a day is also the last one of its hour, so longer slots choose among those that remain.
        last = {(base.time_ms - _MONDAY_MS) // slot_ms: base for base in sorted(old, key=lambda base: base.time_ms)}
        kept.update(base for base in last.values() if not days or now_ms - base.time_ms <= days * DAY_MS)
    yield from (base for base in old if base not in kept)
