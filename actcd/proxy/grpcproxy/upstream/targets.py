"""The targets of the proxy's connections: the listed endpoints, and the members behind their names.  Pure.

Each address of a name is a target of its own, beside the name.  So the health checks can choose among them, and a
change in DNS ends no working connection.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.client.kept_cluster import Place
from actcd.proxy.grpcproxy.upstream.picker import RoundRobinPicker

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from actcd.proto.rpc_pb2 import MemberListResponse


class Target(NamedTuple):
    """An endpoint, or one address of its name."""

    endpoint: str
    """As it is listed, which is how the log shows it.  It may be invalid."""
    address: str = ""
    """The only IP address to connect to; empty for any."""

    def __str__(self) -> str:
        """Return the target as text for the log."""
        return f"{self.endpoint} at {self.address}" if self.address else self.endpoint


class Targets:
    """Decides which targets there are.  Its *picker* has them, with their states."""

    def __init__(self, endpoints: tuple[str, ...]) -> None:
        self.listed = endpoints
        self.picker = RoundRobinPicker(map(Target, endpoints))
        self._found: list[Target] = []
        """The members behind the names, by the last lookup."""

    def relist(self, endpoints: tuple[str, ...]) -> bool:
        """Replace the listed endpoints, unless the new ones are the same or none.  Return whether they have changed."""
        if not endpoints or set(endpoints) == set(self.listed):
            return False
        self.listed = endpoints
        self.picker.replace(map(Target, endpoints))
        return True

    def note_lookup(self, found: list[Target]) -> None:
        """Keep a target for each member behind a name, until it is neither *found* in DNS nor connected."""
        self._found = found
        further = [each for each in (*self.connected(), *found) if each.endpoint in self.listed]
        self.picker.replace((*map(Target, self.listed), *further))

    def connected(self) -> Iterable[Target]:
        return filter(self.picker.is_ready, self.picker.endpoints)

    def listed_by_health(self) -> tuple[str, ...]:
        """Return the listed endpoints, the healthy ones first."""
        return tuple(each.endpoint for each in self.picker.by_health() if not each.address)

    def witnesses_of(self, target: Target) -> list[Target]:
        """Return the other targets that show whether the kept cluster is gone.  DNS may have moved a name away."""
        return [each for each in self.picker.endpoints if each != target and (not each.address or each in self._found)]

    def place_of(self, target: Target, peer_address: str, reached: Mapping[Target, str]) -> Place:
        """Return the other end of a new connection to *target*.  *reached* has the addresses of the working ones.

        A name may move to another cluster while the former one still runs.  The name's own connection decides.
        For the others, the addresses of working connections therefore count as present, even if DNS has dropped them.
        """
        addresses = {each.address for each in self._found if each.endpoint == target.endpoint}
        if target.address:
            addresses |= {address for each, address in reached.items() if each.endpoint == target.endpoint}
        return Place(target.endpoint, peer_address, addresses)


def endpoints_in(listing: MemberListResponse) -> tuple[str, ...]:
    """Return the endpoints of the voting members that have started."""
    voters = [member for member in listing.members if member.name and not member.isLearner]
    return tuple(sorted(address_of(url) for member in voters for url in member.clientURLs))


def address_of(url: str) -> str:
    """Return the endpoint of *url*: without scheme and path."""
    scheme, found, rest = url.partition("://")
    if not found:
        return url
    if scheme.lower() in {"unix", "unixs"}:
        return f"unix:{rest}"
    return rest.partition("/")[0]
