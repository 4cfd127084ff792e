"""The ActorSystem: spawns actors, stops them in reverse order, and ends the process when one crashes.

The thread that has started the member waits here.  When an actor crashes, that thread logs the cause and exits
immediately, without teardown (fail-stop).  A member inside another program raises an exception instead.
"""

from __future__ import annotations

import os
import time
import traceback
from contextlib import suppress
from functools import partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Any, Concatenate, Protocol

import pykka

from actcd.actors.runtime.actor import NodeActor, StartupProbe
from actcd.actors.runtime.actor_report import ActorReport, report_actors
from actcd.actors.runtime.loop_dispatcher import LoopDispatcher
from actcd.actors.runtime.thread_dispatcher import ThreadDispatcher
from actcd.actors.runtime.worker import WorkerActor
from actcd.core.apply.entry_failed import EntryFailed
from actcd.core.membership.lost_data import DataLost
from actcd.core.metrics import Sample
from actcd.daemon.process.call_crashes import CallCrashes
from actcd.daemon.process.system import SYSTEM_CLOCK
from actcd.files.errors import error_text
from actcd.waiting import wait_interruptibly

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock


EXIT_CRASHED = 1
PROBE_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 30.0
ABANDON_TIMEOUT_S = 2.0


class ActorSystem(Protocol):
    """Provides the dispatchers of one member's actors, and spawns the actors: on threads, or in the simulation."""

    def own_thread(self) -> Dispatcher:
        """Return a dispatcher that gives one actor a thread of its own."""

    def loop(self, name: str) -> Dispatcher:
        """Return the loop called *name*."""

    def spawn[**P, M](
        self,
        dispatcher: Dispatcher,
        make: Callable[Concatenate[Dispatcher, P], NodeActor[M]],
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Address[M]:
        """Start an actor on *dispatcher*, and wait for its setup.  Actors are stopped in the reverse order."""

    def crashed(self, actor: str, error: BaseException) -> None:
        """Handle a crash of *actor* (a FatalHook)."""

    def retire(self) -> None:
        """Handle the removal of this member from its cluster."""


class ThreadActorSystem:
    """Runs actors on real threads."""

    def __init__(
        self,
        logger: structlog.stdlib.BoundLogger,
        leave: Callable[[int], None] = os._exit,
        clock: Clock = SYSTEM_CLOCK,
    ) -> None:
        """*leave* ends the process with an exit code, whatever its threads do, and does not return."""
        self.clock = clock
        """The clock of all actors here, which compare it with the time of their loop."""
        self._logger = logger
        self._leave = leave
        # Unlike an Event, it is safe in a signal handler that interrupts the waiting thread.
        self._woken: SimpleQueue[None] = SimpleQueue()
        self._crash: tuple[str, BaseException] | None = None
        self.disk_fault_in: Callable[[BaseException], BaseException | None] = lambda _: None
        """Set for actors that have a data directory; see daemon/disk_faults.py."""
        self.retired = False
        """Whether this member was removed from its cluster."""
        self._refs: list[pykka.ActorRef[Any]] = []
        self._threads: list[ThreadDispatcher] = []
        self._loops: dict[str, LoopDispatcher] = {}
        self._call_crashes = CallCrashes(logger, partial(self.crashed, "ServeActor"))

    def own_thread(self) -> ThreadDispatcher:
        """Return a dispatcher that gives one actor a thread of its own."""
        self._threads.append(ThreadDispatcher(self.crashed, self.clock.monotonic_s))
        return self._threads[-1]

    def loop(self, name: str) -> LoopDispatcher:
        """Return the loop called *name*, which is started on first use."""
        if name not in self._loops:
            self._loops[name] = LoopDispatcher(
                self.crashed, name, self.clock.monotonic_s, time.thread_time, self._call_crashes.note
            )
        return self._loops[name]

    def spawn[**P, M](
        self,
        dispatcher: Dispatcher,
        make: Callable[Concatenate[Dispatcher, P], NodeActor[M]],
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Address[M]:
        """Start an actor on *dispatcher*, and wait for its setup.  Actors are stopped in the reverse order."""
        started: pykka.ActorRef[Any] = make.start(dispatcher, *args, **kwargs)  # type: ignore[attr-defined]  # a NodeActor class, which Pykka starts
        self._refs.append(started)
        self._probe(started)
        return started

    def settle(self) -> None:
        """Wait until each actor has handled the messages that were sent to it so far.

        The mailbox of each observer then contains the initial state that it has subscribed to.

        Workers are left out, because their jobs may take long.
        """
        for ref in self._refs:
            if ref.actor_class is not WorkerActor:
                self._probe(ref)

    def _dispatchers(self) -> list[ThreadDispatcher | LoopDispatcher]:
        return [*self._threads, *self._loops.values()]

    def samples(self) -> list[Sample]:
        """Return the load of all actors.  Can be called on any thread."""
        found = [self._call_crashes.sample()]
        for dispatcher in self._dispatchers():
            for load, depth in dispatcher.loads():
                found += [
                    Sample("actcd_actor_mailbox_depth", depth, (load.name,)),
                    Sample("actcd_actor_messages_total", load.message_count, (load.name,)),
                    Sample("actcd_actor_batches_total", load.batch_count, (load.name,)),
                    Sample("actcd_actor_busy_seconds_total", load.busy_s, (load.name,)),
                ]
        return found

    def report(self) -> list[ActorReport]:
        """Return the statistics of each actor.

        If it is called on a loop, that loop starts to count the messages between its actors.
        """
        loads = [load for dispatcher in self._dispatchers() for load in dispatcher.loads()]
        return report_actors(loads, [loop.traced() for loop in self._loops.values() if loop.is_current])

    def wait(self) -> None:
        """Block until `wake` or a crash."""
        wait_interruptibly(self._woken.get, Empty)
        self.exit_if_crashed()

    def wake(self) -> None:
        """Let wait() return.  Can be called on any thread, and in signal handlers."""
        self._woken.put(None)

    def retire(self) -> None:
        """End wait() permanently, because this member was removed from its cluster.  Can be called on any thread."""
        if not self.retired:
            self.retired = True
            self._logger.warning(
                "this member was removed from the cluster and stops; to join again, remove its data directory and "
                "add it as a new member",
                error="the member has been permanently removed from the cluster",  # start scripts wait for etcd's text
            )
            self.wake()

    def stop(self) -> None:
        """Stop all actors in reverse order, then their loops."""
        for ref in reversed(self._refs):
            try:
                ref.stop(timeout=STOP_TIMEOUT_S)
            except pykka.Timeout as error:  # the actor still uses files that the caller would close
                self.crashed(ref.actor_class.__name__, error)
            self.exit_if_crashed()
        for dispatcher in self._dispatchers():
            dispatcher.close()

    def abandon(self) -> None:
        """Stop all threads after a crash, without the teardown of actors, as far as that is possible from outside."""
        loops = self._loops.values()
        for ref in reversed(self._refs):
            if not any(ref.actor_inbox in dispatcher for dispatcher in loops):
                with suppress(pykka.Timeout):
                    ref.stop(timeout=ABANDON_TIMEOUT_S)
        for dispatcher in self._dispatchers():
            dispatcher.close()

    @property
    def crash(self) -> tuple[str, BaseException] | None:
        """The first actor that has crashed, and its exception."""
        return self._crash

    def exit_if_crashed(self) -> None:
        """End the process if an actor has crashed."""
        if self._crash is None:
            return
        actor, error = self._crash
        if isinstance(error, DataLost):
            self._logger.critical("this member stops, because it or its peers have lost data", error=str(error))
        else:
            cause, entry = (error.__cause__, error.fields) if isinstance(error, EntryFailed) else (error, {})
            if (fault := self.disk_fault_in(error)) is not None:
                fields: dict[str, object] = {"error": error_text(fault)}
            else:
                fields = {"error": repr(cause), **entry, "stacktrace": "".join(traceback.format_exception(error))}
            self._logger.critical(
                "an actor crashed; the process ends, and recovers from disk when it is started again",
                actor=actor,
                **fields,
            )
        self._leave(EXIT_CRASHED)

    def _probe(self, ref: pykka.ActorRef[Any]) -> None:
        try:
            ref.ask(StartupProbe(), timeout=PROBE_TIMEOUT_S)
        except (pykka.ActorDeadError, pykka.Timeout) as error:
            # The setup has failed, which the dispatcher has reported, or hangs.  Other threads run already, so the
            # process must end.
            self.crashed(ref.actor_class.__name__, error)
        self.exit_if_crashed()

    def crashed(self, actor: str, error: BaseException) -> None:
        """Handle a crash of *actor* (a FatalHook)."""
        if self._crash is None:
            self._crash = (actor, error)
        self._woken.put(None)
