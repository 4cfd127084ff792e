"""The client side of the proxied streams: messages are forwarded to an actor, which sends back the responses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol, override

from google.protobuf.message import DecodeError

from actcd.core.errors import EtcdError
from actcd.net import supervision
from actcd.net.rpc import StreamHandler
from actcd.proxy.grpcproxy.errors import malformed
from actcd.proxy.grpcproxy.messages import (
    ClientBlocked,
    ClientClosed,
    ClientHalfClosed,
    ClientMessage,
    ClientOpened,
    CloseStream,
    HalfClose,
    OpenStream,
    PauseReading,
    SendMessage,
)
from actcd.services.errors import status_of, undecodable

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address
    from actcd.client.namespace import MethodRewriter
    from actcd.net.rpc import Status, Stream
    from actcd.proxy.grpcproxy.messages import (
        ClientEvent,
        FrontMessage,
        Group,
        Metadata,
        StreamEvent,
        UpstreamMessage,
    )

UNSENT_BYTES_MAX: Final = 1 << 20
"""Unsent bytes of one client stream, above which no more messages are fetched for it."""

ASKED_MAX: Final = 1000
"""Requests of a keep-alive stream without a response so far, above which it is not read from."""


class Registered(Protocol):
    """Registers streams by number."""

    def forget(self, number: int) -> None:
        """Remove a stream that has ended."""


class SharedStream(StreamHandler):
    """A client's stream that shares a stream to a member with others (watch, keep-alive)."""

    def __init__(
        self,
        front: Address[FrontMessage],
        streams: Registered,
        number: int,
        stream: Stream,
        group: Group,
        sharing_actor: Address[ClientEvent],
        asked_max: int | None,
    ) -> None:
        self._streams = streams
        self._number = number
        self._stream = stream
        self._sharing_actor = sharing_actor
        self._blocked = False
        self._asked = 0
        self._asked_max = asked_max
        self._paused = False
        self._owner = supervision.owner()
        sharing_actor.tell(ClientOpened(number, group, front))

    @override
    def on_message(self, message: bytes) -> None:
        self._asked += 1
        self._sharing_actor.tell(ClientMessage(self._number, message))
        self._read_or_wait()

    @override
    def on_half_close(self) -> None:
        self._sharing_actor.tell(ClientHalfClosed(self._number))

    @override
    def on_drained(self) -> None:
        if self._blocked:
            self._blocked = False
            self._sharing_actor.tell(ClientBlocked(self._number, blocked=False))
        self._read_or_wait()

    @override
    def on_closed(self, status: Status) -> None:
        self._streams.forget(self._number)
        self._sharing_actor.tell(ClientClosed(self._number))

    def send(self, message: bytes) -> None:
        """Send *message* to the client."""
        supervision.run(self._owner, self._send, message)

    def _send(self, message: bytes) -> None:
        self._asked -= 1
        self._stream.send(message)
        if not self._blocked and self._stream.unsent_bytes > UNSENT_BYTES_MAX:
            self._blocked = True
            self._sharing_actor.tell(ClientBlocked(self._number, blocked=True))
        self._read_or_wait()

    def finish(self, status: Status) -> None:
        self._stream.finish(status)

    def _read_or_wait(self) -> None:
        if self._asked_max is None:
            return
        full = self._asked >= self._asked_max or self._blocked
        if full and not self._paused:
            self._stream.pause_reading()
        elif self._paused and not full:
            self._stream.resume_reading()
        self._paused = full


class OwnStream(StreamHandler):
    """A client's stream with its own stream to a member.  The client sends a single request on it."""

    def __init__(
        self,
        front: Address[StreamEvent],
        streams: Registered,
        number: int,
        stream: Stream,
        metadata: Metadata,
        timeout_s: float | None,
        upstream: Address[UpstreamMessage],
        passage: MethodRewriter | None,
    ) -> None:
        self._front = front
        self._streams = streams
        self._number = number
        self._stream = stream
        self._upstream = upstream
        self._passage = passage
        self._held = False
        self._asked = False
        self._owner = supervision.owner()
        upstream.tell(OpenStream(number, stream.method, metadata, timeout_s, front))

    @override
    def on_message(self, message: bytes) -> None:
        if self._asked:
            return  # further requests have no effect, and would fill the queue to the member
        self._asked = True
        if self._passage is not None:
            try:
                request = self._passage.request.FromString(message)
                self._passage.enter(request)
            except DecodeError as error:
                self._stream.finish(undecodable(error))
                return
            except EtcdError as error:
                self._stream.finish(status_of(error))
                return
            message = request.SerializeToString()
        self._upstream.tell(SendMessage(self._number, self._front, message))

    @override
    def on_half_close(self) -> None:
        self._upstream.tell(HalfClose(self._number, self._front))

    @override
    def on_drained(self) -> None:
        if self._held:
            self._held = False
            self._upstream.tell(PauseReading(self._number, self._front, hold=False))

    @override
    def on_closed(self, status: Status) -> None:
        self._streams.forget(self._number)
        self._upstream.tell(CloseStream(self._number, self._front))

    def send(self, message: bytes) -> None:
        """Send a member's message to the client."""
        supervision.run(self._owner, self._send, message)

    def _send(self, message: bytes) -> None:
        if self._passage is not None:
            try:
                answer = self._passage.response.FromString(message)
            except DecodeError as error:
                self._stream.finish(malformed(error))
                return
            self._passage.leave(answer)
            message = answer.SerializeToString()
        self._stream.send(message)
        if not self._held and self._stream.unsent_bytes > UNSENT_BYTES_MAX:
            self._held = True
            self._upstream.tell(PauseReading(self._number, self._front, hold=True))

    def finish(self, status: Status) -> None:
        self._stream.finish(status)
