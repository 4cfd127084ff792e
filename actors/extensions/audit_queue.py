"""The queue of observed calls for one extension, which outlives its restarts."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.actors.messages.extension import ObservedCalls, TrackedMessage

if TYPE_CHECKING:
    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.services.interceptors.audit import AuditEvent

QUEUED_MAX: Final = 10_000
QUEUED_BYTES_MAX: Final = 16 << 20
"""Limits of the queue. If they are exceeded, the extension receives only the number of dropped calls."""

CALL_FIXED_BYTES: Final = 200
"""Approximate size of a call without its request."""


class AuditQueue:
    """Queues at most QUEUED_MAX calls, and counts those that are dropped. Belongs to ExtensionSupervisor."""

    def __init__(self) -> None:
        self._calls: list[AuditEvent] = []
        self._calls_bytes = 0
        self._lost = 0
        """Number of dropped calls that has not been reported to the extension yet."""
        self._in_transit: list[ObservedCalls] = []
        """The messages that were sent to the extension and have not been processed yet. Only a stop adds a second."""
        self.lost_in_all = 0

    def add(self, call: AuditEvent) -> None:
        """Queue *call*, or drop and count it if the queue is full."""
        size_bytes = CALL_FIXED_BYTES + len(call.request)
        if len(self._calls) >= QUEUED_MAX or self._calls_bytes + size_bytes > QUEUED_BYTES_MAX:
            self._lost += 1
            self.lost_in_all += 1
        else:
            self._calls.append(call)
            self._calls_bytes += size_bytes

    def flush(self, dispatcher: ExtensionDispatcher, *, is_last: bool) -> None:
        """Send all queued calls to the extension. Only the last message may overlap the previous one."""
        if (is_last or not self._in_transit) and (self._calls or self._lost):
            observed = ObservedCalls(tuple(self._calls), self._lost)
            self._in_transit.append(observed)
            self._calls.clear()
            self._calls_bytes = self._lost = 0
            dispatcher.tell(TrackedMessage(observed))

    @property
    def unsent_count(self) -> int:
        """The number of calls of which only a further instance would learn."""
        return len(self._calls) + self._lost

    def acknowledge(self) -> None:
        """Record that the extension has processed the oldest message."""
        del self._in_transit[:1]

    def end_instance(self) -> None:
        """Count undelivered calls as lost. They are not sent again, because one of them may have caused the crash."""
        for observed in self._in_transit:
            self._lost += len(observed.calls) + observed.lost
            self.lost_in_all += len(observed.calls)
        self._in_transit.clear()
