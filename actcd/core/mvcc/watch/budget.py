"""The memory for messages that watch streams have not sent yet.

A stream above its budget is blocked. No stream waits for another one, so each gets at least one revision at a time,
however large that is. Streams share the bytes of events that they get together.
"""

from __future__ import annotations

from typing import Final

STREAM_BYTES_MAX: Final = 1 << 20
"""Largest budget of a stream, and the size of the events that a round reads from the history."""

STREAM_BYTES_MIN: Final = 16 << 10
"""Budget of a new stream."""

HELD_PER_WATCHER_MAX = 128
"""Number of new messages that wait for a watcher that cannot be sent any. With more, it reads the history later."""

HELD_PER_STREAM_BYTES_MAX = 8 << 20
HELD_BYTES_MAX: Final = 32 << 20
"""Size of these messages for one stream, and for the whole member."""

WATCHERS_PER_STEP = 512
"""Number of watchers that receive a large revision or their held messages in one step, or are removed in it."""


def budget_bytes(read_bytes: int) -> int:
    """Return the budget of a stream whose client has read so much. It depends on no other stream."""
    return min(STREAM_BYTES_MIN + read_bytes // 4, STREAM_BYTES_MAX)
