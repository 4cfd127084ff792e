"""The room that a listener has within the quota and on the disk, and the warnings before the quota is reached."""

import pytest

from actcd.core.alarms.quota import NO_QUOTA, GrowthBudget, Quota, Room
from actcd.core.alarms.quota_warning import QuotaWarning
from actcd.core.apply.cost import surely_fits_bytes


@pytest.mark.parametrize(("quota", "part"), [(Quota(1000), 0.25), (NO_QUOTA, 0)])
def test_the_used_part_is_zero_without_a_quota(quota, part):
    assert quota.used_part(250) == part


def test_a_new_budget_has_the_whole_quota():
    budget = GrowthBudget(Quota(100_000))
    assert [budget.room_for(cost, 0) for cost in (99_999, 100_000)] == [Room.ENOUGH, Room.OVER_QUOTA]
    assert budget.fits_bytes == surely_fits_bytes(100_000)


@pytest.mark.parametrize(
    ("is_shrinking", "room_bytes", "beyond"), [(False, 70_000, Room.OVER_QUOTA), (True, 65_000, Room.AFTER_REMOVAL)]
)
def test_unapplied_writes_count_only_during_a_removal(is_shrinking, room_bytes, beyond):
    """At other times, the second check counts them."""
    budget = GrowthBudget(Quota(100_000))
    budget.set_data_bytes(30_000, is_shrinking)
    assert [budget.room_for(cost, 5000) for cost in (room_bytes - 1, room_bytes)] == [Room.ENOUGH, beyond]
    assert budget.fits_bytes == surely_fits_bytes(70_000)


def test_a_request_of_any_size_fits_until_the_budget_of_the_disk_is_spent():
    budget = GrowthBudget(NO_QUOTA)
    budget.set_disk_bytes(1000, is_full=False)
    budget.spend(999)
    assert (budget.room_for(5000, 0), budget.fits_bytes > 5000) == (Room.ENOUGH, True)
    budget.spend(1)
    assert (budget.room_for(1, 0), budget.fits_bytes < 0) == (Room.AFTER_MEASUREMENT, True)


def test_only_a_request_without_cost_fits_on_a_full_disk():
    budget = GrowthBudget(NO_QUOTA)
    budget.set_disk_bytes(0, is_full=True)
    assert [budget.room_for(cost, 0) for cost in (0, 1)] == [Room.ENOUGH, Room.DISK_FULL]


@pytest.mark.parametrize(
    ("quota", "pending_bytes", "is_nearly_full"),
    [(Quota(1000), 99, False), (Quota(1000), 100, True), (NO_QUOTA, 100, False)],
)
def test_a_store_is_nearly_full_from_four_fifths_of_its_quota(quota, pending_bytes, is_nearly_full):
    budget = GrowthBudget(quota)
    budget.set_data_bytes(700, False)
    assert budget.is_nearly_full(pending_bytes) == is_nearly_full


@pytest.mark.parametrize(
    ("quota_bytes", "sizes_bytes", "percents"),
    [
        pytest.param(1000, [499, 500, 749, 750, 899, 900, 1000], [0, 50, 0, 75, 0, 90, 0], id="growth"),
        pytest.param(1000, [500, 410, 500, 400, 500], [50, 0, 0, 0, 50], id="a fall of nine and of ten percent"),
        pytest.param(1000, [950, 700, 750, 900], [95, 0, 0, 90], id="a fall below only the last mark"),
        pytest.param(None, [0, 1 << 50], [0, 0], id="no quota"),
    ],
)
def test_a_mark_warns_again_only_after_the_size_was_far_below_it(quota_bytes, sizes_bytes, percents):
    warning = QuotaWarning(quota_bytes, compacts=True)
    assert [warning.due_percent(size_bytes) for size_bytes in sizes_bytes] == percents


@pytest.mark.parametrize("compacts", [False, True])
def test_the_advice_says_whether_automatic_compaction_is_off(compacts):
    assert ("is off" in QuotaWarning(1000, compacts=compacts).advice) != compacts
