"""The state of a cluster's archives, from the metrics of its members."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.metrics import Distribution

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from actcd.core.metrics import Sample

LAG_S_MAX: Final = 60
"""As in the alert ActcdArchiveBehind."""
_PREFIX: Final = "actcd_archive_"


class ArchiveState(NamedTuple):
    """An archive as one member sees it."""

    url: str
    lag_s: int
    is_writer: bool
    is_failing: bool
    needs_choice: bool


class Backup(NamedTuple):
    """An archive as all members see it."""

    url: str
    writer: str
    lag_s: int
    fault: str
    """Empty if a restore would give the current state."""


def archive_states(samples: Iterable[Sample]) -> tuple[ArchiveState, ...]:
    by_url: dict[str, dict[str, float]] = {}
    for each in samples:
        if each.family.startswith(_PREFIX) and each.labels and not isinstance(each.value, Distribution):
            by_url.setdefault(each.labels[0], {})[each.family.removeprefix(_PREFIX)] = each.value
    return tuple(
        ArchiveState(
            url,
            round(max(0, min(values.get("lag_seconds", 0), 1 << 32))),
            *(bool(values.get(name)) for name in ("writer", "failing_jobs", "needs_choice")),
        )
        for url, values in by_url.items()
    )


def backups(by_seat: Mapping[str, Iterable[ArchiveState]], *, is_whole: bool) -> tuple[Backup, ...]:
    """Return one for each archive. Unless the states are those of the *whole* cluster, another member may write."""
    by_url: dict[str, dict[str, ArchiveState]] = {}
    for name, states in sorted(by_seat.items()):
        for state in states:
            by_url.setdefault(state.url, {})[name] = state
    return tuple(_backup(url, states, is_whole=is_whole) for url, states in by_url.items())


def _backup(url: str, states: Mapping[str, ArchiveState], *, is_whole: bool) -> Backup:
    writer = next((name for name, state in states.items() if state.is_writer), "")
    lag_s, fault = max(state.lag_s for state in states.values()), ""
    if failing := [name for name, state in states.items() if state.is_failing]:
        fault = f"has errors on {', '.join(failing)}; the log there names the cause"
    elif lag_s > LAG_S_MAX:
        fault = f"lacks the changes of the last {lag_s} s"
    elif not writer and is_whole:
        fault = "has no writer"
    elif any(state.needs_choice for state in states.values()):
        fault = "restores this cluster only with --timeline. If its data is the wanted one, run `actcd archive adopt`"
    return Backup(url, writer, lag_s, fault)
