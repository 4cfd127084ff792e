"""The extensions of a member by name, and references to them that stay valid across restarts."""

from __future__ import annotations

from contextlib import suppress
from threading import current_thread
from typing import TYPE_CHECKING, Any, Final, override

import pykka

from actcd.actors.extensions.mailbox import ExtensionMailbox

if TYPE_CHECKING:
    from collections.abc import Mapping
    from threading import Event

CONSTRUCTOR_TIMEOUT_S: Final = 10.0
"""Time that a new proxy waits for the constructor of a starting extension, whose attributes Pykka has to inspect."""


class Directory:
    """The mailbox of each extension's newest instance. Thread-safe."""

    def __init__(self) -> None:
        self.classes: Mapping[str, type[pykka.Actor]] = {}
        """The configured extensions, by name. Replaced as a whole, because other threads read it."""
        self._inboxes: dict[str, ExtensionMailbox] = {}
        self._closed = ExtensionMailbox("")
        self._closed.close()

    def find(self, name: str) -> pykka.ActorRef[Any]:
        """Return a reference to the extension *name*. Raises LookupError if it is not configured."""
        classes = self.classes
        if name not in classes:
            raise LookupError(f"this member has no extension {name!r} (known: {', '.join(classes) or 'none'})")
        return ExtensionRef(self, name, classes[name])

    def publish(self, name: str, inbox: ExtensionMailbox) -> None:
        """Send the messages for the extension *name* to *inbox* from now on."""
        self._inboxes[name] = inbox

    def inbox_of(self, name: str) -> ExtensionMailbox:
        """Return the mailbox of the extension *name*, which is closed while the extension does not run."""
        return self._inboxes.get(name, self._closed)

    def abandon(self) -> None:
        """Reject the messages to all extensions that still run, because their member has stopped."""
        for inbox in list(self._inboxes.values()):
            inbox.abandon()


class ExtensionRef(pykka.ActorRef[Any]):
    """Pykka's reference, with attributes that are those of the extension's newest instance."""

    def __init__(self, directory: Directory, name: str, actor_class: type[pykka.Actor]) -> None:
        self._directory = directory
        self._name = name
        self.actor_class = actor_class
        self.actor_urn = f"urn:actcd:extension:{name}"

    @override
    def __str__(self) -> str:
        return f"running extension {self._name}"  # Pykka's errors append "not found"

    @property
    def actor_inbox(self) -> ExtensionMailbox:  # type: ignore[override]  # read-only
        return self._directory.inbox_of(self._name)

    @property
    def actor_stopped(self) -> Event:  # type: ignore[override]  # read-only
        return self.actor_inbox.closed

    @override
    def proxy(self) -> pykka.ActorProxy[Any]:
        return ExtensionProxy(actor_ref=self)

    def _actor_weakref(self) -> pykka.Actor:  # type: ignore[override]  # an attribute in Pykka, which calls it
        """Return the instance for a new proxy."""
        inbox = self.actor_inbox
        if inbox.reader is current_thread() and inbox.wait_for_actor(0) is None and not inbox.closed.is_set():
            raise RuntimeError("a constructor cannot get its own proxy by name: use self.actor_ref.proxy()")
        if (actor := inbox.wait_for_actor(CONSTRUCTOR_TIMEOUT_S)) is None:
            raise pykka.ActorDeadError(f"the extension {self._name} has stopped, or its constructor does not return")
        return actor

    _actor = property(_actor_weakref)
    """The name that proxies use before Pykka 4.5."""


class ExtensionProxy(pykka.ActorProxy[Any]):
    """Pykka's proxy knows the attributes of one instance. This one also finds those that only a later instance has."""

    @override
    def __getattr__(self, name: str) -> Any:
        # Each new proxy looks for this mark in all attributes of its actor. Inspecting the extension for it would
        # recurse without end if two extensions keep proxies of each other.
        if name.startswith("_") or name == "pykka_traversable":
            raise AttributeError(name)
        with suppress(AttributeError):
            return super().__getattr__(name)
        return getattr(pykka.ActorProxy(actor_ref=self.actor_ref), name)
