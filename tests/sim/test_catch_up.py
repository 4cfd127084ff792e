"""A member that is faster than the load catches up with one snapshot."""

import pytest

from actcd.core.raft.retention import Retention
from tests.sim.catch_up import Story, run
from tests.support.samples import sampled

SLOW = Story(joins=True, tail_entries=5000, transfer_s=10, install_s=5, speed=3, breaks_after_s=1)


@pytest.mark.parametrize("seed", sampled(list(range(8)), 5))
def test_one_snapshot_suffices_while_a_client_writes(seed):
    assert run(seed) == ""


@pytest.mark.extended
@pytest.mark.parametrize(("keeps", "symptom"), [(False, "has got 2 snapshots"), (True, "for a member that hangs")])
def test_a_leader_that_keeps_too_little_or_too_much_is_detected(monkeypatch, keeps, symptom):
    monkeypatch.setattr(Retention, "_advances", lambda *_: keeps)
    assert symptom in run(0, SLOW)


@pytest.mark.extended
def test_one_snapshot_suffices_for_a_member_that_loses_ground_during_bursts():
    assert run(0, SLOW._replace(speed=1.5, burst_s=10)) == ""
