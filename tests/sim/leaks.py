"""Detects leaks: a member must keep nothing for clients that have left, however long there is no leader.

The check does not depend on the names of attributes: it finds any collection of an actor that has grown with the number
of failed requests, and has not shrunk long after the last client has left.
"""

from __future__ import annotations

from collections import deque
from types import GetSetDescriptorType, MemberDescriptorType
from typing import TYPE_CHECKING

from actcd.testing.history.revisions import Failure
from tests.sim import operations
from tests.sim.clients import KEYS
from tests.sim.connections import Call

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

CALLS = 40
EVERY_S = 0.05
PATIENCE_S = 0.3
GONE_S = 25.0
"""Longer than any request can wait in the server, including one that waits behind it for a ReadIndex round."""

PARTS = ("actcd.actors.serve.", "actcd.actors.apply.", "actcd.actors.read_index", "actcd.actors.pending_replies")
"""Modules with the parts of actors.  Each part belongs to one actor."""

Collection = list | dict | set | deque

GROWTH_MAX = CALLS // 4
"""Collections about members or times may grow slightly in the meantime."""


def check_leaks(cluster: Cluster, member: SimMember) -> None:
    """Send requests that cannot succeed to *member*, the only one that runs, and compare its collections.

    Raises Failure.
    """
    before = sizes(member)
    schedule = cluster.schedule
    for number in range(CALLS):
        key = KEYS[number % len(KEYS)]
        asked = (
            operations.put(cluster.truth, key, b"in vain %d" % number)
            if number % 2
            else operations.read(cluster.truth, key, b"", serializable=False)
        )
        Call(cluster, member, asked.method, "vain", asked.payload, lambda _status, _message: None, PATIENCE_S)
        schedule.run_until(schedule.now_s + EVERY_S)
    schedule.run_until(schedule.now_s + GONE_S)
    grown = {name: size for name, size in sizes(member).items() if size > before.get(name, 0) + GROWTH_MAX}
    if grown:
        raise Failure(f"{member.name} keeps data of requests whose clients have left: {grown}")


def sizes(member: SimMember) -> dict[str, int]:
    """Return the size of each collection of each actor."""
    assert member.host is not None, member.name
    return {
        f"{number} {type(actor).__name__}.{name}": size
        for number, actor in enumerate(member.host.actors)
        for name, size in collections(actor)
    }


def collections(owner: object, above: tuple[object, ...] = ()) -> Iterator[tuple[str, int]]:
    """Yield the name and size of each collection of *owner*, an actor, and of its parts."""
    for name, value in attributes(owner):
        if isinstance(value, Collection):
            yield name, size_of(value)
        elif type(value).__module__.startswith(PARTS) and not any(value is each for each in above):
            yield from ((f"{name}.{inner}", size) for inner, size in collections(value, (*above, owner)))


def size_of(collection) -> int:
    """Return the number of items, with those of nested collections, such as a queue for each connection."""
    items = collection.values() if isinstance(collection, dict) else collection
    return len(collection) + sum(size_of(item) for item in items if isinstance(item, Collection))


def attributes(actor: object) -> Iterator[tuple[str, object]]:
    """Yield the attributes of *actor* by name, also those of compiled classes."""
    yield from getattr(actor, "__dict__", {}).items()
    for kind in type(actor).__mro__:
        for name, member in vars(kind).items():
            if isinstance(member, GetSetDescriptorType | MemberDescriptorType) and hasattr(actor, name):
                yield name, getattr(actor, name)
