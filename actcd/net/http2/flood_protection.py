"""Flood protection: limits on pings and on frames that cost work without carrying a request.

One token bucket covers every kind of flood: resets, settings, priorities, empty frames and continuations.  Without TLS,
pings are counted as in grpc-go's server.  Pure: the time is passed in.
"""

from __future__ import annotations

from typing import Final

TOKENS_MAX: Final = 5000
TOKENS_PER_SECOND: Final = 500
"""Capacity and refill rate of the token bucket."""

SETTINGS_COST: Final = 20
STREAMS_PER_SETTINGS_COST: Final = 20
"""SETTINGS cost one more token for each group of this many open streams, because a new INITIAL_WINDOW_SIZE changes them
all."""
SETTINGS_FREE_AFTER_BYTES: Final = 64 << 10
"""SETTINGS after this much output cost nothing: gRPC's clients adapt their windows to the traffic."""

RESET_COST: Final = 1
"""Cost of a stream that the peer opens and resets in one read, or that we reset because it violated the protocol."""

OVERSIZED_COST: Final = 100
"""Cost of a header list above the limit, which takes milliseconds to decode and is then rejected."""

USELESS_COST: Final = 1
"""Cost of a frame without effect: PRIORITY, CONTINUATION, unknown types, empty DATA, idle pings with TLS."""

LATE_FRAMES_FREE: Final = 128
"""Number of DATA frames that cost nothing on a stream that we have ended: a whole request may have been in flight."""

STRIKES_MAX: Final = 2
IDLE_PING_INTERVAL_S: Final = 2 * 3600.0
"""On a connection without streams, pings at shorter intervals are strikes."""


class TokenBucket:
    """Holds at most TOKENS_MAX tokens and regains TOKENS_PER_SECOND."""

    def __init__(self, now_s: float) -> None:
        self._tokens = float(TOKENS_MAX)
        self._filled_at_s = now_s

    def spend(self, cost: int, now_s: float) -> bool:
        """Take *cost* tokens; return False if there are not enough."""
        self._tokens -= cost
        if self._tokens >= 0:
            return True
        # The bucket is refilled only when it is empty.
        elapsed_s, self._filled_at_s = now_s - self._filled_at_s, now_s
        self._tokens = min(self._tokens + elapsed_s * TOKENS_PER_SECOND, TOKENS_MAX)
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
