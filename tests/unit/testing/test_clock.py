"""The clock of nodes in the test process."""

from types import SimpleNamespace

import pytest

from actcd.testing import clock


def test_a_slow_machine_adds_nothing_to_skipped_time(monkeypatch):
    machine = SimpleNamespace(now_s=50.0, monotonic=lambda: machine.now_s, time=lambda: 1000 + machine.now_s)
    monkeypatch.setattr(clock, "time", machine)
    seen = []

    def skip(round_s):
        def turn(_loops):
            machine.now_s += round_s
            seen.append((shared.monotonic_s(), shared.wall_s()))

        monkeypatch.setattr(clock, "_turn", turn)
        before_s = shared.monotonic_s()
        shared.advance(10, keep_leases=False)
        return shared.monotonic_s() - before_s

    shared = clock.SharedClock([])
    assert skip(3600) == pytest.approx(skip(0))
    assert seen == sorted(seen)
    assert {wall_s - monotonic_s for monotonic_s, wall_s in seen} == {1000}
    machine.now_s += 7
    assert shared.monotonic_s() == seen[-1][0] + 7
