"""Reads responses ahead of a slow consumer, so that a compaction at the server does not take them away."""

from __future__ import annotations

import math
import time
from collections import deque
from threading import Condition
from typing import TYPE_CHECKING, Final

from actcd.proto.rpc_pb2 import WatchResponse
from actcd.waiting import SIGNAL_POLL_S

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from actcd.client.blocking.workers import Workers

READ_AHEAD_BYTES_MAX: Final = 256 << 20
_OVERHEAD_BYTES: Final = 64
"""The memory of a buffered response beyond its length."""


class ReadAhead:
    """Iterates over *responses*, which another thread reads.  Their error is raised after the last of them."""

    def __init__(
        self, responses: Iterable[WatchResponse], workers: Workers, bytes_max: int = READ_AHEAD_BYTES_MAX
    ) -> None:
        self._buffer: deque[bytes] = deque()
        """Serialized, because a small parsed message takes many times its length."""
        self._free_bytes = bytes_max
        self._is_over = False
        self._error: Exception | None = None
        self._changed = Condition()
        workers.start(lambda: self._read(responses), "read ahead")

    def __iter__(self) -> Iterator[WatchResponse]:
        return self.with_pauses(math.inf)

    def with_pauses(self, pause_s: float) -> Iterator[WatchResponse]:
        """Yield the responses, and an empty one after each *pause_s* without any."""
        while (message := self._take(time.monotonic() + pause_s)) is not None:
            yield WatchResponse.FromString(message)
        if self._error is not None:
            raise self._error

    def close(self) -> None:
        """Read no further responses."""
        with self._changed:
            self._is_over = True
            self._changed.notify_all()

    def _take(self, deadline_s: float) -> bytes | None:
        with self._changed:
            while not self._buffer:
                if self._is_over:
                    return None
                if time.monotonic() >= deadline_s:
                    return b""
                self._changed.wait(SIGNAL_POLL_S)
            message = self._buffer.popleft()
            self._free_bytes += len(message) + _OVERHEAD_BYTES
            self._changed.notify()
            return message

    def _read(self, responses: Iterable[WatchResponse]) -> None:
        try:
            for response in responses:
                message = response.SerializeToString()
                with self._changed:
                    self._buffer.append(message)
                    self._free_bytes -= len(message) + _OVERHEAD_BYTES
                    self._changed.notify()
                    while self._free_bytes <= 0 and not self._is_over:
                        self._changed.wait()
                    if self._is_over:
                        return
        except Exception as error:  # noqa: BLE001 - passed to the consumer
            self._error = error
        finally:
            self.close()
