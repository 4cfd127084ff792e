"""Reports of the actors' work, for display."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.actors.runtime.actor_stats import ActorStats
    from actcd.actors.runtime.message_trace import MessageTrace


class KindReport(NamedTuple):
    """Statistics of one type of message of an actor, since tracing started."""

    message_count: int
    busy_s: float
    longest_s: float


class ActorReport(NamedTuple):
    """Statistics of one actor. Counters only grow; compute rates from two reports."""

    name: str
    """The class name, with a number if there are several actors of the class."""
    module: str
    """The module of its class."""
    mailbox_depth: int
    message_count: int
    busy_s: float
    """Time spent on its messages. On a thread of its own, that includes waiting for the disk or the GIL."""
    kinds: Mapping[str, KindReport]
    """Statistics by type of message. Like `told`, they exist only on a shared loop, and count from the start of
    tracing."""
    told: Mapping[str, Mapping[str, int]]
    """Number of sent messages, by receiver and type."""


def report_actors(loads: Sequence[tuple[ActorStats, int]], traces: Sequence[MessageTrace]) -> list[ActorReport]:
    """Return a report of each actor, given its statistics and the number of messages in its mailbox."""
    names: dict[ActorStats, str] = {}
    seen: Counter[str] = Counter()
    for load, _ in loads:
        seen[load.name] += 1
        names[load] = load.name if seen[load.name] == 1 else f"{load.name} {seen[load.name]}"
    kinds: defaultdict[ActorStats, dict[str, KindReport]] = defaultdict(dict)
    told: defaultdict[ActorStats, defaultdict[str, dict[str, int]]] = defaultdict(lambda: defaultdict(dict))
    for trace in traces:
        for (load, kind), stats in trace.kinds.items():
            kinds[load][kind] = KindReport(stats.count, stats.busy_s, stats.longest_s)
        for (sender, to, kind), count in trace.told.items():
            told[sender][names[to]][kind] = count
    return [
        ActorReport(
            name=names[load],
            module=load.actor.__module__,
            mailbox_depth=depth,
            message_count=load.message_count,
            busy_s=load.busy_s,
            kinds=kinds[load],
            told=told[load],
        )
        for load, depth in loads
    ]
