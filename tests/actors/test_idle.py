"""An idle actor gets no tick until its time has come, or it has handled another message."""

from math import inf
from queue import SimpleQueue

import pytest

from actcd.actors.messages.common import Tick
from actcd.actors.runtime.actor import NodeActor
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.actors.runtime.thread_dispatcher import ThreadDispatcher
from actcd.daemon.process.system import SYSTEM_CLOCK
from actcd.daemon.process.ticker import Ticker, TickListener
from tests.actors.dispatcher import TestDispatcher

WAIT_S = 10.0


class Sleeper(NodeActor[object]):
    """A number is its next deadline, and a generator is long work."""

    def __init__(self, dispatcher):
        super().__init__(dispatcher)
        self.ticks_s, self.expired = [], SimpleQueue()
        self._due_s = inf

    def handle(self, message):
        if isinstance(message, Tick):
            self.ticks_s.append(message.now_s)
            if message.now_s >= self._due_s:
                self._due_s = inf
                self.expired.put(len(self.ticks_s))
        elif isinstance(message, float):
            self._due_s = message
        else:
            self._dispatcher.scheduler.run(message, lambda _: None, UPKEEP, at_once=False)

    def idle_until_s(self):
        return self._due_s


class Wakeful(Sleeper):
    idle_until_s = NodeActor.idle_until_s


class Rig:
    def __init__(self, kind=Sleeper):
        self.dispatcher = TestDispatcher()
        self.actor = self.dispatcher.spawn(kind)
        self.listener = TickListener(self.actor.actor_ref)
        self.tick(-2.0, -1.0)  # the ticker learns where the actor's messages are counted

    def tick(self, *times_s):
        """Offer a tick at each time, and return those that the actor has handled."""
        self.actor.ticks_s = []
        for now_s in times_s:
            self.listener.tick(now_s)
            self.dispatcher.run()
        return self.actor.ticks_s


def test_by_default_an_actor_gets_every_tick():
    assert Rig(Wakeful).tick(1.0, 2.0, 3.0) == [1.0, 2.0, 3.0]


def test_an_actor_without_a_deadline_gets_no_tick():
    assert Rig().tick(1.0, 2.0, 1e9) == []


def test_a_message_is_followed_by_one_tick_and_the_next_is_at_the_deadline():
    rig = Rig()
    rig.dispatcher.tell(rig.actor, 4.0)
    assert rig.tick(1.0, 2.0, 3.999, 4.0, 5.0) == [1.0, 4.0]


def test_a_message_can_advance_the_deadline():
    rig = Rig()
    rig.dispatcher.tell(rig.actor, 9.0)
    rig.tick(1.0)
    rig.dispatcher.tell(rig.actor, 3.0)
    assert rig.tick(2.0, 3.0, 9.0) == [2.0, 3.0]


def test_a_message_directly_behind_a_tick_is_not_missed():
    rig = Rig()
    rig.dispatcher.tell(rig.actor, inf)
    rig.listener.tick(1.0)
    rig.dispatcher.tell(rig.actor, 2.0)
    assert rig.tick(2.0) == [2.0]


def test_an_earlier_report_does_not_outlast_a_tick_after_which_the_actor_is_busy():
    rig = Rig()
    rig.actor.idle_until_s = lambda: -inf
    rig.dispatcher.tell(rig.actor, inf)
    assert rig.tick(1.0, 2.0) == [1.0, 2.0]


def test_an_actor_with_long_work_is_not_idle():
    """The end of the work is no message, and may set a deadline."""
    rig = Rig()

    def work():
        yield
        rig.actor._due_s = 3.0

    rig.dispatcher.pause_after_each_step()
    rig.actor.actor_ref.tell(work())
    rig.dispatcher.deliver_one()
    rig.listener.tick(1.0)
    rig.dispatcher.run()
    assert rig.tick(2.0, 2.5, 3.0) == [2.0, 3.0]


@pytest.mark.parametrize("has_thread", [False, True])
def test_both_dispatchers_let_an_actor_sleep_until_its_deadline(has_thread):
    crashes = []
    loop = LoopDispatcher(lambda *crash: crashes.append(crash), "Under test", SYSTEM_CLOCK.monotonic_s)
    actor = Sleeper(ThreadDispatcher(loop.fatal, SYSTEM_CLOCK.monotonic_s) if has_thread else loop)
    actor._start_actor_loop()
    ticker = Ticker(SYSTEM_CLOCK, 0.002)
    ticker.listen(actor.actor_ref)
    ticker.start(loop)
    try:
        counts = []
        for _ in range(2):
            actor.actor_ref.tell(SYSTEM_CLOCK.monotonic_s() + 0.04)
            counts.append(actor.expired.get(timeout=WAIT_S))
    finally:
        ticker.stop()
        actor.actor_ref.stop(timeout=WAIT_S)
        loop.close()
    assert 1 <= counts[1] - counts[0] <= 3
    assert not crashes
