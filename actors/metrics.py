"""MetricsActor: collects the metrics of all other actors on request.

One round of requests serves everyone who asked before it started. If an actor has stopped or does not reply in time,
its metrics are missing until the next round.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, assert_never, final, override

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected, Gather, MetricsMessage, RegisterCollector
from actcd.actors.runtime.actor import Dispatcher, NodeActor

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.metrics import Sample

ROUND_MAX_S = 2.0
"""Maximum duration of a round, well below Prometheus' default timeout of ten seconds."""


@final
class MetricsActor(NodeActor[MetricsMessage]):
    """Collects metrics.

    Owns: the current round and the requests that wait for it. Tells: its sources, the senders of requests. Fails when:
    never by itself.
    """

    def __init__(self, dispatcher: Dispatcher, *, own: Callable[[], Sequence[Sample]], clock: Clock) -> None:
        """*own* returns metrics that do not belong to an actor. It is called at any time."""
        super().__init__(dispatcher)
        self._own = own
        self._clock = clock
        self._sources: list[Address[Collect]] = []
        self._next: list[Gather] = []
        self._asked: list[Gather] = []
        self._round = 0
        self._missing = 0
        self._ends_s = 0.0
        self._samples: list[Sample] = []

    @override
    def handle(self, message: MetricsMessage) -> None:
        match message:
            case Tick():
                if self._asked and message.now_s > self._ends_s:
                    self._end_round()
            case Collected():
                self._take(message)
            case Gather():
                self._next.append(message)
                if not self._asked:
                    self._begin_round()
            case RegisterCollector():
                self._sources.append(message.source)
            case _:
                assert_never(message)

    @override
    def idle_until_s(self) -> float:
        return self._ends_s if self._asked else inf

    def _begin_round(self) -> None:
        self._asked, self._next = self._next, []
        self._round += 1
        self._missing = len(self._sources)
        self._ends_s = self._clock.monotonic_s() + ROUND_MAX_S
        self._samples = list(self._own())
        question = Collect(self._round, self.actor_ref)
        for source in self._sources:
            source.tell(question)
        if not self._missing:
            self._end_round()

    def _take(self, message: Collected) -> None:
        if message.round != self._round or not self._asked:
            return
        self._samples += message.samples
        self._missing -= 1
        if not self._missing:
            self._end_round()

    def _end_round(self) -> None:
        asked, self._asked = self._asked, []
        samples, self._samples = tuple(self._samples), []
        for each in asked:
            each.reply_to.tell(Reply(each.token, samples))
        if self._next:
            self._begin_round()
