"""Determines the initial cluster of a new member from DNS or a discovery service.

A configuration that contains the initial cluster is returned unchanged.  Runs once, in the main thread, before any
actor starts.
"""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

from actcd.core.membership.member import Member
from actcd.core.secret import Secret
from actcd.daemon.listeners.peer_dialer import proxies_of
from actcd.daemon.process.system import resolve

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.config.schema import Clustering, Config
    from actcd.daemon.discovery.cancellation import CancellationToken
    from actcd.daemon.discovery.registry import Registry
    from actcd.net.http_proxy import Proxies


class ClusterDiscoveryError(Exception):
    """No cluster was found for this member.  The text is for the operator."""


def discovers(clustering: Clustering) -> bool:
    """Return whether a discovery service provides the members."""
    return bool(clustering.discovery_endpoints or clustering.discovery)


def discover_by_srv(
    config: Config, logger: structlog.stdlib.BoundLogger, resolve: Callable[[str], str] = resolve
) -> Config:
    """Return *config* with the cluster in the records of discovery-srv.  Raises ClusterDiscoveryError."""
    clustering = config.clustering
    if not clustering.discovery_srv:
        return config
    # Imported only for DNS discovery.
    from actcd.daemon.discovery.srv import LocalMember, SrvDiscoveryError, cluster_in_dns
    from actcd.net.dns_srv import lookup_srv

    own = LocalMember(config.member.name, clustering.initial_advertise_peer_urls)
    try:
        cluster = cluster_in_dns(
            clustering.discovery_srv, clustering.discovery_srv_name, own, lookup_srv, resolve, logger
        )
    except SrvDiscoveryError as refused:
        raise ClusterDiscoveryError(str(refused)) from refused
    return config._replace(clustering=clustering._replace(initial_cluster=cluster))


def discover_by_token(config: Config, cancellation: CancellationToken, logger: structlog.stdlib.BoundLogger) -> Config:
    """Return *config* with the cluster from the discovery service, and the token for its ids.

    Waits until enough members have registered.  Raises ClusterDiscoveryError, and Cancelled if *cancellation* ends the
    wait.
    """
    clustering = config.clustering
    if not discovers(clustering):
        return config
    from actcd.daemon.discovery.registry import ClusterDiscovery, DiscoveryFailed  # only needed for a discovery service

    urls = sorted(str(url) for url in clustering.initial_advertise_peer_urls)
    try:
        registry, token = _registry(clustering, cancellation, proxies_of(config))
    except ValueError as error:
        raise ClusterDiscoveryError(f"cannot connect to the discovery service: {error}") from error
    own = Member.new(config.member.name, urls, token)
    logger.info("bootstrapping cluster using discovery", registry=registry.name)
    meeting = ClusterDiscovery(registry, own.hex_id, cancellation, logger)
    try:
        cluster = meeting.join(",".join(f"{config.member.name}={url}" for url in urls))
    except DiscoveryFailed as failed:
        registry.close()
        raise ClusterDiscoveryError(f"{failed}. {_advice(str(failed), config)}") from failed
    registry.close()
    if config.member.name not in {member.name for member in cluster}:
        raise ClusterDiscoveryError(f"the discovery service no longer lists this member. {NEW_TOKEN}")
    return config._replace(clustering=clustering._replace(initial_cluster=cluster, initial_cluster_token=token))


def find_peers(config: Config, cancellation: CancellationToken) -> list[str]:
    """Return the peer URLs that are known now, for a proxy, which does not register.

    Raises ClusterDiscoveryError and Cancelled.
    """
    from actcd.daemon.discovery.registry import DiscoveryFailed, Unavailable, initial_cluster, is_meant
    from actcd.daemon.discovery.srv import peers_in_dns
    from actcd.net.dns_srv import lookup_srv

    clustering = config.clustering
    if clustering.discovery_srv:
        return peers_in_dns(clustering.discovery_srv, clustering.discovery_srv_name, lookup_srv)
    members = clustering.initial_cluster
    if discovers(clustering):
        try:
            with closing(_registry(clustering, cancellation, proxies_of(config))[0]) as registry:
                found = filter(is_meant, registry.members().members)
                members = tuple(member for each in found for member in initial_cluster([each], 1))
        except Unavailable:
            return []
        except (DiscoveryFailed, ValueError) as error:
            raise ClusterDiscoveryError(str(error)) from error
    return [str(url) for member in members for url in member.peer_urls]


NEW_TOKEN = "Do not reuse discovery token; generate a new one to bootstrap a cluster"  # noqa: S105 - advice


def _registry(clustering: Clustering, cancellation: CancellationToken, proxies: Proxies) -> tuple[Registry, str]:
    """Return the registry, and the value that replaces initial-cluster-token in the computation of ids, as in etcd."""
    if clustering.discovery:
        from actcd.daemon.discovery.v2 import V2Registry  # only needed for a discovery service

        return V2Registry(clustering.discovery, clustering.discovery_proxy, cancellation), clustering.discovery
    from actcd.daemon.discovery.v3 import Secure, Service, V3Registry

    user, _, password = clustering.discovery_user.reveal().partition(":")
    service = Service(
        endpoints=clustering.discovery_endpoints,
        secure=Secure(
            clustering.discovery_cert,
            clustering.discovery_key,
            clustering.discovery_cacert,
            clustering.discovery_server_name,
            clustering.discovery_insecure_transport,
            clustering.discovery_insecure_skip_tls_verify,
        ),
        user=user,
        password=clustering.discovery_password or Secret(password),
        token=clustering.discovery_auth_token,
        dial_timeout_s=clustering.discovery_dial_timeout_s,
        request_timeout_s=clustering.discovery_request_timeout_s,
        keepalive_time_s=clustering.discovery_keepalive_time_s,
        keepalive_timeout_s=clustering.discovery_keepalive_timeout_s,
        send_bytes_max=clustering.discovery_max_request_bytes,
        receive_bytes_max=clustering.discovery_max_receive_bytes,
        proxies=proxies,
    )
    return V3Registry(service, clustering.discovery_token, cancellation), clustering.discovery_token


def _advice(failure: str, config: Config) -> str:
    from actcd.daemon.discovery.registry import DUPLICATE_ID, DUPLICATE_NAME

    if failure == DUPLICATE_ID:
        return (
            f"This member has registered before, but {config.member.data_dir} contains none of its data: check the "
            "data directory if the member has run before, otherwise use a new discovery token"
        )
    if failure.startswith(DUPLICATE_NAME):
        return "Give every member a different name, and generate a new discovery token"
    return NEW_TOKEN
