"""A few seeds for each run of the tests. `make test-archive` runs many."""

import pytest

from tests.archive_sim.simulation import Simulation
from tests.samples import sampled


@pytest.mark.parametrize("seed", sampled([22, 87, 111], 22))
def test_restores_are_right_and_alerts_are_true(seed):
    Simulation(seed).run()
