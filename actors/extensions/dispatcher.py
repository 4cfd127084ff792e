"""The dispatcher of an extension: one thread for each of its lives, isolated from the rest of the member.

The thread creates the actor, runs its setup, delivers its messages, and finally reports whether it has crashed. This
includes exceptions such as SystemExit, which Pykka would treat as a request to stop all actors of the process.
"""

from __future__ import annotations

import threading
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, NamedTuple

from pykka._envelope import Envelope  # Pykka does not export this class

from actcd.actors.messages.extension import Ack, ExtensionEnded, ExtensionStarted, TrackedMessage
from actcd.actors.runtime.actor import Dispatcher, Mailbox
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.extensions.api import ExtensionActor
    from actcd.actors.messages.extension import SupervisorMessage
    from actcd.actors.runtime.actor import NodeActor
    from actcd.actors.runtime.address import Address


class Stop(NamedTuple):
    """Ends the extension."""


class ExtensionMailbox(SimpleQueue[Envelope[Any]], Mailbox):
    """The mailbox of an extension during one life."""


class ExtensionDispatcher(Dispatcher):
    """Runs one life of an extension."""

    def __init__(
        self, name: str, life: int, supervisor: Address[SupervisorMessage], make: Callable[[Dispatcher], ExtensionActor]
    ) -> None:
        self.inbox = ExtensionMailbox()
        self._name = name
        self._life = life
        self._supervisor = supervisor
        self._make = make
        self._actor: ExtensionActor
        self._error: BaseException | None = None

    def launch(self) -> None:
        """Start the thread."""
        # A daemon, so that an extension that does not stop cannot keep the process alive.
        threading.Thread(target=self._run, name=f"Extension {self._name}", daemon=True).start()

    def tell(self, message: object) -> None:
        """Append *message* to the mailbox. Thread-safe."""
        self.inbox.tell(message)

    @property
    def depth(self) -> int:
        """The number of messages in the mailbox."""
        return self.inbox.qsize()

    @override
    def fatal(self, _actor: str, error: BaseException) -> None:
        """End only this life of the extension."""
        if self._error is None:
            self._error = error

    @override
    def make_mailbox(self, _actor: NodeActor[Any]) -> Mailbox:
        return self.inbox

    @override
    def start(self, actor: NodeActor[Any]) -> None:
        raise AssertionError(actor)  # the actor is created on the thread that runs it

    def begin(self) -> bool:
        """Create the actor and run its setup. Return False if this life has ended."""
        return self._guarded(self._begin)

    def deliver_next(self) -> bool:
        """Wait for the next message and deliver it. Return False if this life has ended."""
        return self._guarded(self._deliver_next)

    def _run(self) -> None:
        living = self.begin()
        while living:
            living = self.deliver_next()

    def _guarded(self, step: Callable[[], bool]) -> bool:
        living = False
        try:
            living = step()
        except BaseException as error:  # noqa: BLE001 - whatever it was, only this extension ends
            self.fatal(self._name, error)
        if not living:
            self._supervisor.tell(ExtensionEnded(self._life, self._error))
        return living

    def _begin(self) -> bool:
        self._actor = self._make(self)
        self._actor.on_start()
        self._supervisor.tell(ExtensionStarted(self._life))
        return True

    def _deliver_next(self) -> bool:
        actor = self._actor
        message = self.inbox.get().message
        if type(message) is Stop:
            actor.actor_stopped.set()
            actor.on_stop()
            return False
        if type(message) is TrackedMessage:
            opened = actor.node.decode(message.message)
            if opened is not None:
                actor.node.note(opened)
                actor.on_receive(opened)
            self._supervisor.tell(Ack(self._life, message.token, message.size_bytes, type(opened)))
        else:
            actor.on_receive(message)
        return True
