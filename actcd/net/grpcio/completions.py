"""grpcio's completion queue, whose events are handled on an event loop, many in each turn.

The queue has no descriptor for the loop to poll.  So a thread waits for the first event, and then pauses until the loop
has emptied the queue.  That thread touches no call.
"""

from __future__ import annotations

import asyncio
import threading
from contextlib import suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.internals import BatchOperationEvent
    from actcd.net.grpcio.port import GrpcioPort

TURN_S: Final = 0.003
"""Longest time for events in one turn of the loop."""


class Completions:
    """Calls the tag of each event with that event, and *on_batch_end* after those of a turn."""

    def __init__(
        self, port: GrpcioPort, fatal: Callable[[BaseException], None], on_batch_end: Callable[[], None]
    ) -> None:
        self.loop = asyncio.get_running_loop()
        self.delivering = False
        self.ended = asyncio.Event()
        """Set when no further event is expected, and the thread has ended."""
        self._port = port
        self._fatal = fatal
        self._on_batch_end = on_batch_end
        self._expected_count = 0
        self._goes_on: SimpleQueue[bool] = SimpleQueue()
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        """Handle events until none is expected."""
        self._thread = threading.Thread(target=self._wait, name="grpcio", daemon=True)
        self._thread.start()

    def expect(self, error: int = 0) -> None:
        """Count the event of an operation, given the result of starting it."""
        assert not error, f"grpcio has refused an operation with error {error}"
        self._expected_count += 1

    def _wait(self) -> None:
        while self._wake_loop() and self._goes_on.get():
            pass

    def _wake_loop(self) -> bool:
        event = self._port.queue.poll()
        with suppress(RuntimeError):  # the loop is closed
            self.loop.call_soon_threadsafe(self._turn, [event])
            return True
        return False

    def _turn(self, first: list[BatchOperationEvent]) -> None:
        """Handle the event in *first*, if any, and further ones.  The list is emptied, so that it keeps no call."""
        is_empty = False
        try:
            self.delivering = True
            is_empty = self._handle(first.pop() if first else self._port.queue.poll(0))
            self.delivering = False
            self._on_batch_end()
        except Exception as error:  # noqa: BLE001 - the batch is the work of all calls
            self._fatal(error)
        if not is_empty:
            self.loop.call_soon(self._turn, first)
        elif self._expected_count:
            self._goes_on.put(True)
        else:
            self._goes_on.put(False)
            assert self._thread is not None
            self._thread.join()
            self.ended.set()

    def _handle(self, event: BatchOperationEvent) -> bool:
        """Return whether the queue is empty."""
        poll, now_s = self._port.queue.poll, self.loop.time
        until_s = now_s() + TURN_S
        while (tag := event.tag) is not None:
            self._expected_count -= 1
            tag(event)
            if now_s() > until_s:
                return False
            event = poll(0)
        return True
