"""The ticker: ticks never pile up, and messages are delivered in the order of their times."""

from __future__ import annotations

import queue
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from actcd.actors.runtime.address import Delivery
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.daemon.process.system import SystemClock
from actcd.daemon.process.ticker import Ticker
from tests.support.fakes import FakeClock

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.actors.messages.common import Tick
    from actcd.core.clock import Clock

WAIT_S = 10.0
PERIOD_S = 0.002


class Mailbox:
    """A mailbox that another thread waits for."""

    def __init__(self) -> None:
        self.queue: queue.SimpleQueue[object] = queue.SimpleQueue()

    def tell(self, message: object) -> None:
        self.queue.put(message)

    def get(self) -> object:
        return self.queue.get(timeout=WAIT_S)


class Ticks:
    """A mailbox for ticks, which the test acknowledges."""

    def __init__(self) -> None:
        self.queue: queue.SimpleQueue[Tick] = queue.SimpleQueue()

    def tell(self, message: Tick) -> None:
        self.queue.put(message)

    def take(self) -> float:
        """Acknowledge the next tick and return its time."""
        tick = self.queue.get(timeout=WAIT_S)
        assert tick.taken is not None
        tick.taken.tell(None)
        return tick.now_s


@contextmanager
def running(ticker: Ticker, clock: Clock) -> Iterator[LoopDispatcher]:
    crashes = []
    dispatcher = LoopDispatcher(lambda *crash: crashes.append(crash), "Ticks", clock.monotonic_s)
    ticker.start(dispatcher)
    try:
        yield dispatcher
    finally:
        ticker.stop()
        dispatcher.close()
    assert not crashes


@pytest.fixture
def ticker() -> Iterator[Ticker]:
    made = Ticker(SystemClock(), PERIOD_S)
    with running(made, SystemClock()):
        yield made


def test_ticks_are_repeated_for_every_listener(ticker: Ticker) -> None:
    """Raft, leases and timeouts all depend on ticks."""
    one, two = Ticks(), Ticks()
    ticker.listen(one)
    ticker.listen(two)
    for ticks in (one, two):
        times = [ticks.take() for _ in range(3)]
        assert times == sorted(set(times))


class ShortClock(FakeClock):
    """A clock that advances by a microsecond per reading."""

    def monotonic_s(self) -> float:
        self.pass_s(1e-6)
        return super().monotonic_s()


class Again:
    """Asks the ticker for the next message after each one."""

    def __init__(self, ticker: Ticker, last: int) -> None:
        self.done = Mailbox()
        self._ticker = ticker
        self._last = last

    def tell(self, number: int) -> None:
        if number == self._last:
            self.done.tell(number)
        else:
            self._ticker.after(1e-6 * (number % 5), Delivery(self, number + 1))


def test_very_short_waits_end() -> None:
    """A wait that has already ended must not last forever, because no other delayed message would follow."""
    clock = ShortClock()
    ticker = Ticker(clock, 1.0)
    again = Again(ticker, 20_000)
    with running(ticker, clock):
        ticker.after(0.0, Delivery(again, 0))
        assert again.done.get() == 20_000


def test_there_is_no_second_tick_before_the_first_is_acknowledged(ticker: Ticker) -> None:
    """After a stall, a burst of ticks would look like an election timeout and cause an unnecessary election."""
    stalled, running = Ticks(), Ticks()
    ticker.listen(stalled)
    ticker.listen(running)
    for _ in range(5):
        running.take()
    assert stalled.queue.qsize() <= 1
    stalled.take()
    assert stalled.take()


def test_missed_ticks_are_not_repeated() -> None:
    """After ten seconds of sleep, the machine gets one tick, not a hundred."""
    clock = FakeClock(0.0)
    ticker = Ticker(clock, PERIOD_S)
    ticks, asked = Ticks(), Mailbox()
    ticker.listen(ticks)
    with running(ticker, clock) as dispatcher:
        clock.now_s = 10.0
        assert ticks.take() == 10.0
        for _ in range(3):
            dispatcher.loop.call_soon_threadsafe(asked.tell, "a turn later")
            asked.get()
        assert ticks.queue.empty()


def test_messages_are_delivered_when_they_are_due() -> None:
    """Messages with equal times keep their order, and none is early."""
    clock = FakeClock(0.0)
    ticker = Ticker(clock, PERIOD_S)
    mailbox = Mailbox()
    for delay_s, name in ((3.0, "third"), (1.0, "first"), (1.0, "second"), (9.0, "never")):
        ticker.after(delay_s, Delivery(mailbox, name))
    with running(ticker, clock):
        clock.now_s = 0.5
        ticker.after(0.0, Delivery(mailbox, "at once"))
        assert mailbox.get() == "at once"
        clock.now_s = 3.0
        ticker.after(0.0, Delivery(Mailbox(), "the thread notices the skipped time"))
        assert [mailbox.get() for _ in range(3)] == ["first", "second", "third"]
    assert mailbox.queue.empty(), "a stop drops later messages"


def test_delayed_messages_arrive_while_the_loop_is_stalled() -> None:
    """The timers of extensions do not depend on a disk that holds up the loop."""
    ticker, mailbox, stall = Ticker(SystemClock(), PERIOD_S), Mailbox(), Mailbox()
    with running(ticker, SystemClock()) as dispatcher:
        dispatcher.loop.call_soon_threadsafe(stall.get)
        ticker.after(PERIOD_S, Delivery(mailbox, "due"))
        assert mailbox.get() == "due"
        stall.tell("over")
