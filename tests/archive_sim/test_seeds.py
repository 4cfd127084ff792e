"""A few seeds for each run of the tests. `make test-archive` runs many."""

import pytest

from tests.archive_sim.simulation import Simulation


@pytest.mark.parametrize("seed", [1, 8, 11])
def test_restores_are_right_and_alerts_are_true(seed):
    Simulation(seed).run()
