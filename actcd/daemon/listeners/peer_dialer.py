"""Connections to other members: timeouts, the source address, and proxies.

The protocol between members is in net/rafthttp.  Spec: etcd's ``--raft-read-timeout``, ``--raft-write-timeout`` and its
feature gate SetMemberLocalAddr.
"""

from __future__ import annotations

import ipaddress
import os
from typing import TYPE_CHECKING, Final

from actcd.config.feature_gates import is_on
from actcd.net.http_proxy import DIRECT, Proxies, proxies_in
from actcd.net.rafthttp.client import PeerClient

if TYPE_CHECKING:
    import structlog

    from actcd.config.schema import Config
    from actcd.net.tls.context import ClientTls

DIAL_TIMEOUT_S: Final = 1.0
"""The time limit for dialling a peer is this plus the election timeout (etcd's PeerDialTimeout)."""


def local_address(config: Config) -> str:
    """Return the source IP address for connections to peers; empty if the system selects it.

    With SetMemberLocalAddr, it is the first advertised peer address.  Peers that compare addresses with certificates,
    and firewalls between them, may accept no other.
    """
    if not is_on(config.member.feature_gates, "SetMemberLocalAddr"):
        return ""
    for url in config.clustering.initial_advertise_peer_urls:
        try:
            address = ipaddress.ip_address(url.host)
        except ValueError:
            continue
        if not (address.is_loopback or address.is_unspecified):
            return str(address)
    return ""


def proxies_of(config: Config) -> Proxies:
    """Return the proxies for outgoing connections.  Raises ValueError if the environment names an unusable one."""
    return proxies_in(os.environ) if config.own.peer_proxy_from_environment else DIRECT


def peer_client(config: Config, tls: ClientTls | None, logger: structlog.stdlib.BoundLogger) -> PeerClient:
    """Return the client for connections to peers."""
    member, address = config.member, local_address(config)
    if address:
        logger.info("setting member local address", local_address=address)
    elif is_on(member.feature_gates, "SetMemberLocalAddr"):
        urls = [str(url) for url in config.clustering.initial_advertise_peer_urls]
        logger.warning(
            "unable to set a member local address due to lack of suitable local addresses", advertise_peer_urls=urls
        )
    return PeerClient(
        tls,
        DIAL_TIMEOUT_S + member.election_timeout_ms / 1000.0,
        read_timeout_s=member.raft_read_timeout_s,
        write_timeout_s=member.raft_write_timeout_s,
        local_address=address,
        proxies=proxies_of(config),
    )
