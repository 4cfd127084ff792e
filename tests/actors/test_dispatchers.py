"""The contract of dispatchers: the two that nodes use, and the one for tests."""

from __future__ import annotations

import contextlib
import sys
import threading
import time
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, NamedTuple

import pykka
import pytest

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.actor import NodeActor, StartupProbe
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.actors.runtime.scheduler import UPKEEP
from actcd.actors.runtime.thread_dispatcher import ThreadDispatcher
from actcd.actors.runtime.worker import WorkerActor
from actcd.core.mvcc.backend import JobCancelled
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.actors.runtime.actor import Dispatcher

WAIT_S = 10.0


class Hop(NamedTuple):
    """A message that records its number, and sends *left* further ones."""

    number: int
    left: int


class Recorder(NodeActor[Any]):
    """Records its setup, its messages and its teardown."""

    def __init__(self, dispatcher: Dispatcher, journal: list[Any], fail_on: object = None, error=RuntimeError) -> None:
        super().__init__(dispatcher)
        self._journal = journal
        self._fail_on, self._error = fail_on, error

    def setup(self) -> None:
        self._note("setup")
        self.actor_ref.tell("told in setup")

    def handle(self, message: Any) -> None:
        self._note(message)
        if isinstance(message, Hop) and message.left:
            self.actor_ref.tell(Hop(message.number + 1, message.left - 1))

    def teardown(self) -> None:
        self._note("teardown")

    def _note(self, what: object) -> None:
        self._journal.append(what)
        if what == self._fail_on:
            raise self._error(f"asked to fail on {what}")


class Precious:
    """Notices when its last reference is gone."""

    def __init__(self) -> None:
        self.gone = threading.Event()

    def __del__(self) -> None:
        self.gone.set()


class Forgetful(NodeActor[Precious]):
    """Keeps no message."""

    def handle(self, message: Precious) -> None:
        """Do nothing."""


class House:
    """A dispatcher, and a way to wait until it has no work left."""

    def __init__(
        self, dispatcher: Dispatcher, crashes: list[tuple[str, BaseException]], run: Callable[[], None] | None
    ) -> None:
        self.dispatcher = dispatcher
        self.crashes = crashes
        self._run = run

    def settle(self, ref: pykka.ActorRef[Any], times: int = 1) -> None:
        """Return when earlier messages, and *times* rounds of the messages that they caused, have been handled."""
        for _ in range(times):
            if self._run is not None:
                self._run()
            else:
                with contextlib.suppress(pykka.ActorDeadError):
                    ref.ask(StartupProbe(), timeout=WAIT_S)

    def deliver(self) -> None:
        """Deliver messages, if only the test does so."""
        if self._run is not None:
            self._run()

    def stop(self, ref: pykka.ActorRef[Any]) -> None:
        stopping = ref.stop(block=False)
        if self._run is not None:
            self._run()
        stopping.get(timeout=WAIT_S)


@pytest.fixture(params=["loop", "thread", "test"])
def house(request: pytest.FixtureRequest) -> Iterator[House]:
    crashes: list[tuple[str, BaseException]] = []

    def fatal(actor: str, error: BaseException) -> None:
        crashes.append((actor, error))

    if request.param == "loop":
        loop = LoopDispatcher(fatal, "Under test")
        yield House(loop, crashes, None)
        loop.close()
    elif request.param == "thread":
        yield House(ThreadDispatcher(fatal, time.monotonic), crashes, None)
    else:
        test_dispatcher = TestDispatcher()

        def run() -> None:
            while test_dispatcher.deliver_one():
                pass

        yield House(test_dispatcher, test_dispatcher.crashes, run)
    for thread in threading.enumerate():
        if thread.name.startswith((Recorder.__name__, Forgetful.__name__)):
            thread.join(WAIT_S)
            assert not thread.is_alive(), "an actor was left running"


def test_setup_comes_first_and_messages_keep_their_order(house: House) -> None:
    """Actors rely on their setup having run, and on the order of their mailbox."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal)
    house.settle(ref)
    for number in range(5):
        ref.tell(number)
    house.settle(ref)
    house.stop(ref)
    assert journal == ["setup", "told in setup", 0, 1, 2, 3, 4, "teardown"]


def test_messages_to_itself_follow_earlier_messages(house: House) -> None:
    """Messages to itself mark the end of a batch: everything sent before is handled first."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal)
    house.settle(ref, 2)
    ref.tell(Hop(0, 3))
    house.settle(ref, 5)
    house.stop(ref)
    assert journal[2:-1] == [Hop(0, 3), Hop(1, 2), Hop(2, 1), Hop(3, 0)]


def test_a_stop_waits_for_earlier_messages_and_drops_later_ones(house: House) -> None:
    """Earlier messages are handled. Later ones are dropped without an error for the sender."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal)
    house.settle(ref, 2)
    ref.tell("before")
    house.stop(ref)
    ref.tell("after")
    house.settle(ref)
    assert journal == ["setup", "told in setup", "before", "teardown"]
    assert house.crashes == []


@pytest.mark.parametrize("moment", ["setup", "told", "teardown"])
@pytest.mark.parametrize(
    ("house", "error"),
    [*((each, RuntimeError) for each in ("loop", "thread", "test")), ("thread", SystemExit)],
    indirect=["house"],
)
def test_an_exception_is_fatal_whenever_it_happens(house, moment, error):
    """Pykka ignores exceptions in setup and teardown. A node must end instead."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal, fail_on=moment, error=error)
    house.settle(ref)
    ref.tell("told")
    house.settle(ref)
    with contextlib.suppress(pykka.ActorDeadError):
        house.stop(ref)
    assert [(actor, str(error)) for actor, error in house.crashes] == [("Recorder", f"asked to fail on {moment}")]


def test_the_end_of_a_loop_by_an_exception_is_fatal():
    """The loop raises SystemExit from any callback, and its own errors, such as MemoryError."""
    crashes = SimpleQueue()
    dispatcher = LoopDispatcher(lambda name, error: crashes.put((name, type(error))), "Under test")
    dispatcher.loop.call_soon_threadsafe(sys.exit)
    assert crashes.get(timeout=WAIT_S) == ("Under test", SystemExit)
    dispatcher.close()


def test_an_exception_in_a_job_of_the_loop_is_fatal():
    crashes = SimpleQueue()
    dispatcher = LoopDispatcher(lambda name, error: crashes.put((name, type(error))), "Under test")
    steps = (1 / 0 for _ in "x")
    dispatcher.loop.call_soon_threadsafe(lambda: dispatcher.scheduler.run(steps, crashes.put, UPKEEP, at_once=False))
    assert crashes.get(timeout=WAIT_S) == ("Scheduler", ZeroDivisionError)
    dispatcher.close()


def test_a_job_that_the_stop_has_cancelled_is_no_crash_and_no_success(house):
    def cancelled():
        raise JobCancelled

    ref, replies = WorkerActor.start(house.dispatcher), FakeMailbox()
    for token, job in enumerate((cancelled, int)):
        ref.tell(Work(token=token, job=job, reply_to=replies))
    house.stop(ref)
    assert (house.crashes, replies.messages) == ([], [Reply(1, 0)])


def test_a_crashed_actor_handles_no_more_messages(house: House) -> None:
    """An actor must not continue in an inconsistent state."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal, fail_on="bad")
    house.settle(ref)
    ref.tell("bad")
    ref.tell("good")
    house.settle(ref)
    assert "good" not in journal
    assert not ref.is_alive()


def test_asking_a_stopped_actor_fails_immediately(house: House) -> None:
    """A host probes the actors that it starts, and must not hang because of a dead one."""
    ref = Recorder.start(house.dispatcher, [], fail_on="setup")
    house.settle(ref)
    with pytest.raises(pykka.ActorDeadError):
        ref.ask(StartupProbe(), timeout=WAIT_S)


def test_a_tick_is_acknowledged_when_it_is_handled(house: House) -> None:
    """The ticker sends the next tick only then, so that ticks do not pile up during a stall."""
    journal: list[Any] = []
    ref = Recorder.start(house.dispatcher, journal)
    house.settle(ref, 2)
    ref.tell(Tick(1.0, FakeMailbox(journal)))
    house.settle(ref)
    house.stop(ref)
    assert [type(each) if isinstance(each, Tick) else each for each in journal[2:]] == [None, Tick, "teardown"]


def test_an_idle_actor_keeps_no_message(house: House) -> None:
    """A message may refer to a view of the store or to a large result, and the next message may be far away."""
    ref = Forgetful.start(house.dispatcher)
    message = Precious()
    gone = message.gone
    ref.tell(message)
    del message
    house.deliver()
    assert gone.wait(WAIT_S)
    house.stop(ref)
