"""Connections to the addresses of one endpoint.  A name can stand for several members, of which some do not serve."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Final

from actcd.client.aio.identity import admit, cluster_id_at
from actcd.client.aio.line import Line
from actcd.client.drivers.aio import Channel, connect_any, now, wait_for_lookup
from actcd.client.errors import Closed
from actcd.client.kept_cluster import Place
from actcd.net.dialing import has_several_hosts, look_up, tie

if TYPE_CHECKING:
    from actcd.client.drivers.aio import Signal
    from actcd.client.endpoints import Candidates, Endpoint
    from actcd.client.settings import Settings
    from actcd.net.dialing import Address
    from actcd.net.lookups import Lookup


CHECK_S: Final = 0.05
"""Seconds between checks whether the client is closed, while a lookup is awaited."""


class Route:
    """One pass through the addresses of an endpoint, in the order of *candidates*."""

    def __init__(self, endpoint: Endpoint, candidates: Candidates, settings: Settings) -> None:
        self.follows = False
        """Whether a new cluster id may replace the kept one, because no other route has led to that."""
        self.has_kept_id = False
        """Whether an address has shown the kept id."""
        self.endpoint = endpoint
        """With the address of the last attempt."""
        self.untried: list[Address] = []
        self.attempts_count = 0
        self.lookup_failure = ""
        """Why the addresses are those of an earlier lookup."""
        self._lookup: Lookup[list[Address]] | None = None
        self._members: list[Address] = []
        """All addresses, if they are those of several members."""
        self._candidates = candidates
        self._settings = settings

    @property
    def has_several_members(self) -> bool:
        return has_several_hosts(self.untried)

    def following(self) -> Route:
        """Return a route to the address of the last attempt, whose cluster may replace the kept one."""
        route = copy(self)
        route.follows, route.attempts_count = True, 0
        route.untried = [] if self.endpoint.address is None else [self.endpoint.address]
        route.endpoint = self.endpoint.as_listed
        return route

    async def look_up(self, timeout_s: float, closing: Signal) -> None:
        """Find the addresses, unless some are left, or a proxy finds them.  Raises OSError, ValueError and Closed."""
        host, port = self.endpoint.host, self.endpoint.port
        if self.untried or port is None or self._settings.proxies.for_host(host, port, secure=True):
            return
        with look_up(host, port) as lookup:
            found = await result_of(lookup, timeout_s, closing)
        self.untried = self._candidates.addresses_in_order(self.endpoint, found)
        self._lookup, self.lookup_failure = lookup, lookup.failure
        self._members = found if has_several_hosts(found) else []

    async def connect(self, timeout_s: float) -> Channel:
        """Connect to the next address that accepts, and check its cluster; raises WireError, OSError and ValueError."""
        channel = await self._open(timeout_s)
        cluster, place = self._candidates.cluster, Place(self.endpoint.as_listed, self.endpoint.address, self._members)
        has_choice = len(self._candidates.all) > 1 or bool(self._members) or self._candidates.is_part
        if self._settings.keeps_cluster and (has_choice or cluster.could_refuse(place)):
            try:
                cluster_id = await cluster_id_at(Line(channel, self._settings, None), now() + timeout_s)
                await admit(cluster, channel, cluster_id, place, is_gone=self.follows or not has_choice)
                self.has_kept_id = self.has_kept_id or bool(cluster_id)
            except BaseException:
                await channel.close()
                raise
        else:
            cluster.assume(channel)
        return channel

    async def _open(self, timeout_s: float) -> Channel:
        settings, plug = self._settings, None
        addresses, self.untried = self.untried, []
        self.attempts_count += 1
        context = settings.context(self.endpoint)
        deadline_s = now() + timeout_s
        if addresses and self._lookup is not None:
            self.endpoint = self.endpoint._replace(address=addresses[0])  # in case it uses up the time
            plug, address = await connect_any(addresses, timeout_s)
            tie(self._lookup, plug)
            if (tie_to_records := self._candidates.tie) is not None:
                tie_to_records(self.endpoint, plug)
            self.endpoint = self.endpoint._replace(address=address)
            if has_several_hosts(addresses):
                self.untried = addresses[addresses.index(address) + 1 :]
        left_s = max(deadline_s - now(), 0.001)
        return await Channel.connect(self.endpoint, context, settings.limits, left_s, settings.proxies, plug)


async def result_of[T](lookup: Lookup[T], timeout_s: float, closing: Signal) -> T:
    """Return the result of *lookup* within *timeout_s*; raises its error, TimeoutError and Closed."""
    deadline_s = now() + lookup.wait_limit_s(timeout_s)
    while not lookup.is_over and (left_s := deadline_s - now()) > 0:
        if closing.count:
            raise Closed("the client is closed")
        await wait_for_lookup(lookup, min(left_s, CHECK_S))
    return lookup.result()
