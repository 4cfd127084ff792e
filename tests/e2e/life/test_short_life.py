"""One short life. `make test-lives` runs longer ones."""

import pytest

from tests.e2e.life.life import Life

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.mark.timeout(480)
@pytest.mark.extended
def test_a_cluster_returns_to_a_moment_and_continues_its_archive(tmp_path):
    with Life(tmp_path, seed=0) as life:
        life.run([life.restore_a_moment])
