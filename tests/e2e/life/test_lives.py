"""Lives that follow from seeds, for `make test-lives`."""

import pytest

from tests.e2e.differential import seeds
from tests.e2e.life.life import Life

pytestmark = [pytest.mark.e2e, pytest.mark.lives, pytest.mark.timeout(1200)]


@pytest.mark.parametrize("seed", seeds(range(20)), ids="seed{:02}".format)
def test_a_life_of_five_events(seed, tmp_path):
    with Life(tmp_path, seed, is_full=seed % 2 == 1) as life:
        life.run(life.choose(5))
