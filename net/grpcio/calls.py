"""Adapts grpcio's calls to the interfaces of net/rpc.py.

One object per call, driven by the coroutine that grpcio runs.  Independent of servers and routes.  Known limitation: a
cancelled stream may look half closed at first, because grpcio does not tell the two apart.
"""

from __future__ import annotations

import asyncio
import base64
from collections import deque
from functools import cached_property
from typing import TYPE_CHECKING, Final, Protocol
from urllib.parse import unquote

import grpc
import grpc.aio

from actcd.net import supervision
from actcd.net.event_loop import drop_tracebacks
from actcd.net.rpc import CRASHED, OK, ClosedStreamHandler, Code, Status, StreamHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.rpc import StreamMethod, UnaryMethod
    from actcd.net.rpc_counters import RpcCounters

AioContext = grpc.aio.ServicerContext[bytes, bytes]

CANCELED: Final = Status(Code.CANCELLED, "context canceled")
DEADLINE: Final = Status(Code.DEADLINE_EXCEEDED, "context deadline exceeded")

_CODES: Final = {code.value[0]: code for code in grpc.StatusCode}


class Turns(Protocol):
    """The callback for delivered messages."""

    def delivered(self) -> None:
        """Report that a message was delivered to a service in this turn of the event loop."""


class AioContextView:
    """Caller, metadata, deadline and end of a call: the common part of unary and streaming calls."""

    def __init__(self, method: str, context: AioContext, turns: Turns, tallies: RpcCounters) -> None:
        self.method: Final = method
        self.done = False
        field = tallies.version_field.decode()
        versions = [value for name, value in context.invocation_metadata() or () if name == field]
        self.tally: Final = tallies.find(method, str(versions[0])) if versions else tallies.find(method)
        self.tally.started += 1
        # Read now: a service may ask after the call's end, when grpcio has freed the call and would crash the process.
        self.peer: Final = unquote(context.peer().partition(":")[2])  # without the prefix, such as ipv4:
        names = context.auth_context().get("x509_common_name", ())
        self.common_name: Final = next((name.decode(errors="replace") for name in names), None)
        self._context: Final = context
        self._turns: Final = turns
        self._loop: Final = asyncio.get_running_loop()
        self._ended: asyncio.Future[Status] = self._loop.create_future()

    @cached_property
    def metadata(self) -> Mapping[str, Sequence[str]]:
        """Request metadata; ``-bin`` values are left in base64."""
        collected: dict[str, list[str]] = {}
        for name, value in self._context.invocation_metadata() or ():
            text = value if isinstance(value, str) else base64.b64encode(value).rstrip(b"=").decode("ascii")
            collected.setdefault(name, []).append(text)
        return collected

    @cached_property
    def deadline_s(self) -> float | None:
        """The call's deadline on the event loop's clock, as precise as grpcio reports it."""
        remaining_s = self._context.time_remaining()
        return None if remaining_s is None else self._loop.time() + remaining_s

    def end(self, status: Status) -> None:
        """End the call with *status*.  Only the first end counts."""
        if not self.done:
            self.done = True
            self.tally.end(status.code)
            if not self._ended.cancelled():  # else the client has left in this turn
                self._ended.set_result(status)

    def crash(self) -> None:
        """End the call after an exception in its code (a supervision.Owner)."""
        self.end(CRASHED)

    def left(self) -> Status:
        """Mark the call as ended by grpcio; return the reason, CANCELED or DEADLINE."""
        deadline_s = self.deadline_s
        status = DEADLINE if deadline_s is not None and self._loop.time() >= deadline_s else CANCELED
        if not self.done:
            self.done = True
            self.tally.end(status.code)
        return status

    async def abort(self, status: Status) -> None:
        """End the call on the wire with *status*, which is not OK.  Raises grpcio's AbortError."""
        try:
            await self._context.abort(_CODES[status.code], status.message)
        except grpc.aio.AbortError as error:  # grpcio keeps it in the call's state, which these frames refer to
            self._loop.call_soon(drop_tracebacks, error)
            raise


class AioUnary(AioContextView):
    """A unary call in flight."""

    _message = b""
    _on_cancelled: Callable[[], None] | None = None

    def reply(self, message: bytes) -> None:
        if not self.done:
            self._message = message
            self.tally.sent_bytes += len(message)
            self.end(OK)

    def fail(self, status: Status) -> None:
        self.end(status)

    def when_cancelled(self, then: Callable[[], None]) -> None:
        if not self.done:
            self._on_cancelled = then

    def crash(self) -> None:
        self._notify_cancelled()
        super().crash()

    def _notify_cancelled(self) -> None:
        if not self.done and self._on_cancelled is not None:
            self._loop.call_soon(supervision.run, self.crash, self._on_cancelled)

    async def serve(self, unary: UnaryMethod, request: bytes) -> bytes:
        """Pass the request to the service and wait for the end of the call."""
        _ = self.deadline_s  # read now, because grpcio gives the time that remains
        self.tally.received_bytes += len(request)
        self._turns.delivered()
        supervision.run(self.crash, unary, self, request)
        try:
            status = await self._ended
        except asyncio.CancelledError:
            self._notify_cancelled()
            self.left()
            raise
        finally:
            self._on_cancelled = None  # it refers to this call
        if status != OK:
            await self.abort(status)
        return self._message


class AioStream(AioContextView):
    """A streaming call in flight."""

    _handler: StreamHandler = ClosedStreamHandler()

    def __init__(self, method: str, context: AioContext, turns: Turns, tallies: RpcCounters) -> None:
        super().__init__(method, context, turns, tallies)
        self.unsent_bytes = 0
        self._queue: deque[bytes] = deque()
        self._wake_writer = asyncio.Event()
        self._may_read = asyncio.Event()
        self._may_read.set()

    def send(self, message: bytes) -> None:
        if not self.done:
            self._queue.append(message)
            self.tally.sent += 1
            self.tally.sent_bytes += len(message)
            self.unsent_bytes += len(message)
            self._wake_writer.set()

    def finish(self, status: Status = OK) -> None:
        self.end(status)

    def end(self, status: Status) -> None:
        """End the call with *status*.  Only the first end counts."""
        super().end(status)
        self._wake_writer.set()

    def pause_reading(self) -> None:
        """Deliver no further message until resume_reading.  One may already have been read from the wire."""
        self._may_read.clear()

    def resume_reading(self) -> None:
        self._may_read.set()

    async def serve(self, open_handler: StreamMethod) -> None:
        """Open the service's handler, then pass messages in both directions until the stream ends."""
        _ = self.deadline_s  # read now, because grpcio gives the time that remains
        supervision.run(self.crash, self._open, open_handler)
        reader = asyncio.create_task(self._read())
        status = CANCELED
        try:
            status = await self._write()
        except (asyncio.CancelledError, grpc.aio.BaseError):
            # BaseError: the client disconnected just before a write.
            status = self.left()
            raise
        finally:
            reader.cancel()
            self._queue.clear()
            handler, self._handler = self._handler, ClosedStreamHandler()  # the handler refers to this call
            supervision.run(self.crash, handler.on_closed, status)
        if status != OK:
            await self.abort(status)

    def _open(self, open_handler: StreamMethod) -> None:
        self._handler = open_handler(self)

    async def _write(self) -> Status:
        """Send what the service queues; return the status it ends with."""
        while True:
            while self._queue:
                message = self._queue.popleft()
                await self._context.write(message)
                self.unsent_bytes -= len(message)
                if not self._queue and not self.done:
                    supervision.run(self.crash, self._handler.on_drained)
            if self.done:
                return self._ended.result()
            self._wake_writer.clear()
            await self._wake_writer.wait()

    async def _read(self) -> None:
        """Deliver the client's messages until it ends."""
        while True:
            try:
                message = await self._context.read()
            except grpc.aio.BaseError:  # the call or the server has ended, and grpcio cancels `serve`
                return
            await self._may_read.wait()
            if self.done:
                return
            self._turns.delivered()
            if _is_end(message):
                supervision.run(self.crash, self._handler.on_half_close)
                return
            self.tally.received += 1
            self.tally.received_bytes += len(message)
            supervision.run(self.crash, self._handler.on_message, message)


def _is_end(message: object) -> bool:
    """Whether a read returned grpcio's end-of-stream marker, which its type stubs omit."""
    return not isinstance(message, bytes)
