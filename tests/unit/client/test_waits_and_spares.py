"""The time limits of spare leases, and of updates that wait in a list."""

import pytest

from actcd.client.blocking.conflicts import PATIENCE_S, WaitingList
from actcd.client.blocking.spare_leases import SPARE_S_MAX, SpareLeases
from actcd.client.lease_clock import LeaseClock, Renewal


@pytest.mark.parametrize(("ttl_s", "now_s", "is_reused"), [(10, 4.9, True), (10, 5, False), (9, 0, False)])
def test_a_lease_is_reused_for_the_same_ttl_while_half_of_it_is_left(ttl_s, now_s, is_reused):
    spares, lease = SpareLeases(), Renewal(1, 10, LeaseClock(10, 0), None)
    spares.add(lease, 10, 0)
    assert [spares.take(ttl_s, now_s) for _ in range(2)] == [lease if is_reused else None, None]


def test_the_newest_lease_is_reused_so_that_surplus_ones_end():
    spares, leases = SpareLeases(), [Renewal(number, 60, LeaseClock(60, 0), None) for number in range(3)]
    for used_s, lease in enumerate(leases):
        spares.add(lease, 60, used_s)
    assert spares.take(60, 2) is leases[2]
    assert [spares.take_unused(SPARE_S_MAX + late_s) for late_s in (-0.1, 0, 1)] == [[], leases[:1], leases[1:2]]


def test_updates_wait_longer_for_a_function_that_has_been_slow():
    waiting = WaitingList()
    waiting.began_s, waiting.attempt_s_max = 100, 30
    assert waiting.overdue_s == 160 + PATIENCE_S
