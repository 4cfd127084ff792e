"""Finds keys of etcd's v2 API in the raft log of a data directory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.apply.v2_keys import changes_of, update
from actcd.core.apply.v2_request import v2_request
from actcd.core.membership.v2store import keys_in
from actcd.core.raft.messages import EntryType

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.raft.messages import Entry, Snapshot


def v2_keys(snapshot: Snapshot | None, entries: Iterable[Entry]) -> list[str]:
    """Return the keys that are left after *snapshot* and *entries*, sorted. Raises MalformedMember."""
    keys = keys_in(snapshot.data if snapshot else b"")
    for entry in entries:
        if entry.type is EntryType.NORMAL and entry.data and (request := v2_request(entry.data)) is not None:
            update(keys, changes_of(request, keys))
    return sorted(keys)
