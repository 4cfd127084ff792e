"""The endpoints that the SRV records of a domain list, as for etcdctl's ``--discovery-srv``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.endpoints import read_endpoint
from actcd.net import dns_srv

if TYPE_CHECKING:
    from actcd.client.endpoints import Endpoint
    from actcd.client.settings import Settings


def look_up(settings: Settings) -> list[Endpoint]:
    """Return the endpoints, the best first.  Waits for DNS; raises OSError.

    DNS is not authenticated.  So a client with TLS settings uses no record without TLS, and a host outside of the
    domain needs a certificate for the domain, unless the client has its own CA.
    """
    domain = settings.srv_domain.rstrip(".").lower()
    try:
        records = dns_srv.find_clients(settings.srv_domain, settings.srv_name, dns_srv.lookup_srv)
    except dns_srv.LookupFailed as error:
        raise OSError(str(error)) from error
    endpoints = []
    for record in records:
        is_vouched = settings.ca is not None or record.srv.target.lower().endswith(f".{domain}")
        endpoint = read_endpoint(record.url, server_name=settings.server_name or ("" if is_vouched else domain))
        if endpoint.tls or not settings.wants_tls:
            endpoints.append(endpoint)
    if not endpoints:
        raise OSError(f"no SRV record of {domain} offers etcd{' with TLS' if settings.wants_tls else ''}")
    return endpoints
