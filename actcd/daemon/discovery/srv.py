"""The members of a new cluster, listed in the SRV records of a domain.

This member recognizes itself by its advertised addresses.  The others get numbers as names, and publish their real ones
later.  Behaviour and texts: etcd's ``discovery-srv``.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from actcd.config.errors import BadValue
from actcd.config.urls import parse_initial_cluster
from actcd.inputs.addresses import host_port
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import service_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    import structlog

    from actcd.config.urls import InitialMember, Url
    from actcd.net.dns_srv import Lookup, Srv

    Resolve = Callable[[str], str]

SERVICE = "etcd-server"
SETTING_UP = "error setting up initial cluster"


class SrvDiscoveryError(Exception):
    """The records contain no cluster with this member.  The text is for the operator."""


class LocalMember(NamedTuple):
    """The name and the URLs of this member."""

    name: str
    peer_urls: tuple[Url, ...]


def cluster_in_dns(
    domain: str, suffix: str, own: LocalMember, lookup: Lookup, resolve: Resolve, logger: structlog.stdlib.BoundLogger
) -> tuple[InitialMember, ...]:
    """Return the cluster of *domain*, including members with and without TLS.  Raises SrvDiscoveryError.

    *resolve* returns the address of a host, or raises OSError.
    """
    try:
        addresses = {(resolve(url.host), url.port): url for url in own.peer_urls if not url.is_unix}
    except OSError as error:
        raise SrvDiscoveryError(f"{SETTING_UP}: failed to resolve the advertised peer URLs: {error}") from error
    found: list[str] = []
    failures: list[str] = []
    names = (name for name in map(str, count()) if name != own.name)
    for scheme in ("https", "http"):
        service = service_of(SERVICE, suffix, scheme)
        try:
            members = list(_members(domain, service, scheme, own.name, addresses, names, lookup, resolve))
        except LookupFailed as failure:
            members = []
            failures.append(f"error querying DNS SRV records for _{service} {failure}")
        found += members
        logger.info("got bootstrap from DNS for etcd-server", service=service, discovery_srv=domain, nodes=members)
    if not found:
        raise SrvDiscoveryError(f"{SETTING_UP}: {'; '.join(failures)}")
    return _cluster(found, own.name)


def peers_in_dns(domain: str, suffix: str, lookup: Lookup) -> list[str]:
    """Return the peer URLs of *domain*; none if it has no records."""
    urls: list[str] = []
    for scheme in ("https", "http"):
        with suppress(LookupFailed):
            urls += [_url(scheme, srv) for srv in lookup(service_of(SERVICE, suffix, scheme), domain)]
    return urls


def _url(scheme: str, srv: Srv) -> str:
    """Return the peer URL without a final dot, because it has to equal the one that the member advertises."""
    return f"{scheme}://{host_port(srv.name, srv.port)}"


def _members(
    domain: str,
    service: str,
    scheme: str,
    name: str,
    own: dict[tuple[str, int], Url],
    names: Iterator[str],
    lookup: Lookup,
    resolve: Resolve,
) -> Iterator[str]:
    mismatch: str | None = None
    is_empty = True
    for srv in lookup(service, domain):
        try:
            url = own.get((resolve(srv.target), srv.port))
        except OSError as error:
            mismatch = f"lookup {srv.target}: {error.strerror or error}"
            continue
        member_name = next(names) if url is None else name
        if url is not None and url.scheme != scheme:
            mismatch = (
                f"bootstrap at {_url(scheme, srv)} from DNS for {service} has scheme mismatch with expected peer {url}"
            )
            continue
        is_empty = False
        yield f"{member_name}={_url(scheme, srv)}"
    if is_empty and mismatch is not None:
        raise LookupFailed(mismatch)


def _cluster(found: Sequence[str], name: str) -> tuple[InitialMember, ...]:
    try:
        cluster = parse_initial_cluster(",".join(found))
    except BadValue as error:
        raise SrvDiscoveryError(f"{SETTING_UP}: {error}") from error
    if name not in {member.name for member in cluster}:
        raise SrvDiscoveryError(f'{SETTING_UP}: cannot find local etcd member "{name}" in SRV records')
    return cluster
