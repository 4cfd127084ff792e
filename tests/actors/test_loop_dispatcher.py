"""The shared loop: messages from other threads are never lost, and long mailboxes do not hold up the sockets."""

from __future__ import annotations

import asyncio
import socket
import threading
import time
from typing import TYPE_CHECKING, Any

import pytest

from actcd.actors.runtime import loop_dispatcher
from actcd.actors.runtime.actor import NodeActor, StartupProbe
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.actors.runtime.message_trace import LOOK_S
from actcd.actors.runtime.thread_dispatcher import ThreadDispatcher

if TYPE_CHECKING:
    from collections.abc import Iterator

    import pykka

    from actcd.actors.runtime.actor import Dispatcher

WAIT_S = 10.0
SENDERS = 4
MESSAGES = 2000
HOPS = 32


class Counter(NodeActor[Any]):
    """Records its messages, and calls those that are callable."""

    def __init__(self, dispatcher: Dispatcher, journal: list[Any]) -> None:
        super().__init__(dispatcher)
        self._journal = journal

    def handle(self, message: Any) -> None:
        if callable(message):
            message()
        else:
            self._journal.append(message)


class Crashes:
    """A handler of fatal errors that records them."""

    def __init__(self) -> None:
        self.told: list[tuple[str, BaseException]] = []

    def __call__(self, actor: str, error: BaseException) -> None:
        self.told.append((actor, error))


@pytest.fixture
def crashes() -> Crashes:
    return Crashes()


@pytest.fixture
def dispatcher(crashes: Crashes) -> Iterator[LoopDispatcher]:
    made = LoopDispatcher(crashes, "Under test")
    yield made
    made.close()


def stop(*refs: pykka.ActorRef[Any]) -> None:
    for ref in refs:
        ref.stop(timeout=WAIT_S)


@pytest.mark.parametrize("placement", ["loop", "thread"])
def test_no_message_of_any_thread_is_lost(placement: str, dispatcher: LoopDispatcher, crashes: Crashes) -> None:
    """Several threads race with the loop for the mailbox. The messages of each thread keep their order."""
    journal: list[tuple[int, int]] = []
    ref = Counter.start(dispatcher if placement == "loop" else ThreadDispatcher(crashes, time.monotonic), journal)

    def send(sender: int) -> None:
        for number in range(MESSAGES):
            ref.tell((sender, number))

    threads = [threading.Thread(target=send, args=(sender,)) for sender in range(SENDERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    ref.ask(StartupProbe(), timeout=WAIT_S)
    for sender in range(SENDERS):
        assert [number for each, number in journal if each == sender] == list(range(MESSAGES))
    stop(ref)


def test_no_wake_up_is_lost(dispatcher: LoopDispatcher) -> None:
    """A message to a loop that is idle, or about to be, is handled without waiting for the next message."""
    taken = threading.Semaphore(0)
    ref = Counter.start(dispatcher, [])
    for _ in range(MESSAGES):
        ref.tell(taken.release)
        assert taken.acquire(timeout=WAIT_S), "the loop slept over a message"
    stop(ref)


def test_a_loop_that_was_woken_is_not_woken_again(dispatcher: LoopDispatcher, monkeypatch: pytest.MonkeyPatch) -> None:
    """A tick goes to a dozen actors at once, and each wake-up is a system call."""
    wake, woken = dispatcher.loop.call_soon_threadsafe, []
    monkeypatch.setattr(dispatcher.loop, "call_soon_threadsafe", lambda drain: woken.append(wake(drain)))
    refs = [Counter.start(dispatcher, []) for _ in range(HOPS)]
    busy, free = threading.Event(), threading.Event()

    def hold() -> None:
        busy.set()
        free.wait(WAIT_S)

    wake(hold)  # behind the mailboxes that are due
    assert busy.wait(WAIT_S)
    woken.clear()
    for ref in refs[1:]:
        ref.tell("tick")
    assert len(woken) == 1
    free.set()
    stop(*refs)


def test_two_actors_that_talk_to_each_other_do_not_starve_the_loop(dispatcher: LoopDispatcher) -> None:
    """Sockets are polled even while actors keep sending messages."""
    turned = threading.Event()
    one, two = Counter.start(dispatcher, []), Counter.start(dispatcher, [])
    stopped = threading.Event()

    def ping() -> None:
        if not stopped.is_set():
            two.tell(pong)

    def pong() -> None:
        one.tell(ping)

    one.tell(ping)
    dispatcher.loop.call_soon_threadsafe(turned.set)
    assert turned.wait(WAIT_S)
    stopped.set()
    stop(one, two)


@pytest.mark.parametrize(("turn_s", "turns_count"), [(0.0, loop_dispatcher.SOCKET_TURNS_MAX + 1), (1.0, 1)])
def test_sockets_get_their_turns_between_the_drains_of_a_busy_actor(crashes, turn_s, turns_count):
    """Wake-ups in between start no further drain.

    Sockets that compute for long get a single turn. Waits for a processor do not count.
    """
    journal, done, now_s, processor_s = [], threading.Event(), [0.0], [0.0]
    dispatcher = LoopDispatcher(crashes, "Under test", lambda: now_s[0], lambda: processor_s[0])
    ref = Counter.start(dispatcher, journal)

    def work():
        journal.append("w")
        now_s[0] += 1
        if not done.is_set():
            ref.tell(work)

    def turn(left):
        journal.append("t")
        now_s[0] += 1
        processor_s[0] += turn_s
        dispatcher.run_and_drain(lambda: None)
        if left:
            dispatcher.loop.call_soon(turn, left - 1)
        else:
            done.set()

    try:
        ref.tell(work)
        dispatcher.loop.call_soon_threadsafe(turn, 40)
        assert done.wait(WAIT_S)
    finally:
        stop(ref)
        dispatcher.close()
    assert set("".join(journal).strip("w").split("w")[1:-1]) == {"t" * turns_count}


def test_a_chain_of_tells_runs_in_one_turn(dispatcher: LoopDispatcher, monkeypatch: pytest.MonkeyPatch) -> None:
    """A put passes several actors. A poll of the sockets after each would delay it."""
    monkeypatch.setattr(loop_dispatcher, "DRAIN_MAX_S", WAIT_S)
    journal: list[Any] = []
    ref = Counter.start(dispatcher, journal)
    done = threading.Event()

    def chain(left: int) -> None:
        journal.append(left)
        if left:
            ref.tell(lambda: chain(left - 1))
        else:
            done.set()

    def begin() -> None:
        dispatcher.loop.call_soon(lambda: journal.append("next turn"))
        chain(HOPS)

    ref.tell(begin)
    assert done.wait(WAIT_S)
    ref.ask(StartupProbe(), timeout=WAIT_S)
    assert "next turn" not in journal[:HOPS]
    stop(ref)


def test_an_exception_is_fatal_but_other_actors_continue(dispatcher: LoopDispatcher, crashes: Crashes) -> None:
    """The process is about to end. Until then, the other actors of the loop continue."""
    journal: list[Any] = []
    broken, other = Counter.start(dispatcher, []), Counter.start(dispatcher, journal)
    broken.tell(lambda: 1 // 0)
    other.tell("still here")
    other.ask(StartupProbe(), timeout=WAIT_S)
    assert [(actor, type(error)) for actor, error in crashes.told] == [("Counter", ZeroDivisionError)]
    assert journal == ["still here"]
    assert not broken.is_alive()
    stop(other)


def test_messages_to_a_closed_loop_are_dropped(crashes: Crashes) -> None:
    """A worker may return a result after everything has stopped."""
    dispatcher = LoopDispatcher(crashes, "Under test")
    journal: list[Any] = []
    ref = Counter.start(dispatcher, journal)
    stop(ref)
    dispatcher.close()
    ref.tell("too late")
    assert journal == []
    assert crashes.told == []


def test_run_and_drain_delivers_within_the_turn(dispatcher: LoopDispatcher) -> None:
    """The responses to a batch of requests are complete before the engine writes."""
    journal: list[Any] = []
    ref = Counter.start(dispatcher, journal)
    ref.ask(StartupProbe(), timeout=WAIT_S)
    seen: list[list[Any]] = []
    done = threading.Event()

    def turn() -> None:
        dispatcher.run_and_drain(lambda: ref.tell("told in this turn"))
        seen.append(list(journal))
        done.set()

    dispatcher.loop.call_soon_threadsafe(turn)
    assert done.wait(WAIT_S)
    assert seen == [["told in this turn"]]
    stop(ref)


def test_run_and_drain_from_another_thread_leaves_delivery_to_the_loop(dispatcher: LoopDispatcher) -> None:
    """Actors of this dispatcher run only on its thread."""
    threads: list[threading.Thread] = []
    ref = Counter.start(dispatcher, [])
    dispatcher.run_and_drain(lambda: ref.tell(lambda: threads.append(threading.current_thread())))
    ref.ask(StartupProbe(), timeout=WAIT_S)
    assert [thread.name for thread in threads] == ["Under test"]
    stop(ref)


def test_a_message_to_an_inline_ref_is_handled_before_tell_returns(dispatcher: LoopDispatcher) -> None:
    """Earlier messages come first, because a mailbox keeps its order."""
    journal: list[Any] = []
    ref, other = Counter.start(dispatcher, journal), Counter.start(dispatcher, journal)
    ref.ask(StartupProbe(), timeout=WAIT_S)
    inline_ref = dispatcher.inline_ref(ref)
    assert inline_ref is not None

    def tell_both_ways() -> None:
        ref.tell("told before")
        inline_ref.tell("told near")
        journal.append("returned")

    other.tell(tell_both_ways)
    other.ask(StartupProbe(), timeout=WAIT_S)
    ref.ask(StartupProbe(), timeout=WAIT_S)
    assert journal == ["told before", "told near", "returned"]
    stop(ref, other)


def test_an_actor_with_another_thread_has_no_inline_ref(dispatcher: LoopDispatcher, crashes: Crashes) -> None:
    """An actor with another thread cannot handle a message before tell() returns."""
    ref = Counter.start(ThreadDispatcher(crashes, time.monotonic), [])
    assert dispatcher.inline_ref(ref) is None
    assert ThreadDispatcher(crashes, time.monotonic).inline_ref(ref) is None
    stop(ref)


def test_a_crash_behind_an_inline_ref_does_not_reach_the_sender(dispatcher: LoopDispatcher, crashes: Crashes) -> None:
    """Only the receiver crashes. Later messages to it are dropped."""
    journal: list[Any] = []
    ref, other = Counter.start(dispatcher, journal), Counter.start(dispatcher, journal)
    ref.ask(StartupProbe(), timeout=WAIT_S)
    inline_ref = dispatcher.inline_ref(ref)
    assert inline_ref is not None

    def tell_twice() -> None:
        inline_ref.tell(lambda: 1 // 0)
        inline_ref.tell("nobody hears this")
        journal.append("went on")

    other.tell(tell_twice)
    other.ask(StartupProbe(), timeout=WAIT_S)
    assert journal == ["went on"]
    assert [(actor, type(error)) for actor, error in crashes.told] == [("Counter", ZeroDivisionError)]
    stop(other)


def test_an_actor_handles_no_message_before_its_setup(dispatcher: LoopDispatcher) -> None:
    """Until then, messages through an inline_ref wait in its mailbox."""
    journal: list[Any] = []
    other = Counter.start(dispatcher, [])

    def start_and_tell() -> None:
        started.append(Counter.start(dispatcher, journal))
        inline_ref = dispatcher.inline_ref(started[0])
        assert inline_ref is not None
        inline_ref.tell("early")
        seen.append(list(journal))

    seen: list[list[Any]] = []
    started: list[pykka.ActorRef[Any]] = []
    other.tell(start_and_tell)
    other.ask(StartupProbe(), timeout=WAIT_S)
    started[0].ask(StartupProbe(), timeout=WAIT_S)
    assert (seen, journal) == ([[]], ["early"])
    stop(other, *started)


class Parrot(NodeActor[Any]):
    """Sends its messages on to another actor."""

    def __init__(self, dispatcher: Dispatcher, friend: Any) -> None:
        super().__init__(dispatcher)
        self._friend = friend

    def handle(self, message: Any) -> None:
        self._friend.tell(message)


def test_messages_between_actors_are_counted_on_demand(crashes: Crashes) -> None:
    """The console's picture of the actors must not show false connections. Without a viewer, counting costs nothing."""
    now_s = 0.0
    dispatcher = LoopDispatcher(crashes, "Under test", lambda: now_s)
    journal: list[Any] = []
    counter = Counter.start(dispatcher, journal)
    parrot = Parrot.start(dispatcher, counter)
    counts: list[dict[tuple[str, str, str], int]] = []

    def look() -> None:
        counts.append({(one.name, two.name, kind): n for (one, two, kind), n in dispatcher.traced().told.items()})

    def settle(*messages: Any) -> None:
        for message in messages:
            (counter if callable(message) else parrot).tell(message)
            for actor in (parrot, counter):
                actor.ask(StartupProbe(), timeout=WAIT_S)

    settle("before", look, "one", "two", 3, look)
    now_s = LOOK_S + 1.0
    settle("last")
    ended = dispatcher.trace is None
    settle("after")
    stop(parrot, counter)
    dispatcher.close()
    assert counts == [{}, {("Parrot", "Counter", "str"): 2, ("Parrot", "Counter", "int"): 1}]
    assert ended
    assert journal == ["before", "one", "two", 3, "last", "after"]


def test_an_actor_is_credited_only_with_its_own_messages(dispatcher):
    """While it runs, the timer's thread sends a message, and so does an actor to which it hands one over."""
    counter = Counter.start(dispatcher, [])
    parrot = Parrot.start(dispatcher, counter)
    parrot.ask(StartupProbe(), timeout=WAIT_S)
    traces = []
    counter.ask(lambda: traces.append(dispatcher.traced()), timeout=WAIT_S)

    def work():
        timer = threading.Thread(target=counter.tell, args=(1.0,))
        timer.start()
        timer.join()
        dispatcher.inline_ref(parrot).tell("handed over")

    counter.tell(work)
    counter.ask(StartupProbe(), timeout=WAIT_S)
    stop(counter, parrot)
    counts = {(one.name, two.name, kind): n for (one, two, kind), n in traces[0].told.items()}
    assert counts == {("Counter", "Parrot", "str"): 1, ("Parrot", "Counter", "str"): 1}


def test_close_lets_waiting_coroutines_close_their_sockets(dispatcher):
    """An embedded member may stop while it waits for the response of another member."""
    waiting = threading.Event()
    here, there = socket.socketpair()

    async def request():
        reader, writer = await asyncio.open_connection(sock=here)
        try:
            waiting.set()
            await reader.read()
        finally:
            writer.close()

    with here, there:
        pending = asyncio.run_coroutine_threadsafe(request(), dispatcher.loop)
        assert waiting.wait(WAIT_S)
        dispatcher.close()
        assert pending.cancelled()
        assert here.fileno() == -1
