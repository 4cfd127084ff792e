"""The registry of prometheus-client for one instance of an extension.

Reading it can run the extension's code, so no thread of the member does that. The extension's own thread may be blocked
just when its metrics matter. Therefore a further thread reads it.
"""

from __future__ import annotations

from functools import cached_property
from threading import Event, Thread
from typing import TYPE_CHECKING

from actcd.actors.extensions.checks import own_sample
from actcd.actors.extensions.log import log_failure
from actcd.actors.messages.extension_supervisor import RegistryRead

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

    from actcd.actors.extensions.info import ExtensionInfo
    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.metrics import Sample


class OwnMetrics:
    def __init__(self, info: ExtensionInfo, instance: int, supervisor: Address[SupervisorMessage]) -> None:
        self._info = info
        self._instance = instance
        self._supervisor = supervisor
        self._asked = Event()
        self._scrape = 0
        self._is_closed = self._has_failed = False

    @cached_property
    def registry(self) -> CollectorRegistry:
        from prometheus_client import CollectorRegistry  # slow to import

        registry = CollectorRegistry()
        Thread(target=self._run, args=(registry,), name=f"Metrics of {self._info.name}", daemon=True).start()
        return registry

    def ask(self, scrape: int) -> bool:
        """Request a RegistryRead for the supervisor. Return False if the extension has no registry."""
        if "registry" not in vars(self):
            return False
        self._scrape = scrape
        self._asked.set()
        return True

    def close(self) -> None:
        self._is_closed = True
        self._asked.set()

    def _run(self, registry: CollectorRegistry) -> None:
        while self._asked.wait():
            self._asked.clear()
            if self._is_closed:
                return
            self._supervisor.tell(RegistryRead(self._instance, self._scrape, self._read(registry)))

    def _read(self, registry: CollectorRegistry) -> list[Sample]:
        samples: list[Sample] = []
        try:
            for family in registry.collect():
                for each in family.samples:
                    labels = {"extension": self._info.name, **each.labels}
                    samples.append(
                        own_sample(family.name, family.type, family.documentation, each.name, labels, each.value)
                    )
        except BaseException as error:  # noqa: BLE001 - foreign code may raise anything
            if not self._has_failed and not self._is_closed:
                log_failure(self._info.logger, "registry", error)
            self._has_failed = True
        else:
            self._has_failed = False
        return samples
