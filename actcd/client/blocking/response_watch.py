# Generated from actcd/client/aio/response_watch.py by `make generate`; do not edit.
"""A watch that returns the server's whole responses, with their headers.  Internal: etcdctl's commands print them."""

from __future__ import annotations

import math
from collections import deque
from typing import TYPE_CHECKING, Any

from actcd.client.blocking.watch import Watch
from actcd.client.watch_router import OWN_PROGRESS
from actcd.core.watch_position import ALL_WATCHERS
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.blocking.connections import Connections
    from actcd.client.blocking.watch_streams import Subscription
    from actcd.client.cursor import Watched


class ResponseWatch(Watch[Any]):
    """An iterator over WatchResponses: those with events, and those with progress that the program has asked for.

    Their keys include the client's namespace.
    """

    _gets_progress_answers = True

    def __init__(
        self, connections: Connections, watched: Watched, start_revision: int, *, with_notifications: bool = False
    ) -> None:
        """*with_notifications* adds the server's periodic progress notifications."""
        super().__init__(connections, watched, start_revision, reloads=False)
        self.cancellation: rpc.WatchResponse | None = None
        """The last response, if it has cancelled the watcher.  It explains the error that the watch then raises."""
        self._with_notifications = with_notifications
        self._expected: deque[None] = deque()
        """An item for each call of expect_progress() that has no answer yet.  Unlike a counter, it needs no lock."""

    def expect_progress(self) -> None:
        """Return the next answer to a progress request, too.  If a request is lost, a periodic one replaces it."""
        self._expected.append(None)

    def _check_range(self) -> None:
        """Leave the check to the server, whose response has its reason."""

    def _take_answer(self, subscription: Subscription, answer: bytes) -> None:
        response = rpc.WatchResponse.FromString(answer)
        if response.events:
            while response.events and response.events[0].kv.mod_revision < self._cursor.next_revision:
                del response.events[0]  # a server that repeats itself
            if not response.events:
                return
        self._take(subscription, response, math.inf)
        if self._is_wanted(response):
            self._events.append(response)

    def _take(self, subscription: Subscription, response: rpc.WatchResponse, deadline_s: float) -> None:
        self.cancellation = response if response.canceled or response.compact_revision else None
        super()._take(subscription, response, deadline_s)

    def _is_wanted(self, response: rpc.WatchResponse) -> bool:
        if response.created or response.canceled or response.watch_id == OWN_PROGRESS:
            return False
        if response.watch_id != ALL_WATCHERS:
            return bool(response.events) or self._with_notifications
        if not self._expected:
            return False
        self._expected.pop()
        return True
