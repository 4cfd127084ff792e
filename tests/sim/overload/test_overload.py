"""The protection costs no innocent write, and an overload ends when its cause ends."""

from dataclasses import replace

import pytest

from actcd.core.apply.overload import Hold, Overload
from tests.sim.overload.mixes import Mix, Writer, with_trouble
from tests.sim.overload.run import Run, aftermath_of, harm_of, run, writes_of
from tests.support.samples import sampled

FAST = 0.002
PUTS = {"cost_s": 0.0005, "timeout_s": 5.0, "size_bytes": 4000, "lasts_s": 8.0}
INNOCENT_MIXES = {
    "short, costly transactions": Mix((Writer(0, 0.06, 60.0, workers=16, lasts_s=8.0), Writer(0, per_s=40, **PUTS))),
    "a follower with a slow disk": Mix(
        (Writer(0, per_s=40, **PUTS), Writer(2, per_s=160, **PUTS)), syncs_s=(FAST, FAST, 0.2)
    ),
    "an import at the leader": Mix(
        (Writer(0, 0.015, 60.0, 14_000, workers=64, lasts_s=8.0), Writer(2, per_s=80, **PUTS)), syncs_s=(FAST,) * 3
    ),
    "a burst that outlasts the server's timeout": Mix((Writer(0, 0.02, 60.0, workers=600, lasts_s=0.0),)),
    "a long backlog of clients without a deadline": Mix((Writer(0, 0.1, None, workers=120, lasts_s=40.0),)),
}


@pytest.mark.parametrize("name", sampled(list(INNOCENT_MIXES), "short, costly transactions"))
def test_a_load_that_succeeds_without_the_protection_succeeds_with_it(name):
    mix = INNOCENT_MIXES[name]
    assert harm_of(mix) == ("", len(mix.writers))


@pytest.mark.parametrize("seed", sampled(list(range(8)), 1))
def test_no_innocent_client_of_a_random_mix_is_harmed(seed):
    harm, mix, innocents_count = run(seed)
    assert not harm, mix
    assert innocents_count > 0


def test_a_flood_of_impatient_writes_does_not_hold_back_patient_ones():
    mix = Mix((Writer(0, 0.02, 0.2, per_s=60), Writer(0, per_s=40, **PUTS)))
    assert harm_of(mix) == ("", 1)


def test_holding_writes_that_would_succeed_is_detected(monkeypatch):
    """The planted bug takes every backlog for an overload."""
    monkeypatch.setattr(
        Overload, "hold_of", lambda self, timeout_s, _: Hold.HOPELESS if self.backlog_s > timeout_s / 20 else Hold.NONE
    )
    assert harm_of(INNOCENT_MIXES["short, costly transactions"])[0]


@pytest.mark.extended
def test_pacing_that_outlasts_its_cause_is_detected(monkeypatch):
    monkeypatch.setattr(Overload, "earn", lambda *_: None)
    assert any(aftermath_of(*with_trouble(seed), seed) for seed in range(30))


CAPACITY = 50
OVERLOADS = {
    "one member": ([0], {}, {}),
    "a connection for each write": ([0], {"connections": 10_000}, {}),
    "a slow disk": ([0], {}, {"syncs_s": (0.2,)}),
    "three members": ([0, 1, 2], {}, {"syncs_s": (FAST,) * 3}),
    "one follower of three members": ([2], {}, {"syncs_s": (FAST,) * 3}),
    "a faster follower": ([0, 1, 2], {}, {"syncs_s": (FAST,) * 3, "slowness": (1.0, 1.0, 0.7)}),
}


def overload(members, clients, cluster, *, is_protected=True):
    """Return the writes of 20 s at three times the capacity, and those of the next 8 s at 45 % of it."""
    writers = [
        Writer(member, 1 / CAPACITY, 1.0, per_s=share * CAPACITY / len(members), **phase, **clients)
        for share, phase in ((3.0, {"lasts_s": 20.0}), (0.45, {"begins_s": 20.0, "lasts_s": 8.0}))
        for member in members
    ]
    writes = [write for each in writes_of(Mix(tuple(writers), **cluster), is_protected=is_protected) for write in each]
    return [write for write in writes if write.began_s < 20.0], [write for write in writes if write.began_s >= 25.0]


@pytest.mark.parametrize("name", sampled(list(OVERLOADS), "one member"))
def test_writes_are_answered_in_an_overload_and_nothing_fails_after_it(name):
    during, after = overload(*OVERLOADS[name])
    assert sum(not write.error for write in during) >= 0.2 * 20 * CAPACITY, "twice the share without the protection"
    assert {write.error for write in after} == {""}


@pytest.mark.parametrize("timeout_s", sampled([15.0, 25.0], 15.0))
def test_an_overload_by_clients_with_long_deadlines_ends_within_several_timeouts(timeout_s, monkeypatch):
    monkeypatch.setattr("tests.sim.overload.run.ENDS_WITHIN_S", 20 * timeout_s)
    cost_s = 0.1  # a longer simulated write would hold up the ticks, whereas a real one pauses
    flood = Writer(0, cost_s, timeout_s, per_s=3 / cost_s, lasts_s=8 * timeout_s)
    _, after = writes_of(Mix((flood, replace(flood, per_s=0.45 / cost_s, begins_s=flood.lasts_s))))
    assert {write.error for write in after if write.began_s > flood.lasts_s + 5 * timeout_s} == {""}


@pytest.mark.extended
def test_without_the_protection_an_overload_outlasts_its_cause():
    during, after = overload(*OVERLOADS["one member"], is_protected=False)
    assert sum(not write.error for write in during) < 0.1 * 20 * CAPACITY
    assert all(write.error for write in after)


@pytest.mark.extended
def test_clients_that_leave_without_a_deadline_cause_a_bounded_backlog():
    """Without the protection, the last write would wait for 120 s."""
    flood = Writer(0, 0.1, 1.0, per_s=30, lasts_s=60.0, hides_timeout=True)
    _, writes = writes_of(Mix((flood, Writer(0, 0.0, 200.0, per_s=1, lasts_s=60.0))))
    assert max(write.took_s for write in writes) < 30.0


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(6))
def test_a_member_that_does_not_cause_the_backlog_recovers_with_it(seed):
    """A burst at the leader makes the follower's writes fail. The import that goes on leaves them enough time."""
    importer, burst = Writer(0, 0.025, 60.0, workers=24, lasts_s=12.0), Writer(0, 0.025, 60.0, workers=48, lasts_s=3.0)
    *_, writes = writes_of(Mix((importer, burst, Writer(2, 0.0002, 1.0, per_s=80, lasts_s=12.0)), (FAST,) * 3), seed)
    assert any(write.error for write in writes)
    assert {write.error for write in writes if write.began_s > 7.0} == {""}


def test_an_overload_ends_although_a_patient_client_of_the_same_member_keeps_a_backlog():
    importer = Writer(0, 0.025, 60.0, workers=16, lasts_s=18.0)
    burst = Writer(0, 0.02, 1.0, per_s=150, begins_s=1.0, lasts_s=2.0)
    *_, writes = writes_of(Mix((importer, burst, Writer(0, 0.0002, 1.0, per_s=20, lasts_s=17.0))))
    assert any(write.error for write in writes)
    assert {write.error for write in writes if write.began_s > 12.0} == {""}


def test_the_writes_of_a_killed_client_cost_no_other_write():
    killed = Writer(0, 0.02, 0.5, workers=200, begins_s=1.0, lasts_s=0.0, hides_timeout=True)
    assert harm_of(Mix((killed, Writer(0, per_s=40, **PUTS)))) == ("", 1)


def test_a_follower_that_applies_slowly_delays_no_write_although_the_quorum_needs_it(monkeypatch):
    writer = Writer(0, 0.002, 5.0, 10_000, per_s=20, lasts_s=20.0)
    cluster = Run(0, Mix((writer,), (FAST,) * 3), monkeypatch)
    cluster.members[1].end(power=False)
    cluster.members[2].host.hold_entries(18.0)
    [writes] = cluster.finish(cluster.start([writer]))
    # After the hold, the follower spends 0.7 s on its backlog, which slows its responses.
    assert all(not write.error and write.took_s < (0.2 if write.began_s < 17.8 else 0.7) for write in writes)
