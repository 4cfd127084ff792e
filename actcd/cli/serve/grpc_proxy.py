"""The command `actcd grpc-proxy start`: creates the actors of the proxy from its flags, and runs the process.

It also runs members with the old setting ``proxy: on``.
"""

from __future__ import annotations

import os
import socket
import sys
import traceback
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.serve import Drain, StartServing
from actcd.actors.metrics import MetricsActor
from actcd.cli.command import BadArguments
from actcd.cli.image import health, volume
from actcd.cli.parser import HelpWanted
from actcd.cli.serve.declarations import GRPC_PROXY, read_start
from actcd.cli.standard_output import end_output
from actcd.config.errors import message_line
from actcd.config.grpc_proxy import ProxyFlags
from actcd.config.schema import Logging
from actcd.config.tls import CIPHER_SUITES, TLS_13_SUITES
from actcd.core.metrics import Sample
from actcd.core.version import SERVER_VERSION
from actcd.daemon.bootstrap.datadir import DataDirectoryError
from actcd.daemon.listeners.engines import NativeEngine
from actcd.daemon.listeners.sockets import listen_tcp
from actcd.daemon.logging.libraries import route_libraries
from actcd.daemon.logging.logger import make_logger
from actcd.daemon.process.actor_system import ThreadActorSystem
from actcd.daemon.process.memory import manage_memory
from actcd.daemon.process.pprof import PROFILES
from actcd.daemon.process.rlimit import raise_limit
from actcd.daemon.process.run import SWITCH_INTERVAL_S, StopSignal
from actcd.daemon.process.system import THIS_MACHINE, SystemClock
from actcd.daemon.process.systemd import notify_ready, notify_stopping
from actcd.daemon.process.ticker import Ticker
from actcd.daemon.shutdown import close_listeners
from actcd.daemon.tls.self_signed import SelfSignedError, self_signed
from actcd.daemon.wiring.environment import CORE, Spawner
from actcd.inputs.addresses import split_host_port
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import find_clients
from actcd.net.http_proxy import DIRECT, proxies_in
from actcd.net.listener import NativeListener
from actcd.net.rpc import Limits, Routes
from actcd.net.tls.context import ClientTls, ReloadingValue, ServerTls, TlsConfigurationError, TlsFiles
from actcd.net.tls.handshake import TlsPolicy
from actcd.proxy.grpcproxy.http_handlers import fetch_page
from actcd.proxy.grpcproxy.lease.actor import LeaseProxyActor
from actcd.proxy.grpcproxy.namespace import Namespace
from actcd.proxy.grpcproxy.register import RegistryActor
from actcd.proxy.grpcproxy.server import ProxyServerActor
from actcd.proxy.grpcproxy.settings import ProxyOptions, Upstream
from actcd.proxy.grpcproxy.upstream.actor import UpstreamActor
from actcd.proxy.grpcproxy.upstream.connections import connector
from actcd.proxy.grpcproxy.upstream.credentials import upstream_tls
from actcd.proxy.grpcproxy.upstream.targets import address_of
from actcd.proxy.grpcproxy.watch.actor import WatchProxyActor
from actcd.proxy.tcpproxy.secure_endpoints import validate_secure_endpoints

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import HttpHandler
    from actcd.proxy.grpcproxy.messages import FrontMessage

EXIT_FAILED = 1
TICK_S = 0.1
DRAIN_TIMEOUT_S = 5.0
RECEIVE_BYTES_MAX = 4 * 1024 * 1024
"""Largest message from a client (the default of grpc-go, which etcd's proxy does not change)."""


class ProxyStartError(Exception):
    """The proxy cannot start.  The text is for the operator."""


class ProxyListener(NamedTuple):
    """A listening socket, and its TLS policy; None without TLS."""

    socket: socket.socket
    security: TlsPolicy | None


@dataclass(frozen=True, slots=True)
class ProxyPlan:
    """Everything that is needed to start the proxy."""

    upstream: Upstream
    front: ProxyOptions
    limits: Limits
    listeners: Sequence[ProxyListener]
    metrics_listeners: Sequence[ProxyListener]
    fetching: ClientTls | None
    """TLS configuration for fetching pages from the members; None without TLS."""


def run(arguments: Sequence[str]) -> int:
    """Run the proxy with *arguments*, which follow the word `grpc-proxy`, and return the exit code."""
    try:
        flags = read_start(GRPC_PROXY, ProxyFlags, arguments)
        if isinstance(flags, HelpWanted):
            return end_output(0, flags.text)
        if THIS_MACHINE.container is not None:
            _prepare_image(flags)
    except (BadArguments, DataDirectoryError) as refused:
        print(message_line(str(refused)), file=sys.stderr)  # noqa: T201 - there is no logger yet
        return EXIT_FAILED
    logging = Logging(log_level="debug" if flags.debug else "info")
    logger = make_logger(logging)
    route_libraries(logger)
    return run_plan(lambda _stopped: plan(flags, logger), logger)


def _prepare_image(flags: ProxyFlags) -> None:
    volume.check_readable((flags.key_file, flags.cert_file, flags.trusted_ca_file, flags.key, flags.cert, flags.cacert))
    url = f"{'https' if flags.cert_file or flags.auto_tls else 'http'}://{flags.listen_addr}"
    health.record_url(url, *((flags.cert_file, flags.key_file) if flags.trusted_ca_file else ()))


def run_plan(make_plan: Callable[[Callable[[], bool]], ProxyPlan | None], logger: structlog.stdlib.BoundLogger) -> int:
    """Run a proxy until it is stopped.  After a signal or a crash, the process ends in here."""
    stop = StopSignal()
    raise_limit(logger)
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    try:
        made = make_plan(stop.came)
        if made is not None:
            serve(made, logger, stop)
    except (ProxyStartError, TlsConfigurationError, SelfSignedError) as refused:
        logger.critical("cannot start", error=str(refused))
        return EXIT_FAILED
    except Exception as error:  # noqa: BLE001 - running threads would keep a half-started process alive
        logger.critical("crashed", error=repr(error), stacktrace=traceback.format_exc())
        os._exit(EXIT_FAILED)
    stop.raise_again()
    return 0


def serve(plan: ProxyPlan, logger: structlog.stdlib.BoundLogger, stop: StopSignal) -> None:
    logger.info(
        "starting the grpc proxy",
        version=SERVER_VERSION,
        endpoints=plan.upstream.endpoints,
        namespace=plan.front.namespace,
    )
    host = ThreadActorSystem(logger)
    clock = SystemClock()
    ticker = Ticker(clock, TICK_S)
    try:
        fronts, registry = assemble(plan, host, ticker, clock, logger)
    except BaseException:
        host.abandon()
        raise
    ticker.start(host.loop(CORE))
    stop.wakes(host)
    try:
        for front in fronts:
            front.tell(StartServing())
        host.wait()
    finally:
        host.exit_if_crashed()
        notify_stopping(logger)
        logger.info("stopping", signal=stop.name)
        close_listeners([*fronts, *registry], DRAIN_TIMEOUT_S)
        ticker.stop()
        host.stop()
        logger.info("stopped")


def assemble(
    plan: ProxyPlan,
    host: ThreadActorSystem,
    ticker: Ticker,
    clock: SystemClock,
    logger: structlog.stdlib.BoundLogger,
) -> tuple[list[Address[FrontMessage]], list[Address[Drain]]]:
    """Spawn the actors of the proxy.  Return the listeners, and the RegistryActor if the proxy registers itself."""
    actors = Spawner(host, ticker)
    settings = plan.front
    namespace = Namespace(settings.namespace) if settings.namespace else None
    upstream = actors.spawn(
        UpstreamActor,
        settings=plan.upstream,
        connect=connector(plan.upstream),
        logger=logger.bind(actor="upstream"),
    )
    worker = actors.worker()
    metrics = actors.spawn(MetricsActor, own=partial(process_numbers, host), clock=clock)

    def report_ready() -> None:
        host_name, port = plan.listeners[0].socket.getsockname()[:2]
        logger.info("started gRPC proxy", address=f"{host_name}:{port}")
        logger.info("ready to serve client requests")
        notify_ready(logger)

    def front(listeners: Sequence[ProxyListener], *, for_pages: bool) -> Address[FrontMessage]:
        def make_engine(routes: Routes, http: HttpHandler) -> NativeEngine:
            native = partial(
                NativeListener,
                Routes({}, {}) if for_pages else routes,
                http,
                plan.limits,
                logger.bind(actor="front"),
                fatal=lambda error: host.crashed("ProxyServerActor", error),
            )
            return NativeEngine([(native(security=each.security), each.socket) for each in listeners])

        return actors.spawn(
            ProxyServerActor,
            settings=replace(
                settings,
                ordered=settings.ordered and not for_pages,
                leasing_prefix=b"" if for_pages else settings.leasing_prefix,
                http=None if for_pages else settings.http,
            ),
            namespace=namespace,
            endpoints=plan.upstream.endpoints,
            upstream=upstream,
            watches=actors.spawn(WatchProxyActor, upstream=upstream, namespace=namespace),
            leases=actors.spawn(LeaseProxyActor, upstream=upstream),
            worker=worker,
            metrics=metrics,
            fetch_page=partial(fetch_page, tls=plan.fetching, proxies=plan.upstream.proxies),
            make_engine=make_engine,
            clock=clock,
            opened=(lambda: None) if for_pages else report_ready,
            logger=logger.bind(actor="front"),
        )

    main = front(plan.listeners, for_pages=False)
    fronts = [main]
    if plan.metrics_listeners:
        fronts.append(front(plan.metrics_listeners, for_pages=True))
    registries: list[Address[Drain]] = []
    if settings.resolver_prefix:
        registry = actors.spawn(
            RegistryActor,
            settings=settings,
            upstream=upstream,
            front=main,
            logger=logger.bind(actor="registry"),
        )
        registries.append(registry)
    actors.connect(metrics)
    manage_memory(host, ticker, metrics, logger)
    return fronts, registries


def process_numbers(host: ThreadActorSystem) -> list[Sample]:
    """Return the metrics that belong to no actor."""
    return [Sample("etcd_server_version", 1, (SERVER_VERSION,)), *host.samples()]


# -- from flags to a plan --------------------------------------------------------------------------------------------


def plan(flags: ProxyFlags, logger: structlog.stdlib.BoundLogger) -> ProxyPlan:
    """Read files, resolve names, and open the listeners.  Raises ProxyStartError."""
    urls = discovered(flags, logger) or [text.strip() for text in flags.endpoints.split(",") if text.strip()]
    files = upstream_tls_files(flags, urls)
    tls = None if files is None else ReloadingValue(files, upstream_tls, logger.bind(tls="members"))
    if files is not None and files.anonymous:
        logger.warning(
            "--insecure-skip-tls-verify was given, this grpc proxy process skips authentication of etcd server TLS "
            "certificates. This option should be enabled only for testing purposes."
        )
    try:
        proxies = proxies_in(os.environ) if flags.proxy_from_environment else DIRECT
    except ValueError as error:
        raise ProxyStartError(str(error)) from error
    upstream = Upstream(
        endpoints=tuple(address_of(url) for url in urls),
        tls=tls,
        sync_interval_s=flags.endpoints_auto_sync_interval,
        keepalive_time_s=flags.dial_keepalive_time,
        keepalive_timeout_s=flags.dial_keepalive_timeout,
        keepalive_when_idle=flags.permit_without_stream,
        send_bytes_max=flags.max_send_bytes,
        receive_bytes_max=flags.max_recv_bytes,
        proxies=proxies,
    )
    front = ProxyOptions(
        profiles=PROFILES if flags.enable_pprof else {},
        namespace=flags.namespace.encode("utf-8", "surrogateescape"),
        leasing_prefix=flags.experimental_leasing_prefix.encode("utf-8", "surrogateescape"),
        advertise_client_url=flags.advertise_client_url,
        resolver_prefix=flags.resolver_prefix,
        resolver_ttl_s=flags.resolver_ttl,
        ordered=flags.experimental_serializable_ordering,
        log_calls=flags.experimental_enable_grpc_logging,
        host_name=socket.gethostname(),
    )
    limits = Limits(
        receive_message_bytes_max=RECEIVE_BYTES_MAX,
        concurrent_streams_max=flags.max_concurrent_streams,
        keepalive_min_time_s=max(flags.grpc_keepalive_min_time, 0.0),
        keepalive_interval_s=max(flags.grpc_keepalive_interval, 0.0),
        keepalive_timeout_s=max(flags.grpc_keepalive_timeout, 0.0),
    )
    fetching = None if files is None else ClientTls(files, logger.bind(tls="pages"))
    tls_of_listener = server_tls(flags, logger)
    security = None if tls_of_listener is None else TlsPolicy(tls_of_listener)
    pages_secure = flags.metrics_addr.startswith("https://")
    if pages_secure and security is None:
        raise ProxyStartError("metrics-addr needs TLS, but there is no certificate: set cert-file or auto-tls")
    with ExitStack() as opened:
        listener = ProxyListener(opened.enter_context(listen(flags.listen_addr)), security)
        logger.info("listening for client requests on", address=flags.listen_addr)
        metrics_listeners: list[ProxyListener] = []
        if flags.metrics_addr:
            listening = opened.enter_context(listen(metrics_address(flags.metrics_addr)))
            metrics_listeners.append(ProxyListener(listening, security if pages_secure else None))
            logger.info("serving metrics and health", address=flags.metrics_addr)
        opened.pop_all()
    return ProxyPlan(upstream, front, limits, [listener], metrics_listeners, fetching)


def server_tls(flags: ProxyFlags, logger: structlog.stdlib.BoundLogger) -> ServerTls | None:
    """Return the TLS configuration for clients; None without TLS.  Raises TlsConfigurationError or SelfSignedError."""
    if not (flags.cert_file or flags.auto_tls):
        return None
    suites = [name.strip() for name in flags.listen_cipher_suites.split(",") if name.strip()]
    for name in suites:
        if name not in CIPHER_SUITES and name not in TLS_13_SUITES:
            raise ProxyStartError(f'unexpected TLS cipher suite "{name}"')
    if flags.cert_file:
        certificate, key = Path(flags.cert_file), Path(flags.key_file)
    else:
        folder = Path(flags.data_dir).absolute()
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        host = flags.listen_addr.rpartition(":")[0].strip("[]")
        hosts = [host] if host else []
        certificate, key = self_signed(folder / "fixtures" / "proxy", hosts, flags.self_signed_cert_validity, logger)
    files = TlsFiles(
        certificate=certificate,
        key=key,
        trusted_ca=Path(flags.trusted_ca_file) if flags.trusted_ca_file else None,
        revoked=Path(flags.client_crl_file) if flags.client_crl_file else None,
        version_min=flags.tls_min_version or "TLS1.2",
        version_max=flags.tls_max_version,
        cipher_suites=tuple(CIPHER_SUITES[name] for name in suites if name in CIPHER_SUITES) if suites else None,
    )
    return ServerTls(files, logger.bind(tls="client"))


def discovered(flags: ProxyFlags, logger: structlog.stdlib.BoundLogger) -> list[str]:
    """Return the URLs of members from DNS that pass validation; empty without --discovery-srv."""
    domain = flags.discovery_srv
    if not domain:
        return []
    try:
        found = find_clients(domain, flags.discovery_srv_name)
    except LookupFailed as failure:
        raise ProxyStartError(str(failure)) from failure
    logger.info("discovered cluster from SRV", srv_server=domain, endpoints=[each.url for each in found])
    if not flags.insecure_discovery:
        try:
            found, faults = validate_secure_endpoints(found, domain, flags.cacert)
        except OSError as error:
            raise ProxyStartError(f"cannot read the authority {flags.cacert}: {error}") from error
        if faults:
            logger.warning("failed to validate discovered endpoints", srv_server=domain, error=",".join(faults))
    return [each.url for each in found]


def upstream_tls_files(flags: ProxyFlags, urls: Sequence[str]) -> TlsFiles | None:
    """Return the TLS files for connections to the members; None without TLS."""
    if all(url.lower().startswith("http://") for url in urls):  # beside others, logins must not go there in clear text
        return None
    secure = [url for url in urls if url.lower().startswith(("https://", "unixs://"))]
    if not (flags.cert or flags.cacert or flags.insecure_skip_tls_verify or secure):
        return None
    return TlsFiles(
        certificate=Path(flags.cert) if flags.cert else None,
        key=Path(flags.key) if flags.key else None,
        trusted_ca=Path(flags.cacert) if flags.cacert else None,
        anonymous=flags.insecure_skip_tls_verify,
    )


def metrics_address(url: str) -> str:
    """Return the host and port of --metrics-addr."""
    scheme, found, rest = url.partition("://")
    if not found or scheme not in {"http", "https"}:
        raise ProxyStartError(f'cannot parse "{url}": it must be an http or https URL')
    return rest.partition("/")[0]


def listen(address: str) -> socket.socket:
    """Return a socket that listens on *address*.  Raises ProxyStartError."""
    try:
        return listen_tcp(*split_host_port(address))
    except ValueError as error:
        raise ProxyStartError(f"listen tcp: address {address}: {error}") from error
    except OSError as error:
        raise ProxyStartError(f"listen tcp {address}: {(error.strerror or str(error)).lower()}") from error
