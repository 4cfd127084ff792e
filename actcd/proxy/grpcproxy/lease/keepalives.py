"""Combines renewals of leases: of all clients' requests, at most one per lease is in flight to a member.  Pure.

Each request gets its own response, from a renewal that was sent after it, because clients count the TTL from their
request.  So requests that arrive while their lease is being renewed share the next renewal.

All renewals use one stream to a member, which the member ends if it rejects one of them.  The renewals that were in
flight are then repeated one at a time, so that only the client of the rejected one gets the error.
"""

from __future__ import annotations

from collections import deque

StreamId = int


class KeepAlives:
    """The renewals of all clients with the same token."""

    def __init__(self) -> None:
        self._queue: deque[int] = deque()
        """Leases with waiting clients, and without a renewal in flight."""
        self._asking: dict[int, list[StreamId]] = {}
        """The client streams that wait for each renewal in flight, in the order of the requests."""
        self._waiting: dict[int, list[StreamId]] = {}
        """The client streams that wait for the next renewal of each lease."""
        self._one_by_one = False

    @property
    def idle(self) -> bool:
        """Whether no client waits for a renewal."""
        return not self._waiting and not self._asking

    def ask(self, stream: StreamId, lease: int) -> None:
        """Add a request from a client's *stream*."""
        if lease not in self._waiting and lease not in self._asking:
            self._queue.append(lease)
        self._waiting.setdefault(lease, []).append(stream)

    def to_send(self) -> list[int]:
        """Return the leases to renew now.  Call it only while a stream to a member is open."""
        if not self._one_by_one:
            leases = list(self._queue)
            self._queue.clear()
        elif self._queue and not self._asking:
            leases = [self._queue.popleft()]
        else:
            leases = []
        self._asking.update({lease: self._waiting.pop(lease) for lease in leases})
        return leases

    def answered(self, lease: int) -> list[StreamId]:
        """Return the streams that get the response about *lease*; a stream occurs once for each of its requests."""
        if lease in self._asking and lease in self._waiting:
            self._queue.append(lease)
        streams = self._asking.pop(lease, [])
        if self.idle:
            self._one_by_one = False
        return streams

    def lost(self) -> None:
        """Queue the renewals in flight again, because the stream to the member was lost."""
        self._queue.extendleft(reversed(self._asking))
        for lease, streams in self._asking.items():
            self._waiting[lease] = streams + self._waiting.get(lease, [])
        self._asking.clear()

    def refused(self) -> list[StreamId]:
        """Handle a rejection that ended the stream to the member; return the client streams that it is for.

        If several renewals were in flight, the rejected one is unknown.  They are queued again, to be sent one at a
        time.
        """
        if len(self._asking) != 1:
            self._one_by_one = True
            self.lost()
            return []
        (lease,) = self._asking
        return self.answered(lease)

    def fail_all(self) -> list[StreamId]:
        """Drop all requests; return the streams that waited."""
        self.lost()
        waited = [stream for streams in self._waiting.values() for stream in streams]
        self._waiting.clear()
        self._queue.clear()
        self._one_by_one = False
        return waited

    def forget(self, stream: StreamId) -> None:
        """Drop the requests of a *stream* that has ended.  Renewals in flight continue."""
        for streams in self._asking.values():
            if stream in streams:
                streams[:] = [each for each in streams if each != stream]
        for lease in [lease for lease, streams in self._waiting.items() if stream in streams]:
            left = [each for each in self._waiting[lease] if each != stream]
            if left or lease in self._asking:
                self._waiting[lease] = left
            else:
                del self._waiting[lease]
                self._queue.remove(lease)
