"""A seed for each illness, and the planted bugs."""

from __future__ import annotations

import pytest

from tests.sim.schedule import Trace
from tests.sim.service.illnesses import ILLNESSES
from tests.sim.service.plants import PLANTS
from tests.sim.service.run import run
from tests.support.samples import sampled

pytestmark = pytest.mark.long

SAMPLE = (
    "leader-killed",
    "leader-paused",
    "disks-busy",
    "shared-storage-stalls",
    "leader-disk-hangs",
    "leader-dies-while-disks-are-slow",
    "leader-dies-beside-a-slow-voter-with-the-highest-id",
    "leases-are-reused-ahead-of-the-leader",
    "members-change-ahead-of-the-leader",
    "clients-return-with-ended-leases",
)


@pytest.mark.parametrize("illness", sampled(list(ILLNESSES), *SAMPLE))
def test_clients_of_a_healthy_majority_are_served(illness):
    trace = Trace(60)
    failure, served_count = run(list(ILLNESSES).index(illness), trace)
    assert not failure, "\n".join([*trace.lines, failure])
    assert served_count > 50


@pytest.mark.parametrize("plant", sampled(list(PLANTS), "gather-until-idle", "repeat-without-term"))
def test_a_planted_bug_is_detected(plant):
    assert any(PLANTS[plant].symptom in run(seed, Trace(0), plant)[0] for seed in range(20))
