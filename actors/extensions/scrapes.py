"""The supervisor's responses to Collect, which wait briefly for the registries of extensions."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.messages.extension_supervisor import RegistryRead, ScrapeTimeout
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.runtime.address import Delivery

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.extensions.instances import Instance
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.metrics import Sample

TIMEOUT_S: Final = 0.5
"""A slower registry is left out of the scrape."""


class _Scrape(NamedTuple):
    request: Collect
    samples: list[Sample]
    missing_instances: set[int]


class Scrapes:
    """Belongs to ExtensionSupervisor."""

    def __init__(self, supervisor: Address[ScrapeTimeout], later: Callable[[float, AnyDelivery], None]) -> None:
        self._supervisor = supervisor
        self._later = later
        self._numbers = count(1)
        self._open: dict[int, _Scrape] = {}

    def begin(self, request: Collect, samples: list[Sample], instances: Sequence[Instance]) -> None:
        """Respond with *samples*, and those in the registries of *instances*."""
        number = next(self._numbers)
        asked = {instance.number for instance in instances if instance.dispatcher.node.own_metrics.ask(number)}
        self._open[number] = _Scrape(request, samples, asked)
        if asked:
            self._later(TIMEOUT_S, Delivery(self._supervisor, ScrapeTimeout(number)))
        else:
            self._end(number)

    def take(self, message: RegistryRead | ScrapeTimeout) -> None:
        if isinstance(message, ScrapeTimeout):
            self._end(message.number)
            return
        for number, scrape in list(self._open.items()):
            if number <= message.number and message.instance in scrape.missing_instances:
                scrape.samples.extend(message.samples)
                scrape.missing_instances.remove(message.instance)
                if not scrape.missing_instances:
                    self._end(number)

    def _end(self, number: int) -> None:
        if (scrape := self._open.pop(number, None)) is not None:
            scrape.request.reply_to.tell(Collected(scrape.request.round, scrape.samples))
