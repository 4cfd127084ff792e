"""Runs a gRPC proxy for a member's configuration with the old setting ``proxy: on`` or ``proxy: readonly``.

Like etcd's v2 proxy, it asks the peers in initial-cluster, in DNS or at a discovery service for the client URLs,
listens on listen-client-urls, and also serves JSON.  The TLS settings for peers apply to connections to the members,
and those for clients to its own listeners.
"""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from dataclasses import replace
from typing import TYPE_CHECKING

from actcd.cli.serve.grpc_proxy import RECEIVE_BYTES_MAX, ProxyListener, ProxyPlan, ProxyStartError, run_plan
from actcd.config.tls import peers_side
from actcd.core.secret import without_secrets
from actcd.daemon.bootstrap.discovery import ClusterDiscoveryError, find_peers
from actcd.daemon.bootstrap.existing_cluster import fetch_remote_cluster
from actcd.daemon.discovery.cancellation import Cancelled, StopToken
from actcd.daemon.listeners.engines import client_limits, client_security, http_options
from actcd.daemon.listeners.peer_dialer import proxies_of
from actcd.daemon.listeners.sockets import ListenError, listen
from actcd.daemon.logging.libraries import route_libraries
from actcd.daemon.logging.logger import make_logger, write_notes
from actcd.daemon.process.pprof import PROFILES
from actcd.daemon.tls.load import load_member_tls, tls_files
from actcd.net.tls.context import ReloadingValue
from actcd.proxy.grpcproxy.settings import ProxyOptions, Upstream
from actcd.proxy.grpcproxy.upstream.credentials import upstream_tls
from actcd.proxy.grpcproxy.upstream.targets import address_of
from actcd.services.http.access_control import ListenerRole

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.config.config_warnings import ConfigWarning
    from actcd.config.schema import Config
    from actcd.config.urls import Url
    from actcd.daemon.tls.load import MemberTls

EXIT_FAILED = 1
RETRY_S = 1.0
SYNC_S = 30.0
"""Interval at which the members' addresses are updated (the default of proxy-refresh-interval)."""


def run(config: Config, notes: Sequence[ConfigWarning]) -> int:
    """Run the proxy until it is stopped, and return the exit code."""
    try:
        logger = make_logger(config.logging)
    except OSError as error:
        sys.stderr.write(f"cannot open a log output: {without_secrets(str(error))}\n")
        return EXIT_FAILED
    route_libraries(logger)
    write_notes(logger, notes)
    return run_plan(lambda stopped: plan(config, logger, stopped), logger)


def plan(config: Config, logger: structlog.stdlib.BoundLogger, stopped: Callable[[], bool]) -> ProxyPlan | None:
    """Query the peers, and open the listeners.

    Return None if *stopped* returns true before a peer responds.  Raises ProxyStartError.
    """
    transport = load_member_tls(config, logger)
    try:
        proxies = proxies_of(config)
    except ValueError as error:
        raise ProxyStartError(str(error)) from error
    is_logged = False
    while True:
        try:
            peers = find_peers(config, StopToken(stopped))
        except Cancelled:
            return None
        except ClusterDiscoveryError as error:
            raise ProxyStartError(str(error)) from error
        errors: dict[str, str] = {}
        found = fetch_remote_cluster(peers, transport.dialling, proxies=proxies, complain=errors.setdefault)
        urls = [] if found is None else [url for member in found.members for url in member.client_urls]
        if urls:
            break
        if stopped():
            return None
        if not is_logged:
            is_logged = True
            logger.warning("no peer has returned the client URLs of the members; retrying", peers=peers, errors=errors)
        time.sleep(RETRY_S)
    secure_members = any(url.startswith(("https://", "unixs://")) for url in urls)
    tls = None
    if secure_members:
        tls = ReloadingValue(tls_files(config, peers_side(config)), upstream_tls, logger.bind(tls="members"))
    with ExitStack() as opened:
        try:
            listeners = _listeners(config, config.member.listen_client_urls, transport, opened)
            metrics_listeners = _listeners(config, config.metrics.listen_metrics_urls, transport, opened)
        except ListenError as refused:
            raise ProxyStartError(str(refused)) from refused
        opened.pop_all()
    for url in config.member.listen_client_urls:
        logger.info("listening for client requests on", address=str(url))
    upstream = Upstream(endpoints=tuple(map(address_of, urls)), tls=tls, sync_interval_s=SYNC_S, proxies=proxies)
    limits = client_limits(config)
    # max-request-bytes only raises the proxy's limits. The members enforce their own.
    return ProxyPlan(
        upstream=replace(upstream, send_bytes_max=max(upstream.send_bytes_max, limits.receive_message_bytes_max)),
        front=ProxyOptions(
            profiles=PROFILES if config.metrics.enable_pprof else {},
            read_only=config.own.proxy == "readonly",
            http=http_options(config, ListenerRole.ALL, logger),
            origins=config.security.cors,
        ),
        limits=limits._replace(receive_message_bytes_max=max(limits.receive_message_bytes_max, RECEIVE_BYTES_MAX)),
        listeners=listeners,
        metrics_listeners=metrics_listeners,
        fetching=transport.dialling if secure_members else None,
    )


def _listeners(config: Config, urls: Sequence[Url], transport: MemberTls, opened: ExitStack) -> list[ProxyListener]:
    """Open one listener for each address, which accepts the schemes of its *urls*.  Raises ListenError."""
    by_address: dict[object, list[Url]] = {}
    for url in urls:
        by_address.setdefault(url.address, []).append(url)
    return [
        ProxyListener(
            opened.enter_context(listen(same[0], reuse_port=config.member.socket_reuse_port, beside=urls)),
            client_security(config, same, ListenerRole.ALL, transport),
        )
        for same in by_address.values()
    ]
