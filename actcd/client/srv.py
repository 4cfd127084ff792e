"""The endpoints that the SRV records of a domain list, as for etcdctl's ``--discovery-srv``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.endpoints import read_endpoint
from actcd.net import dns_srv
from actcd.net.dns_query import Unanswered
from actcd.net.lookups import Lookup

if TYPE_CHECKING:
    from collections.abc import Sequence
    from socket import socket

    from actcd.client.endpoints import Endpoint
    from actcd.client.settings import Settings


def look_up(settings: Settings) -> Lookup[tuple[dns_srv.SrvEndpoint, ...]]:
    """Begin the lookup of the records, whose result() raises LookupFailed."""
    return Lookup(_records, settings.srv_domain, settings.srv_name)


def _records(last: tuple[dns_srv.SrvEndpoint, ...] | None, domain: str, suffix: str) -> tuple[dns_srv.SrvEndpoint, ...]:
    """Return the records with and without TLS.  Raises OSError if the question for a kind that *last* has fails."""
    known = {dns_srv.service_of(dns_srv.CLIENTS, suffix, each.url.partition(":")[0]) for each in last or ()}

    def lookup(service: str, domain: str) -> Sequence[dns_srv.Srv]:
        try:
            return dns_srv.lookup_srv(service, domain)
        except Unanswered as failure:
            if service in known:
                raise OSError(str(failure)) from failure
            raise

    return dns_srv.find_clients(domain, suffix, lookup)


def tie(lookup: Lookup[tuple[dns_srv.SrvEndpoint, ...]], endpoint: Endpoint, connection: socket) -> None:
    """End *connection* if *lookup* has given its last records, and a late answer lacks *endpoint*."""

    def is_listed(records: tuple[dns_srv.SrvEndpoint, ...]) -> bool:
        listed = (read_endpoint(record.url) for record in records)
        return any((each.host, each.port) == (endpoint.host, endpoint.port) for each in listed)

    lookup.tie(connection, is_listed)


def endpoints_in(records: tuple[dns_srv.SrvEndpoint, ...], settings: Settings) -> list[Endpoint]:
    """Return the endpoints of *records*, the best first; raises OSError.

    DNS is not authenticated.  So a client with TLS settings uses no record without TLS, and a host outside of the
    domain needs a certificate for the domain, unless the client has its own CA.
    """
    domain = settings.srv_domain.rstrip(".").lower()
    endpoints = []
    for record in records:
        is_vouched = settings.ca is not None or record.srv.name.lower().endswith(f".{domain}")
        endpoint = read_endpoint(record.url, server_name=settings.server_name or ("" if is_vouched else domain))
        if endpoint.tls or not settings.wants_tls:
            endpoints.append(endpoint)
    if not endpoints:
        raise OSError(f"no SRV record of {domain} offers etcd{' with TLS' if settings.wants_tls else ''}")
    return endpoints
