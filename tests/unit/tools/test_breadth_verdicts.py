"""The figures that the benchmark of all features lists as behind, or as growing too fast."""

import pytest

from tools.bench.breadth.verdicts import Figure, Times, Verdict, summary

SMALL, LARGE = 10, 100


def times(*rounds, is_fixed=False):
    """Each round has actcd's and etcd's time at the small size, and then at the large one."""
    found = Times()
    for each in rounds:
        for ms, size, is_ours in zip(each, (SMALL, SMALL, LARGE, LARGE), (True, False) * 2, strict=True):
            found.add(Figure("load", ms, is_fixed), size, is_ours=is_ours)
    return found


def test_the_ratio_is_the_median_of_pairs_and_the_added_time_leaves_out_the_start():
    measured = times((100, 10, 200, 100), (100, 10, 280, 70), (100, 10, 600, 300))
    assert measured.verdict(SMALL, LARGE) == pytest.approx(Verdict(2.0, 2.0, 0.28))


@pytest.mark.parametrize(
    ("ms", "is_fixed", "is_behind", "is_growing"),
    [
        ((12, 10, 120, 100), False, False, False),
        ((12, 10, 121, 100), False, True, False),
        ((5, 5, 100, 100), False, False, False),
        ((5, 5, 101, 101), False, False, True),
        ((10, 10, 21, 21), True, False, True),
        ((0.1, 0.1, 9, 1), False, False, False),
    ],
)
def test_figures_beyond_the_limits_are_listed(ms, is_fixed, is_behind, is_growing):
    _, behind, growing = summary({"the load": times(ms, is_fixed=is_fixed)}, SMALL, LARGE).split("\n\n")
    assert ("the load" in behind, "the load" in growing) == (is_behind, is_growing)
