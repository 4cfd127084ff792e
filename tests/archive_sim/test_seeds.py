"""A few seeds for each run of the tests. `make test-archive` runs many."""

import pytest

from actcd.archive.timelines.origin import origin_path, read_origin
from tests.archive_sim.bucket import Access
from tests.archive_sim.simulation import Simulation
from tests.samples import sampled


@pytest.mark.parametrize("seed", sampled([22, 87, 111], 22))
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
            assert read_origin(objects, 1).is_guessed
        else:
            objects.delete([path for path, _ in objects.list("0001/base")])
        simulation.scheduler.run(40)
        assert read_origin(objects, 1) == origin
