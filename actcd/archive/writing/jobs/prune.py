"""PruneActor: removes old segments of all timelines each hour, as `actcd archive prune` does."""

from __future__ import annotations

from typing import Final, final, override

from actcd.archive.errors import Denied
from actcd.archive.format.catalog import Catalog
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.timelines.pruning import plan_pruning, prune
from actcd.archive.writing.jobs import maintain
from actcd.archive.writing.jobs.job import Job

_ROUNDS: Final = 60
"""The interval of pruning, in rounds of upkeep."""


@final
class PruneActor(Job):
    """Runs only if the options have a policy. Credentials that may not delete make it fail."""

    name = "prune"

    @override
    def setup(self) -> None:
        self.wake(maintain.ROUND_S)

    @override
    def retry_pause_s(self, error: Exception) -> float:
        return (_ROUNDS if isinstance(error, Denied) else 5) * maintain.ROUND_S

    @override
    def delays_backup(self, error: Exception) -> bool:
        return False

    @override
    def step(self) -> float:
        world = self.world
        assert world.options.prune is not None
        lines = lines_of(world.objects, Catalog.of(world.objects.list()))
        plan = plan_pruning(world.objects, lines, world.clocks().wall_ms, world.options.prune)
        for fault in plan.faults:
            world.logger.warning("a segment is damaged", error=fault)
        for error in plan.cold:
            world.logger.warning("an object is in cold storage", error=error)
        if plan.entries:
            prune(world.objects, plan)
            size_bytes = sum(each.size_bytes for each in plan.entries)
            world.logger.info("pruned the archive", count=len(plan.entries), size_bytes=size_bytes)
        return _ROUNDS * maintain.ROUND_S
