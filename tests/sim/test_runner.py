"""The runner of seeds (tests/sim/seeds.py), with a simulation that takes no time."""

import pytest

from tests.sim import seeds


@pytest.fixture
def ran(monkeypatch):
    """The seeds that have run. Seed 3 breaks a guarantee, and seed 4 raises."""
    ran = []

    def simulate(seed, _lines_max, _plant):
        ran.append(seed)
        if seed == 4:
            raise AssertionError
        return seeds.Outcome("lost a write" if seed == 3 else "", "figures", [f"event of {seed}"])

    monkeypatch.setitem(seeds.SIMULATIONS, "seats", simulate)
    return ran


def test_failures_are_reported_and_the_other_seeds_run(ran, capsys):
    assert seeds.main(["seats", "--from", "0", "--seeds", "6"]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert ran == [0, 1, 2, 3, 4, 5]
    assert [line for line in lines if line.startswith(("event", "replay"))] == [
        "event of 3",
        "replay: python -m tests.sim.seeds seats --seed 3",
        "replay: python -m tests.sim.seeds seats --seed 4",
    ]
    assert lines[-1] == "seats: seeds 0 to 5, 4 passed, 2 failed: 3 4"


def test_each_run_begins_with_a_fresh_seed_and_ends_with_its_time(ran, capsys):
    for _ in range(2):
        assert seeds.main(["seats", "--minutes", "1e-12"]) == 0
        assert capsys.readouterr().out.startswith(f"seats: the first seed is {ran[-1]}\n")
    assert len(set(ran)) == 2


@pytest.mark.parametrize("words", ["--seeds 0", "--jobs 0", "--minutes -1", "--plant unknown", "--seed 1 --from 2"])
def test_invalid_arguments_fail(ran, words):
    with pytest.raises(SystemExit, match="2"):
        seeds.main(["seats", *words.split()])
    assert not ran


@pytest.mark.extended
def test_several_processes_run_each_seed_once():
    assert sorted(seeds.in_processes(abs, iter(range(9)), 2)) == list(range(9))
