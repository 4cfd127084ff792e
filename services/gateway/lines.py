"""The lines of streaming responses.  Streams that wait for equal messages share one conversion, and its memory."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final
from weakref import WeakValueDictionary

from actcd.services.gateway.json_steps import json_steps

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.core.steps import Steps

_HASHED_BYTES: Final = 256
"""The start of a message has its revision and its watcher.  Hashing all of a large one would stop the event loop."""


class Line:
    """One message on its way to JSON."""

    def __init__(self, kind: type[Message], message: bytes) -> None:
        self.message = message
        self._steps = json_steps(kind, message, b'{"result":', b"}\n")
        self._text = b""

    def convert(self) -> Steps[bytes]:
        """Return the text.  Each stream that waits for it continues the conversion, so any of them may leave."""
        while not self._text:
            try:
                next(self._steps)
            except StopIteration as stop:
                assert stop.value, "the conversion has raised an exception for another stream"  # noqa: PT017
                self._text = stop.value
            else:
                yield
        return self._text


class Lines:
    """The lines that the streams of one method and listener have not sent yet."""

    def __init__(self, kind: type[Message]) -> None:
        self._kind = kind
        self._waiting: WeakValueDictionary[bytes, Line] = WeakValueDictionary()

    def find(self, message: bytes) -> Line:
        key = message[:_HASHED_BYTES]
        line = self._waiting.get(key)
        if line is None or line.message != message:
            line = self._waiting[key] = Line(self._kind, message)
        return line
