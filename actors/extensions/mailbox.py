"""The mailbox of one instance of an extension. Requests can be withdrawn from it when their clients leave.

Each ask gets an outcome: those that the extension will not answer any more fail with ActorDeadError.
"""

from __future__ import annotations

import queue
from collections import OrderedDict
from contextlib import suppress
from threading import Condition, Event, Thread, current_thread
from typing import Any, override

import pykka
from pykka._envelope import Envelope  # Pykka does not export this class
from pykka.messages import _ActorStop

from actcd.actors.runtime.actor import Mailbox


class Stop:
    """Ends the extension."""


class ReplyFuture(pykka.ThreadingFuture[Any]):
    """The future of an ask. It raises an error where the extension would wait for itself without end."""

    replier: Thread | None = None
    """The extension's thread, until it takes the message."""

    @override
    def get(self, *, timeout: float | None = None) -> Any:
        if timeout is None and self.replier is current_thread():
            raise RuntimeError("an extension cannot wait for its own reply: call the method, or use tell or self.stop")
        return super().get(timeout=timeout)


class ExtensionMailbox(Mailbox):
    """Thread-safe, for one reader."""

    def __init__(self, name: str) -> None:
        self.taken_count = 0
        self.closed = Event()
        self.reader: Thread | None = None
        self._name = name
        self._actor: pykka.Actor | None = None
        self._changed = Condition()
        self._envelopes: OrderedDict[object, Envelope[Any]] = OrderedDict()
        self._pending: set[int] = set()
        self._current_ask: Envelope[Any] | None = None
        self._is_awaited = False

    @override
    def put(self, envelope: Envelope[Any], /) -> None:
        if isinstance(envelope.reply_to, ReplyFuture):
            envelope.reply_to.replier = self.reader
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
        """Deliver only Stop from now on, and reject the messages that wait or arrive later."""
        with self._changed:
            self.closed.set()
            if self._actor is not None:
                self._actor.actor_stopped.set()
            self._actor = None
            while self._envelopes:
                self._reject(self._envelopes.popitem(last=False)[1])
            self._changed.notify_all()

    def abandon(self) -> None:
        """Close it, and also reject the ask that is being handled."""
        with self._changed:
            self.close()
            if self._current_ask is not None:
                self._reject(self._current_ask)
            self._current_ask = None

    def take_reply(self) -> pykka.Future[Any] | None:
        """Return the future of the ask that is being handled, which the caller has to set; None if it was rejected."""
        with self._changed:
            envelope, self._current_ask = self._current_ask, None
            return None if envelope is None else envelope.reply_to

    @override
    def get(self) -> Envelope[Any]:
        with self._changed:
            while not self._envelopes and not self.closed.is_set():
                self._is_awaited = True
                self._changed.notify_all()
                self._changed.wait()
            self._is_awaited = False
            self.taken_count += 1
            if self.closed.is_set():
                return Envelope(Stop())
            envelope = self._envelopes.popitem(last=False)[1]
            if isinstance(envelope.reply_to, ReplyFuture):
                envelope.reply_to.replier = None
            self._current_ask = None if envelope.reply_to is None else envelope
            return envelope

    @override
    def empty(self) -> bool:
        return not self._envelopes

    def qsize(self) -> int:
        return len(self._envelopes) or int(self.closed.is_set())

    def wait_until_idle(self, timeout_s: float) -> bool:
        """Wait until all messages are handled. Return False after *timeout_s*."""
        with self._changed:
            return self._changed.wait_for(
                lambda: self.closed.is_set() or (self._is_awaited and self.empty()), timeout_s
            )

    def set_actor(self, actor: pykka.Actor) -> None:
        """Name the actor that receives the messages, once its constructor has returned."""
        with self._changed:
            self._actor = actor
            self._changed.notify_all()

    def wait_for_actor(self, timeout_s: float) -> pykka.Actor | None:
        """Return the actor; None if it has stopped, or if its constructor has not returned after *timeout_s*."""
        with self._changed:
            self._changed.wait_for(lambda: self._actor is not None or self.closed.is_set(), timeout_s)
            return self._actor

    def _add(self, key: object, envelope: Envelope[Any]) -> None:
        with self._changed:
            if self.closed.is_set():
                self._reject(envelope)
            else:
                self._envelopes[key] = envelope
                self._changed.notify_all()

    def _reject(self, envelope: Envelope[Any]) -> None:
        if (future := envelope.reply_to) is None:
            return
        if isinstance(future, ReplyFuture):
            future.replier = None
        with suppress(queue.Full):  # the caller has set the future itself
            if type(envelope.message) is _ActorStop:
                future.set(None)
            else:
                error = pykka.ActorDeadError(f"the extension {self._name} has stopped before it replied")
                future.set_exception((pykka.ActorDeadError, error, None))
