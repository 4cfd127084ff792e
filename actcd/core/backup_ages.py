"""The ages of backups for their retention. A wrong date or a long outage must not expire all of them at once."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

_GAP_INTERVALS_MAX: Final = 2


def counted_ages(times: Iterable[float], now: float, interval: float) -> Iterator[float]:
    """Yield the ages of the backups that were taken at *times*, newest first. All values have the same unit.

    An age is the sum of the gaps up to *now*, each of which counts as at most twice the usual *interval*.
    """
    age = 0.0
    later = now
    for time in times:
        age += min(max(later - time, 0), _GAP_INTERVALS_MAX * interval)
        later = time
        yield age
