"""The revision at which a store continues after it has gone back, by any restore or recovery.

It is above any that a client can have seen, and the earlier ones count as compacted. So a resumed watch fails instead
of skipping changes, and the next holder of a lock gets a higher fencing token.

A backup does not show how far its cluster went on, nor whether it was restored before. Only a clock orders two restores
that know nothing of each other. But members that restore separately must get equal stores, so they cannot use theirs:
with a snapshot, the operator passes on the number from one clock, and an archive has the revisions of earlier restores.
"""

from __future__ import annotations

from typing import Final

BUMP: Final = 10**9
"""More revisions than a cluster is expected to make after its last backup."""
REVISIONS_PER_S: Final = 100_000
"""More than a cluster makes, so its revision stays behind the clock's. That fits a JSON number for 2,800 years."""
EPOCH_S: Final = 1_767_225_600
"""The beginning of 2026 in UTC."""


def clock_revision(now_s: float) -> int:
    """Return the revision for a time in seconds since 1970."""
    return int((now_s - EPOCH_S) * REVISIONS_PER_S)


def revision_after_restore(backup_revision: int, seen_revision: int, now_s: float | None) -> int:
    """Return the first revision of a restored store.

    *seen_revision* is the highest that is known of the replaced cluster. *now_s* is None for several members
    that restore an archive.
    """
    known = max(backup_revision, seen_revision)
    if now_s is not None and clock_revision(now_s) > known:
        return clock_revision(now_s)  # without BUMP, which would get ahead of the clock of the next restore
    # In whole steps, so that members agree although each has seen a few more writes, and different backups differ.
    steps = 1 + round((known - backup_revision) / BUMP)
    return backup_revision + steps * BUMP
