"""Many watchers on one Watch call: their creation, the routing of responses, and the limits of their buffers.  Pure.

Flow control stops the whole call, so it applies only while all watchers are behind.  A single watcher whose buffer is
full is cancelled at the server, and its watch resumes when it has read the buffer.
"""

from __future__ import annotations

import re
from collections import deque
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.client.call import CALL_WINDOW_BYTES
from actcd.client.outcome import CANCELLED, DEADLINE_EXCEEDED, UNAVAILABLE, Outcome, WireError
from actcd.core.watch_position import ALL_WATCHERS
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.call import Call
    from actcd.client.http2 import Connection

BUFFER_BYTES_MAX: Final = CALL_WINDOW_BYTES * 3 // 2
"""Unread bytes of one watcher.  Flow control keeps a watcher below it if it is alone."""

RESUME: Final = Outcome(CANCELLED.code, "the watcher was removed from its stream")
"""Ends a watcher without any failure.  Its watch creates another one."""
_UNANSWERED: Final = Outcome(DEADLINE_EXCEEDED, "no answer to the creation of a watch", lost=True)

OWN_PROGRESS: Final = -2
"""Watch id of the progress notifications that the router makes of the answers to progress requests."""

_PROGRESS_REQUEST: Final = rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()).SerializeToString()
_HEADER, _WATCH_ID, _EVENT = 0x0A, 0x10, 0x5A
"""Tags of the fields of a WatchResponse.  The client must not import core/wire: a member that the same program starts
later could then not load its compiled modules."""


class Watcher:
    """The responses for one watch, from its creation at a member until it is cancelled there."""

    def __init__(self, router: WatchRouter, request: rpc.WatchRequest, *, gets_progress_answers: bool = False) -> None:
        self._router = router
        self.gets_progress_answers = gets_progress_answers
        """Whether it also gets each answer to a progress request unchanged, even one that cannot be trusted."""
        self.request = request
        self.id: int | None = None
        """None until the server has confirmed the creation."""
        self.messages: deque[bytes] = deque()
        self.outcome: Outcome | None = None
        self.held_bytes = 0
        self.is_abandoned = False
        """Whether the reader is gone.  Any thread may set it."""
        self.fragments: list[bytes] | None = [] if request.create_request.fragment else None
        self.progress_revision_min = 0
        """Responses to progress requests with lower revisions are not passed on."""
        self.early_answers_count = 0
        """How many of the next responses to progress requests may predate the watcher."""

    def take(self) -> bytes | None:
        """Return the next response; None after the last one, when `outcome` is set, and while there is none yet."""
        if not self.messages:
            return None
        message = self.messages.popleft()
        self.held_bytes -= len(message)
        if self._router.call.owed_bytes >= CALL_WINDOW_BYTES // 4:
            self._router.grant()
        return message


class WatchRouter:
    """The watchers of one call.  Its methods change the connection, and so run under the connection's lock."""

    def __init__(self, connection: Connection, call: Call) -> None:
        self._connection = connection
        self.call = call
        self.is_open = True
        """Whether further watchers should use this call."""
        self.trusts_progress: bool | None = None
        """Whether the server answers progress requests only after all earlier events; None until that is known."""
        self._watchers: dict[int, Watcher] = {}
        self._queue: deque[Watcher] = deque()
        """Watchers that are not requested yet."""
        self._requested: dict[int, Watcher] = {}
        """Watchers that are not confirmed yet, by the id in their request, the oldest first."""
        self._requests_count = 0
        self._oldest_checked_id = 0
        self._unanswered_progress_count = 0
        self._has_answered_progress = False
        self._keeps_ids: bool | None = None
        """Whether the server uses the ids in the requests.  Until that is known, watchers are requested one by one,
        because etcd's gRPC proxy assigns its own ids, and confirms in any order."""

    @property
    def is_empty(self) -> bool:
        """Whether the call has no watcher."""
        return not self._watchers and not self._requested

    @property
    def ignores_progress(self) -> bool:
        """Whether the server seems to be etcd's gRPC proxy, which logs an error for each progress request."""
        return self._keeps_ids is False and not self._has_answered_progress and self._unanswered_progress_count >= 3

    @property
    def is_backlogged(self) -> bool:
        """Whether all watchers have so many unread responses that the server should wait."""
        if self._requested or not self._watchers:
            return False
        return all(watcher.held_bytes >= CALL_WINDOW_BYTES // 2 for watcher in self._watchers.values())

    def grant(self) -> None:
        """Let the server send more, if a watcher has room."""
        self._connection.grant(self.call)

    def add(self, watcher: Watcher) -> None:
        """Create *watcher* at the server."""
        if self.call.outcome is not None:
            self._end(watcher, self.call.outcome)
            return
        self.call.router = self
        self._queue.append(watcher)
        self._request_next()
        self.grant()

    def remove(self, watcher: Watcher) -> None:
        """Cancel *watcher*.  Its buffer can still be read."""
        self._end(watcher, RESUME)
        if watcher.id is not None and self._watchers.pop(watcher.id, None) is not None:
            self._send(rpc.WatchRequest(cancel_request=rpc.WatchCancelRequest(watch_id=watcher.id)).SerializeToString())
            self.grant()

    def request_progress(self) -> None:
        """Ask for the revision that all watchers have reached."""
        self._unanswered_progress_count += 1
        self._send(_PROGRESS_REQUEST)

    def check(self) -> None:
        """Remove abandoned watchers.  End the call if it has none, or if creations are stuck since the last check."""
        for watcher in [each for each in self._watchers.values() if each.is_abandoned]:
            self.remove(watcher)
        if self.is_empty:
            self.close()
        elif self._oldest_checked_id in self._requested:
            self.close(_UNANSWERED)
        self._oldest_checked_id = next(iter(self._requested), 0)

    def close(self, outcome: Outcome = RESUME) -> None:
        """End the call, and all watchers with *outcome*."""
        self._end_all(outcome)
        self._connection.cancel(self.call)

    def route(self) -> None:
        """Take the call's new messages, and its outcome."""
        call = self.call
        call.held_bytes = 0
        while call.messages:
            message = call.messages.popleft()
            watcher = self._watchers.get(_id_of_events(message))
            if watcher is None or watcher.fragments is not None:
                self._take_response(message)
            else:
                self._deliver(watcher, message)
        if call.outcome is not None:  # a server that ends the call has failed, whatever its status
            self._end_all(call.outcome if call.outcome.code else Outcome(UNAVAILABLE, "the server has ended the watch"))

    def _take_response(self, message: bytes) -> None:
        try:
            response = rpc.WatchResponse.FromString(message)
        except DecodeError as error:
            raise WireError(f"cannot decode a response to a watch: {error}") from error
        if response.created:
            if self._requested:  # rejections have no id, and arrive in the order of the requests
                asked_id = response.watch_id if response.watch_id in self._requested else next(iter(self._requested))
                self._confirm(self._requested.pop(asked_id), response, message)
                self._request_next()
        elif response.watch_id == ALL_WATCHERS:
            self._take_progress(response.header)
            for each in [each for each in self._watchers.values() if each.gets_progress_answers]:
                self._deliver(each, message)
        elif (watcher := self._watchers.get(response.watch_id)) is not None:
            if watcher.fragments is not None and response.events:
                watcher.fragments.append(message)
                if response.fragment:
                    return
                message, watcher.fragments = b"".join(watcher.fragments), []  # protobuf merges joined messages
            self._deliver(watcher, message)

    def _confirm(self, watcher: Watcher, response: rpc.WatchResponse, message: bytes) -> None:
        if response.canceled:
            self.is_open = False  # after it has denied a watch, etcd 3.4 reads no further requests
        else:
            watcher.id = response.watch_id
            if self._keeps_ids is None:
                self._keeps_ids = watcher.id == watcher.request.create_request.watch_id
            self._watchers[watcher.id] = watcher
            watcher.progress_revision_min = response.header.revision
            watcher.early_answers_count = self._unanswered_progress_count
        self._deliver(watcher, message)

    def _take_progress(self, header: rpc.ResponseHeader) -> None:
        """Pass the answer to a progress request on to the watchers, as progress notifications of their own."""
        self._unanswered_progress_count = max(self._unanswered_progress_count - 1, 0)
        self._has_answered_progress = True
        if self.trusts_progress:
            notification = rpc.WatchResponse(header=header, watch_id=OWN_PROGRESS).SerializeToString()
            for watcher in list(self._watchers.values()):
                # An answer to an earlier request says nothing about this watcher.  It cannot have a higher revision.
                revision_min = watcher.progress_revision_min + (watcher.early_answers_count > 0)
                watcher.early_answers_count = max(watcher.early_answers_count - 1, 0)
                if header.revision >= revision_min and not watcher.fragments:
                    watcher.early_answers_count = 0
                    watcher.progress_revision_min = header.revision + 1
                    self._deliver(watcher, notification)

    def _deliver(self, watcher: Watcher, message: bytes) -> None:
        if watcher.outcome is not None or watcher.is_abandoned or watcher.held_bytes >= BUFFER_BYTES_MAX:
            self.remove(watcher)
        else:
            watcher.messages.append(message)
            watcher.held_bytes += len(message)
            self._connection.progressed.append(watcher)

    def _request_next(self) -> None:
        while self._queue and (self._keeps_ids or not self._requested):
            watcher = self._queue.popleft()
            if watcher.outcome is None:
                self._requests_count += 1  # never 0: etcd 3.5.1 rejects watches under that id
                watcher.request.create_request.watch_id = self._requests_count
                self._requested[self._requests_count] = watcher
                self._send(watcher.request.SerializeToString())

    def _send(self, message: bytes) -> None:
        self._connection.send(self.call, message)

    def _end(self, watcher: Watcher, outcome: Outcome) -> None:
        if watcher.outcome is None:
            watcher.outcome = outcome
            self._connection.progressed.append(watcher)

    def _end_all(self, outcome: Outcome) -> None:
        self.is_open = False
        self.call.router = None  # both are then freed without the garbage collector
        for watcher in (*self._watchers.values(), *self._requested.values(), *self._queue):
            self._end(watcher, outcome)
        self._watchers.clear()
        self._requested.clear()
        self._queue.clear()


def _id_of_events(message: bytes) -> int:
    """Return the watch id of a response that has only a header and events, without parsing it; else ALL_WATCHERS."""
    try:
        position = message[1] + 2
        if message[0] != _HEADER or message[1] >= 0x80 or message[position] != _WATCH_ID:
            return ALL_WATCHERS
        watch_id = 0
        for shift in range(0, 64, 7):  # a varint
            position += 1
            watch_id |= (message[position] & 0x7F) << shift
            if message[position] < 0x80:
                return watch_id if message[position + 1] == _EVENT else ALL_WATCHERS
    except IndexError:
        pass
    return ALL_WATCHERS


def orders_progress(version: str) -> bool:
    """Whether an etcd of *version* answers a progress request only after the events up to the answer's revision."""
    numbers = tuple(map(int, re.findall(r"\d+", version)[:3]))
    return numbers >= (3, 5, 13) or (3, 4, 31) <= numbers < (3, 5)
