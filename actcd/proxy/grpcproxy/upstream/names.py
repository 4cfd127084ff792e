"""Looks up the single members behind a name with several addresses."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final

from actcd.client.endpoints import read_endpoint
from actcd.net.dialing import has_several_hosts, look_up
from actcd.proxy.grpcproxy.upstream.targets import Target

if TYPE_CHECKING:
    from actcd.net.http_proxy import Proxies

LOOKUP_TIMEOUT_S: Final = 1.0
"""A later answer is kept for the next lookup."""


async def members_behind(endpoint: str, proxies: Proxies) -> list[Target]:
    """Return a target for each address of *endpoint*; none if it is one host, or its addresses are unknown."""
    with suppress(OSError, ValueError):  # the name's own connection logs it
        named = read_endpoint(endpoint)
        if named.port is None or endpoint.startswith("unix:") or proxies.for_host(named.host, named.port, secure=True):
            return []
        with look_up(named.host, named.port) as lookup:
            await lookup.wait_async(LOOKUP_TIMEOUT_S)
            if has_several_hosts(addresses := lookup.result()):
                return [Target(endpoint, address[4][0]) for address in addresses]
    return []
