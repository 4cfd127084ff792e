"""The supervisor's records of an extension and of its current instance."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from actcd.actors.extensions.audit_queue import AuditQueue
from actcd.actors.extensions.incoming_requests import IncomingRequests
from actcd.actors.messages.extension import TrackedMessage
from actcd.core.extension_faults import Cause, Fault
from actcd.core.extension_life_cycle import LifeCycle, State

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.extensions.dispatcher import ExtensionDispatcher
    from actcd.actors.extensions.spec import ExtensionSpec
    from actcd.actors.messages.common import SoftState
    from actcd.actors.messages.extension_supervisor import Requester, WriteReceived
    from actcd.core.metrics import Sample


class Instance:
    """One instance of an extension, from a start to its end."""

    def __init__(self, number: int, dispatcher: ExtensionDispatcher) -> None:
        self.number = number
        self.dispatcher = dispatcher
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
    cycle: LifeCycle = field(default_factory=LifeCycle)
    instance: Instance | None = None
    audit: AuditQueue = field(default_factory=AuditQueue)
    is_removed: bool = False
    """Whether its entry has left the configuration."""
    held: dict[Requester, WriteReceived] = field(default_factory=dict)
    """Guarded writes that wait for its next instance, until their listeners withdraw them."""
    fault: Fault | None = None
    """Why it was failing at the last review."""

    @property
    def shown_state(self) -> str:
        """The state in metrics and in /debug/vars. One that runs without doing its work is not shown as running."""
        state, cause = self.cycle.state, self.fault and self.fault.cause
        return cause.value if state is State.RUNNING and cause in (Cause.HANGING, Cause.ERRORING) else state.value

    @property
    def name(self) -> str:
        return self.kind.info.name

    @property
    def serving(self) -> Instance | None:
        """The instance that takes requests."""
        return self.instance if self.cycle.state is State.RUNNING else None

    def flush_audit(self, *, is_last: bool = False) -> None:
        """Send the observed calls to the extension if it is running."""
        if (instance := self.serving) is not None:
            self.audit.flush(instance.dispatcher, is_last=is_last)
