"""The simulated threads, time and network give actors the same guarantees as the real ones."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any, final

import pytest

from actcd.actors.messages.common import MembershipUpdate
from actcd.actors.messages.raft import Step, Unreachable
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.raft.messages import Message, MessageType
from actcd.core.types import Index, MemberId, Term
from actcd.testing.history.revisions import Failure
from tests.sim.host import SimClock, SimHost
from tests.sim.network import Network
from tests.sim.schedule import Schedule, Trace
from tests.sim.settings import from_seed
from tests.support.fakes import FakeMailbox

SYNC_S = 0.25


class Around:
    """The environment of a host without a member."""

    def delivered(self, actor: NodeActor[Any]) -> None:
        """Do nothing."""

    def crashed(self, actor: str, error: BaseException) -> None:
        raise AssertionError((actor, error))

    def died(self) -> None:
        raise AssertionError("nothing is written here")

    def retired(self) -> None:
        raise AssertionError("no member is removed here")

    def attach(self, dispatcher: Any, **kwargs: Any) -> Any:
        raise AssertionError((dispatcher, kwargs))

    def installing(self, replace_store: Any) -> Any:
        raise AssertionError(replace_store)

    def make_engine(self, *args: Any) -> Any:
        raise AssertionError(args)

    def address_of(self, actor: NodeActor[Any]) -> Any:
        return actor.actor_ref


@final
class Recorder(NodeActor[Any]):
    """Records its messages with their times.

    A float is a duration: handling it takes that long, and then notifies *then*.
    """

    def __init__(self, dispatcher: Dispatcher, schedule: Schedule, journal: list[Any], then: Any = None) -> None:
        super().__init__(dispatcher)
        self._schedule = schedule
        self._journal = journal
        self._then = then

    def handle(self, message: Any) -> None:
        self._journal.append((message, round(self._schedule.now_s, 6)))
        if isinstance(message, float):
            self._schedule.spent_s += message
            if self._then is not None:
                self._then.tell("done")


class Threads:
    """A host with two actors on one thread, and one each on two others."""

    def __init__(self, seed: int = 1) -> None:
        self.schedule = Schedule(Random(seed), Trace(None))
        self.host = SimHost("m1", self.schedule, SimClock(self.schedule, 1.0, 0.0), Random(seed), 0.0, Around())
        self.journal: list[Any] = []
        shared = self.host.loop("Core")
        self.other = self.host.spawn(self.host.own_thread(), Recorder, self.schedule, self.journal)
        self.alone = self.host.spawn(self.host.own_thread(), Recorder, self.schedule, self.journal)
        self.first = self.host.spawn(shared, Recorder, self.schedule, self.journal, self.other)
        self.second = self.host.spawn(shared, Recorder, self.schedule, self.journal)

    def run(self, deliveries: int) -> list[Any]:
        while self.schedule.deliveries < deliveries:
            self.schedule.step()
        return self.journal


def test_a_mailbox_keeps_its_order() -> None:
    """No message overtakes another one to the same actor, whichever mailbox is next."""
    for seed in range(10):
        threads = Threads(seed)
        for number in range(5):
            threads.first.tell(("first", number))
            threads.second.tell(("second", number))
        told = [message for message, _ in threads.run(10)]
        for name in ("first", "second"):
            assert [number for who, number in told if who == name] == list(range(5))


def test_the_next_mailbox_is_random() -> None:
    """Otherwise, only one order of deliveries would be tested."""
    orders = set()
    for seed in range(20):
        threads = Threads(seed)
        threads.first.tell("a")
        threads.second.tell("b")
        orders.add(tuple(message for message, _ in threads.run(2)))
    assert orders == {("a", "b"), ("b", "a")}


def test_slow_work_delays_the_actors_of_its_thread() -> None:
    """A sync on the shared loop delays all its actors, and the messages that follow from it."""
    threads = Threads()
    threads.first.tell(SYNC_S)
    threads.run(1)
    threads.second.tell("waits")
    assert sorted(threads.run(3)[1:]) == [("done", SYNC_S), ("waits", SYNC_S)]


def test_slow_work_does_not_delay_other_threads() -> None:
    """An actor with its own thread does not wait for others."""
    threads = Threads()
    threads.first.tell(SYNC_S)
    threads.run(1)
    threads.alone.tell("at once")
    assert threads.run(2)[1] == ("at once", 0.0)


def test_a_process_that_has_ended_receives_nothing() -> None:
    """Messages in its mailboxes are lost, and so are later ones."""
    threads = Threads()
    threads.first.tell("lost")
    threads.host.end()
    threads.second.tell("late")
    with pytest.raises(Failure, match="there are no more events"):
        threads.run(1)
    assert threads.journal == []


class Port:
    """One member on the network."""

    def __init__(self, member: int) -> None:
        self.name = f"m{member}"
        self.member = MemberId(member)
        self.told = FakeMailbox()
        self.raft: Any = self.told
        self.cluster = MembershipUpdate((), (), "")

    def notice_active(self, members: Any) -> None:
        """Do nothing."""


def wired(**changes: Any) -> tuple[Schedule, Network, Any, Any]:
    """Return a network of two members."""
    quiet = {"drop_rate": 0.0, "duplicate_rate": 0.0, "in_order": True, "latency_s": 0.01}
    schedule = Schedule(Random(1), Trace(None))
    network = Network(schedule, Random(1), replace(from_seed(1), **{**quiet, **changes}))
    ports: list[Any] = [Port(1), Port(2)]
    for port in ports:
        network.connect(port.member, port)
    return schedule, network, ports[0], ports[1]


def sent(kind: MessageType = MessageType.APPEND, index: int = 0) -> Message:
    return Message(kind, MemberId(2), MemberId(1), term=Term(1), index=Index(index))


def arrived(schedule: Schedule, port: Any) -> list[int]:
    """Deliver all messages; return their indexes in order of arrival."""
    schedule.after(10.0, lambda: None)
    schedule.run_until(10.0)
    return [message.index for step in port.told.of(Step) for message in step.messages]


def test_a_stream_keeps_its_order() -> None:
    """With ordered links, messages between two members keep their order."""
    schedule, network, sender, receiver = wired()
    for index in range(20):
        network.carry(sender, sent(index=index))
    assert arrived(schedule, receiver) == list(range(20))


def test_messages_on_different_streams_can_overtake_each_other() -> None:
    """Peers have several streams to a member, so raft must not depend on the order between them."""
    schedule, network, sender, receiver = wired(in_order=False)
    for index in range(20):
        network.carry(sender, sent(index=index))
    got = arrived(schedule, receiver)
    assert got != list(range(20))
    assert sorted(got) == list(range(20))


def test_a_cut_link_loses_messages_in_flight_and_new_ones() -> None:
    """Messages in flight are lost, too.  The other direction still works."""
    schedule, network, sender, receiver = wired()
    network.carry(sender, sent(index=1))
    network.link(sender.member, receiver.member).cut = True
    network.carry(sender, sent(index=2))
    network.carry(receiver, sent(index=3)._replace(to=MemberId(1), sender=MemberId(2)))
    assert arrived(schedule, receiver) == []
    assert [message.index for step in sender.told.of(Step) for message in step.messages] == [3]


def test_only_proposals_are_never_duplicated() -> None:
    """Raft can handle duplicates of all other messages."""
    schedule, network, sender, receiver = wired(duplicate_rate=1.0)
    network.carry(sender, sent(index=1))
    network.carry(sender, sent(MessageType.PROPOSE, index=2))
    assert sorted(arrived(schedule, receiver)) == [1, 1, 2]


def test_no_message_is_lost_after_the_faults_have_ended() -> None:
    """The cluster must recover then."""
    schedule, network, sender, receiver = wired(drop_rate=1.0)
    network.carry(sender, sent(index=1))
    network.calm = True
    network.carry(sender, sent(index=2))
    assert arrived(schedule, receiver) == [2]
    assert all(told.member == receiver.member for told in sender.told.of(Unreachable))
