"""Members of actcd and of real etcds come to the same state after the same random requests.

tests/nemesis/agreement.py describes the rounds, and runs longer ones from the command line.
"""

from pathlib import Path

import pytest

from tests.nemesis.__main__ import PROGRAMS
from tests.nemesis.agreement import run

pytestmark = pytest.mark.e2e


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.extended
def test_members_agree_with_etcd_3_5(tmp_path: Path, seed: int) -> None:
    """A short run beside the oldest etcd."""
    run(tmp_path, programs=[PROGRAMS[name]() for name in ("actcd", "actcd", "etcd")], seed=seed, rounds=6, say=print)


@pytest.mark.long
@pytest.mark.reference
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("programs", "seed"),
    [
        ("actcd,etcd-3.7,etcd-3.7", 1),
        ("actcd,etcd-3.6,etcd-3.7", 2),
        ("actcd,actcd,etcd-3.6", 3),
        ("actcd,actcd,etcd-3.7", 4),
    ],
)
def test_members_agree_with_newer_etcds(tmp_path: Path, programs: str, seed: int) -> None:
    """Leaders of both kinds, downgrades, and restores with a raised revision are among the rounds."""
    run(tmp_path, programs=[PROGRAMS[name]() for name in programs.split(",")], seed=seed, rounds=20, say=print)
