"""One short life. `make test-lives` runs longer ones."""

import pytest

from tests.e2e.life.life import Life

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.mark.timeout(480)
def test_a_recovered_cluster_is_restored_from_its_archive(tmp_path):
    with Life(tmp_path, seed=0) as life:
        life.run([life.lose_the_majority, life.restore_a_moment])
