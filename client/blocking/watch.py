# Made by tools/genclient.py of client/aio/watch.py: change that one.
"""Watches that resume after their last revision, at any member, and so miss no change."""

from __future__ import annotations

import math
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Final, Generic, Self, TypeVar

from actcd.client.blocking.ranges import read_pages
from actcd.client.columns import RESPONSE_BYTES_MIN, uniform_parts
from actcd.client.cursor import Cursor, Watched, ended
from actcd.client.drivers.blocking import Startable, now
from actcd.client.errors import Closed, Compacted, HistoryLost, Unavailable, error_of
from actcd.client.items import Event, Reload, events_of, name_of
from actcd.client.methods import RANGE, WATCH
from actcd.client.outcome import Outcome
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.client.blocking.caller import Caller, Exchange, Line

E = TypeVar("E", Event, Event | Reload)

ATTEMPT_S: Final = 3.0
"""Seconds that a disconnected watch looks for a member before it checks whether it was closed."""
GRACE_S: Final = 0.05
"""Minimum seconds for an attempt to resume, so that next(timeout=0) resumes, too.  Doubled while it is too short."""

PERMISSION_DENIED: Final = 7
EXPIRED_TOKEN: Final = Outcome(16, "etcdserver: invalid auth token")

_parse: Final = rpc.WatchResponse.FromString


class Watch(Startable, Generic[E]):
    """An iterator over the changes of a key or a prefix, until close().

    It survives lost connections, restarted members and changes of endpoint.  The client buffers a few megabytes of
    unread events; the server keeps the rest.  One task at a time may read; any task may call close().
    """

    def __init__(self, caller: Caller, watched: Watched, start_revision: int, *, reloads: bool) -> None:
        self._caller = caller
        self._cursor = Cursor(watched, start_revision)
        self._reloads = reloads
        self._about = f"watch {name_of(watched.key, watched.end)}"
        self._line: Line | None = None
        self._exchange: Exchange | None = None
        self._events: deque[E] = deque()
        self._parts: Iterator[list[Event]] | None = None
        """The rest of a long response, which the cursor has not passed yet."""
        self._is_closed = False
        self._is_denied = False
        self._needs_load = False
        self._grace_s = GRACE_S
        self._failures_count = 0
        """Failures since the last event or progress notification."""

    @property
    def revision(self) -> int:
        """The last revision whose changes have all been returned.  Another watch may start at the next one."""
        return self._events[0].revision - 1 if self._events else self._cursor.next_revision - 1

    def start(self) -> None:
        """Create the watch, which reports all later changes.  Raises EtcdError if no member answers in time."""
        if self._exchange is None and not self._is_closed:
            self._open(self._caller.deadline(None))

    def close(self) -> None:
        """End the watch, and the iteration over it."""
        self._is_closed = True
        exchange, self._exchange = self._exchange, None
        if exchange is not None:
            exchange.cancel()

    def __del__(self) -> None:
        """End the stream of a watch that was dropped, as by a ``break``, without close()."""
        exchange = getattr(self, "_exchange", None)
        if exchange is not None:
            exchange.call.is_abandoned = True

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> E:
        while not self._events:
            if self._is_closed:
                raise StopIteration
            self._receive(None)
        return self._events.popleft()

    def next(self, timeout: float | None = None) -> E | None:
        """Return the next event; None if there is none within *timeout* seconds, or the watch is closed."""
        deadline_s = None if timeout is None else now() + timeout
        while not self._events:
            if self._is_closed:
                return None
            try:
                self._receive(deadline_s)
            except TimeoutError:
                return None
        return self._events.popleft()

    def revisions(self) -> Iterator[list[E]]:
        """Yield the events of each revision together, as the transaction made them."""
        for event in self:
            together = [event]
            while self._events and self._events[0].revision == event.revision:
                together.append(self._events.popleft())
            yield together

    def _receive(self, deadline_s: float | None) -> None:
        """Process one response or part of it, or reconnect; raises TimeoutError."""
        if self._parts is not None and self._take_part(self._parts):
            return
        exchange = self._exchange
        if exchange is None:
            self._resume(deadline_s)
            return
        answer = exchange.channel.receive(exchange.call, deadline_s)
        if self._is_closed:
            return
        if answer is None:
            self._recover(exchange.outcome, math.inf)
            return
        with_previous = self._cursor.watched.with_previous
        if len(answer) >= RESPONSE_BYTES_MIN and not with_previous and self._take_part(uniform_parts(answer)):
            return
        response = _parse(answer)
        events = events_of(response.events[:], with_previous=with_previous)  # a list is iterated faster
        if events:
            self._take_events(events)
        if not events or response.canceled:
            self._take(response, math.inf)

    def _take_part(self, parts: Iterator[list[Event]]) -> bool:
        """Queue the next part of a long response; return False if there is none."""
        events = next(parts, None)
        self._parts = parts if events else None
        if events:
            self._take_events(events)
        return bool(events)

    def _take_events(self, events: list[Event]) -> None:
        self._events.extend(self._cursor.take_events(events))
        self._is_denied = False
        self._failures_count = 0

    def _take(self, response: rpc.WatchResponse, deadline_s: float) -> None:
        """Process the watch's status in *response*: created, progress, compacted or cancelled."""
        try:
            if self._cursor.has_gone_back(response):
                self._check_history()
            self._cursor.take(response)
        except Compacted:
            self._drop()
            if not self._reloads:
                self._is_closed = True
                raise
            self._needs_load = True
            return
        self._is_denied = self._is_denied and response.canceled
        if response.canceled:
            self._recover(ended(response), deadline_s)
        elif not response.created:
            self._failures_count = 0

    def _open(self, deadline_s: float) -> None:
        """Create the watch at a member; raises EtcdError."""
        while self._exchange is None and not self._is_closed and not self._needs_load:
            line, exchange = self._caller.open(WATCH, self._cursor.request(), deadline_s, self._about)
            self._line, self._exchange = line, exchange
            try:
                if self._is_closed:  # by another thread
                    self._drop()
                answer = exchange.receive(deadline_s)
                if answer is None:
                    self._recover(exchange.outcome, deadline_s)
                else:
                    self._take(_parse(answer), deadline_s)
            except TimeoutError:
                self._drop()
                self._caller.avoid(line)
                outcome = Outcome(14, "no answer within the time for the call")
                raise error_of(outcome, f"{self._about} at {line.channel.endpoint}", repeatable=True) from None
            except BaseException:
                self._drop()
                raise

    def _resume(self, deadline_s: float | None) -> None:
        """Make one attempt to continue at a member; raises TimeoutError if it fails after *deadline_s*."""
        left_s = ATTEMPT_S if deadline_s is None else deadline_s - now()
        until_s = now() + min(max(left_s, self._grace_s), ATTEMPT_S)
        try:
            if self._needs_load:
                self.load()
            else:
                self._open(until_s)
        except Closed:
            self._is_closed = True
        except Unavailable as error:
            if not error.may_pass:
                raise
            self._grace_s = min(2 * self._grace_s, ATTEMPT_S) if now() >= until_s else GRACE_S
            if deadline_s is not None and now() >= deadline_s:
                raise TimeoutError from error
            self._caller.closing.wait(0, GRACE_S)

    def _recover(self, outcome: Outcome, deadline_s: float) -> None:
        """Drop the stream that ended with *outcome*; raises EtcdError if the watch cannot continue."""
        line = self._line
        self._drop()
        if self._is_closed or line is None:
            return
        if outcome.code == PERMISSION_DENIED and self._caller.settings.user and not self._is_denied:
            # etcd 3.5.1 denies a watch with an expired token in the same words: a new token decides.
            self._is_denied = True
            outcome = EXPIRED_TOKEN
        if self._caller.closing.count:
            self._is_closed = True
            return
        self._failures_count += 1
        try:
            self._caller.recover(outcome, line, self._failures_count, deadline_s, self._about, repeatable=True)
        except Closed:
            self._is_closed = True

    def _drop(self) -> None:
        exchange, self._exchange = self._exchange, None
        if exchange is not None:
            exchange.cancel()

    def _check_history(self) -> None:
        """Raise HistoryLost if the whole cluster, not only one member, is older than events that were delivered."""
        key = self._cursor.watched.key  # the user may be allowed to read no other
        answer = self._caller.call(RANGE, rpc.RangeRequest(key=key, count_only=True), key)
        if answer.header.revision < self._cursor.seen_revision:
            raise HistoryLost(
                f"{self._about}: revision {self._cursor.seen_revision} was seen, but the store is at "
                f"{answer.header.revision}: an older one has taken its place"
            )

    def load(self) -> None:
        """Read all keys, as a Reload, and continue with the changes after it."""
        watched = self._cursor.watched
        while True:
            with suppress(Compacted):  # between two pages
                pages = [page for page in read_pages(self._caller, watched.key, watched.end)]
                break
        reload = Reload([item for page in pages for item in page.items], pages[0].revision)
        self._cursor = Cursor(watched, reload.revision + 1)
        self._cursor.seen_revision = reload.revision
        self._needs_load, self._parts = False, None
        self._events.append(reload)  # type: ignore[arg-type]  # only watches that reload get here
