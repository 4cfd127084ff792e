"""MetricsActor: concurrent requests share a round, and a silent actor does not prevent the response."""

from __future__ import annotations

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected, Gather, RegisterCollector
from actcd.actors.metrics import ROUND_MAX_S, MetricsActor
from actcd.core.metrics import Sample
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox

OWN, ONE, TWO = (Sample(name, 1) for name in ("own", "one", "two"))


class Desk:
    """The actor with two sources and a client."""

    def __init__(self) -> None:
        self.dispatcher = TestDispatcher()
        self.actor = self.dispatcher.spawn(MetricsActor, own=lambda: (OWN,), clock=self.dispatcher.clock)
        self.sources = (FakeMailbox(), FakeMailbox())
        self.asker = FakeMailbox()
        self.tell(*(RegisterCollector(source) for source in self.sources))

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def ask(self, token: int) -> None:
        """Request the metrics."""
        self.tell(Gather(token, self.asker))

    def rounds(self) -> list[int]:
        """Return the rounds in which the first source was queried."""
        return [message.round for message in self.sources[0].of(Collect)]


def test_samples_of_all_sources_are_combined() -> None:
    """The response is sent when the last source has replied."""
    desk = Desk()
    desk.ask(7)
    desk.tell(Collected(1, [ONE]))
    assert not desk.asker.messages
    desk.tell(Collected(1, [TWO]))
    assert desk.asker.take() == [Reply(7, (OWN, ONE, TWO))]


def test_requests_during_a_round_share_the_next_one() -> None:
    """Metrics must not be older than the request. All waiting requests share the next round."""
    desk = Desk()
    desk.ask(1)
    desk.ask(2)
    desk.ask(3)
    desk.tell(Collected(1, [ONE]), Collected(1, [TWO]))
    assert [answer.token for answer in desk.asker.take()] == [1]
    assert desk.rounds() == [1, 2]
    desk.tell(Collected(2, [ONE]), Collected(2, []))
    assert desk.asker.take() == [Reply(2, (OWN, ONE)), Reply(3, (OWN, ONE))]


def test_a_silent_source_is_left_out() -> None:
    """One stuck actor must not hide the others' metrics. Its late reply is not part of the next round."""
    desk = Desk()
    desk.ask(1)
    desk.tell(Collected(1, [ONE]), Tick(desk.dispatcher.clock.now_s + ROUND_MAX_S))
    assert not desk.asker.messages
    desk.tell(Tick(desk.dispatcher.clock.now_s + ROUND_MAX_S + 0.1))
    assert desk.asker.take() == [Reply(1, (OWN, ONE))]
    desk.tell(Collected(1, [TWO]))
    desk.ask(2)
    desk.tell(Collected(1, [TWO]), Collected(2, [ONE]), Collected(2, []))
    assert desk.asker.take() == [Reply(2, (OWN, ONE))]


def test_without_sources_the_response_is_immediate() -> None:
    """While the others start, the response has the metrics of the process."""
    dispatcher, asker = TestDispatcher(), FakeMailbox()
    actor = dispatcher.spawn(MetricsActor, own=lambda: (OWN,), clock=dispatcher.clock)
    dispatcher.tell(actor, Gather(1, asker))
    assert asker.take() == [Reply(1, (OWN,))]
