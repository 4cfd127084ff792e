"""BaseActor: writes a base when WriterActor asks for one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, final, override

from actcd.archive.format.catalog import BASE
from actcd.archive.writing.jobs.job import Job, upload_pause_s
from actcd.archive.writing.jobs.messages import BaseArchived, MakeBase

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.writing.jobs.job import World
    from actcd.archive.writing.snapshots import SegmentFile, SegmentMaker

_LARGE_RETRY_S_MAX: Final = 600.0


@final
class BaseActor(Job):
    """Keeps a base until it is uploaded, so that an outage of the archive costs the store no more snapshots."""

    name = BASE
    retry_s_max = 60.0

    def __init__(
        self, dispatcher: Dispatcher, world: World, tell: Callable[[object], None], maker: SegmentMaker
    ) -> None:
        super().__init__(dispatcher, world, tell)
        self._maker = maker
        self._order: MakeBase | None = None
        self._made: SegmentFile | None = None
        self._began_s = 0.0

    @override
    def take(self, message: MakeBase) -> None:
        self._order, self._began_s = message, self.world.now_s()
        self.wake()

    @override
    def archive_retry_s_max(self) -> float:
        size_bytes = self._made.entry.size_bytes if self._made else 0
        return min(max(upload_pause_s(size_bytes), self.retry_s_max), _LARGE_RETRY_S_MAX)

    @override
    def step(self) -> None:
        world, order = self.world, self._order
        if order is None:
            return
        if self._made is None or self._made.file.closed:
            self._made = self._maker.base(order.known, order.stamp, lambda: max(order.time_ms, world.clocks().wall_ms))
        made = self._made
        made.upload(world.objects)
        self._order = self._made = None
        self.tell(BaseArchived(made.entry, made.auth))
        world.logger.info(
            "archived the whole state",
            reason=order.reason,
            revision=made.entry.last_revision,
            size_bytes=made.entry.size_bytes,
            took_s=round(world.now_s() - self._began_s, 3),
        )

    @override
    def teardown(self) -> None:
        if self._made is not None:
            self._made.file.close()
