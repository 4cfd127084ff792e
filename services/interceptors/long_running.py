"""Streams that do not end by themselves.  A shutdown ends them immediately, because they have no result to wait for.

All other calls in flight, including snapshots and campaigns, get time to finish.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from actcd.net import supervision
from actcd.net.rpc import ClosedStreamHandler
from actcd.proto.paths import PATHS

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Routes, Status, Stream, StreamHandler, StreamMethod

EVENT_METHODS = frozenset({PATHS["Watch"], PATHS["Observe"]})
RENEWAL_METHODS = frozenset({PATHS["LeaseKeepAlive"]})
LONG_RUNNING_METHODS = EVENT_METHODS | RENEWAL_METHODS | {PATHS["HealthWatch"]}


class LongRunningStreams:
    """The open long-running streams, oldest first.  A stream is removed when it ends."""

    def __init__(self) -> None:
        self._open: dict[int, tuple[Stream, supervision.Owner | None]] = {}
        self._last = 0
        self._closing_status: Status | None = None

    def followed(self, routes: Routes) -> Routes:
        """Return *routes* with their long-running streams registered here."""
        streams = {
            path: self._follow(method) if path in LONG_RUNNING_METHODS else method
            for path, method in routes.streams.items()
        }
        return replace(routes, streams=streams)

    def open_streams(self) -> list[tuple[str, str]]:
        """Return the method and peer of each stream, oldest first."""
        return [(stream.method, stream.peer) for stream, _ in self._open.values()]

    def finish(self, status: Status, is_chosen: Callable[[Stream], bool] = lambda _stream: True) -> None:
        """End the chosen streams with *status*."""
        for stream, owner in [each for each in self._open.values() if is_chosen(each[0])]:
            supervision.run(owner, stream.finish, status)

    def close(self, status: Status) -> None:
        """End all streams with *status*, and also those that are opened later."""
        self._closing_status = status
        self.finish(status)

    def _follow(self, method: StreamMethod) -> StreamMethod:
        def opened(stream: Stream) -> StreamHandler:
            if self._closing_status is not None:
                stream.finish(self._closing_status)
                return ClosedStreamHandler()
            self._last += 1
            handler = _RegisteredHandler(method(stream), partial(self._open.pop, self._last, None))
            self._open[self._last] = stream, supervision.owner()
            return handler

        return opened


class _RegisteredHandler:
    """A stream handler that unregisters the stream at its end."""

    def __init__(self, handler: StreamHandler, forget: Callable[[], object]) -> None:
        self._forget = forget
        self._on_closed = handler.on_closed
        self.on_message = handler.on_message
        self.on_half_close = handler.on_half_close
        self.on_drained = handler.on_drained

    def on_closed(self, status: Status) -> None:
        """Unregister the stream, and pass the end on."""
        self._forget()
        self._on_closed(status)
