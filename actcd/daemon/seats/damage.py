"""Which errors are evidence that this member's data is damaged.

A held lock, a missing permission, a full disk, a newer format, repeated crashes and the failure of a whole device are
none: a rebuild would not help, or would hide the cause.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from actcd.actors.corruption.initial import CorruptionError
from actcd.core.membership.lost_data import OwnDataLost
from actcd.daemon.bootstrap.errors import InconsistentData
from actcd.files.bad_blocks import is_bad_block
from actcd.files.errors import causes, error_text
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.schema import DamagedStore
from actcd.wal.errors import SnapshotNotFound, WalCorrupt

if TYPE_CHECKING:
    from collections.abc import Sequence

_EVIDENCE = (BoltError, CorruptionError, DamagedStore, InconsistentData, OwnDataLost, SnapshotNotFound, WalCorrupt)


def damage_in(error: BaseException, folders: Sequence[Path] = ()) -> str:
    """Return the damage that *error* shows, without its advice on a repair by hand; empty if it shows none.

    An unreadable block counts if its file is below one of the *folders*.
    """
    if any(isinstance(cause, _EVIDENCE) or _is_bad_block_in(folders, cause) for cause in causes(error)):
        return error_text(error).partition(". ")[0] or type(error).__name__
    return ""


def _is_bad_block_in(folders: Sequence[Path], error: BaseException) -> bool:
    path = Path(str(getattr(error, "filename", "")))
    return any(map(path.is_relative_to, folders)) and is_bad_block(error)
