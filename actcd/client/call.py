"""One gRPC call on an HTTP/2 connection: cuts its data into messages, and keeps them for its reader.  Pure."""

from __future__ import annotations

from collections import deque
from struct import Struct
from typing import TYPE_CHECKING, Final, Protocol

from actcd.net.gunzip import gunzip

if TYPE_CHECKING:
    from actcd.client.http2 import Connection
    from actcd.client.outcome import Outcome

CALL_WINDOW_BYTES: Final = 4 << 20
"""Unread bytes per call before the server has to wait."""
PREFIX: Final = Struct(">BI")
"""Compressed flag and length before each gRPC message."""


class Inbox(Protocol):
    """The messages that one reader waits for: those of a call, or of one watcher on a shared call."""

    messages: deque[bytes]
    outcome: Outcome | None

    def take(self) -> bytes | None:
        """Return the next message; None after the last one, when `outcome` is set, and while there is none yet."""


class Router(Protocol):
    """Passes the messages of a shared call on to its readers."""

    @property
    def is_backlogged(self) -> bool:
        """Whether all readers have so many unread messages that the server should wait."""

    def route(self) -> None:
        """Take the call's new messages, and its outcome."""


class TooLargeError(Exception):
    """A message is longer than the limit."""


class Call:
    """One gRPC call: the messages that have arrived, and its outcome once it is over."""

    __slots__ = (
        "_connection",
        "_is_compressed",
        "_missing_bytes",
        "_pieces",
        "block",
        "held_bytes",
        "id",
        "is_partial",
        "is_sent",
        "messages",
        "outcome",
        "owed_bytes",
        "router",
        "send_window",
        "unsent",
        "unsent_end",
    )

    def __init__(self, connection: Connection, block: bytes) -> None:
        self._connection = connection
        self.block = block
        self.is_partial = False
        """Whether a message has begun to arrive."""
        self._pieces: list[memoryview] = []
        """The received part of a prefix or message.  It is copied only once, when it is complete."""
        self._missing_bytes = PREFIX.size
        self._is_compressed: bool | None = None
        """None until the prefix of the message has arrived."""
        self.id = 0
        """Zero until the server's limit of concurrent calls allows the call to begin."""
        self.messages: deque[bytes] = deque()
        self.outcome: Outcome | None = None
        self.router: Router | None = None
        self.held_bytes = 0
        self.owed_bytes = 0
        self.send_window = 0
        self.unsent = bytearray()
        self.unsent_end = False
        self.is_sent = False
        """Whether the end of the requests is in the connection's output."""

    @property
    def is_ready(self) -> bool:
        """Whether there is a message or an outcome to take."""
        return bool(self.messages) or self.outcome is not None

    @property
    def is_backlogged(self) -> bool:
        """Whether so many messages are unread that the server should wait."""
        return self.held_bytes >= CALL_WINDOW_BYTES // 2 if self.router is None else self.router.is_backlogged

    def take(self) -> bytes | None:
        """Return the next message; None after the last one, when `outcome` is set, and while there is none yet."""
        if not self.messages:
            return None
        message = self.messages.popleft()
        self.held_bytes -= len(message)
        if self.owed_bytes >= CALL_WINDOW_BYTES // 4:
            self._connection.grant(self)
        return message

    def deliver(self) -> None:
        """Notify the reader of new messages, or of the outcome."""
        if self.router is None:
            self._connection.progressed.append(self)
        else:
            self.router.route()

    def feed(self, payload: memoryview) -> None:
        """Cut messages out of DATA; raises TooLargeError and zlib.error."""
        bytes_max = self._connection.limits.message_bytes_max
        if not self.is_partial and len(payload) >= 5:
            compressed, size = PREFIX.unpack_from(payload)
            # One message in one frame, which is nearly always so.
            if size == len(payload) - 5 and not compressed and size <= bytes_max:
                self.held_bytes += size
                self.messages.append(payload[5:].tobytes())
                return
        while len(payload) >= self._missing_bytes:
            whole = b"".join([*self._pieces, payload[: self._missing_bytes]])
            self._pieces, payload = [], payload[self._missing_bytes :]
            if self._is_compressed is None:
                self._take_prefix(whole, bytes_max)
            else:
                self._take_message(whole, bytes_max)
        if payload:
            self._pieces.append(payload)
            self._missing_bytes -= len(payload)
        self.is_partial = bool(self._pieces) or self._is_compressed is not None

    def _take_prefix(self, prefix: bytes, bytes_max: int) -> None:
        compressed, size = PREFIX.unpack(prefix)
        if size > bytes_max:
            raise TooLargeError(f"received message larger than max ({size} vs. {bytes_max})")
        self._is_compressed, self._missing_bytes = bool(compressed), size

    def _take_message(self, message: bytes, bytes_max: int) -> None:
        if self._is_compressed:
            message = gunzip(message, bytes_max)
            if len(message) > bytes_max:
                raise TooLargeError(f"received message larger than max ({bytes_max})")
        self.messages.append(message)
        self.held_bytes += len(message)
        self._is_compressed, self._missing_bytes = None, PREFIX.size
