"""The error that names a committed entry which cannot be applied."""

from __future__ import annotations

from actcd.core.apply.entry_kinds import ENTRY_FIELDS
from actcd.core.raft.messages import Entry, EntryType


class EntryFailed(Exception):
    """Applying a committed entry has raised the exception that is its cause. No member ever skips an entry."""

    def __init__(self, entry: Entry, cause: Exception) -> None:
        super().__init__(str(cause))
        is_request = entry.type == EntryType.NORMAL
        self.fields = {
            "entry_index": entry.index,
            "entry_term": entry.term,
            "entry_kind": ENTRY_FIELDS.get(entry.data[:1], "unknown") if is_request else "conf_change",
            "entry_bytes": len(entry.data),
        }
        """The fields that describe the entry in the last line of the log."""
