"""Predecessors knows the replaced versions at any height of the revisions."""

import pytest

from actcd.core.mvcc.index.predecessors import Predecessors

RESTORED = 3 * 10**12
NEAR = 1 << 37


@pytest.mark.parametrize("start", [1, RESTORED])
def test_changes_are_found_until_they_are_compacted(start):
    predecessors = Predecessors(start)
    predecessors.add(start + 1, 0, start, 7)
    predecessors.add(start + 2, 3, start + 1, 0)
    assert predecessors.copy().find(start + 1, 0) == (start, 7)
    predecessors.forget(start + 1)
    assert [predecessors.find(start + 1, 0), predecessors.find(start + 2, 3)] == [(0, 0), (start + 1, 0)]


@pytest.mark.parametrize(
    ("main", "replaced", "is_known"),
    [
        (RESTORED + 1, RESTORED - NEAR, True),
        (RESTORED + 1, RESTORED - NEAR - 1, False),
        (RESTORED + 1, 5, False),
        (RESTORED + NEAR - 1, RESTORED, True),
        (RESTORED + NEAR, RESTORED, False),
    ],
)
def test_revisions_far_from_the_start_are_left_out(main, replaced, is_known):
    predecessors = Predecessors(RESTORED)
    predecessors.add(main, 0, replaced, 1)
    assert predecessors.find(main, 0) == ((replaced, 1) if is_known else (0, 0))
    assert predecessors.find(5, 0) == (0, 0)
