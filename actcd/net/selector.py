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
        """Reports at most ENDS_A_TURN sockets that the other side has closed, and mutes the rest for a while.

        epoll reports a closed socket in every call, until the socket is unregistered.  Each socket has a mask of the
        wanted events, but the kernel always adds hang-ups and errors to it.  So an empty mask does not silence a
        connection that was reset.  The flag EPOLLONESHOT does: after one more report, the kernel disables the socket
        until its mask is set again.

        A muted socket therefore has only that flag as its mask, and its last report is dropped.  It stays registered,
        so asyncio notices nothing.
        """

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
            for number in _ended(ready)[ENDS_A_TURN:]:
                self._muted[number] = self.get_key(number)
                self._set_mask(number, select.EPOLLONESHOT)
            return self._unmuted(ready) if self._muted else ready

        def _unmute(self) -> None:
            for _ in range(min(len(self._muted), ENDS_A_TURN)):
                number, _old_key = self._muted.popitem(last=False)
                if (key := self.get_map().get(number)) is not None:
                    self._set_mask(number, _mask_of(key))

        def _set_mask(self, number: int, mask: int) -> None:
            with suppress(OSError):  # asyncio unregisters the socket of a cancelled task only after its close
                self._selector.modify(number, mask)

        def _unmuted(self, ready: Events) -> Events:
            return [(key, events) for key, events in ready if self._muted.get(key.fd) is not key]

    def _ended(ready: Events) -> list[int]:
        """Return the descriptors that the other side has closed.  A selector reports them like any readable socket."""
        ends = select.poll()
        for key, _ in ready:
            ends.register(key.fd, select.POLLRDHUP)
        return [number for number, _ in ends.poll(0)]

    def _mask_of(key: selectors.SelectorKey) -> int:
        """Return epoll's mask for the events that *key* is registered for."""
        mask = 0
        if key.events & selectors.EVENT_READ:
            mask |= select.EPOLLIN
        if key.events & selectors.EVENT_WRITE:
            mask |= select.EPOLLOUT
        return mask
