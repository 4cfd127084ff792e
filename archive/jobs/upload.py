"""Upload the changes in the recorder as segments, in order."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.archive.catalog import CHANGES, Entry
from actcd.archive.errors import ArchiveError
from actcd.archive.jobs.shared import RETRY_S, Shared
from actcd.archive.source import granted
from actcd.client.errors import EtcdError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.archive.layout import Lease

STOP_S: Final = 10.0
"""Time for the last changes when the recording is stopped."""
_PACE: Final = 0.7
"""Fraction of the interval after which the next segment begins. The rest is for its upload."""
_LEASES_S: Final = 5.0
"""Longest delay of a segment by requests for the TTLs of its leases. The remaining TTLs go into the next segment."""


def upload(shared: Shared) -> None:
    """Write segments until the session ends. During an outage they wait in memory, compressed."""
    recorder, ending = shared.recorder, shared.ending
    waiting: deque[tuple[Entry, bytes]] = deque()
    stop_s = float("inf")
    while True:
        with shared.changed:
            shared.changed.wait_for(lambda: ending.is_set() or waiting or recorder.has_changes)
        began_s = shared.now_s()
        if ending.is_set():
            stop_s = min(stop_s, began_s + STOP_S)
            if shared.fault or began_s > stop_s or not (waiting or recorder.has_changes):
                return
        # Only full segments are added during an outage, so that catching up takes few requests.
        if recorder.has_segment or (recorder.has_changes and not waiting):
            waiting.append(_pack(shared))
        try:
            _put(shared, waiting)
        except ArchiveError as error:
            shared.errors.note(CHANGES, error)
            with shared.changed:
                shared.changed.wait_for(lambda: shared.fault, RETRY_S)
        else:
            pause_s = max(began_s + shared.options.every_s * _PACE - shared.now_s(), 0.0)
            with shared.changed:
                shared.changed.wait_for(lambda: ending.is_set() or recorder.has_segment, pause_s)


def _pack(shared: Shared) -> tuple[Entry, bytes]:
    """Return the next segment and its content."""
    with shared.changed:
        cut = shared.recorder.cut()
        leases = list(shared.recorder.new_leases)
    for jump in cut.jumps:
        shared.logger.warning(
            "the clock was changed, so recorded times are inexact", by_s=jump.jump_ms / 1000, revision=jump.revision
        )
    data = cut.encode(_with_ttls(shared, leases))
    with shared.changed:
        shared.recorder.packed(len(data))
    return Entry(cut.first_revision, cut.last_revision, cut.time_ms, shared.timeline, CHANGES), data


def _with_ttls(shared: Shared, leases: list[int]) -> Iterator[Lease]:
    """Yield the *leases* that still exist, until a request fails or _LEASES_S have passed."""
    until_s = shared.now_s() + _LEASES_S
    for lease in leases:
        try:
            found = granted(shared.source, lease)
        except EtcdError:
            return
        with shared.changed:
            del shared.recorder.new_leases[lease]
        if found is not None:
            yield found
        if shared.now_s() > until_s:
            return


def _put(shared: Shared, waiting: deque[tuple[Entry, bytes]]) -> None:
    while waiting:
        entry, data = waiting[0]
        shared.objects.put(entry.path, data)
        waiting.popleft()
        with shared.changed:
            shared.recorder.archived()
            shared.changed.notify_all()
    shared.errors.clear(CHANGES)
