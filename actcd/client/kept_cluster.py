"""The one cluster that a client or the gRPC proxy uses, and the decision whether a connection has reached it.  Pure.

The first cluster id is kept.  An endpoint with another id is refused, unless it was used before, and no other endpoint
has the kept id any more.  Then the cluster was restored in place, and the new id is kept.  A member that has come back
as a cluster of its own looks the same, except for the others.  Related ids, which a recovery gives, count as equal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple
from weakref import WeakKeyDictionary

from actcd.client.outcome import MismatchError
from actcd.core.membership.succession import are_related

if TYPE_CHECKING:
    from collections.abc import Collection, Hashable


class OtherClusterError(MismatchError):
    """A connection has reached another cluster than the kept one."""


class ChangedClusterError(OtherClusterError):
    """An endpoint that was used before has another id than the kept one.  It may succeed the kept cluster."""


class Place(NamedTuple):
    """The other end of a connection."""

    endpoint: Hashable
    address: Hashable = None
    addresses: Collection[Hashable] = ()
    """The present addresses of the endpoint, if its name stands for several members."""


class KeptCluster[C]:
    """The kept id, and the connections that have it.  Each field changes in one operation, so threads need no lock."""

    def __init__(self) -> None:
        self.id = 0
        """0 before the first response."""
        self._ids: dict[Hashable, dict[Hashable, int]] = {}
        """For each endpoint, the last admitted id of each address; under None, that of any address."""
        self._connections: WeakKeyDictionary[C, int] = WeakKeyDictionary()
        self.unidentified: WeakKeyDictionary[C, Place] = WeakKeyDictionary()
        """The connections that were admitted without an id."""

    def could_refuse(self, place: Place) -> bool:
        """Whether some cluster id at *place* would be refused."""
        return bool(self.id) and not are_related(self._former_id(place), self.id)

    def has_changed(self, place: Place, cluster_id: int) -> bool:
        """Whether *place* had another id than *cluster_id* when it was last used."""
        return not are_related(self._former_id(place), cluster_id)

    def assume(self, connection: C) -> None:
        """Count an unchecked *connection* as one to the kept cluster, so that it ends with the others."""
        if self.id:
            self._connections[connection] = self.id

    def admit(self, connection: C, cluster_id: int, place: Place, *, is_gone: bool) -> list[C]:
        """Record the *cluster_id* of *connection*; raises OtherClusterError.  0 is unknown, and always admitted.

        *is_gone*: no other endpoint has the kept id.
        Return the connections that have to end, because a restored cluster has replaced theirs.
        """
        if not cluster_id:
            self.unidentified[connection] = place
            return []
        self.unidentified.pop(connection, None)
        self.id = self.id or cluster_id
        if not are_related(cluster_id, self.id):
            text = f"it belongs to another cluster: its id is {cluster_id:x}, not {self.id:x}"
            if not self._former_id(place):
                raise OtherClusterError(
                    f"{text}; remove this endpoint, or restart this program if that cluster is meant"
                )
            if not is_gone:
                raise ChangedClusterError(f"{text}; it is used only if no other endpoint has the former id")
        self.id = self._connections[connection] = cluster_id
        self._ids[place.endpoint] = {**self._listed_ids(place), place.address: cluster_id, None: cluster_id}
        return self._take_replaced()

    def _former_id(self, place: Place) -> int:
        """Return the last admitted id of *place*, or 0.

        The addresses of a name count as separate endpoints, until all used ones are gone, as when pods are replaced.
        """
        if listed_ids := self._listed_ids(place):
            return listed_ids.get(place.address, 0)
        return self._ids.get(place.endpoint, {}).get(None, 0)

    def _listed_ids(self, place: Place) -> dict[Hashable, int]:
        ids = self._ids.get(place.endpoint, {})
        return {address: ids[address] for address in place.addresses if address in ids}

    def _take_replaced(self) -> list[C]:
        replaced = []
        for reference in self._connections.keyrefs():
            connection = reference()
            if connection is not None and not are_related(self._connections.get(connection, self.id), self.id):
                self._connections.pop(connection, None)
                replaced.append(connection)
        return replaced
