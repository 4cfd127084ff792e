"""Free space under the quota of a btrfs subvolume, which statvfs() does not know.

Spec: Linux, fs/btrfs/sysfs.c (qgroups) and btrfs_statfs(). Quotas of groups of subvolumes are not considered.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from struct import unpack
from typing import TYPE_CHECKING, Final
from uuid import UUID

if TYPE_CHECKING:
    from os import statvfs_result

MOUNTED: Final = Path("/sys/fs/btrfs")
"""Has a folder for each mounted btrfs file system, named by its UUID."""

_UUID_LENGTH: Final = 36
_KINDS: Final = ((1, "max_referenced", "referenced"), (2, "max_exclusive", "exclusive"))
"""The limits of a subvolume: flag, limit and use in bytes."""
_RESERVED: Final = ("rsv_data", "rsv_meta_pertrans", "rsv_meta_prealloc")
"""Space of data that has not been written to the disk yet."""


def left_bytes(found: statvfs_result, mounted: Path = MOUNTED) -> int | None:
    """Return the space that the quota of a subvolume leaves, or None if there is no quota."""
    group = _group(found.f_fsid, mounted)
    return None if group is None else _left_bytes(group)


@cache
def _group(file_system_id: int, mounted: Path) -> Path | None:
    """Return the folder with the quota of a subvolume, which may not exist; None for other file systems."""
    try:
        systems = [entry.name for entry in mounted.iterdir() if len(entry.name) == _UUID_LENGTH]
    except OSError:
        return None  # btrfs is not loaded
    for system in systems:
        # The id is the UUID, folded to half its length, and combined with the number of the subvolume.
        first, second, third, fourth = unpack(">4I", UUID(system).bytes)
        if file_system_id & 0xFFFFFFFF == first ^ third:
            subvolume = file_system_id >> 32 & 0xFFFFFFFF ^ second ^ fourth
            return mounted / system / "qgroups" / f"0_{subvolume}"
    return None


def _left_bytes(group: Path) -> int | None:
    def read(name: str) -> int:
        return int((group / name).read_text())

    try:
        flags = read("limit_flags")
        limits = [(read(limit), read(used)) for flag, limit, used in _KINDS if flags & flag]
        reserved_bytes = sum([read(name) for name in _RESERVED]) if limits else 0
    except OSError, ValueError:
        return None  # there are no quotas
    return min([max(0, limit - used - reserved_bytes) for limit, used in limits], default=None)
