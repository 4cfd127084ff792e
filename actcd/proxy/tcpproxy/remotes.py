"""Selects the member for the next connection: round robin over the reachable ones, weighted if DNS has weights.

Pure: the caller reports which members are reachable.  Behaviour: etcd's TCP gateway.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Container, Iterable
    from random import Random

    from actcd.net.dns_srv import Srv

UNWEIGHTED_SHARE = 0.01
"""Probability of a member with weight 0 if others have weights: low, as RFC 2782 requires."""


@dataclass(slots=True, eq=False)
class Remote:
    """A member to connect to.  After a failure, *is_active* is false until the member is reachable again."""

    srv: Srv
    is_active: bool = True
    connections_count: int = 0
    """Connections of clients so far.  They take turns among the addresses of a name."""

    @property
    def address(self) -> str:
        """``host:port``."""
        return self.srv.address


class Remotes:
    """All endpoints of a gateway."""

    def __init__(self, endpoints: Iterable[Srv], random: Random) -> None:
        self.all = tuple(Remote(srv) for srv in endpoints)
        self._random = random
        self._picked = 0

    def pick(self, tried: Container[Remote] = ()) -> Remote | None:
        """Return the next member of the best priority that has a reachable one; None if all were *tried*.

        If none is known to be reachable, all count, because any of them may be back.
        """
        untried = [remote for remote in self.all if remote not in tried]
        active = [remote for remote in untried if remote.is_active] or untried
        if not active:
            return None
        best = min(remote.srv.priority for remote in active)
        active = [remote for remote in active if remote.srv.priority == best]
        weighted = [remote for remote in active if remote.srv.weight]
        unweighted = [remote for remote in active if not remote.srv.weight]
        if weighted and not (unweighted and self._random.random() < UNWEIGHTED_SHARE):
            return self._random.choices(weighted, [remote.srv.weight for remote in weighted])[0]
        picked = unweighted[self._picked % len(unweighted)]
        self._picked += 1
        return picked
