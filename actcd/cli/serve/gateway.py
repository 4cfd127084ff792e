"""The command `actcd gateway start`: validates flags as etcd's gateway does, then runs a TcpProxy until a signal.

Rejects endpoints that are the gateway itself.  If an endpoint becomes one later, the gateway detects it.
"""

from __future__ import annotations

import asyncio
import signal
import socket
import sys
from random import SystemRandom
from typing import TYPE_CHECKING, NoReturn

from actcd.cli.command import BadArguments
from actcd.cli.image import health
from actcd.cli.parser import HelpWanted
from actcd.cli.serve.declarations import GATEWAY, read_start
from actcd.cli.signals import end_on
from actcd.cli.standard_output import end_output
from actcd.config.errors import message_line
from actcd.config.gateway import ENDPOINTS_DEFAULT, GatewayFlags
from actcd.config.schema import Logging
from actcd.daemon.listeners.sockets import listen_tcp
from actcd.daemon.logging.logger import make_logger
from actcd.daemon.process.rlimit import raise_limit
from actcd.daemon.process.systemd import notify_ready
from actcd.inputs.addresses import split_host_port
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import Srv, find_clients, lookup_srv
from actcd.proxy.tcpproxy.remotes import Remotes
from actcd.proxy.tcpproxy.secure_endpoints import validate_secure_endpoints
from actcd.proxy.tcpproxy.tcp_proxy import TcpProxy

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    import structlog

    from actcd.net.dns_srv import Lookup

EXIT_FAILED = 1
RETRY_DELAY_0_S = 300.0
"""Seconds between retries if the flag retry-delay is 0."""


class GatewayError(Exception):
    """The gateway cannot start.  The text is for the operator."""


def run(arguments: Sequence[str]) -> int:
    """Run the gateway with *arguments*, which follow the word `gateway`, and return the exit code."""
    try:
        flags = read_start(GATEWAY, GatewayFlags, arguments)
        if isinstance(flags, HelpWanted):
            return end_output(0, flags.text)
        logger = make_logger(Logging())
        endpoints = chosen_endpoints(flags, logger)
        refuse_itself(flags.listen_addr, endpoints)
        listener = _listen(flags.listen_addr)
    except (BadArguments, GatewayError) as refused:
        print(message_line(str(refused)), file=sys.stderr)  # noqa: T201 - as in etcd, whose log begins later
        return EXIT_FAILED
    # There is nothing to complete: connections end as they would after a crash of the machine.
    end_on(signal.SIGINT)
    raise_limit(logger)
    health.record_gateway(flags.listen_addr)
    notify_ready(logger)
    gateway = TcpProxy(Remotes(endpoints, SystemRandom()), flags.retry_delay or RETRY_DELAY_0_S, logger)
    try:
        asyncio.run(gateway.run(listener))
    except OSError as error:
        logger.critical("the gateway's listener failed", error=str(error))
    return EXIT_FAILED


def chosen_endpoints(
    flags: GatewayFlags, logger: structlog.stdlib.BoundLogger, lookup: Lookup = lookup_srv
) -> tuple[Srv, ...]:
    """Return the endpoints from DNS that pass validation; if there are none, those on the command line."""
    if flags.trusted_ca_file and not flags.discovery_srv:
        logger.warning("trusted-ca-file has no effect without discovery-srv: clients check the members themselves")
    if flags.discovery_srv:
        discovered = _discovered(flags, logger, lookup)
        if discovered:
            return discovered
    given = "" if flags.discovery_srv and flags.endpoints == ENDPOINTS_DEFAULT else flags.endpoints
    endpoints = tuple(_parsed_endpoint(endpoint) for endpoint in given.split(",") if endpoint)
    if not endpoints:
        raise GatewayError("no endpoints found")
    return endpoints


def refuse_itself(listen_addr: str, endpoints: Iterable[Srv], resolve: Callable[[str], set[str]] | None = None) -> None:
    """Raise GatewayError if an endpoint is the gateway itself, because connections would be forwarded endlessly."""
    resolve = resolve or _addresses
    host, port = _parsed(listen_addr) or _refuse(f"failed to validate listen address: {listen_addr}")
    listening = _resolved(resolve, host, "failed to resolve listen host")
    everywhere = not listening.isdisjoint({"0.0.0.0", "::"})  # noqa: S104 - requested by the operator
    for endpoint in endpoints:
        addresses = _resolved(resolve, endpoint.target, "failed to resolve endpoint host")
        for address in addresses if endpoint.port == port else ():
            if address in listening or (everywhere and _is_local(address)):
                raise GatewayError(
                    f"SRV or endpoint ({endpoint.address}->{address}:{endpoint.port}) should not resolve to the "
                    f"gateway listen addr ({listen_addr})"
                )


def _discovered(flags: GatewayFlags, logger: structlog.stdlib.BoundLogger, lookup: Lookup) -> tuple[Srv, ...]:
    domain = flags.discovery_srv
    try:
        found = find_clients(domain, flags.discovery_srv_name, lookup)
    except LookupFailed as failure:
        raise GatewayError(str(failure)) from failure
    urls = [each.url for each in found]
    logger.info("discovered cluster from SRV", srv_server=domain, endpoints=urls)
    if not flags.insecure_discovery:
        try:
            found, faults = validate_secure_endpoints(found, domain, flags.trusted_ca_file)
        except OSError as error:
            raise GatewayError(f"cannot read the authority {flags.trusted_ca_file}: {error}") from error
        good = [each.url for each in found]
        if faults:
            logger.warning(
                "failed to validate discovered endpoints", srv_server=domain, endpoints=good, error=",".join(faults)
            )
        else:
            logger.info("using validated discovered SRV endpoints", srv_server=domain, endpoints=good)
    return tuple(each.srv for each in found)


def _parsed_endpoint(endpoint: str) -> Srv:
    host, port = _parsed(endpoint.partition("://")[2] or endpoint) or _refuse(f'error parsing endpoint "{endpoint}"')
    return Srv(host, port)


def _parsed(address: str) -> tuple[str, int] | None:
    try:
        return split_host_port(address)
    except ValueError:
        return None


def _refuse(text: str) -> NoReturn:
    raise GatewayError(text)


def _resolved(resolve: Callable[[str], set[str]], host: str, failure: str) -> set[str]:
    try:
        return resolve(host)
    except OSError as error:
        raise GatewayError(f"{failure}: {host}") from error


def _addresses(host: str) -> set[str]:
    if not host:
        raise OSError("the host name is empty")
    return {str(found[4][0]) for found in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}


def _is_local(address: str) -> bool:
    """Return whether *address* belongs to this machine."""
    with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def _listen(address: str) -> socket.socket:
    host, port = _parsed(address) or _refuse(f"failed to validate listen address: {address}")
    try:
        return listen_tcp(host, port)
    except OSError as error:
        raise GatewayError(f"listen tcp {address}: {(error.strerror or str(error)).lower()}") from error
