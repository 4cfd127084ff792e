"""The mailbox of an extension during one life. Requests can be withdrawn from it when their clients leave."""

from __future__ import annotations

from collections import OrderedDict
from threading import Condition
from typing import Any

from pykka._envelope import Envelope  # Pykka does not export this class

from actcd.actors.runtime.actor import Mailbox
from actcd.override import override


class Stop:
    """Ends the extension."""


class ExtensionMailbox(Mailbox):
    """Thread-safe, for one reader."""

    def __init__(self) -> None:
        self.taken_count = 0
        self._changed = Condition()
        self._envelopes: OrderedDict[object, Envelope[Any]] = OrderedDict()
        self._pending: set[int] = set()
        self._is_awaited = self._is_closed = False

    @override
    def put(self, envelope: Envelope[Any], /) -> None:
        self._add(object(), envelope)

    def offer(self, ticket: int, message: object) -> None:
        """Append a message that can be withdrawn."""
        self._pending.add(ticket)
        self._add(ticket, Envelope(message))

    def withdraw(self, ticket: int) -> None:
        with self._changed:
            self._envelopes.pop(ticket, None)
            self._pending.discard(ticket)

    def is_pending(self, ticket: int) -> bool:
        """Whether a request was offered and not withdrawn, even if it has been delivered."""
        return ticket in self._pending

    def close(self) -> None:
        """Deliver only Stop from now on, and accept no further message."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    @override
    def get(self) -> Envelope[Any]:
        with self._changed:
            while not self._envelopes and not self._is_closed:
                self._is_awaited = True
                self._changed.notify_all()
                self._changed.wait()
            self._is_awaited = False
            self.taken_count += 1
            if self._is_closed:
                self._envelopes.clear()
                return Envelope(Stop())
            return self._envelopes.popitem(last=False)[1]

    @override
    def empty(self) -> bool:
        return not self._envelopes

    def qsize(self) -> int:
        return len(self._envelopes) or int(self._is_closed)

    def wait_until_idle(self, timeout_s: float) -> bool:
        """Wait until all messages are handled. Return False after *timeout_s*."""
        with self._changed:
            return self._changed.wait_for(lambda: self._is_closed or (self._is_awaited and self.empty()), timeout_s)

    def _add(self, key: object, envelope: Envelope[Any]) -> None:
        with self._changed:
            if not self._is_closed:
                self._envelopes[key] = envelope
                self._changed.notify_all()
