"""Compresses the responses of one connection's calls that use gzip, in steps that the fair queue schedules.

Calls take turns, piece by piece.  Each piece is compressed by itself, so no call keeps a compressor's 256 KiB while it
waits.  Spec: RFC 1952, and gRPC's compression.md.
"""

from __future__ import annotations

import zlib
from collections import deque
from struct import Struct
from typing import TYPE_CHECKING, Final

from actcd.net.http2.grpc_framing import MESSAGE_PREFIX

if TYPE_CHECKING:
    from actcd.net.http2.stream import Http2Stream

PIECE_BYTES: Final = 64 * 1024
"""Compressed in one step, which takes about a millisecond."""

COMPRESSED_BYTES_MIN: Final = 256
"""Smaller messages would hardly shrink.  gRPC allows sending any message uncompressed."""

STREAM_COMPRESSED_BYTES_MIN: Final = 16 * 1024
"""The same limit for streams.  It is higher, because an event would be compressed again for each of its watchers."""

_HEAD: Final = bytes.fromhex("1f8b 0800 00000000 00ff")
_LAST_BLOCK: Final = b"\x03\x00"
_TAIL: Final = Struct("<II")


class _Message:
    def __init__(self, pieces: list[bytes], compressed_bytes_min: int) -> None:
        self._compressed_bytes_min = compressed_bytes_min
        self.size_bytes = sum([len(piece) for piece in pieces])
        self._plain = deque([memoryview(piece) for piece in pieces])
        self._packed = [_HEAD]
        self._crc = 0

    def step(self) -> list[bytes]:
        """Compress one piece.  After the last, return the pieces of the message with its prefix; before, none."""
        if self.size_bytes < self._compressed_bytes_min:
            return [MESSAGE_PREFIX.pack(0, self.size_bytes) + b"".join(self._plain)]
        piece = bytearray()
        while self._plain and (room := PIECE_BYTES - len(piece)):
            first = self._plain.popleft()
            piece += first[:room]
            if len(first) > room:
                self._plain.appendleft(first[room:])
        deflater = zlib.compressobj(zlib.Z_BEST_SPEED, wbits=-zlib.MAX_WBITS)
        self._packed.append(deflater.compress(piece) + deflater.flush(zlib.Z_SYNC_FLUSH))
        self._crc = zlib.crc32(piece, self._crc)
        if self._plain:
            return []
        self._packed.append(_LAST_BLOCK + _TAIL.pack(self._crc, self.size_bytes))
        return [MESSAGE_PREFIX.pack(1, sum([len(each) for each in self._packed])), *self._packed]


class Compressor:
    """Implements net.fair_queue.QueuedConnection.  Messages count as unsent bytes of their streams while they wait."""

    def __init__(self) -> None:
        self.used_s = 0.0
        self.queued = False
        self._waiting: dict[Http2Stream, deque[_Message]] = {}

    def add(self, stream: Http2Stream, pieces: list[bytes], compressed_bytes_min: int = COMPRESSED_BYTES_MIN) -> None:
        """Send the message that consists of *pieces*, after the earlier ones of *stream*."""
        message = _Message(pieces, compressed_bytes_min)
        self._waiting.setdefault(stream, deque()).append(message)
        stream.count_unsent(MESSAGE_PREFIX.size + message.size_bytes)
        stream.connection.server.handle_later(self)

    def is_needed(self, stream: Http2Stream, size_bytes: int) -> bool:
        """Return whether the next message of a streaming call is large, or must wait behind one that is."""
        return size_bytes >= STREAM_COMPRESSED_BYTES_MIN or stream in self._waiting

    def drop(self, stream: Http2Stream) -> None:
        self._waiting.pop(stream, None)

    def proceed(self) -> bool:
        done_bytes = 0
        while self._waiting and done_bytes < PIECE_BYTES:
            stream = next(iter(self._waiting))
            messages = self._waiting[stream]
            message = messages[0]
            done_bytes += max(message.size_bytes, PIECE_BYTES // 32)
            pieces = message.step()
            del self._waiting[stream]
            if pieces:
                messages.popleft()
            if messages:
                self._waiting[stream] = messages
            if pieces:
                stream.queue_pieces(pieces, sum([len(piece) for piece in pieces]))
                stream.count_unsent(-MESSAGE_PREFIX.size - message.size_bytes)
        return bool(self._waiting)

    def abort(self) -> None:
        if self._waiting:
            next(iter(self._waiting)).connection.abort()
