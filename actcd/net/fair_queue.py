"""Fair queueing of one listener's connections, by the time that their input takes.

Raft, its ticks and the connections to other members share the event loop with clients.  Therefore each turn of the loop
spends a limited time on clients' input, however much they send.  Among the connections with unhandled input, the one
that has used the least time comes first, so a light client does not wait for a heavy one.  A connection that was idle
gets a small credit, however long it was idle.  The order of input within a connection never changes.  Pure except for
the connections that it calls: the clock is passed in.

The TLS handshakes of all new connections, or else their first inputs, share one place.  With a place and a credit each,
a fleet that reconnects would come before every connected client.
"""

from __future__ import annotations

import heapq
from collections import deque
from typing import TYPE_CHECKING, Final, Protocol

from actcd.net import supervision

if TYPE_CHECKING:
    from collections.abc import Callable

TURN_S: Final = 0.002
"""Seconds for clients' input in one turn of the event loop.  A piece that has begun is finished, and at least one
waiting connection is served in each turn."""

FLOOD_WEIGHT: Final = 8
"""Factor on the time of a piece, as counted against TURN_S, if its connection has more input.  Requests cause several
times the work of reading them, and a light client waits for that work in each of the turns that its own request
takes."""

HURRIED_TURN_S: Final = 0.008
HURRY_S: Final = 5.0
"""The time for input in each turn after `hurry`, and how long that lasts."""

CREDIT_S: Final = 0.005
"""Credit of a new or idle connection: it starts at most this far below the average use."""

NEW: Final = -1.0
"""The `used_s` of a connection before its first input."""
HANDSHAKING: Final = -2.0
"""The `used_s` of a connection that continues its handshake.  It comes before NEW ones, because its timeout runs."""

ARRIVALS_WEIGHT_MAX: Final = 16
"""The place of new connections gets as much time as all waiting connections together, up to this many.  So clients get
in beside a flood, but no faster than their first requests are served."""

PIECE_BYTES: Final = 4096
"""Approximate input that is handled in one step: some forty puts, or a single larger message."""

READ_AHEAD_BYTES_MAX: Final = 64 * 1024
"""A connection with more unhandled input than this is not read from until the queue serves it."""
HURRIED_AHEAD_BYTES_MAX: Final = 512 * 1024
"""The same limit for HTTP/2 after `hurry`."""


class QueuedConnection(Protocol):
    """A connection with unhandled input."""

    used_s: float
    """Seconds that the connection's input has taken, raised after idle periods (see CREDIT_S).  Only FairQueue writes
    it, except for NEW and HANDSHAKING."""
    queued: bool
    """Whether it waits in the queue.  Only FairQueue writes it."""

    def proceed(self) -> bool:
        """Handle about PIECE_BYTES of the input; return whether more can be handled."""

    def abort(self) -> None:
        """Close the connection immediately; unsent data is lost."""


class _Arrivals:
    """The place of new connections.  *put* gives one with further input its own place."""

    def __init__(self, put: Callable[[QueuedConnection], None]) -> None:
        self.used_s = 0.0
        self.queued = False
        self._put = put
        self._waiting: deque[QueuedConnection] = deque()

    def add(self, reader: QueuedConnection) -> None:
        if reader.used_s == NEW:
            self._waiting.append(reader)
        else:
            self._waiting.appendleft(reader)
        reader.used_s, reader.queued = 0.0, True

    def proceed(self) -> bool:
        reader = self._waiting.popleft()
        reader.queued = False
        try:
            if reader.proceed():
                self._put(reader)
        except Exception as error:  # noqa: BLE001 - the boundary
            supervision.contain(reader.abort, error)
        return bool(self._waiting)

    def abort(self) -> None:
        """Do nothing: proceed() aborts the connection that has failed."""


class FairQueue:
    """The queue of one listener, used only on its event loop.  *now* returns monotonic seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.cpu_time: Callable[[], float] | None = None
        """If set, connections are charged by this clock.  A pause of the thread can equal hundreds of requests, and the
        connection that it interrupts would wait until all others have sent as many."""
        self._now = now
        self._waiting: list[tuple[float, int, QueuedConnection]] = []
        self._arrivals = _Arrivals(self.put)
        self._count = 0
        self._fair_share_s = 0.0
        """Time that a connection with input at every moment would have used so far."""
        self._spent_s = 0.0
        self._hurried_until_s = 0.0

    def __len__(self) -> int:
        return len(self._waiting)

    def begin_turn(self) -> None:
        """Start a new turn with its full time for input."""
        self._spent_s = 0.0

    def hurry(self) -> None:
        """Read faster than requests are served, for HURRY_S.

        Otherwise requests expire unread in a socket.  Once they are read, the services drop the late ones.
        """
        self._hurried_until_s = self._now() + HURRY_S

    def is_hurried(self, now_s: float) -> bool:
        return now_s < self._hurried_until_s

    def take(self, reader: QueuedConnection) -> None:
        """Let *reader* proceed now if this turn has time left and no waiting connection used less; else queue it."""
        if reader.used_s < 0.0:
            self._arrivals.add(reader)
            reader = self._arrivals
        if reader.queued:
            return
        reader.used_s = max(reader.used_s, self._fair_share_s - CREDIT_S)
        if self._spent_s >= TURN_S or (self._waiting and self._waiting[0][0] < reader.used_s):
            self._push(reader)
        else:
            self._serve(reader)

    def put(self, reader: QueuedConnection) -> None:
        """Queue *reader*, unless it is queued already."""
        if not reader.queued:
            reader.used_s = max(reader.used_s, self._fair_share_s - CREDIT_S)
            self._push(reader)

    def go_on(self) -> None:
        """Serve waiting connections until this turn's time is used up, but at least one."""
        while self._waiting:
            reader = heapq.heappop(self._waiting)[2]
            reader.queued = False
            self._serve(reader)
            if self._spent_s >= TURN_S:
                break

    def _push(self, reader: QueuedConnection) -> None:
        reader.queued = True
        self._count += 1
        heapq.heappush(self._waiting, (reader.used_s, self._count, reader))

    def _serve(self, reader: QueuedConnection) -> None:
        began_s = self._now()
        began_cpu_s = 0.0 if self.cpu_time is None else self.cpu_time()
        more, is_shared = False, reader is self._arrivals
        try:
            more = reader.proceed()
        except Exception as error:  # noqa: BLE001 - the boundary
            supervision.contain(reader.abort, error)
        finally:
            took_s = self._now() - began_s
            if self.is_hurried(began_s):
                self._spent_s += took_s * TURN_S / HURRIED_TURN_S
            else:
                self._spent_s += took_s * FLOOD_WEIGHT if more and not is_shared else took_s
            if self.cpu_time is not None:
                took_s = min(took_s, self.cpu_time() - began_cpu_s)  # that clock is coarse on some systems
            self._fair_share_s += took_s / (len(self._waiting) + 1)
            if more or self._waiting:  # time that no other input has wanted does not use up the credit
                reader.used_s += took_s / min(len(self._waiting) or 1, ARRIVALS_WEIGHT_MAX) if is_shared else took_s
        if more:
            self._push(reader)
