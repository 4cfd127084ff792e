"""Go's raft as the oracle of ours: together they must keep raft's guarantees."""

import subprocess
from pathlib import Path

import pytest

from tests.e2e.differential import seeds
from tests.mixed_raft.schedule import Schedule

pytestmark = pytest.mark.reference


@pytest.fixture(scope="session")
def program(tmp_path_factory):
    path = tmp_path_factory.mktemp("go") / "nodes"
    subprocess.run(["go", "build", "-o", path], cwd=Path(__file__).parent, check=True)
    return path


@pytest.mark.parametrize("seed", seeds(range(200)))
def test_a_mixed_cluster_is_safe_and_recovers(program, seed):
    with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as go:
        Schedule(seed, go).run()
