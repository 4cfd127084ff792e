"""A few seeds for each run of the tests. `make test-archive` runs many."""

import pytest

from tests.archive_sim.simulation import Simulation


@pytest.mark.parametrize("seed", [22, 87, 111])
def test_restores_are_right_and_alerts_are_true(seed):
    Simulation(seed).run()
