"""Virtual time, and processes whose actors run in it."""

import heapq
from collections import deque
from itertools import count

from pykka._envelope import Envelope

from actcd.actors.runtime.actor import Mailbox, deliver
from actcd.archive.writing.recorder import Now
from tests.support.archives import BEGAN_MS


class Scheduler:
    """Runs events in the order of their times. An event may wait by `run`, during which the others go on."""

    def __init__(self, chance):
        self.chance = chance
        self.now_s = 0.0
        self.ahead_ms = 0
        """The error of all wall clocks."""
        self.depth = 0
        self.current = None
        """The mailbox of the actor that is running."""
        self.crashes = []
        self._events = []
        self._order = count()

    def clocks(self):
        return Now(self.wall_ms(self.now_s) + self.ahead_ms, int(self.now_s * 1000))

    @staticmethod
    def wall_ms(time_s):
        return BEGAN_MS + int(time_s * 1000)

    def at(self, time_s, event):
        heapq.heappush(self._events, (time_s, next(self._order), event))

    def run(self, duration_s):
        until_s, waiting = self.now_s + duration_s, self.current
        self.depth += 1
        while self._events and self._events[0][0] <= until_s:
            time_s, _, event = heapq.heappop(self._events)
            self.now_s = max(self.now_s, time_s)
            event()
        self.now_s, self.current = max(self.now_s, until_s), waiting
        self.depth -= 1
        if self.crashes and not self.depth:
            raise self.crashes[0]


class Process:
    """The host and the dispatcher of one writer's actors."""

    def __init__(self, scheduler, on_sent):
        self.scheduler = scheduler
        self.on_sent = on_sent
        self.is_dead = False
        self.paused_until_s = 0.0
        self._actors = []

    @property
    def writer(self):
        return self._actors[0]

    def fatal(self, _actor, error):
        self.scheduler.crashes.append(error)

    def make_mailbox(self, actor):
        return _Mailbox(self, actor)

    def spawn(self, make, *arguments):
        actor = make(self, *arguments)
        self._actors = [*(each for each in self._actors if not each.actor_stopped.is_set()), actor]
        actor.setup()
        return actor.actor_ref

    def later(self, delay_s, to, message):
        self.scheduler.at(self.scheduler.now_s + delay_s, lambda: to.tell(message))

    def kill(self):
        self.is_dead = True
        for actor in self._actors:
            if not actor.actor_stopped.is_set():
                actor.teardown()  # closes its temporary files


class _Mailbox(deque, Mailbox):
    def __init__(self, process, actor):
        super().__init__()
        self._process = process
        self._actor = actor
        self._is_planned = False
        self.blocked_until_s = 0.0

    def tell(self, message):
        self.put(Envelope(message))

    def put(self, envelope):
        self._process.on_sent(envelope.message)
        self.append(envelope)
        self._plan()

    def _plan(self):
        if self and not self._is_planned and not self._process.is_dead:
            self._is_planned, scheduler = True, self._process.scheduler
            scheduler.at(max(scheduler.now_s + scheduler.chance.random() / 200, self.blocked_until_s), self._deliver)

    def _deliver(self):
        process, scheduler = self._process, self._process.scheduler
        if process.paused_until_s > scheduler.now_s:
            self.blocked_until_s = process.paused_until_s
        elif not process.is_dead:
            scheduler.current = self
            deliver(self._actor, self.popleft())
            scheduler.current = None
        self._is_planned = False
        self._plan()
