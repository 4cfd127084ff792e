"""Decodes a response with many events of one shape without a Python step per event.  Pure.

A watch that catches up receives thousands of events per response.  See proto/columns.proto.
"""

from __future__ import annotations

from itertools import repeat
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.client.items import Event
from actcd.proto.columns_pb2 import WatchColumns

if TYPE_CHECKING:
    from collections.abc import Iterable

RESPONSE_BYTES_MIN: Final = 4096
"""Shorter responses have too few events to gain from it."""


def uniform_events(response: bytes) -> list[Event]:
    """Return the events of a WatchResponse, without previous values; none if it has to be decoded event by event."""
    try:
        parsed = WatchColumns.FromString(response)
    except (DecodeError, UnicodeDecodeError):
        return []
    kv = parsed.events.kv
    count = len(kv.mod_revision)
    if parsed.canceled or not count:
        return []
    columns: list[Iterable[object]] = []
    for column, default in (
        (kv.key, ""),
        (kv.value, b""),
        (kv.mod_revision, 0),
        (kv.create_revision, 0),
        (kv.version, 0),
        (kv.lease, 0),
        (parsed.events.is_delete, False),
    ):
        # Default values are not sent, so a column with gaps does not show which events its entries belong to.
        if 0 < len(column) != count:
            return []
        columns.append(column[:] or repeat(default))
    return list(map(tuple.__new__, repeat(Event), zip(*columns, repeat(None), strict=False)))
