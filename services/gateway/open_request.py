"""Streaming calls whose request stays open: each JSON value of the body is forwarded when it has arrived."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from actcd.net.rpc import Code, Status, message_too_large
from actcd.services.gateway.calls import refuse
from actcd.services.gateway.json_values import JsonFault

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.open_body import OpenBody
    from actcd.net.rpc import HttpResponder
    from actcd.services.gateway.calls import GatewayStream

    Outcome = list[bytes] | JsonFault
    Decode = Callable[[bytes, Callable[[Outcome], None], Callable[[Status], None]], None]
    """Parses a text, and calls one of the two functions, now or later."""
    Later = Callable[[float, Callable[[], None]], object]

TURN_BYTES: Final = 16 * 1024
COUNTED_BYTES_MIN: Final = 256
"""The text that a call forwards in one turn of the event loop, and how much of it even the smallest message takes."""

_SPACE: Final = re.compile(rb"[ \t\r\n]+")
_STRUCTURE: Final = re.compile(rb'[{}"]')
_IN_STRING: Final = re.compile(rb'["\\]')


class ObjectSplitter:
    """Finds the ends of JSON objects that arrive in pieces.  It reads each byte once, and validates nothing."""

    def __init__(self) -> None:
        self._position = 0
        self._depth = 0
        self._in_string = False

    def take(self, data: bytearray, *, is_complete: bool) -> bytes:
        """Remove and return the first object of *data*; nothing if more must arrive first.

        Data that cannot become an object is returned whole, so that the parser names its fault.
        """
        if (space := _SPACE.match(data)) is not None:
            del data[: space.end()]
        if data.startswith(b"{") and self._finds_end(data):
            end = self._position
        elif data.startswith(b"{") and not is_complete:
            return b""
        else:
            end = len(data)
        text, self._position = bytes(data[:end]), 0
        del data[:end]
        return text

    def _finds_end(self, data: bytearray) -> bool:
        while found := (_IN_STRING if self._in_string else _STRUCTURE).search(data, self._position):
            self._position = found.end()
            if found[0] == b"\\":
                self._position += 1
            elif found[0] == b'"':
                self._in_string = not self._in_string
            else:
                self._depth += 1 if found[0] == b"{" else -1
                if not self._depth:
                    return True
        self._position = max(self._position, len(data))
        return False


class OpenRequest:
    """Forwards the messages of *body* to *stream*, as fast as that accepts them.

    As with a whole body, an invalid first value fails the call, and a later one only ends the client's half.
    """

    def __init__(
        self, body: OpenBody, stream: GatewayStream, responder: HttpResponder, decode: Decode, later: Later
    ) -> None:
        self._body = body
        self._stream = stream
        self._responder = responder
        self._decode = decode
        self._later = later
        self._splitter = ObjectSplitter()
        self._has_begun = False
        self._is_invalid = False
        self._is_decoding = False
        self._is_forwarding = False

    def go_on(self) -> None:
        if not self._is_forwarding:
            self._is_forwarding = True
            self._forward()

    def _forward(self) -> None:
        body, left_bytes = self._body, TURN_BYTES
        while not (self._is_decoding or self._stream.has_backlog or self._responder.done):
            if left_bytes <= 0:
                self._later(0.0, self._forward)
                return
            if self._is_invalid:
                body.data.clear()  # the rest is still read, so that the client's departure is noticed
            elif text := self._splitter.take(body.data, is_complete=body.is_complete):
                left_bytes -= max(len(text), COUNTED_BYTES_MIN)
                self._is_decoding = True
                self._decode(text, self._decoded, self._fail)
                continue
            if body.is_complete:
                self._stream.half_close()
            elif len(body.data) > body.bytes_max:
                self._fail(message_too_large(len(body.data), body.bytes_max))
            else:
                body.wait(self.go_on)
            break
        self._is_forwarding = False

    def _decoded(self, messages: Outcome) -> None:
        if not isinstance(messages, JsonFault):
            self._has_begun = True
            for message in messages:
                self._stream.more(message)
        elif self._has_begun:
            self._is_invalid = True
            self._stream.half_close()
        else:
            self._fail(Status(Code.UNKNOWN, str(messages)))
        self._is_decoding = False
        self.go_on()

    def _fail(self, status: Status) -> None:
        if not self._has_begun:
            refuse(self._responder, status)
        self._stream.finish(status)
