"""Distributed tracing: one span for each traced call, from its request to its end.

A span contains service, method, type of client and status, but never a key, value, password or token, because traces
leave this machine (compare CVE-2021-28235).  daemon/process/tracing.py sends the spans.  Without tracing, calls do not
pass through here.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, override

from actcd.net.rpc import Code, Routes, Status, StreamHandler
from actcd.services.interceptors.auth import ObservedCall

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.rpc import Call, Context, Stream, StreamMethod, UnaryMethod


class Span(Protocol):
    """The span of one call."""

    def end(self, code: Code) -> None:
        """End the span with the call's status."""


class StartSpan(Protocol):
    """Function that starts spans."""

    def __call__(self, method: str, metadata: Mapping[str, Sequence[str]]) -> Span | None:
        """Start a span for a call of *method*, as a child of the span in *metadata*; None if it is not sampled."""


def tracing_interceptor(routes: Routes, start: StartSpan) -> Routes:
    """Return *routes* with a span for each call, from *start*."""
    return Routes(
        {path: _unary(path, method, start) for path, method in routes.unary.items()},
        {path: _stream(path, method, start) for path, method in routes.streams.items()},
        routes.tallies,
    )


def _unary(path: str, method: UnaryMethod, start: StartSpan) -> UnaryMethod:
    def tracing(call: Call, payload: bytes) -> None:
        span = start(path, call.metadata)
        method(call if span is None else _TracedCall(call, span), payload)

    return tracing


def _stream(path: str, method: StreamMethod, start: StartSpan) -> StreamMethod:
    def tracing(stream: Stream) -> StreamHandler:
        span = start(path, _metadata(stream))
        handler = method(stream)
        return handler if span is None else _TracedHandler(handler, span)

    return tracing


def _metadata(context: Context) -> Mapping[str, Sequence[str]]:
    return context.metadata


class _TracedCall(ObservedCall):
    """A call that ends its span with its response."""

    def __init__(self, call: Call, span: Span) -> None:
        super().__init__(call)
        self._span: Span | None = span
        self._abandoned: Callable[[], None] | None = None
        call.when_cancelled(self._leave)

    @override
    def when_cancelled(self, then: Callable[[], None]) -> None:
        self._abandoned = then

    def _leave(self) -> None:
        abandoned = self._abandoned
        self.note(Code.CANCELLED)
        if abandoned is not None:
            abandoned()

    @override
    def note(self, code: Code) -> None:
        self._abandoned = None  # it refers to this call
        span, self._span = self._span, None
        if span is not None:
            span.end(code)


class _TracedHandler:
    """A stream handler that ends its span with the stream."""

    def __init__(self, handler: StreamHandler, span: Span) -> None:
        self._on_closed = handler.on_closed
        self._span = span
        self.on_message = handler.on_message
        self.on_half_close = handler.on_half_close
        self.on_drained = handler.on_drained

    def on_closed(self, status: Status) -> None:
        """Pass the end on, and end the span."""
        self._on_closed(status)
        self._span.end(status.code)
