"""Turn a watch response that has only puts into rows, without decoding each event (proto/columns.proto). Pure.

A busy store sends such responses, and its writer often shares the processors with it.
"""

from __future__ import annotations

from itertools import groupby, repeat
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.layout import Row
from actcd.core.tuples import make_tuple
from actcd.proto.columns_pb2 import EncodedWatch, RevisionColumns

if TYPE_CHECKING:
    from collections.abc import Iterable


class Puts(NamedTuple):
    """The content of one response."""

    rows: list[Row]
    size_bytes: int
    """Of their KeyValues."""
    leases: Iterable[int]
    store_revision: int


def read_puts(response: bytes, after_revision: int) -> Puts | None:
    """Return the puts of a WatchResponse; None if it has anything but puts after *after_revision*."""
    parsed = EncodedWatch.FromString(response)
    if parsed.created or parsed.canceled or parsed.events.is_delete or not parsed.events.kv:
        return None
    kvs = parsed.events.kv[:]
    joined = b"".join(kvs)
    columns = RevisionColumns.FromString(joined)
    revisions = columns.mod_revision[:]
    if len(revisions) != len(kvs) or revisions[0] <= after_revision:
        return None
    subs: Iterable[int] = repeat(0)
    if len(set(revisions)) < len(revisions):
        subs = [sub for _, equal in groupby(revisions) for sub, _ in enumerate(equal)]
    rows = list(map(make_tuple, repeat(Row), zip(revisions, subs, repeat(False), kvs, strict=False)))
    return Puts(rows, len(joined), dict.fromkeys(columns.lease[:]), parsed.header.revision)
