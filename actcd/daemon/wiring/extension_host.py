"""The extensions of a running member, as its configuration changes.

Their actors are spawned, and their modules imported, only for the first extension: a member without any pays nothing.
"""

from __future__ import annotations

from threading import Lock
from typing import TYPE_CHECKING

from actcd.actors.messages.common import ConfigUpdate
from actcd.daemon.wiring.extension_loader import are_same

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.metrics import Collect
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.options import ActorRefs
    from actcd.core.seats.extension_digests import ExtensionDigest
    from actcd.daemon.wiring.environment import Wiring
    from actcd.daemon.wiring.extension_loader import Extension
    from actcd.daemon.wiring.extensions import ExtensionActors


class ExtensionHost:
    """Starts, changes and stops the extensions.

    Two threads use it: the one that starts and stops the member, and ReloadActor's.
    """

    def __init__(self, wiring: Wiring) -> None:
        self.actors: ExtensionActors | None = None
        self._wiring = wiring
        self._lock = Lock()
        self._extensions: Sequence[Extension] = ()
        self._is_started = self._is_closed = False

    def attach(
        self,
        refs: ActorRefs,
        clients: Sequence[Address[ServeMessage]],
        spawn_inside: Callable[[], Address[ServeMessage]],
        extensions: Sequence[Extension],
    ) -> None:
        """Add the first *extensions* to the listeners *clients*. *spawn_inside* spawns the listener for extensions."""
        self._member = refs, clients, spawn_inside
        self._configure(extensions)

    def start(self) -> None:
        """Let the extensions start, because the member serves clients."""
        with self._lock:
            self._is_started = True
            if self.actors is not None:
                self.actors.start()

    def close(self) -> ExtensionActors | None:
        """Ignore further changes, and return the actors that have to be stopped."""
        with self._lock:
            self._is_closed = True
            return self.actors

    def digests(self) -> tuple[ExtensionDigest, ...]:
        """Return the extensions that all members should have. For any thread."""
        return tuple(each.digest for each in self._extensions if not each.entry.is_per_member)

    def tell(self, message: ConfigUpdate | Collect) -> None:
        """Follow a new configuration, on the sender's thread; or pass on a request for metrics."""
        if isinstance(message, ConfigUpdate):
            self._configure(message.extensions)
        elif self.actors is not None:
            self.actors.supervisor.tell(message)

    def _configure(self, extensions: Sequence[Extension]) -> None:
        with self._lock:
            if self._is_closed or are_same(extensions, self._extensions):
                return
            if self.actors is None:
                from actcd.daemon.wiring.extensions import ExtensionActors

                self.actors = ExtensionActors(self._wiring, *self._member)
            self._extensions = extensions
            self.actors.configure(extensions)
            if self._is_started:
                self.actors.start()
