"""The calls and streams that a call of Lock or Election makes for its client."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final

from actcd.core.errors import EtcdError, NoSpace
from actcd.net.rpc import OK
from actcd.proto.paths import PATHS
from actcd.proto.rpc_pb2 import WatchResponse
from actcd.services.errors import status_of
from actcd.services.gateway.calls import CANCELED

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from google.protobuf.message import Message

    from actcd.net.rpc import Context, Status, StreamHandler, StreamMethod

WATCH: Final = PATHS["Watch"]


class Caller:
    """The client of the outer call, copied because the clean-up may continue after that call."""

    def __init__(self, context: Context, user: str = "") -> None:
        self.metadata = context.metadata
        self.peer = context.peer
        self.common_name = context.common_name
        self.deadline_s = context.deadline_s
        self.user = user
        """The user as identified at the entrance, if any.  Its token may expire during the wait for a lock."""
        self.is_admitted = False
        """Whether an inner call has succeeded.  The limits for new calls do not apply to the later ones."""


class InnerContext:
    """The net.rpc.Context of an inner call or stream, with the identity of its caller."""

    def __init__(self, caller: Caller, method: str) -> None:
        self.caller = caller
        self.method = method
        self.metadata: Mapping[str, Sequence[str]] = caller.metadata
        self.peer = caller.peer
        self.common_name = caller.common_name
        self.deadline_s = caller.deadline_s


class InnerCall(InnerContext):
    """A unary call within another call.  See net.rpc.Call.  Setting `done` cancels it."""

    def __init__(
        self,
        caller: Caller,
        method: str,
        answered: Callable[[bytes], None],
        refused: Callable[[Status], None],
        *,
        is_bid: bool = False,
    ) -> None:
        """If it *is_bid* for a lock, *answered* is called whenever it takes effect, even after it has ended."""
        super().__init__(caller, method)
        self.done = False
        self.is_bid = is_bid
        self._answered = answered
        self._refused = refused

    def complete(self, outcome: bytes | EtcdError) -> None:
        """Continue with the outcome of a proposal."""
        if isinstance(outcome, bytes):
            self.reply(outcome)
        elif self.is_bid and isinstance(outcome, NoSpace) and outcome.response:
            self.reply(outcome.response)
        else:
            self.fail(status_of(outcome))

    def reply(self, message: bytes) -> None:
        """Continue with the response."""
        if not self.done or self.is_bid:
            self.done = self.caller.is_admitted = True
            self._answered(message)

    def fail(self, status: Status) -> None:
        """Continue with the error."""
        if not self.done:
            self.done = True
            self._refused(status)

    def when_cancelled(self, then: Callable[[], None]) -> None:
        """Do nothing: the inner methods read `done`."""


class _InnerStream(InnerContext):
    """A stream within a call.  See net.rpc.Stream.  Messages are consumed immediately."""

    unsent_bytes = 0

    def __init__(self, caller: Caller, method: str) -> None:
        super().__init__(caller, method)
        self.ended: Status | None = None
        self._handler: StreamHandler | None = None

    def open(self, method: StreamMethod, request: Message) -> None:
        """Open the stream, and send it one message."""
        handler = method(self)
        if self.ended is None:
            self._handler = handler
            handler.on_message(request.SerializeToString())
        else:
            handler.on_closed(self.ended)

    def half_close(self) -> None:
        """Send no more messages."""
        if self._handler is not None:
            self._handler.on_half_close()

    def close(self) -> None:
        """Cancel the stream, like a client that leaves."""
        self._end(CANCELED)

    def send(self, message: bytes) -> None:
        """Ignore the response: the request alone matters."""

    def finish(self, status: Status = OK) -> None:
        """Handle the end of the stream."""
        self._end(status)

    def pause_reading(self) -> None:
        """Do nothing: there are no further messages."""

    def resume_reading(self) -> None:
        """Do nothing: there are no further messages."""

    def _end(self, status: Status) -> None:
        if self.ended is None:
            self.ended = status
            handler, self._handler = self._handler, None
            if handler is not None:
                handler.on_closed(status)


class IgnoredStream(_InnerStream):
    """A stream whose responses are ignored."""

    def open(self, method: StreamMethod, request: Message) -> None:
        """Open the stream, send it one message, and half-close it."""
        super().open(method, request)
        self.half_close()


class InnerWatch(_InnerStream):
    """The watch of a run."""

    def __init__(self, caller: Caller, notice: Callable[[], None]) -> None:
        super().__init__(caller, WATCH)
        self.responses: deque[bytes] = deque()
        self._notice = notice

    def send(self, message: bytes) -> None:
        """Queue a response until the steps ask for it.

        A long queue makes the node treat the stream as a slow reader.
        """
        if self.ended is None:
            self.responses.append(message)
            self.unsent_bytes += len(message)
            self._notice()

    def take(self) -> WatchResponse:
        """Return the oldest queued response."""
        message = self.responses.popleft()
        self.unsent_bytes -= len(message)
        if not self.responses and self._handler is not None:
            self._handler.on_drained()
        return WatchResponse.FromString(message)

    def finish(self, status: Status = OK) -> None:
        """Handle the end of the stream, and notify the steps if they wait for a response."""
        super().finish(status)
        self._notice()
