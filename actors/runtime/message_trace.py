"""Traces the messages between the actors of a shared loop, and their durations, while the result is being displayed.

All messages of the loop's actors pass through this module then. A message that the loop's thread sends while an actor
runs was sent by that actor. Those of other threads, such as the timer's, have no sender. Belongs to the loop's thread.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor_stats import ActorStats

LOOK_S: Final = 10.0


class KindStats:
    """Statistics of one type of message to an actor."""

    __slots__ = ("busy_s", "count", "longest_s")

    def __init__(self) -> None:
        self.count = 0
        self.busy_s = 0.0
        self.longest_s = 0.0


class MessageTrace:
    """Counts messages between the actors of a loop. Ends LOOK_S after the last call of `prolong`.

    *now_s* is a monotonic clock. *end* is called while a message is being handled, to stop tracing the next ones.
    """

    def __init__(self, now_s: Callable[[], float], end: Callable[[], None]) -> None:
        self.kinds: dict[tuple[ActorStats, str], KindStats] = {}
        """Statistics by receiver and type of message."""
        self.told: dict[tuple[ActorStats, ActorStats, str], int] = {}
        """Number of messages by sender, receiver and type."""
        self._now_s = now_s
        self._end = end
        self._ends_s = 0.0
        self.prolong()
        self._handling: ActorStats | None = None
        """The actor whose message is being handled."""

    def traced(self, actor: ActorStats, handle: Callable[[Any], None]) -> Callable[[Any], None]:
        """Return *handle*, the function that processes the messages of *actor*, with tracing."""

        def take(message: Any) -> None:  # each actor has its own message types
            kind = type(message).__name__
            began_s = self._now_s()
            self.run_as(actor, lambda: handle(message))
            ended_s = self._now_s()
            took_s = ended_s - began_s
            stats = self.kinds.setdefault((actor, kind), KindStats())
            stats.count += 1
            stats.busy_s += took_s
            stats.longest_s = max(stats.longest_s, took_s)
            if ended_s > self._ends_s:
                self._end()

        return take

    def prolong(self) -> None:
        """Continue for another LOOK_S."""
        self._ends_s = self._now_s() + LOOK_S

    def settling(self, tell: Callable[[], None]) -> Callable[[], None]:
        """Return *tell* with tracing, for a step of an actor that is not started by a message."""
        inbox = getattr(getattr(tell, "__self__", None), "actor_inbox", None)
        return tell if inbox is None else lambda: self.run_as(inbox.load, tell)

    def run_as(self, actor: ActorStats, step: Callable[[], None]) -> None:
        """Call *step*, and count the messages that it sends as sent by *actor*."""
        outer, self._handling = self._handling, actor
        try:
            step()
        finally:
            self._handling = outer

    def count(self, receiver: ActorStats, message: object) -> None:
        """Count a message that the loop's thread sends, if an actor is running."""
        if self._handling is not None:
            key = self._handling, receiver, type(message).__name__
            self.told[key] = self.told.get(key, 0) + 1
