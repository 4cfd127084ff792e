"""Decodes a response with many events of one shape without a Python step per event.  Pure.

A watch that catches up receives thousands of events per response.  See proto/columns.proto.
"""

from __future__ import annotations

from bisect import bisect_right
from itertools import repeat
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.client.items import Event
from actcd.proto.columns_pb2 import WatchColumns

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

RESPONSE_BYTES_MIN: Final = 4096
"""Shorter responses have too few events to gain from it."""
BATCH_EVENTS: Final = 400
"""Events that are created at a time.  They fit into the processor's cache, and are too few to start the garbage
collector, which would take longer than the decoding."""

_DEFAULTS: Final = ("", b"", 0, 0, 0, 0, False, None)


def uniform_batches(response: bytes) -> Iterator[list[Event]]:
    """Yield the events of a WatchResponse in batches of whole revisions, without previous values.

    Yield nothing if it has to be decoded event by event.
    """
    try:
        parsed = WatchColumns.FromString(response)
    except DecodeError, UnicodeDecodeError:
        return
    kv, deletions = parsed.events.kv, parsed.events.is_delete
    revisions = kv.mod_revision
    count = len(revisions)
    columns: list[Sequence[object]]
    columns = [kv.key, kv.value, revisions, kv.create_revision, kv.version, kv.lease, deletions, ()]
    # Default values are not sent, so a column with gaps does not show which events its entries belong to.
    if parsed.canceled or any(0 < len(column) != count for column in columns):
        return
    end = 0
    while end < count:
        start, end = end, min(end + BATCH_EVENTS, count)
        end = bisect_right(revisions, revisions[end - 1], end)
        fields = [column[start:end] or repeat(default) for column, default in zip(columns, _DEFAULTS, strict=True)]
        yield list(map(tuple.__new__, repeat(Event), zip(*fields, strict=False)))
