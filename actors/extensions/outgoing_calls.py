"""Calls and streams of one instance of an extension to the member's services."""

from __future__ import annotations

import socket
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING
from weakref import WeakSet

from actcd.actors.extensions.inprocess import InProcessCall, InProcessStream
from actcd.actors.messages.extension import Outcome, TrackedMessage
from actcd.actors.messages.watch import BATCHED
from actcd.net import supervision
from actcd.net.rpc import CRASHED, Code, Routes, Status
from actcd.services.extension_routes import AUTHOR

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from actcd.actors.messages.extension_listener import CloseStream, MakeCall, OpenStream, SendToStream
    from actcd.actors.runtime.address import Address


class OutgoingCalls:
    """The pending calls and open streams. Belongs to the listener without a port."""

    def __init__(self, extension: Address[TrackedMessage], metadata: Mapping[str, str]) -> None:
        self.sockets: WeakSet[socket.socket] = WeakSet()
        """The member's ends of the connections of the extension's clients. The engine closes them."""
        self._metadata = {name: (value,) for name, value in metadata.items()}
        self._extension = extension
        self._calls: dict[int, InProcessCall] = {}
        self._streams: dict[int, InProcessStream] = {}
        """Pending calls and open streams are keyed by the token that the extension has given each."""

    def call(self, message: MakeCall, routes: Routes) -> None:
        """Make a unary call. The extension receives its response or its error status."""
        token = message.token

        def then(outcome: bytes | Status) -> None:
            self._calls.pop(token, None)
            self._extension.tell(TrackedMessage(Outcome(token, outcome)))

        unary = routes.unary.get(message.method)
        if unary is None:
            then(unknown(message.method))
            return
        call = self._calls[token] = InProcessCall(message.method, message.payload, unary, then, message.caller)
        metadata = {**call.metadata, **self._metadata}
        if message.caller is not None:
            metadata.pop(AUTHOR, None)
        call.metadata = metadata

        def crash() -> None:
            if not call.done:
                then(CRASHED)
                call.drop()

        supervision.run(crash, call.begin)

    def open(self, message: OpenStream, routes: Routes) -> None:
        """Open a stream. The extension receives each message, and finally the status."""
        token = message.token

        def then(outcome: bytes | Status) -> None:
            size_bytes = len(outcome) if isinstance(outcome, bytes) else 0
            self._extension.tell(TrackedMessage(Outcome(token, outcome), token, size_bytes))

        method = routes.streams.get(message.method)
        if method is None:
            then(unknown(message.method))
            return
        stream = self._streams[token] = InProcessStream(message.method, then, message.caller)
        if message.is_batched:
            stream.metadata = {**stream.metadata, BATCHED: ()}
        _run_for(stream, lambda: stream.open(method(stream)))

    def send(self, message: SendToStream) -> None:
        """Pass a message of the extension to a stream's service."""
        if (stream := self._streams.get(message.token)) is not None:
            _run_for(stream, partial(stream.receive, message.payload, last=message.last))

    def close(self, message: CloseStream) -> None:
        """Cancel a stream that the extension has closed."""
        stream = self._streams.pop(message.token, None)
        if stream is not None:
            _run_for(stream, stream.cancel)

    def acknowledge(self, token: int, size_bytes: int) -> None:
        """Record that the extension has processed *size_bytes* of a stream."""
        if (stream := self._streams.get(token)) is not None:
            _run_for(stream, partial(stream.taken, size_bytes))

    def cancel_all(self) -> None:
        """Cancel everything, because this instance of the extension has ended."""
        for call in list(self._calls.values()):
            call.drop()
        for stream in list(self._streams.values()):
            _run_for(stream, stream.cancel)
        for connected in self.sockets:
            with suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)
        self._calls.clear()
        self._streams.clear()


def _run_for(stream: InProcessStream, work: Callable[[], None]) -> None:
    supervision.run(partial(stream.finish, CRASHED), work)


def unknown(method: str) -> Status:
    """Return the status of a call to an unknown method."""
    return Status(Code.UNIMPLEMENTED, f"unknown method {method}")
