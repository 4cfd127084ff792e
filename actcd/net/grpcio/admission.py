"""Keeps grpcio's queue of new calls short, and shares it among the connections of a listener.

In that queue, a call takes 20 kB, cannot be overtaken, and costs time even after it has expired.  So calls wait in
their relays instead, which are served round-robin.

grpcio knows a call only by a number, which is never used twice.  It leads back to the call's headers and connection.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import TYPE_CHECKING, Final

from actcd.net import supervision
from actcd.net.grpcio.link import BROKEN, Link

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.grpcio.address import PrivateAddress
    from actcd.net.grpcio.relay import Relay
    from actcd.net.grpcio.relayed_stream import RelayedStream

ROUND_COUNT: Final = 128
"""The calls of one round.  A round begins while fewer than these wait in grpcio."""
ENDED_S: Final = 0.05
"""A call that ends in grpcio's queue keeps its place for at most this long: grpcio may never report it."""


class Admission:
    def __init__(self, address: PrivateAddress, call_later: Callable[..., object]) -> None:
        self._call_later = call_later
        self._relays: OrderedDict[Relay, None] = OrderedDict()
        self._queued: dict[bytes, RelayedStream] = {}
        self._last_number = 0
        self._is_closed = False
        self._address = address
        self._links: list[Link] = []
        """The open links, oldest first.  New calls use the last one."""

    def add(self, relay: Relay) -> None:
        """Note that *relay* has waiting calls.  Call `admit` at the end of the turn."""
        self._relays[relay] = None

    def admit(self) -> None:
        """Run a round if there is room."""
        if self._is_closed or not self._relays or len(self._queued) >= ROUND_COUNT:
            return
        share = max(ROUND_COUNT // len(self._relays), 1)
        end_count = len(self._queued) + ROUND_COUNT
        while self._relays and len(self._queued) < end_count:
            relay = self._relays.popitem(last=False)[0]
            supervision.run(relay.abort, relay.pass_calls, share)
            if relay.waiting:
                self._relays[relay] = None

    def enter(self, stream: RelayedStream) -> None:
        """Send a call to grpcio."""
        if not (self._links and self._links[-1].takes_calls):
            try:
                connected = self._address.connect()
            except OSError as error:
                stream.relay.server.log_dropped("grpcio", str(error))
                stream.abort(BROKEN)
                return
            self._links = [each for each in self._links if not each.is_closed] + [Link(stream.relay.server, connected)]
        self._last_number += 1
        stream.number = str(self._last_number).encode()
        self._queued[stream.number] = stream
        self._links[-1].add(stream)

    def accept(self, number: bytes) -> RelayedStream | None:
        """Return the call that has left grpcio's queue; None if it has ended.  Call `admit` after several."""
        stream = self._queued.pop(number, None)
        return None if stream is None or stream.done else stream

    def end(self, number: bytes) -> None:
        if number in self._queued:
            self._call_later(ENDED_S, self._give_up, number)

    def _give_up(self, number: bytes) -> None:
        self._queued.pop(number, None)
        self.admit()

    def close(self) -> None:
        self._is_closed = True
        self._relays.clear()
        for link in self._links:
            link.abort()
