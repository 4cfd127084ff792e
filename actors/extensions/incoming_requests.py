"""Requests of clients to an extension during one life: pages, calls and streams.

The number of pending requests is limited. If a client sends on a stream faster than the extension processes the
messages, reading from the client pauses.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Final

from actcd.actors.extensions.dispatcher import ExtensionDispatcher, TrackedMessage
from actcd.actors.messages.extension import (
    CallReceived,
    ClientStreamClosed,
    HttpRequestReceived,
    PageRequest,
    RequestMessage,
    RequestsEnded,
    RpcRequest,
    StreamOpened,
)
from actcd.net.rpc import Code, Status

if TYPE_CHECKING:
    from actcd.actors.messages.extension import (
        ClientLeft,
        ClientMessage,
        SendResponse,
        SendStreamMessage,
        StreamReceived,
    )
    from actcd.net.rpc import Call, HttpResponder, Stream

ASKED_MAX: Final = 1000
ASKED_BYTES_MAX: Final = 64 << 20
"""Limits of the pending requests and calls of one extension."""

UNPROCESSED_BYTES_MAX: Final = 1 << 20
"""Reading from a client's stream pauses while the extension has more than this to process."""
MESSAGE_FIXED_BYTES: Final = 100
"""Approximate size of a message without its content."""
UNREAD_BYTES_MAX: Final = 4 << 20
"""A client's stream is closed if the client has not read more than this."""

PLAIN: Final = (("content-type", "text/plain; charset=utf-8"),)


@dataclass(slots=True)
class _Served:
    """A client's stream to the extension."""

    stream: Stream
    unprocessed_bytes: int = 0
    """Size of the messages that the extension has not processed yet."""
    paused: bool = False


class IncomingRequests:
    """Belongs to ExtensionSupervisor. Each request has a ticket, with which the extension responds."""

    def __init__(self, dispatcher: ExtensionDispatcher) -> None:
        self._dispatcher = dispatcher
        self._tickets = count(1)
        self._asked: dict[int, tuple[Call | HttpResponder, int]] = {}
        """Pending requests with their sizes in bytes."""
        self._asked_bytes = 0
        self._served: dict[int, _Served] = {}

    def ask(self, message: HttpRequestReceived | CallReceived) -> bool:
        """Forward a request to the extension. Return False if it has too many pending requests."""
        if len(self._asked) >= ASKED_MAX or self._asked_bytes >= ASKED_BYTES_MAX:
            return False
        ticket = next(self._tickets)
        forwarded: PageRequest | RpcRequest
        if isinstance(message, HttpRequestReceived):
            forwarded = PageRequest(ticket, message.request, message.identity, message.rules, message.is_local)
            size_bytes = len(message.request.body)
            self._asked[ticket] = (message.responder, size_bytes)
        else:
            call = message.call
            forwarded = RpcRequest(ticket, call.method, message.payload, call.peer, message.identity)
            size_bytes = len(message.payload)
            self._asked[ticket] = (call, size_bytes)
        self._asked_bytes += size_bytes
        self._dispatcher.tell(TrackedMessage(lambda: forwarded))
        return True

    def answer(self, message: SendResponse) -> None:
        """Send the extension's response to the client."""
        found = self._asked.pop(message.ticket, None)
        if found is not None:
            requester, size_bytes = found
            self._asked_bytes -= size_bytes
            message.answer(requester)

    def open(self, message: StreamReceived) -> int | None:
        """Forward a new stream to the extension and return its ticket, or None if there are too many."""
        if len(self._served) >= ASKED_MAX:
            return None
        ticket, stream = next(self._tickets), message.stream
        self._served[ticket] = _Served(stream)
        opened = StreamOpened(ticket, stream.method, stream.peer, message.identity)
        self._dispatcher.tell(TrackedMessage(lambda: opened))
        return ticket

    def forward(self, ticket: int, message: ClientMessage) -> None:
        """Forward a client's message on a stream, or the end of its messages."""
        served = self._served.get(ticket)
        if served is None:
            return  # the stream was closed, but the client does not know yet
        if message.message is None:
            self._dispatcher.tell(TrackedMessage(partial(RequestsEnded, ticket)))
            return
        size_bytes = len(message.message) + MESSAGE_FIXED_BYTES
        served.unprocessed_bytes += size_bytes
        if served.unprocessed_bytes > UNPROCESSED_BYTES_MAX and not served.paused:
            served.paused = True
            served.stream.pause_reading()
        self._dispatcher.tell(TrackedMessage(partial(RequestMessage, ticket, message.message), -ticket, size_bytes))

    def acknowledge(self, ticket: int, size_bytes: int) -> None:
        """Record that the extension has processed *size_bytes* of a client's stream."""
        served = self._served.get(ticket)
        if served is not None:
            served.unprocessed_bytes -= size_bytes
            if served.paused and served.unprocessed_bytes <= UNPROCESSED_BYTES_MAX // 2:
                served.paused = False
                served.stream.resume_reading()

    def send(self, message: SendStreamMessage) -> None:
        """Send the extension's message to the client, or close the stream."""
        served = self._served.get(message.ticket)
        if served is None:
            return
        if message.status is not None:
            served.stream.finish(message.status)
            return
        served.stream.send(message.message)
        if served.stream.unsent_bytes > UNREAD_BYTES_MAX:
            served.stream.finish(Status(Code.RESOURCE_EXHAUSTED, "the client does not read its messages"))

    def forget(self, ticket: int, message: ClientLeft) -> None:
        """Notify the extension that a client's stream has ended."""
        if self._served.pop(ticket, None) is not None:
            self._dispatcher.tell(TrackedMessage(partial(ClientStreamClosed, ticket, message.status)))

    def reject_all(self, reason: str) -> None:
        """Fail all requests, because this life of the extension has ended."""
        served, self._served = self._served, {}
        for each in served.values():
            each.stream.finish(Status(Code.UNAVAILABLE, reason))
        asked, self._asked = self._asked, {}
        for requester, _ in asked.values():
            reject(requester, reason)


def reject(requester: Call | HttpResponder, reason: str) -> None:
    """Respond that the extension is not available."""
    if hasattr(requester, "fail"):
        requester.fail(Status(Code.UNAVAILABLE, reason))
    else:
        requester.reply(503, PLAIN, reason.encode() + b"\n")
