"""Requests of clients to one instance of an extension: pages, calls, streams and guarded writes.

The number of pending requests is limited. If a client sends on a stream faster than the extension processes the
messages, reading from the client pauses.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Final, NamedTuple, assert_never

from actcd.actors.extensions.headers import Headers
from actcd.actors.messages.extension import (
    ClientStreamClosed,
    PageRequest,
    RequestMessage,
    RequestsEnded,
    RpcRequest,
    StreamOpened,
    TrackedMessage,
    WriteRequest,
)
from actcd.actors.messages.extension_supervisor import CallReceived, HttpRequestReceived, PageResponse, WriteReceived
from actcd.net.rpc import Code, Status

if TYPE_CHECKING:
    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.messages.extension_supervisor import (
        ClientLeft,
        ClientMessage,
        Requester,
        SendResponse,
        SendStreamMessage,
        StreamReceived,
    )

ASKED_MAX: Final = 1000
ASKED_BYTES_MAX: Final = 64 << 20
"""Limits of the pending requests and calls of one extension."""
WRITES_MAX: Final = 10_000
"""The limit for writes that wait for a guard. It is higher, because they have a timeout."""
SMALL_SHARE_BYTES: Final = 1 << 17
"""For a user with less than this in waiting writes, the limits are doubled, so that no other user can exhaust them."""

UNPROCESSED_BYTES_MAX: Final = 1 << 20
"""Reading from a client's stream pauses while the extension has more than this to process."""
MESSAGE_FIXED_BYTES: Final = 100
"""Approximate size of a message without its content."""


class _Asked(NamedTuple):
    requester: Requester
    size_bytes: int
    response: type
    sender: str = ""


@dataclass(slots=True)
class _Served:
    """A client's stream to the extension."""

    requester: Requester
    unprocessed_bytes: int = 0
    """Size of the messages that the extension has not processed yet."""
    paused: bool = False


class IncomingRequests:
    """Belongs to ExtensionSupervisor. Each request has a ticket, with which the extension responds."""

    def __init__(self, dispatcher: ExtensionDispatcher) -> None:
        self._dispatcher = dispatcher
        self._tickets = count(1)
        self._asked: dict[int, _Asked] = {}
        self._ticket_of: dict[Requester, int] = {}
        self._asked_bytes = 0
        self._bytes_of: Counter[str] = Counter()
        self._served: dict[int, _Served] = {}

    def ask(self, message: HttpRequestReceived | CallReceived | WriteReceived) -> bool:
        """Forward a request to the extension. Return False if it has too many pending requests."""
        count_max, bytes_max = ASKED_MAX, ASKED_BYTES_MAX
        if isinstance(message, WriteReceived):
            factor = 2 if self._bytes_of[message.request.sender] < SMALL_SHARE_BYTES else 1
            count_max, bytes_max = factor * WRITES_MAX, factor * ASKED_BYTES_MAX
        if len(self._asked) >= count_max or self._asked_bytes >= bytes_max:
            return False
        ticket = next(self._tickets)
        forwarded: PageRequest | RpcRequest | WriteRequest
        match message:
            case HttpRequestReceived():
                request = message.request._replace(headers=Headers(message.request.headers))
                forwarded = PageRequest(ticket, request, message.identity, message.rules, message.is_local)
                asked = _Asked(message.requester, len(message.request.body), PageResponse)
            case CallReceived():
                forwarded = RpcRequest(ticket, message.method, message.payload, message.peer, message.identity)
                asked = _Asked(message.requester, len(message.payload), bytes)
            case WriteReceived():
                forwarded = message.request._replace(ticket=ticket)
                asked = _Asked(message.requester, len(forwarded.body) + MESSAGE_FIXED_BYTES, Status, forwarded.sender)
            case _:
                assert_never(message)
        self._asked[ticket], self._ticket_of[message.requester] = asked, ticket
        self._asked_bytes += asked.size_bytes
        self._bytes_of[asked.sender] += asked.size_bytes
        self._dispatcher.inbox.offer(ticket, TrackedMessage(forwarded))
        return True

    def answer(self, message: SendResponse) -> None:
        """Send the extension's response to the client, unless its ticket is that of another kind of request."""
        asked = self._asked.get(message.ticket)
        if asked is not None and isinstance(message.outcome, (asked.response, Status)):
            self.withdraw(asked.requester)
            asked.requester.respond(message.outcome)

    def withdraw(self, requester: Requester) -> None:
        """Forget a request. If it is still in the mailbox, the extension never sees it."""
        ticket = self._ticket_of.pop(requester, None)
        if ticket is not None:
            asked = self._asked.pop(ticket)
            self._asked_bytes -= asked.size_bytes
            self._bytes_of[asked.sender] -= asked.size_bytes
            if not self._bytes_of[asked.sender]:
                del self._bytes_of[asked.sender]
            self._dispatcher.inbox.withdraw(ticket)

    def open(self, message: StreamReceived) -> int | None:
        """Forward a new stream to the extension and return its ticket, or None if there are too many."""
        if len(self._served) >= ASKED_MAX:
            return None
        ticket = next(self._tickets)
        self._served[ticket] = _Served(message.requester)
        opened = StreamOpened(ticket, message.method, message.peer, message.identity)
        self._dispatcher.tell(TrackedMessage(opened))
        return ticket

    def forward(self, ticket: int, message: ClientMessage) -> None:
        """Forward a client's message on a stream, or the end of its messages."""
        served = self._served.get(ticket)
        if served is None:
            return  # the stream was closed, but the client does not know yet
        if message.message is None:
            self._dispatcher.tell(TrackedMessage(RequestsEnded(ticket)))
            return
        size_bytes = len(message.message) + MESSAGE_FIXED_BYTES
        served.unprocessed_bytes += size_bytes
        if served.unprocessed_bytes > UNPROCESSED_BYTES_MAX and not served.paused:
            served.paused = True
            served.requester.pause(is_paused=True)
        self._dispatcher.tell(TrackedMessage(RequestMessage(ticket, message.message), -ticket, size_bytes))

    def acknowledge(self, ticket: int, size_bytes: int) -> None:
        """Record that the extension has processed *size_bytes* of a client's stream."""
        served = self._served.get(ticket)
        if served is not None:
            served.unprocessed_bytes -= size_bytes
            if served.paused and served.unprocessed_bytes <= UNPROCESSED_BYTES_MAX // 2:
                served.paused = False
                served.requester.pause(is_paused=False)

    def send(self, message: SendStreamMessage) -> None:
        """Send the extension's message to the client, or close the stream."""
        served = self._served.get(message.ticket)
        if served is not None:
            served.requester.send(message.content)

    def forget(self, ticket: int, message: ClientLeft) -> None:
        """Notify the extension that a client's stream has ended."""
        if self._served.pop(ticket, None) is not None:
            self._dispatcher.tell(TrackedMessage(ClientStreamClosed(ticket, message.status)))

    def reject_all(self, reason: str) -> None:
        """Fail all requests, because this instance of the extension has ended."""
        served, self._served = self._served, {}
        for each in served.values():
            each.requester.send(unavailable(reason))
        for requester in list(self._ticket_of):
            self.withdraw(requester)
            requester.respond(unavailable(reason))


def unavailable(reason: str) -> Status:
    return Status(Code.UNAVAILABLE, reason)
