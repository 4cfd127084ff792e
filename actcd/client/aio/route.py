"""Connections to the addresses of one endpoint.  A name can stand for several members, of which some do not serve."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeVar

from actcd.client.drivers.aio import Channel, connect_any, now, wait_for_lookup
from actcd.client.errors import Closed
from actcd.net.dialing import has_several_hosts, look_up

if TYPE_CHECKING:
    from actcd.client.drivers.aio import Signal
    from actcd.client.endpoints import Candidates, Endpoint
    from actcd.client.settings import Settings
    from actcd.net.dialing import Address
    from actcd.net.lookups import Lookup

T = TypeVar("T")

CHECK_S: Final = 0.05
"""Seconds between checks whether the client is closed, while a lookup is awaited."""


class Route:
    """One pass through the addresses of an endpoint, in the order of *candidates*."""

    def __init__(self, endpoint: Endpoint, candidates: Candidates, settings: Settings) -> None:
        self.endpoint = endpoint
        """With the address of the last attempt."""
        self.untried: list[Address] = []
        self.attempts_count = 0
        self.lookup_failure = ""
        """Why the addresses are those of an earlier lookup."""
        self._candidates = candidates
        self._settings = settings

    @property
    def has_several_members(self) -> bool:
        return has_several_hosts(self.untried)

    async def look_up(self, timeout_s: float, closing: Signal, patience_s: float = 0.0) -> None:
        """Find the addresses, unless some are left, or a proxy finds them.  Raises OSError, ValueError and Closed."""
        host, port = self.endpoint.host, self.endpoint.port
        if self.untried or port is None or self._settings.proxies.for_host(host, port, secure=True):
            return
        with look_up(host, port) as lookup:
            found = await result_of(lookup, timeout_s, closing, patience_s)
        self.untried = self._candidates.addresses_in_order(self.endpoint, found)
        self.lookup_failure = lookup.failure

    async def connect(self, timeout_s: float) -> Channel:
        """Connect to the next address that accepts; raises WireError, OSError and ValueError."""
        settings, plug = self._settings, None
        addresses, self.untried = self.untried, []
        self.attempts_count += 1
        context = settings.context(self.endpoint)
        deadline_s = now() + timeout_s
        if addresses:
            self.endpoint = self.endpoint._replace(address=addresses[0])  # in case it uses up the time
            plug, address = await connect_any(addresses, timeout_s)
            self.endpoint = self.endpoint._replace(address=address)
            if has_several_hosts(addresses):
                self.untried = addresses[addresses.index(address) + 1 :]
        left_s = max(deadline_s - now(), 0.001)
        return await Channel.connect(self.endpoint, context, settings.limits, left_s, settings.proxies, plug)


async def result_of(lookup: Lookup[T], timeout_s: float, closing: Signal, patience_s: float) -> T:
    """Return the result of *lookup* within *timeout_s*; raises its error, TimeoutError and Closed.

    Its last answer is not used before *patience_s*, unless the lookup fails.
    """
    deadline_s = now() + max(lookup.wait_limit_s(timeout_s), patience_s)
    while not lookup.is_over and (left_s := deadline_s - now()) > 0:
        if closing.count:
            raise Closed("the client is closed")
        await wait_for_lookup(lookup, min(left_s, CHECK_S))
    return lookup.result()
