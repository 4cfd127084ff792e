"""A selector that spreads the ends of many connections over several turns of the event loop.

The end of a connection bypasses the fair queue, and takes about 0.1 ms with TLS.  A fleet that leaves at once would
otherwise delay raft's heartbeats and all other clients.
"""

from __future__ import annotations

import select
import selectors
from typing import Final

ENDS_A_TURN: Final = 128
_HUNG_UP: Final[int] = getattr(select, "POLLRDHUP", select.POLLHUP)  # only Linux has the first


class Selector(selectors.DefaultSelector):
    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Return at most ENDS_A_TURN sockets that the other side has closed.  The rest stay ready for the next call."""
        ready = super().select(timeout)
        if len(ready) <= ENDS_A_TURN:
            return ready
        ends = select.poll()
        for key, _ in ready:
            ends.register(key.fd, _HUNG_UP)
        postponed = dict(ends.poll(0)[ENDS_A_TURN:])
        return [each for each in ready if each[0].fd not in postponed]
