"""Turn the responses of a watch into rows. Pure."""

from __future__ import annotations

from itertools import groupby, repeat
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.format.layout import Row
from actcd.core.mvcc.record import encode_key_only
from actcd.core.tuples import make_tuple
from actcd.proto.columns_pb2 import EncodedWatch, RevisionColumns
from actcd.proto.kv_pb2 import Event

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.proto.rpc_pb2 import WatchResponse


class Received(NamedTuple):
    """The whole revisions in one response."""

    rows: list[Row]
    revision_count: int
    size_bytes: int
    """The size of the rows' KeyValues."""
    leases: Iterable[int]
    store_revision: int


class Fragments:
    """Joins revisions that the source has split between responses.

    Without fragments, a watch that catches up gets a thousand revisions in one response, however large they are.
    """

    def __init__(self) -> None:
        self.waiting: list[Event] = []
        """The events of the last revision in a fragment."""

    def whole_revisions(self, response: WatchResponse) -> list[Event]:
        """Return the events of the revisions that are complete with *response*."""
        events = response.events[:]  # a list is iterated faster
        end = len(events)
        if response.fragment and events:
            last = events[-1].kv.mod_revision
            while end and events[end - 1].kv.mod_revision == last:
                end -= 1
            if not end and self.waiting and self.waiting[0].kv.mod_revision == last:
                self.waiting += events
                return []
        elif not events:
            return []
        whole, self.waiting = self.waiting + events[:end], events[end:]
        return whole


def rows_of(events: Iterable[Event]) -> list[Row]:
    """Return the rows of *events*, which are whole revisions."""
    rows: list[Row] = []
    revision = sub = 0
    delete = Event.DELETE
    for event in events:
        kv = event.kv
        before, revision = revision, kv.mod_revision
        sub = sub + 1 if revision == before else 0
        tombstone = event.type == delete
        data = encode_key_only(kv.key) if tombstone else kv.SerializeToString()
        rows.append(make_tuple(Row, (revision, sub, tombstone, data)))
    return rows


def read_events(events: list[Event], store_revision: int) -> Received:
    """Convert *events*, which are whole revisions."""
    rows = rows_of(events)
    leases = dict.fromkeys(event.kv.lease for event in events)
    return Received(rows, sum(not row.sub for row in rows), sum(len(row.kv) for row in rows), leases, store_revision)


def read_puts(response: bytes) -> Received | None:
    """Convert a WatchResponse without decoding each event; None if it has anything but whole revisions of puts.

    A busy store sends such responses, and its writer often shares the processors with it.
    """
    parsed = EncodedWatch.FromString(response)
    if parsed.created or parsed.canceled or parsed.fragment or parsed.events.is_delete or not parsed.events.kv:
        return None
    kvs = parsed.events.kv[:]
    joined = b"".join(kvs)
    columns = RevisionColumns.FromString(joined)
    revisions = columns.mod_revision[:]
    if len(revisions) != len(kvs):
        return None
    subs: Iterable[int] = repeat(0)
    count = len(set(revisions))
    if count < len(revisions):
        subs = [sub for _, equal in groupby(revisions) for sub, _ in enumerate(equal)]
    rows = list(map(make_tuple, repeat(Row), zip(revisions, subs, repeat(False), kvs, strict=False)))
    return Received(rows, count, len(joined), dict.fromkeys(columns.lease[:]), parsed.header.revision)
