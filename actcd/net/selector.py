"""A selector that spreads the ends of many connections over several turns of the event loop.

The end of a connection bypasses the fair queue, and takes about 0.2 ms with TLS.  A fleet that leaves at once would
otherwise delay raft's heartbeats and all other clients.
"""

from __future__ import annotations

import select
import selectors
import sys
from collections import OrderedDict
from contextlib import suppress
from typing import Final

Events = list[tuple[selectors.SelectorKey, int]]

ENDS_A_TURN: Final = 32


def new_selector() -> selectors.BaseSelector:
    """Return a pacing selector, or the default one where epoll is missing: on macOS, and under gevent."""
    if sys.platform == "linux" and hasattr(select, "epoll"):
        return _PacingSelector()
    return selectors.DefaultSelector()


if sys.platform == "linux" and hasattr(select, "epoll"):

    class _PacingSelector(selectors.EpollSelector):
        """Reports at most ENDS_A_TURN sockets that the other side has closed, and mutes the rest for a while."""

        _selector: select.epoll

        def __init__(self) -> None:
            super().__init__()
            self._muted: OrderedDict[int, selectors.SelectorKey] = OrderedDict()
            """Oldest first.  The key distinguishes a muted socket from a new one with the same descriptor."""

        def select(self, timeout: float | None = None) -> Events:
            if self._muted:
                self._unmute()
                ready = self._unmuted(super().select(0))
            else:
                ready = super().select(timeout)
            if len(ready) <= ENDS_A_TURN:
                return ready
            ends = select.poll()
            for key, _ in ready:
                ends.register(key.fd, select.POLLRDHUP)
            for number, _ in ends.poll(0)[ENDS_A_TURN:]:
                self._muted[number] = self.get_key(number)
                self._set_mask(number, select.EPOLLONESHOT)  # an empty mask would go on reporting a reset
            return self._unmuted(ready) if self._muted else ready

        def _unmute(self) -> None:
            for _ in range(min(len(self._muted), ENDS_A_TURN)):
                number = self._muted.popitem(last=False)[0]
                if (key := self.get_map().get(number)) is not None:
                    reads, writes = key.events & selectors.EVENT_READ, key.events & selectors.EVENT_WRITE
                    self._set_mask(number, (reads and select.EPOLLIN) | (writes and select.EPOLLOUT))

        def _set_mask(self, number: int, mask: int) -> None:
            with suppress(OSError):  # asyncio unregisters the socket of a cancelled task only after its close
                self._selector.modify(number, mask)

        def _unmuted(self, ready: Events) -> Events:
            return [each for each in ready if self._muted.get(each[0].fd) is not each[0]]
