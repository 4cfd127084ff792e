"""Responses on their way to watch streams. They refer to their events, so that a crowd of watchers needs one copy."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.mvcc.watch.streams import StreamId  # noqa: TC001 - compiled NamedTuples need it
from actcd.core.steps import size_of
from actcd.core.wire import tags
from actcd.core.wire.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Iterator

_FRAGMENT: Final = tags.WATCH_RESPONSE_FRAGMENT + b"\x01"


class Frame(NamedTuple):
    """An encoded WatchResponse. All frames of a stream must be sent, in the order in which they were returned."""

    stream: StreamId
    head: bytes
    """The fields before the events."""
    body: list[bytes]
    """The events, in pieces. Frames share the list and its pieces, so it never changes."""


class Body:
    """The encoded events of one message, for all watchers with the same range, variant and position."""

    __slots__ = ("events_count", "first_revision", "pieces", "size_bytes")

    def __init__(self, first_revision: int, fields: list[bytes]) -> None:
        self.first_revision = first_revision
        self.pieces = fields
        """Each has one or more whole events."""
        self.events_count = len(fields)
        self.size_bytes = size_of(fields)


def fragments(frame: Frame, size_bytes_max: int) -> Iterator[Frame]:
    """Split *frame* into fragments below the limit, with at least one piece of its body each.

    All fragments except for the last announce another one.
    """
    stream, head, body = frame
    if len(head) + size_of(body) < size_bytes_max:
        yield frame
        return
    begin, size_bytes = 0, len(head) + len(_FRAGMENT)
    for at, piece in enumerate(body):
        if at > begin and size_bytes + len(piece) >= size_bytes_max:
            yield Frame(stream, head + _FRAGMENT, body[begin:at])
            begin, size_bytes = at, len(head) + len(_FRAGMENT)
        size_bytes += len(piece)
    yield Frame(stream, head, body[begin:])


def join_events(frames: list[Frame], size_bytes_max: int) -> list[Frame]:
    """Join neighbouring *frames* of a stream with events of the same watcher, as far as they stay below the limit."""
    runs: list[list[Frame]] = []
    last_id: int | None = None
    size_bytes = 0
    for frame in frames:
        watch_id, own_bytes = _watch_id_of_events(frame), len(frame.head) + size_of(frame.body)
        size_bytes += own_bytes
        if watch_id is None or watch_id != last_id or size_bytes >= size_bytes_max:
            runs.append([])
            size_bytes = own_bytes
        runs[-1].append(frame)
        last_id = watch_id
    return [Frame(run[-1].stream, run[-1].head, [piece for each in run for piece in each.body]) for run in runs]


def _watch_id_of_events(frame: Frame) -> int | None:
    """Return the watch id of *frame*, or None if it has no events or announces another fragment."""
    head = frame.head
    header_bytes, at = read_varint(head, 1)
    watch_id, at = 0, at + header_bytes
    if head[at : at + 1] == tags.WATCH_RESPONSE_WATCH_ID:
        watch_id, at = read_varint(head, at + 1)
    return watch_id if frame.body and at == len(head) else None
