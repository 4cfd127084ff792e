"""Which errors are evidence that this member's data is damaged.

A held lock, a missing permission, a full disk, a newer format and repeated crashes are none: a rebuild would not help,
or would hide the cause.
"""

from __future__ import annotations

from actcd.actors.corruption.initial import CorruptionError
from actcd.core.membership.lost_data import OwnDataLost
from actcd.daemon.bootstrap.storage import InconsistentData
from actcd.storage import plyvel
from actcd.storage.records.segment import DamagedRecord
from actcd.storage.schema import DamagedStore
from actcd.wal.errors import SnapshotNotFound, WalCorrupt

_EVIDENCE = (
    CorruptionError,
    DamagedRecord,
    DamagedStore,
    InconsistentData,
    OwnDataLost,
    SnapshotNotFound,
    WalCorrupt,
    plyvel.CorruptionError,
)


def damage_in(error: BaseException) -> str:
    """Return the damage that *error* shows, without its advice on a repair by hand; empty if it shows none."""
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, _EVIDENCE):
        cause = cause.__cause__
    return "" if cause is None else str(error).partition(". ")[0] or type(error).__name__
