"""`actcd gateway`: its flags, its errors and its choice of endpoints. Messages are those of etcd's gateway."""

from __future__ import annotations

import socket
import ssl
import subprocess
import threading
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.cli.command import BadArguments
from actcd.cli.serve.declarations import GATEWAY, read_start
from actcd.cli.serve.gateway import (
    GatewayError,
    chosen_endpoints,
    refuse_itself,
    run,
)
from actcd.config.gateway import GatewayFlags
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import Srv

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

read_flags = partial(read_start, GATEWAY, GatewayFlags)
LOGGER = structlog.get_logger()


def test_defaults_are_etcds() -> None:
    """A unit file without flags keeps working."""
    assert read_flags(["start"]) == GatewayFlags("127.0.0.1:23790", "127.0.0.1:2379", 60.0, "", "", False, "")
    assert chosen_endpoints(read_flags(["start"]), LOGGER) == (Srv("127.0.0.1", 2379),)


def test_flags_are_read_in_both_forms() -> None:
    """The list of endpoints may be repeated."""
    given = "start --listen-addr=[::1]:1 --endpoints a:1,b:2 --endpoints=https://c:3 --retry-delay 1m30s word"
    options = read_flags([*given.split(), "--insecure-discovery", "--discovery-srv", "x.org"])
    assert options == GatewayFlags("[::1]:1", "a:1,b:2,https://c:3", 90.0, "x.org", "", True, "")
    assert not read_flags(["start", "--insecure-discovery=false"]).insecure_discovery


def test_flags_may_come_before_the_command() -> None:
    """Unit files for etcd have them there."""
    given = "--endpoints=a:1 --listen-addr :2 --insecure-discovery start --retry-delay=1s"
    assert read_flags(given.split()) == GatewayFlags(":2", "a:1", 1.0, "", "", True, "")


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--endpoints=a:1"], "unknown flag: --endpoints"),
        (["start", "--nope"], "unknown flag: --nope"),
        (["start", "--retry-delay", "x"], 'invalid argument "x" for "--retry-delay" flag'),
        (["start", "--retry-delay=-1s"], "must not be negative"),
        (["start", "--insecure-discovery=maybe"], 'invalid argument "maybe" for "--insecure-discovery" flag'),
        (["start", "--endpoints"], "flag needs an argument: --endpoints"),
        (["stop"], 'unknown command "stop"'),
    ],
)
def test_invalid_arguments_are_rejected(arguments: list[str], text: str) -> None:
    """No argument is ignored silently."""
    with pytest.raises(BadArguments, match=text):
        read_flags(arguments)


def test_help() -> None:
    """The command alone shows the help, too, as in etcd."""
    for arguments in ([], ["--help"], ["start", "-h"]):
        assert "--retry-delay" in read_flags(arguments).text


@pytest.mark.parametrize(("endpoints", "text"), [("foo", 'error parsing endpoint "foo"'), ("", "no endpoints found")])
def test_invalid_endpoints_are_rejected(endpoints: str, text: str) -> None:
    """The errors are etcd's."""
    with pytest.raises(GatewayError, match=text):
        chosen_endpoints(read_flags(["start", "--endpoints", endpoints]), LOGGER)


@pytest.mark.parametrize(
    ("listen", "endpoint", "text"),
    [
        ("foo", "a:1", "failed to validate listen address: foo"),
        (":1", "a:1", "failed to resolve listen host: $"),
        ("unknown:1", "a:1", "failed to resolve listen host: unknown"),
        ("a:1", "unknown:1", "failed to resolve endpoint host: unknown"),
        ("a:1", "b:1", r"\(b:1->10\.0\.0\.1:1\) should not resolve to the gateway listen addr \(a:1\)"),
        ("any:1", "own:1", r"\(own:1->127\.0\.0\.1:1\) should not resolve"),
    ],
)
def test_a_gateway_to_itself_is_refused(listen: str, endpoint: str, text: str) -> None:
    """CVE-2020-15114: each connection would open another one.

    Listening on all interfaces includes all own addresses.
    """
    hosts = {"a": {"10.0.0.1"}, "b": {"10.0.0.2", "10.0.0.1"}, "own": {"127.0.0.1"}, "any": {"0.0.0.0"}}

    def resolve(host: str) -> set[str]:
        if host not in hosts:
            raise OSError
        return hosts[host]

    host, port = endpoint.split(":")
    with pytest.raises(GatewayError, match=text):
        refuse_itself(listen, [Srv(host, int(port))], resolve)
    refuse_itself("a:1", [Srv("b", 2), Srv("own", 1)], resolve)


def test_a_port_in_use_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is 1, and standard error has the reason."""
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        assert run(["start", "--listen-addr", address]) == 1
    assert f"listen tcp {address}: address already in use" in capsys.readouterr().err


@contextmanager
def member_with_certificate(folder: Path, domain: str) -> Iterator[int]:
    """Accept TLS connections as *domain*, with the certificate in folder/cert.pem. Yield the port."""
    cert, key = folder / "cert.pem", folder / "key.pem"
    made = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1"
    made += " -pkeyopt ec_param_enc:named_curve"  # not the default of macOS' LibreSSL
    subject = ["-subj", f"/CN={domain}", "-addext", f"subjectAltName=DNS:{domain}"]
    files = ["-keyout", str(key), "-out", str(cert)]
    subprocess.run([*made.split(), *subject, *files], check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        is_over = threading.Event()
        thread = threading.Thread(target=_handshakes, args=(listener, context, is_over))
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            is_over.set()
            socket.create_connection(listener.getsockname()).close()  # ends its wait
            thread.join()


def _handshakes(listener: socket.socket, context: ssl.SSLContext, is_over: threading.Event) -> None:
    while not is_over.is_set():
        connection, _ = listener.accept()
        try:
            with connection, context.wrap_socket(connection, server_side=True) as secured:
                secured.recv(1)
        except OSError:
            continue  # the client rejected the certificate


def test_members_that_dns_names_must_show_the_domains_certificate(tmp_path: Path) -> None:
    """CVE-2020-15136: DNS records can be forged.

    Members with another certificate or none are left out, with a warning.
    """
    with member_with_certificate(tmp_path, "example.org") as port:

        def lookup(service: str, _domain: str) -> Sequence[Srv]:
            return [Srv("127.0.0.1", port) if service == "etcd-client-ssl" else Srv("127.0.0.1", 1)]

        flags = ["start", "--discovery-srv", "example.org", "--trusted-ca-file", str(tmp_path / "cert.pem")]
        assert chosen_endpoints(read_flags(flags), LOGGER, lookup) == (Srv("127.0.0.1", port),)
        flags[2] = "other.org"
        with pytest.raises(GatewayError, match="no endpoints found"):
            chosen_endpoints(read_flags(flags), LOGGER, lookup)
        assert chosen_endpoints(read_flags([*flags, "--endpoints", "a:1"]), LOGGER, lookup) == (Srv("a", 1),)
        both = (Srv("127.0.0.1", port), Srv("127.0.0.1", 1))
        assert chosen_endpoints(read_flags([*flags, "--insecure-discovery"]), LOGGER, lookup) == both


def test_an_authority_that_cannot_be_read_is_refused(tmp_path: Path) -> None:
    """Otherwise the gateway would trust no member, or every server."""
    flags = ["start", "--discovery-srv", "x", "--trusted-ca-file", str(tmp_path / "none")]
    with pytest.raises(GatewayError, match="cannot read the authority"):
        chosen_endpoints(read_flags(flags), LOGGER, lambda *_: [Srv("a", 1)])


def test_a_domain_without_records_is_refused() -> None:
    """The error names both lookups."""

    def lookup(service: str, domain: str) -> Sequence[Srv]:
        raise LookupFailed(f"lookup _{service}._tcp.{domain}: no such host")

    with pytest.raises(GatewayError, match=r"dns lookup errors: .* and lookup _etcd-client-a\._tcp\.x: no such host"):
        chosen_endpoints(read_flags(["start", "--discovery-srv", "x", "--discovery-srv-name", "a"]), LOGGER, lookup)
