"""Finds keys of etcd's v2 API, which etcd up to 3.5 keeps only in raft's snapshot and log. actcd drops them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.apply.v2_request import v2_request
from actcd.core.membership.v2store import keys_in
from actcd.core.raft.messages import EntryType

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.core.raft.messages import Entry, Snapshot


def v2_keys(snapshot: Snapshot | None, entries: Iterable[Entry]) -> list[str]:
    """Return the keys in *snapshot*, and those that *entries* write, sorted. Raises MalformedMember.

    Deletions in *entries* are ignored, because only a v2 store could decide whether they have succeeded.
    """
    keys = set(keys_in(snapshot.data if snapshot else b""))
    for entry in entries:
        request = v2_request(entry.data) if entry.type is EntryType.NORMAL and entry.data else None
        if request is not None and request.method in {"PUT", "POST"} and f"{request.path}/".startswith("/1/"):
            keys.add(request.path.removeprefix("/1") or "/")
    return sorted(keys)
