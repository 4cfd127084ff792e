"""Encoded WatchResponses.

A live event is sent to thousands of watchers in messages that differ only in their watch id. Therefore a message is
assembled from parts that are encoded once: header field, id field, event fields. The parts are in the order of their
field numbers: header 1, watch_id 2, created 3, canceled 4, compact_revision 5, cancel_reason 6, fragment 7, events 11.
Fields: message WatchResponse of etcdserverpb and Event of mvccpb; zero values are omitted, as in proto3.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.watch.event import EventType
from actcd.core.wire import tags
from actcd.core.wire.varint import varint

if TYPE_CHECKING:
    from actcd.core.mvcc.watch.event import Event

NO_WATCH_ID: Final = -1
"""Watch id of a response that does not concern a single watcher: a rejected create request, or a progress request."""

_CREATED: Final = tags.WATCH_RESPONSE_CREATED + b"\x01"
_CANCELED: Final = tags.WATCH_RESPONSE_CANCELED + b"\x01"
_DELETE_TYPE: Final = b"\x08\x01"


def watch_id_field(watch_id: int) -> bytes:
    return tags.WATCH_RESPONSE_WATCH_ID + varint(watch_id) if watch_id else b""


def event_field(event: Event, *, prev_kv: bool) -> bytes:
    """Encode one event, with the previous value if *prev_kv* is set and there was one."""
    kv = event.kv
    if event.type is EventType.PUT and not prev_kv:  # the usual event, with one copy of the value
        length = varint(len(kv))
        return b"%b%b\x12%b%b" % (tags.WATCH_RESPONSE_EVENTS, varint(1 + len(length) + len(kv)), length, kv)
    body = b"\x12" + varint(len(kv)) + kv
    if event.type is not EventType.PUT:
        body = _DELETE_TYPE + body
    if prev_kv and event.prev_kv is not None:
        body += b"\x1a" + varint(len(event.prev_kv)) + event.prev_kv
    return tags.WATCH_RESPONSE_EVENTS + varint(len(body)) + body


def created(header: bytes, id_field: bytes) -> bytes:
    """Return the response to an accepted create request."""
    return header + id_field + _CREATED


def refused(header: bytes, reason: str) -> bytes:
    """Return the response to a rejected create request."""
    return header + watch_id_field(NO_WATCH_ID) + _CREATED + _CANCELED + _reason_field(reason)


def canceled(header: bytes, id_field: bytes, reason: str = "") -> bytes:
    """Return the notification that a watcher has ended: on the client's request, or for a *reason*."""
    return header + id_field + _CANCELED + (_reason_field(reason) if reason else b"")


def compacted(header: bytes, id_field: bytes, compact_revision: int) -> bytes:
    """Return the notification that a watcher has ended because its start revision is compacted.

    Clients recognize it by the compact revision, so there is no reason.
    """
    return header + id_field + _CANCELED + tags.WATCH_RESPONSE_COMPACT_REVISION + varint(compact_revision)


def progress(header: bytes, id_field: bytes) -> bytes:
    """Return the notification that everything up to the header's revision was sent."""
    return header + id_field


def _reason_field(reason: str) -> bytes:
    encoded = reason.encode()
    return tags.WATCH_RESPONSE_CANCEL_REASON + varint(len(encoded)) + encoded
