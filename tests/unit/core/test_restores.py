"""The revision at which a restored store continues."""

from datetime import UTC, datetime

import pytest

from actcd.core.restores import BUMP, EPOCH_S, clock_revision, revision_after_restore

NOW_S = EPOCH_S + 100_000
CLOCK = 10 * BUMP
"""The revision at NOW_S."""


@pytest.mark.parametrize(
    ("backup", "seen", "now_s", "revision"),
    [
        (5, 0, NOW_S, CLOCK),
        (5, CLOCK - 1, NOW_S, CLOCK),
        (CLOCK - 1, 0, NOW_S, CLOCK),
        (CLOCK, 0, NOW_S, CLOCK + BUMP),
        (5, CLOCK, NOW_S, CLOCK + BUMP + 5),
        (5, 0, 0.0, BUMP + 5),  # a clock that was never set
        (5, 0, None, BUMP + 5),
        (6, 0, None, BUMP + 6),
        (5, 9000, None, BUMP + 5),
        (5, BUMP + 4, None, 2 * BUMP + 5),
        (5, BUMP + 9000, None, 2 * BUMP + 5),
    ],
)
def test_one_member_follows_the_clock_and_several_add_whole_steps(backup, seen, now_s, revision):
    assert revision_after_restore(backup, seen, now_s) == revision


@pytest.mark.parametrize("seen", [0, BUMP // 2 - 1, BUMP // 2, BUMP // 2 + 1, BUMP, 5 * BUMP // 2, CLOCK])
def test_without_a_clock_half_a_step_remains_for_unknown_writes(seen):
    assert revision_after_restore(0, seen, None) >= seen + BUMP // 2


def test_each_of_quick_restores_rises_whichever_backup_it_takes():
    """All disks are lost each time, a second after the last restore and 99,999 writes."""
    backups, seen = [5], 0
    for elapsed_s, chosen in enumerate((0, 0, 1, 1, 0, 3)):
        revision = revision_after_restore(backups[chosen], 0, NOW_S + elapsed_s)
        assert revision > seen
        backups.append(revision + 1)
        seen = revision + 99_999


def test_the_clock_never_changes_between_releases():
    assert clock_revision(datetime(2026, 1, 2, tzinfo=UTC).timestamp()) == 8_640_000_000
