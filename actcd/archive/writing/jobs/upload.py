"""UploadActor: compresses segments of changes, and writes them in order."""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final, final, override

from actcd.archive.format.catalog import CHANGES, Entry
from actcd.archive.writing.jobs.job import Job, upload_pause_s
from actcd.archive.writing.jobs.messages import Packed, Ready, Upload, Uploaded
from actcd.archive.writing.source import granted
from actcd.client.errors import EtcdError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.format.layout import Lease
    from actcd.archive.writing.jobs.job import World

_PACE: Final = 0.7
"""Fraction of the interval after which the next segment begins. The rest is for its upload."""
_LARGE_RETRY_S_MAX: Final = 30.0
_LEASES_S: Final = 5.0
"""Longest delay of a segment by requests for the TTLs of its leases. The remaining TTLs go into the next segment,
and the next check of the timeline orders a base, in case there is none."""
_LEASES_AT_ONCE: Final = 500
"""Requests for TTLs in flight: half of the calls that an extension may have."""


@final
class UploadActor(Job):
    """During an outage of the archive, segments wait here in compressed form."""

    name = CHANGES

    def __init__(self, dispatcher: Dispatcher, world: World, tell: Callable[[object], None], timeline: int) -> None:
        super().__init__(dispatcher, world, tell)
        self._timeline = timeline
        self._unpacked: deque[Upload] = deque()
        self._packed: deque[tuple[Entry, bytes]] = deque()
        self._leases: deque[int] = deque()
        self._due_s = 0.0

    @override
    def take(self, message: Upload) -> None:
        self._unpacked.append(message)
        self._due_s = self.world.now_s() + self.world.options.every_s * _PACE
        self.wake()

    @override
    def archive_retry_s_max(self) -> float:
        _, data = self._packed[0]
        return min(upload_pause_s(len(data)), _LARGE_RETRY_S_MAX)

    @override
    def step(self) -> float | None:
        if not (self._unpacked or self._packed):
            self.tell(Ready())
            return None
        while self._unpacked:
            self._pack(self._unpacked.popleft())
        entry, data = self._packed[0]
        self.world.objects.put_segment(entry.path, data)
        self._packed.popleft()
        self.tell(Uploaded(entry.last_revision))
        return 0.0 if self._packed else max(self._due_s - self.world.now_s(), 0.0)

    def _pack(self, upload: Upload) -> None:
        cut = upload.cut
        self._leases += upload.leases
        leases = list(self._with_ttls())
        if self._leases:
            cut = cut._replace(stamp=cut.stamp._replace(lacks_ttls_until=cut.last_revision))
        data = cut.encode(leases, self.world.recipients)
        self._packed.append((Entry(cut.first_revision, cut.last_revision, cut.time_ms, self._timeline, CHANGES), data))
        self.tell(Packed(cut.last_revision, len(data), lacks_ttls=bool(self._leases)))

    def _with_ttls(self) -> Iterator[Lease]:
        """Yield the waiting leases that still exist, until a request fails or _LEASES_S have passed."""
        until_s = self.world.now_s() + _LEASES_S
        with suppress(EtcdError):
            while self._leases and self.world.now_s() <= until_s:
                for found in granted(self.world.source, list(islice(self._leases, _LEASES_AT_ONCE))):
                    self._leases.popleft()
                    if found is not None:
                        yield found
