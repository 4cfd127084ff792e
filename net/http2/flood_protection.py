"""Flood protection: limits on pings and on frames that cost work without carrying a request.

One token bucket covers every kind of flood: resets, settings, priorities, empty frames and continuations.  Pings are
counted as in grpc-go's server.  Pure: the time is passed in.
"""

from __future__ import annotations

from typing import Final

PATIENCE_MAX: Final = 5000
PATIENCE_PER_SECOND: Final = 500
"""Capacity and refill rate of the token bucket.  A client may cancel thousands of calls at once, but not
continuously."""

SETTINGS_COST: Final = 20
STREAMS_PER_SETTINGS_COST: Final = 20
"""SETTINGS cost one more token for each group of this many open streams, because a new INITIAL_WINDOW_SIZE changes them
all."""

RESET_COST: Final = 1
"""Cost of a stream that the peer resets, or that we reset because the peer violated the protocol."""

OVERSIZED_COST: Final = 100
"""Cost of a header list above the limit, which takes milliseconds to decode and is then rejected."""

USELESS_COST: Final = 1
"""Cost of a frame without effect: PRIORITY, CONTINUATION, unknown types, empty DATA, frames for closed streams."""

STRIKES_MAX: Final = 2
IDLE_PING_INTERVAL_S: Final = 2 * 3600.0
"""On a connection without streams, pings at shorter intervals are strikes."""


class TokenBucket:
    """Holds at most PATIENCE_MAX tokens and regains PATIENCE_PER_SECOND."""

    def __init__(self, now_s: float) -> None:
        self._tokens = float(PATIENCE_MAX)
        self._filled_at_s = now_s

    def spend(self, cost: int, now_s: float) -> bool:
        """Take *cost* tokens; return False if there are not enough."""
        self._tokens -= cost
        if self._tokens >= 0:
            return True
        # The bucket is refilled only when it is empty.
        elapsed_s, self._filled_at_s = now_s - self._filled_at_s, now_s
        self._tokens = min(self._tokens + elapsed_s * PATIENCE_PER_SECOND, PATIENCE_MAX)
        return self._tokens >= 0


class PingStrikes:
    """Counts pings that came too soon."""

    def __init__(self, min_time_s: float) -> None:
        self._min_time_s = min_time_s
        self._ping_strikes = 0
        self._last_at_s: float | None = None

    def pinged(self, now_s: float, *, data_sent: bool, streams_open: bool) -> bool:
        """Count a ping; False if it was one too many.  *data_sent*: HEADERS or DATA were sent since the last one."""
        last_at_s, self._last_at_s = self._last_at_s, now_s
        if data_sent:
            self._ping_strikes = 0
            return True
        interval_s = self._min_time_s if streams_open else IDLE_PING_INTERVAL_S
        if last_at_s is not None and now_s - last_at_s < interval_s:
            self._ping_strikes += 1
        return self._ping_strikes <= STRIKES_MAX
