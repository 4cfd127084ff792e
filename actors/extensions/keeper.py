"""Starts, restarts and stops the extensions of a member, as their life cycles decide."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Final, assert_never
from urllib.parse import quote

from actcd.actors.extensions.dispatcher import ExtensionDispatcher
from actcd.actors.extensions.instances import Extension, Instance
from actcd.actors.extensions.node_api import NodeApi
from actcd.actors.extensions.shutdown import Shutdown
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension_config import Configure
from actcd.actors.messages.extension_listener import InstanceBegan, InstanceEnded
from actcd.actors.messages.extension_supervisor import (
    ExtensionCrashed,
    ExtensionEnded,
    ExtensionQuits,
    RestartExtension,
    SetListener,
    StartExtensions,
    StillStopping,
    StopExtensions,
    StopNext,
    StopTimeout,
    WorkFailed,
    WorkSucceeded,
)
from actcd.actors.messages.serve import FromExtensions
from actcd.actors.runtime.address import Delivery
from actcd.core.extension_life_cycle import State
from actcd.services.extension_routes import AUTHOR, LED_TERM
from actcd.services.interceptors.slow_requests import EXTENSION_NAME

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    import structlog

    from actcd.actors.extensions.spec import ExtensionSpec
    from actcd.actors.messages.extension_listener import ListenerMessage
    from actcd.actors.messages.extension_supervisor import InstanceMessage, SupervisorMessage
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock

STOP_TIMEOUT_S: Final = 5.0
"""Time for one instance to end, and for all together when the member stops. Those that take longer are abandoned."""


class InstanceKeeper:
    """Belongs to ExtensionSupervisor. Owns the extensions and their instances."""

    def __init__(
        self,
        supervisor: Address[SupervisorMessage],
        clock: Clock,
        later: Callable[[float, AnyDelivery], None],
        launch: Callable[[ExtensionDispatcher], None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self.extensions: dict[int, Extension] = {}
        """By their numbers, including removed ones."""
        self._supervisor = supervisor
        self._clock = clock
        self._later = later
        self._launch = launch
        self._logger = logger
        self._instances: dict[int, tuple[Extension, Instance]] = {}
        """By their numbers."""
        self._instance_numbers = count(1)
        self._member: SetListener | None = None
        self._role: SoftState | None = None
        self._may_start = False
        self._shutdown: Shutdown | None = None

    def configured(self) -> list[Extension]:
        return [extension for extension in self.extensions.values() if not extension.is_removed]

    def connected(self, instance: int) -> tuple[Extension, Instance] | None:
        """Return the instance with this number and its extension, unless it has ended or is cut off."""
        found = self._instances.get(instance)
        return None if found is None or found[1].is_cut_off else found

    def connected_instances(self) -> list[Instance]:
        return [instance for _, instance in self._instances.values() if not instance.is_cut_off]

    def tell_listener(self, message: ListenerMessage) -> None:
        """Send *message* to the listener that serves the calls of extensions."""
        assert self._member is not None, "no extension starts without it"
        self._member.listener.tell(FromExtensions(message))

    def take(self, message: InstanceMessage | Configure) -> None:
        match message:
            case SoftState():
                self._role = message
                self._reconcile()
                for instance in self.connected_instances():
                    instance.tell_role(message)
            case SetListener():
                self._member = message
                self._reconcile()
            case Configure():
                for announcement in message.announcements:
                    announcement.send()
                self._configure(message.kinds)
            case StartExtensions():
                self._may_start = True
                self._reconcile()
            case RestartExtension():
                self.extensions[message.number].cycle.end_back_off(message.restarts)
                self._reconcile()
            case (
                WorkFailed()
                | WorkSucceeded()
                | ExtensionCrashed()
                | ExtensionQuits()
                | StillStopping()
                | ExtensionEnded()
            ):
                if message.instance in self._instances:
                    self._take_for_instance(message, *self._instances[message.instance])
            case StopExtensions():
                self._may_start = False
                for extension in self.configured():
                    if extension.instance is None:
                        self._warn_of_lost_calls(extension)
                self._remind(STOP_TIMEOUT_S, StopTimeout())
                self._shutdown = Shutdown(list(self.extensions.values()), self._stop, self._remind, message.after)
                self._shutdown.begin(STOP_TIMEOUT_S)
            case StopNext():
                assert self._shutdown is not None, "only a shutdown sends it"
                self._shutdown.note_delay(message.instance)
            case StopTimeout():
                for extension, instance in list(self._instances.values()):
                    self._abandon(extension, instance)
            case _:
                assert_never(message)

    def note_start(self, instance: int) -> Extension | None:
        """Record that the setup of *instance* has finished, and return its extension; None if it has ended."""
        if instance not in self._instances:
            return None
        extension, _ = self._instances[instance]
        extension.cycle.note_start()
        self._logger.info("started an extension", extension=extension.name)
        extension.flush_audit()
        return extension

    def _take_for_instance(
        self,
        message: WorkFailed | WorkSucceeded | ExtensionCrashed | ExtensionQuits | StillStopping | ExtensionEnded,
        extension: Extension,
        instance: Instance,
    ) -> None:
        match message:
            case WorkFailed():
                if extension.cycle.state is not State.STOPPING:  # a stop interrupts work
                    extension.cycle.failures.note_failure(
                        message.fault, self._clock.monotonic_s(), is_request=message.is_request
                    )
            case WorkSucceeded():
                extension.cycle.failures.note_success(message.work)
            case ExtensionCrashed():
                self._logger.error(
                    "an extension crashed",
                    extension=extension.name,
                    error=message.error,
                    stacktrace=message.stacktrace,
                )
                extension.cycle.note_crash(message.kind)
                instance.incoming.reject_all("the extension has stopped")
                self._stop(extension)
            case ExtensionQuits():
                extension.cycle.note_quit()
                self._stop(extension)
            case StillStopping():
                self._abandon(extension, instance)
            case ExtensionEnded():
                self._end(extension, instance)
            case _:
                assert_never(message)

    def _configure(self, kinds: Mapping[int, ExtensionSpec]) -> None:
        changed = set()
        for number, kind in kinds.items():
            extension = self.extensions.pop(number, None)
            if extension is None or extension.kind.declared is not kind.declared:  # each loaded entry has its own
                changed.add(number)
                extension = extension or Extension(number, kind)
                extension.kind = kind
            self.extensions[number] = extension
        for number, extension in self.extensions.items():
            extension.is_removed = number not in kinds
            if extension.is_removed or number in changed:
                self._stop(extension)
                extension.cycle.reconfigure()
        self._reconcile()

    def _reconcile(self) -> None:
        """End the instances whose terms are over, and start the extensions that should run."""
        led_term = self._role.term if self._role is not None and self._role.is_leader else 0
        new: list[Instance] = []
        for extension in self.extensions.values():
            kind, cycle = extension.kind, extension.cycle
            if extension.instance is not None:
                if cycle.has_lost_term(led_term):
                    self._cut_off(extension.instance)
                    self._stop(extension)
            elif self._may_start and self._member is not None and not extension.is_removed:
                term = led_term if kind.leader_only else 0
                if (kind.leader_only and not led_term) or (self._member.is_learner and not kind.runs_on_learners):
                    cycle.stand_by()
                elif cycle.may_begin(term):
                    new.append(self._begin(extension, term))
        for instance in new:  # last, so that extensions that start together can reach each other at once
            self._launch(instance.dispatcher)

    def _begin(self, extension: Extension, led_term: int) -> Instance:
        number, kind = next(self._instance_numbers), extension.kind
        metadata = {AUTHOR: str(extension.number), EXTENSION_NAME: quote(extension.name)}
        if led_term:
            metadata[LED_TERM] = str(led_term)
        node = NodeApi(kind.info, number, self._supervisor, metadata)
        instance = extension.instance = Instance(number, ExtensionDispatcher(kind, node, number, self._supervisor))
        extension.cycle.begin(led_term, self._clock.monotonic_s())
        kind.info.directory.publish(extension.name, instance.dispatcher.inbox)
        self._instances[number] = extension, instance
        if self._role is not None:
            instance.tell_role(self._role)
        self.tell_listener(InstanceBegan(number, instance.dispatcher, metadata))
        return instance

    def _stop(self, extension: Extension) -> None:
        """Let the current instance end, if there is one. It is abandoned if it takes too long."""
        instance, cycle = extension.instance, extension.cycle
        if instance is not None and cycle.state is not State.STOPPING:
            if not cycle.has_crashed and not instance.is_cut_off:
                extension.flush_audit(is_last=True)
            instance.dispatcher.stop()
            self._remind(STOP_TIMEOUT_S, StillStopping(instance.number))
        cycle.stop()

    def _abandon(self, extension: Extension, instance: Instance) -> None:
        self._logger.warning("an extension did not stop in time and is abandoned", extension=extension.name)
        self._end(extension, instance)

    def _end(self, extension: Extension, instance: Instance) -> None:
        del self._instances[instance.number]
        extension.instance = None
        self._cut_off(instance)
        extension.audit.end_instance()
        wait_s = extension.cycle.end(self._clock.monotonic_s(), may_restart=self._shutdown is None)
        if wait_s is None:
            self._logger.info("stopped an extension", extension=extension.name)
            if self._shutdown is not None or extension.is_removed:
                self._warn_of_lost_calls(extension)
            if self._shutdown is not None:
                self._shutdown.note_end(instance.number)
            self._reconcile()
        else:
            restarts = extension.cycle.restarts
            self._logger.warning(
                "an extension will be restarted", extension=extension.name, wait_s=wait_s, restarts=restarts
            )
            self._remind(wait_s, RestartExtension(extension.number, restarts))

    def _warn_of_lost_calls(self, extension: Extension) -> None:
        """Log the calls that a failing extension will never get, because the member stops or the entry is gone."""
        if extension.audit.lost_in_all and (lost_count := extension.audit.unsent_count):
            self._logger.warning("calls are missing in the audit log", extension=extension.name, count=lost_count)

    def _cut_off(self, instance: Instance) -> None:
        """End all requests of an instance, in both directions, and drop its mailbox."""
        if not instance.is_cut_off:
            instance.is_cut_off = True
            instance.dispatcher.cut_off()
            instance.incoming.reject_all("the extension has stopped")
            self.tell_listener(InstanceEnded(instance.number))

    def _remind(self, delay_s: float, message: InstanceMessage) -> None:
        self._later(delay_s, Delivery(self._supervisor, message))
