"""Some seeds that run on every change, and planted bugs that the checks must detect."""

from __future__ import annotations

import os
import subprocess
import sys
import warnings
from collections import Counter
from pathlib import Path

import pytest

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.apply.store_writer import StoreWriter
from actcd.actors.serve.long_reads import _Read
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.write_buffer import WriteBuffer
from tests.sim.cluster import run
from tests.sim.mutants import PLANTS
from tests.sim.settings import from_seed
from tests.support.samples import sampled

ROOT = Path(__file__).resolve().parents[2]
SEEDS = (1, 4, 5, 6, 13)
"""Clusters of one, three and five members, some with membership changes.  They were chosen for different faults and
short run times."""
PLANTED_SEEDS_MAX = 50
"""A planted bug must be detected within this many seeds.  Some are rare: a stale read needs a leader that does not know
yet that another one was elected."""
CAUGHT_BY = {
    "acknowledge-before-sync": 1,
    "cache-is-durable": 9,
    "checkpoint-before-commit": 8,
    "entries-behind-snapshot": 4,
    "hang-at-second-snapshot": 8,
    "header-of-the-newest": 3,
    "index-named-early": 13,
    "keep-received-snapshots": 6,
    "leave-members-unsynced": 6,
    "overtake-checkpoints": 2,
    "read-without-quorum": 4,
    "renew-revoked-leases": 4,
    "revive-deleted-keys": 2,
}
"""The seed that is tried first, for bugs that not every seed detects.  Changes of the code change the effect of a seed;
the test then warns with the new one."""
REPLAYED_SEED = 20122
"""A seed with authentication, whose salts and tokens are further sources of randomness."""


@pytest.mark.long
@pytest.mark.parametrize("seed", sampled(SEEDS, *SEEDS[:3]))
def test_the_guarantees_hold(seed: int) -> None:
    """Under all faults, the guarantees of raft, the store and the API hold, and the cluster recovers."""
    result = run(seed)
    assert not result.failure, "\n".join([*result.trace.lines, result.failure])
    assert result.answers > 100, "a run without traffic shows nothing"
    assert result.revision > 10, "a run without writes shows nothing"


@pytest.mark.long
def test_most_seeds_reach_long_work(monkeypatch: pytest.MonkeyPatch) -> None:
    """Reads and entries pause, deletions are large, and saved indexes are loaded, although clients use few keys."""
    assert sum(from_seed(seed).rows_per_step > 0 for seed in range(100)) > 70
    reached = Counter()
    pauses = (_Read, "pause"), (ApplyActor, "_pause_within_entry")
    for owner, name in (*pauses, (WriteBuffer, "put_tombstones"), (MemoryBackend, "load_index")):

        def counted(*args, name=name, method=getattr(owner, name), **kwargs):  # noqa: B008
            reached[name] += 1
            return method(*args, **kwargs)

        monkeypatch.setattr(owner, name, counted)
    assert not run(next(seed for seed in SEEDS if from_seed(seed).rows_per_step == 1)).failure
    assert len(reached) == 4, reached


@pytest.mark.long
@pytest.mark.filterwarnings("default:CAUGHT_BY")
@pytest.mark.parametrize(
    "plant",
    sampled(sorted(PLANTS.keys() - {"refuse-nothing"}), "acknowledge-before-sync", "keep-view", "old-snapshot-first"),
)
def test_detects_a_planted_bug(plant: str) -> None:
    """The simulation is useful only if it detects known bugs."""
    first = CAUGHT_BY.get(plant, 1)
    for seed in dict.fromkeys((first, *range(1, PLANTED_SEEDS_MAX + 1))):
        if run(seed, plant=plant).failure:
            if seed != first:
                warnings.warn(f'CAUGHT_BY is outdated, which costs time; set "{plant}": {seed}', stacklevel=1)
            return
    raise AssertionError(f"{plant} was not caught within {PLANTED_SEEDS_MAX} seeds")


@pytest.mark.long
@pytest.mark.extended
def test_a_store_that_finds_its_disk_full_waits_for_space(monkeypatch) -> None:
    """The disk hides that it fills up, so no request is rejected in advance."""
    reported, report = [], StoreWriter.report_space
    monkeypatch.setattr(
        StoreWriter, "report_space", lambda self, *, lacks: (reported.append(lacks), report(self, lacks=lacks))
    )
    result = run(2, plant="refuse-nothing")
    assert not result.failure, "\n".join([*result.trace.lines, result.failure])
    assert any(reported)


@pytest.mark.long
def test_replays_a_seed_exactly() -> None:
    """The same seed causes the same trace, whatever the seed of Python's hashes is, so failures can be reproduced."""
    traces = set()
    for hash_seed in ("1", "2"):
        ended = subprocess.run(
            [sys.executable, "-m", "tests.sim.seeds", "cluster", "--seed", str(REPLAYED_SEED)],
            cwd=ROOT,
            env={**os.environ, "PYTHONHASHSEED": hash_seed},
            capture_output=True,
            text=True,
            check=True,
        )
        traces.add(ended.stdout.rsplit("trace ", 1)[1])
    assert len(traces) == 1, traces


def test_a_failure_is_printed_with_its_replay_command() -> None:
    """The output of a failing seed contains the last events, the broken guarantee, and the command that replays it."""
    ended = subprocess.run(
        [sys.executable, "-m", "tests.sim.seeds", "cluster", "--seed", "1", "--plant", "acknowledge-before-sync"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 1
    [broken] = [line.partition("!")[2].strip() for line in ended.stdout.splitlines() if " !    " in line]
    assert f"seed 1: {broken} (" in ended.stdout
    assert "replay: python -m tests.sim.seeds cluster --seed 1 --plant acknowledge-before-sync" in ended.stdout
