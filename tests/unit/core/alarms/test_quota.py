"""The room that a listener has within the quota and on the disk, and the warnings before the quota is reached."""

import pytest

from actcd.core.alarms.disk_space import PLENTY_BYTES
from actcd.core.alarms.quota import NO_QUOTA, GrowthBudget, Quota
from actcd.core.alarms.quota_warning import QuotaWarning
from actcd.core.apply.cost import surely_fits_bytes


@pytest.mark.parametrize(("quota", "part"), [(Quota(1000), 0.25), (NO_QUOTA, 0)])
def test_the_used_part_is_zero_without_a_quota(quota, part):
    assert quota.used_part(250) == part


def test_a_new_budget_has_the_whole_quota():
    budget = GrowthBudget(Quota(100_000))
    assert [budget.within_quota(cost) for cost in (99_999, 100_000)] == [True, False]
    assert budget.fits_bytes == surely_fits_bytes(100_000)


@pytest.mark.parametrize(
    ("quota", "disk_bytes", "spent", "room_bytes"),
    [
        pytest.param(Quota(100_000), 80_000, [], 70_000, id="the quota"),
        pytest.param(Quota(100_000), 60_000, [], 60_000, id="the disk"),
        pytest.param(Quota(100_000), 80_000, [10_000, 20_000], 50_000, id="the disk after two entries"),
        pytest.param(NO_QUOTA, PLENTY_BYTES, [1000], PLENTY_BYTES - 1000, id="the disk, without a quota"),
    ],
)
@pytest.mark.parametrize("step", [1, -1], ids=["data first", "disk first"])
def test_a_request_needs_less_than_the_smaller_room(quota, disk_bytes, spent, room_bytes, step):
    budget = GrowthBudget(quota)
    for update in (lambda: budget.set_data_bytes(30_000, False), lambda: budget.set_disk_bytes(disk_bytes))[::step]:
        update()
    for size_bytes in spent:
        budget.spend(size_bytes)
    fits = [budget.within_quota(cost) and budget.within_disk(cost) for cost in (room_bytes - 1, room_bytes)]
    assert (fits, budget.fits_bytes) == ([True, False], surely_fits_bytes(room_bytes))


def test_only_a_request_without_cost_fits_on_a_full_disk():
    budget = GrowthBudget(NO_QUOTA)
    budget.set_disk_bytes(0)
    assert [budget.within_disk(cost) for cost in (0, 1)] == [True, False]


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
