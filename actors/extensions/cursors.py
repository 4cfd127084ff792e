"""The stored position of a follower, and whether it is valid for this store. Without I/O."""

from __future__ import annotations

from typing import Final, NamedTuple
from urllib.parse import quote

DIGITS: Final = 20
"""The width of each field in a stored cursor."""


class StoredPosition(NamedTuple):
    revision: int
    cluster_id: int
    history_id: int
    """0 here and in `cluster_id` if the stored cursor has only a revision, as 0.2.0 wrote it."""

    def encode(self) -> str:
        return "".join(f"{number:0{DIGITS}}" for number in self)


class StoreOrigin(NamedTuple):
    """Identifies a store. The id is not enough: a restore with the same names and URLs gives the same one."""

    cluster_id: int = 0
    inherited_revision: int = 0
    """Revisions up to this one came from a backup, or from the cluster that `force-new-cluster` has given up."""

    def cursor_in(self, value: bytes, mod_revision: int) -> StoredPosition | None:
        """Return the cursor; None if another store wrote it, whose later changes may have been delivered."""
        if not value.isdigit() or mod_revision <= self.inherited_revision:
            return None
        cursor = StoredPosition(*(int(value[start : start + DIGITS] or 0) for start in range(0, 3 * DIGITS, DIGITS)))
        return cursor if cursor.cluster_id in {0, self.cluster_id} and cursor.revision < mod_revision else None


def member_suffix(member_name: str, *, is_shared: bool) -> str:
    """Return the part of a cursor's key that names its member; empty if all leaders share the cursor."""
    return "" if is_shared else f"@{quote(member_name, safe='')}"
