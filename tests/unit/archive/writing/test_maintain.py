"""A writer that merges segments and deletes their parts loses no revision to damage."""

from random import Random

import pytest
import structlog
from structlog.testing import LogCapture

from actcd.archive.format import segment
from actcd.archive.format.catalog import Catalog
from actcd.archive.format.layout import Position
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.writing.jobs import maintain
from actcd.archive.writing.jobs.job import World
from actcd.archive.writing.jobs.messages import Acquired, Check
from actcd.archive.writing.options import Options
from actcd.archive.writing.recognition import read_tip
from tests.sim.archive.bucket import Access, SimulatedBucket
from tests.sim.archive.scheduler import Process, Scheduler
from tests.sim.archive.store import CLUSTER_ID, Endpoint, SimulatedSource, Store
from tests.support.archives import Source, time_of

PARTS = [(revision, revision) for revision in range(2, 7)]
MERGED = (2, 6)
ROWS, ALL = 20, 10_000
"""Number of damaged bytes at the start of a segment."""


class Upkeep:
    """An UpkeepActor for a base and PARTS. Segments are named by their first and last revision."""

    def __init__(self, *, has_last_base=False):
        scheduler = Scheduler(Random(0))
        self.objects, self.log, self.reports = Access(SimulatedBucket(scheduler)), LogCapture(), []
        source, store = Source(self.objects, cluster_id=CLUSTER_ID), Store("store", 0)
        source.save()
        for _ in PARTS:
            source.save(source.write((b"a", b"1")))
        if has_last_base:
            source.save()
        store.revision = store.compacted = source.revision  # so that no digests are compared
        api = SimulatedSource(scheduler, Endpoint(store), has_user=True)
        process, logger = Process(scheduler, lambda _: None), structlog.stdlib.BoundLogger(None, [self.log], {})
        world = World(api, self.objects, Options("writer"), None, logger, scheduler.clocks, process)
        tip = read_tip(self.objects, *lines_of(self.objects, Catalog.of(self.objects.list())))
        start = Acquired(tip, CLUSTER_ID, Position(), None, 0)
        self.actor = maintain.UpkeepActor(process, world, self.reports.append, start)

    def paths(self):
        return {each[:2]: each.path for each in Catalog.of(self.objects.list()).newest.changes}

    def run(self, round_count, time_ms):
        for _ in range(round_count):
            self.actor.take(Check(0, time_ms, None, 0))
            self.actor.step()

    def damage(self, revisions, size_bytes):
        path = self.paths()[revisions]
        data = self.objects.get(path)
        self.objects.put(path, data[size_bytes:].rjust(len(data)))
        return path


def test_parts_are_merged_around_a_damaged_one_that_the_last_state_does_not_need():
    upkeep = Upkeep(has_last_base=True)
    upkeep.damage((4, 4), ROWS)
    upkeep.run(3, time_of(60))
    assert upkeep.paths().keys() == {(2, 3), (4, 4), (5, 6)}


@pytest.mark.parametrize(
    ("round_count", "damaged", "size_bytes", "remaining"),
    [
        pytest.param(0, (4, 4), ROWS, {*PARTS, (2, 3), (5, 6)}, id="a part before the merge"),
        pytest.param(2, (4, 4), ALL, {MERGED, (4, 4)}, id="a part before its deletion"),
        pytest.param(2, MERGED, ROWS, {MERGED}, id="the merged one before the deletion of its parts"),
    ],
)
def test_damage_after_a_segment_was_read_back_is_logged_and_spreads_to_no_other(
    monkeypatch, round_count, damaged, size_bytes, remaining
):
    monkeypatch.setattr(maintain, "REREAD_BYTES", 0)
    monkeypatch.setattr(segment, "_TAIL_SIZE_BYTES", 64)  # like large segments, these do not stay in memory
    upkeep = Upkeep()
    upkeep.run(1, time_of(6))
    upkeep.run(round_count, time_of(60))
    path = upkeep.damage(damaged, size_bytes)
    upkeep.run(5, time_of(60))
    assert any(each.fault for each in upkeep.reports) == (MERGED not in remaining)
    assert upkeep.paths().keys() == remaining
    assert [path in each["error"] for each in upkeep.log.entries] == [True]
