"""A few seeds for each run of the tests. `make sim-archive` runs many."""

import pytest

from actcd.archive.format.catalog import Catalog
from actcd.archive.timelines.origin import origin_path, read_origin
from tests.sim.archive.bucket import Access
from tests.sim.archive.simulation import Simulation
from tests.support.samples import sampled

WRITE_ONCE = (705767589, 800000035, 800000613, 800000667, 800001670, 800001752, 800002425, 800002638, 800003966)
"""Seeds in which two stores write to a bucket that forbids overwriting."""
TWINS = (800002162, 810000018, 810000041, 810000351, 810000488)
"""Seeds with two stores that are equal for a while."""
LATE_USERS = 1799096147
"""A displaced writer uploads users to the timeline that a copy continues."""
IDLE = (918328325, 950009326, 950012902)
"""Seeds in which production is idle, and the bucket forbids overwriting."""


@pytest.mark.parametrize("seed", sampled([22, 87, 111, 2126, *TWINS, *WRITE_ONCE, LATE_USERS, *IDLE], 22))
def test_restores_are_right_and_alerts_are_true(seed):
    Simulation(seed).run()


@pytest.mark.parametrize("is_pruned", [False, True])
def test_the_writer_stores_an_expired_origin_again_in_its_next_round(is_pruned):
    """Only the origin has the timeline's cluster id, and shows that an earlier timeline is of another store."""
    with Simulation(1).started() as simulation:
        objects = Access(simulation.bucket)
        origin = read_origin(objects, 1)
        del simulation.bucket.objects[origin_path(1)]
        if is_pruned:
            simulation.prune()
            assert read_origin(objects, 1) is None
        else:
            objects.delete([path for path, _ in objects.list("0001/base")])
        simulation.scheduler.run(40)
        assert read_origin(objects, 1) == origin


def test_two_writers_that_found_a_timeline_empty_write_segments_that_cannot_be_joined():
    """A restored store and a drill can begin at once. Their first changes have no digests of earlier revisions."""
    chains = set()
    for delay_s in (0, 1):
        simulation = Simulation(1)
        simulation.scheduler.run(delay_s)
        with simulation.started():
            objects = Access(simulation.bucket)
            first = Catalog.of(objects.list()).newest.changes[0]
            chains.add(objects.segment(first.path, first.size_bytes).stamp.chain)
    assert len(chains) == 2
