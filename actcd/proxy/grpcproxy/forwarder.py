"""Calls and streams in flight to the members: those of clients, of the HTTP pages, and of the proxy itself."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.core.errors import EtcdError, InvalidAuthToken, PermissionDenied, UserEmpty
from actcd.net import supervision
from actcd.net.rpc import Code, Status
from actcd.proxy.grpcproxy.errors import ABANDONED, STOPPED, malformed
from actcd.proxy.grpcproxy.messages import CancelCall, CloseStream, Forward, OpenStream, SendMessage
from actcd.proxy.grpcproxy.metadata import InvalidMetadataError, metadata_of
from actcd.proxy.grpcproxy.methods import AUTH_CHANGES
from actcd.services.errors import status_of, undecodable

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Call
    from actcd.proxy.grpcproxy.cache import RangeCache
    from actcd.proxy.grpcproxy.leasing.session import Receiver
    from actcd.proxy.grpcproxy.messages import FrontMessage, Metadata, UpstreamMessage
    from actcd.proxy.grpcproxy.namespace import Namespace

    Then = Callable[[bytes | Status], None]

CALLS_MAX: Final = 50_000
"""Calls of one listener that may be in flight."""

TOO_MANY: Final = Status(Code.RESOURCE_EXHAUSTED, "the proxy has too many calls in flight")
CACHE_CLEARING_ERRORS: Final = frozenset({UserEmpty.text, InvalidAuthToken.text, PermissionDenied.text})
"""After these errors the cache is cleared, because permissions have changed."""


class UpstreamCalls:
    """The Forwarder and UpstreamSender of a ProxyServerActor.  *now_s* returns monotonic seconds."""

    def __init__(
        self,
        upstream: Address[UpstreamMessage],
        front: Address[FrontMessage],
        id_counter: Iterator[int],
        namespace: Namespace | None,
        cache: RangeCache,
        now_s: Callable[[], float],
        endpoint_count: int,
    ) -> None:
        """*id_counter* identify calls and streams, and must be unique within the actor."""
        self.endpoint_count = endpoint_count
        self.now_s = now_s
        self._upstream = upstream
        self._front = front
        self._id_counter = id_counter
        self._namespace = namespace
        self._cache = cache
        self._calls: dict[int, Then] = {}
        self._receivers: dict[int, Receiver] = {}

    def pass_on(self, call: Call, body: bytes, then: Then) -> None:
        """Forward *call* to a member with its client's metadata and deadline.

        *then* is always called: immediately if too many calls are in flight, with ABANDONED if the client leaves.
        """
        try:
            metadata = metadata_of(call)
        except InvalidMetadataError as error:
            then(Status(Code.INVALID_ARGUMENT, str(error)))
            return
        if len(self._calls) >= CALLS_MAX:
            then(TOO_MANY)
            return
        deadline_s = call.deadline_s
        timeout_s = None if deadline_s is None else max(deadline_s - self.now_s(), 0.0)
        token = self._enter(call.method, body, metadata, timeout_s, then)
        if token is not None:
            call.when_cancelled(partial(self._give_up, token))

    def ask(self, path: str, body: bytes, metadata: Metadata, timeout_s: float | None, then: Then) -> None:
        """Send a call of the proxy itself to a member; *then* is always called."""
        self._enter(path, body, metadata, timeout_s, then)

    def ask_as_is(self, path: str, body: bytes, timeout_s: float, then: Then) -> None:
        """Send a call as in `ask`, but outside the namespace and without credentials."""
        self._forward(path, body, (), timeout_s, then)

    def answer(self, token: int, outcome: bytes | Status) -> None:
        """Complete the call *token*."""
        then = self._calls.pop(token, None)
        if then is not None:
            then(outcome)

    def fail_all(self) -> None:
        """Fail all calls, because the proxy stops."""
        calls, self._calls = self._calls, {}
        for then in calls.values():
            then(STOPPED)

    # -- streams of the proxy itself ---------------------------------------------------------------------------------

    def open(self, path: str, receiver: Receiver) -> int:
        """Open a stream to a member; return its number.  *receiver* gets its messages and its end."""
        number = next(self._id_counter)
        self._receivers[number] = receiver
        self._upstream.tell(OpenStream(number, path, (), None, self._front))
        return number

    def send_on(self, number: int, body: bytes) -> None:
        self._upstream.tell(SendMessage(number, self._front, body))

    def close(self, number: int) -> None:
        """Close the stream *number*.  Its receiver is not called again."""
        if self._receivers.pop(number, None) is not None:
            self._upstream.tell(CloseStream(number, self._front))

    def opened(self, number: int) -> None:
        """Notify the receiver that the stream is connected to a member.  Clients' streams do not need this."""
        if number in self._receivers:
            self._receivers[number].opened()

    def receive(self, number: int, body: bytes) -> None:
        """Pass a member's message to the receiver of the stream *number*."""
        if number in self._receivers:
            self._receivers[number].send(body)

    def ended(self, number: int, status: Status) -> None:
        """Notify the receiver that the stream *number* has ended."""
        receiver = self._receivers.pop(number, None)
        if receiver is not None:
            receiver.finish(status)

    # -- forwarding --------------------------------------------------------------------------------------------------

    def _enter(
        self,
        path: str,
        body: bytes,
        metadata: Metadata,
        timeout_s: float | None,
        then: Then,
    ) -> int | None:
        """Translate a request into the namespace and forward it.

        Return the token of the pending call; None if it has failed already and *then* was called.
        """
        passage = None if self._namespace is None else self._namespace.passages.get(path)
        try:
            if passage is not None:
                request = passage.request.FromString(body)
                passage.enter(request)
                body = request.SerializeToString()
        except DecodeError as error:
            then(undecodable(error))
            return None
        except EtcdError as error:
            then(status_of(error))
            return None

        def end(outcome: bytes | Status) -> None:
            if isinstance(outcome, Status):
                if outcome.message in CACHE_CLEARING_ERRORS:
                    self._cache.clear()
            elif passage is not None:
                try:
                    answer = passage.response.FromString(outcome)
                except DecodeError as error:
                    then(malformed(error))
                    return
                passage.leave(answer)
                outcome = answer.SerializeToString()
            elif path in AUTH_CHANGES:
                self._cache.clear()
            then(outcome)

        return self._forward(path, body, metadata, timeout_s, end)

    def _give_up(self, token: int) -> None:
        """Cancel the call at the member, too: an abandoned Campaign or Lock would keep its place in the queue there."""
        then = self._calls.pop(token, None)
        if then is not None:
            self._upstream.tell(CancelCall(token, self._front))
            then(ABANDONED)

    def _forward(
        self,
        path: str,
        body: bytes,
        metadata: Metadata,
        timeout_s: float | None,
        then: Then,
    ) -> int:
        token = next(self._id_counter)
        self._calls[token] = supervision.bound(then)
        self._upstream.tell(Forward(token, path, body, metadata, timeout_s, self._front))
        return token
