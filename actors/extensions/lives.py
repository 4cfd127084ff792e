"""The state of extensions: their restarts, and the requests of each life between a start and its end."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from actcd.actors.extensions.audit_queue import AuditQueue
from actcd.actors.extensions.declarations import Declared
from actcd.actors.extensions.incoming_requests import IncomingRequests
from actcd.actors.messages.extension import TrackedMessage
from actcd.core.metrics import Sample

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.extensions.actor import ExtensionActor
    from actcd.actors.extensions.api import ExtensionInfo, NodeApi
    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.messages.common import SoftState
    from actcd.actors.messages.extension import Requester, WriteReceived
    from actcd.actors.runtime.actor import Dispatcher

BACK_OFF_FIRST_S: Final = 0.5
WELL_AFTER_S: Final = 60.0
"""After running this long, an extension no longer counts as failing, and restarts with the shortest back-off."""

START_SLOW_S: Final = 10.0
"""An extension that takes longer to start is logged, and counts as failing."""


@dataclass(frozen=True, slots=True)
class ExtensionSpec:
    """A configured extension."""

    info: ExtensionInfo
    make: Callable[[Dispatcher, NodeApi], ExtensionActor]
    actor: str
    """The actor's name as in the configuration."""
    observes: bool
    declared: Declared = field(default_factory=Declared)
    leader_only: bool = False
    runs_on_learners: bool = False
    open_routes: Sequence[str] = ()
    """Routes that serve anonymous clients, although neither their author nor the operator has said so."""


class Life:
    """One life of an extension, from a start to its end."""

    def __init__(self, number: int, dispatcher: ExtensionDispatcher, since_s: float, led_term: int) -> None:
        self.number = number
        self.dispatcher = dispatcher
        self.since_s = since_s
        self.led_term = led_term
        """The term that it is bound to; 0 unless it runs only on the leader."""
        self.started = self.is_stopping = self.has_crashed = False
        self.is_cut_off = False
        """Whether its requests have ended, in both directions. Further ones are dropped."""
        self.samples: Sequence[Sample] = ()
        """Metrics that it has published."""
        self.incoming = IncomingRequests(dispatcher)
        self._role_in_transit = False
        self._role_next: SoftState | None = None

    def tell_role(self, role: SoftState) -> None:
        """Notify it of the leader. Only the latest notification matters if it is slow."""
        self.dispatcher.node.set_role(role)
        if self._role_in_transit:
            self._role_next = role
        else:
            self._role_in_transit, self._role_next = True, None
            self.dispatcher.tell(TrackedMessage(role))

    def acknowledge_role(self) -> None:
        """Record that it has processed the last notification, and send the next one if there is any."""
        self._role_in_transit = False
        if self._role_next is not None:
            self.tell_role(self._role_next)


@dataclass(slots=True)
class Extension:
    """An extension, including its restarts."""

    number: int
    kind: ExtensionSpec
    state: str = "waiting"
    life: Life | None = None
    restarts: int = 0
    last_error: str = ""
    """Type of the exception that caused the latest crash. The log contains the details."""
    back_off_s: float = BACK_OFF_FIRST_S
    follows_crash: bool = False
    """Whether its previous life has ended with a crash."""
    quit_term: int | None = None
    """After Pykka's `stop`: the `led_term` of that life, for which it is not started again."""
    audit: AuditQueue = field(default_factory=AuditQueue)
    is_removed: bool = False
    """Whether its entry has left the configuration."""
    held: dict[Requester, WriteReceived] = field(default_factory=dict)
    """Guarded writes that wait for its next life, until their listeners withdraw them."""

    @property
    def serving(self) -> Life | None:
        """The life that takes requests."""
        return self.life if self.state == "running" else None

    def is_failing(self, now_s: float) -> bool:
        """Whether it should run, but does not, or has only just started again after a crash."""
        if self.life is None:
            return self.state == "backing off" or (self.state == "stopped" and self.quit_term is not None)
        age_s = now_s - self.life.since_s
        is_stuck = not self.life.started and age_s >= START_SLOW_S
        return is_stuck or self.life.has_crashed or (self.follows_crash and age_s < WELL_AFTER_S)

    def flush_audit(self) -> None:
        """Send the observed calls to the extension if it is running."""
        if self.life is not None and self.life.started and not self.life.is_stopping:
            self.audit.flush(self.life.dispatcher)


def extension_status(extension: Extension) -> dict[str, object]:
    """Return the state of *extension* as in /debug/vars."""
    return {
        "name": extension.kind.info.name,
        "actor": extension.kind.actor,
        "state": extension.state,
        "restarts": extension.restarts,
        "last_error": extension.last_error,
        "mailbox_depth": 0 if extension.life is None else extension.life.dispatcher.depth,
        "calls_lost": extension.audit.lost_in_all,
    }


def extension_samples(extension: Extension, now_s: float) -> list[Sample]:
    name, life = extension.kind.info.name, extension.life
    return [
        Sample("actcd_extension_state", 1, (name, extension.state)),
        Sample("actcd_extension_failing", int(extension.is_failing(now_s)), (name,)),
        Sample("actcd_extension_restarts_total", extension.restarts, (name,)),
        Sample("actcd_extension_mailbox_depth", 0 if life is None else life.dispatcher.depth, (name,)),
        Sample("actcd_extension_calls_lost_total", extension.audit.lost_in_all, (name,)),
        *(life.samples if life is not None else ()),
    ]
