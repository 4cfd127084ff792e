"""Calls through proxies and gateways are made as the client's user, never as the user of the proxy's certificate."""

from __future__ import annotations

import subprocess
import sys
from contextlib import ExitStack
from typing import TYPE_CHECKING, Final, NamedTuple

import pytest

from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy, etcd_proxy
from tests.e2e.harness import ROOT, Program, Server, actcd, wait_for
from tests.e2e.security.tls_site import Site, wait_until_up

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.e2e

NAMED: Final = "cert has non empty Common Name (root)"


class Guarded(NamedTuple):
    """A member that authenticates by certificates and tokens. The user root also has a password."""

    site: Site
    server: Server
    endpoint: str
    peer_port: int


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Guarded]:
    with ExitStack() as stack:
        site = Site(tmp_path_factory.mktemp("site"), stack)
        port, pages, peers = (site.port() for _ in range(3))
        server = site.launch(
            "member",
            actcd(),
            listen_client_urls=f"https://127.0.0.1:{port}",
            advertise_client_urls=f"https://127.0.0.1:{port}",
            listen_peer_urls=f"http://127.0.0.1:{peers}",
            initial_advertise_peer_urls=f"http://127.0.0.1:{peers}",
            initial_cluster=f"member=http://127.0.0.1:{peers}",
            listen_metrics_urls=f"http://127.0.0.1:{pages}",
            client_transport_security=site.section(site.server),
        )
        wait_until_up(server, pages)
        endpoint = f"127.0.0.1:{port}"
        for command in ("put secret x", "user add root:p", "user grant-role root root", "auth enable"):
            assert "rror" not in site.etcdctl(f"https://{endpoint}", *command.split(), certificate=site.root), command
        yield Guarded(site, server, endpoint, peers)


@pytest.mark.parametrize("program", [actcd_proxy(), etcd_proxy()], ids=lambda program: program.name)
def test_a_proxy_whose_certificate_has_a_name_does_not_start(guarded: Guarded, program: Program) -> None:
    """A proxy whose certificate has a Common Name does not start.

    Otherwise clients without a token would get the identity in the proxy's certificate.
    """
    site = guarded.site
    shown = (f"--cert={site.root.pem}", f"--key={site.root.key}", f"--cacert={site.authority.pem}")
    flags = (f"--endpoints={guarded.endpoint}", f"--listen-addr=127.0.0.1:{site.port()}", *shown)
    done = subprocess.run([*program.command, *flags], cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, NAMED in done.stderr) == (1, True), done.stderr


def test_a_v2_proxy_whose_certificate_has_a_name_does_not_start(guarded: Guarded) -> None:
    """The same holds for the configuration of a v2 proxy.

    There the certificate for peers is the one that members would see.
    """
    site = guarded.site
    proxy = site.launch(
        "old",
        actcd(),
        proxy="on",
        initial_cluster=f"member=http://127.0.0.1:{guarded.peer_port}",
        peer_transport_security=site.section(site.root),
    )
    assert proxy.process is not None
    assert proxy.process.wait(60.0) == 1
    assert NAMED in proxy.log_tail()


def test_only_tokens_identify_clients_of_a_proxy(guarded: Guarded) -> None:
    """Through a proxy, only the token identifies a client.

    Certificates of clients or of the proxy give no identity, also after the proxy's certificate is replaced.
    """
    site = guarded.site
    nameless = site.authority.issue("proxy", common_name="")
    shown = (f"--cert={nameless.pem}", f"--key={nameless.key}", f"--cacert={site.authority.pem}")
    served = (f"--cert-file={site.server.pem}", f"--key-file={site.server.key}")
    known = f"--trusted-ca-file={site.authority.pem}"
    folder = site.folder / "proxy"
    proxy = GrpcProxy(actcd_proxy(), folder, behind=[guarded.endpoint], flags=[*shown, *served, known])
    with ExitStack() as stack:
        stack.callback(proxy.close)
        proxy.launch()
        wait_for(lambda: site.get(proxy.client_port, site.root, "/health") == 200, 30.0, "the proxy is healthy")

        def ask(*more: str) -> str:
            return site.etcdctl(f"https://{proxy.endpoint}", "get", "secret", *more, certificate=site.root)

        assert "user name is empty" in ask()
        assert ask("--user=root:p") == "secret\nx"
        assert site.get(proxy.client_port, site.root, "/proxy/health") == 200
        site.authority.issue("proxy", common_name="root")
        wait_for(lambda: NAMED in proxy.log_tail(), 15.0, "the new certificate is refused")
        assert "user name is empty" in ask()
        site.authority.issue("proxy", common_name="")
        wait_for(lambda: "reloaded TLS files" in proxy.log_tail(), 15.0, "the next one is taken")
        assert ask("--user=root:p") == "secret\nx"
        assert "user name is empty" in ask()


def test_certificates_identify_clients_of_the_tcp_gateway(guarded: Guarded) -> None:
    """The TCP gateway passes TLS through unchanged and has no certificate, so clients keep their identity."""
    site = guarded.site
    port = site.port()
    command = [sys.executable, "-m", "actcd", "gateway", "start", f"--listen-addr=127.0.0.1:{port}"]
    log_path = site.folder / "gateway.log"
    with log_path.open("wb") as log:
        gateway = subprocess.Popen([*command, f"--endpoints={guarded.endpoint}"], cwd=ROOT, stdout=log, stderr=log)
    try:
        wait_for(lambda: b"ready to proxy client requests" in log_path.read_bytes(), 15.0, "the gateway is ready")
        through = f"https://127.0.0.1:{port}"
        assert site.etcdctl(through, "get", "secret", certificate=site.root) == "secret\nx"
        stranger = site.authority.issue("stranger")
        assert "permission denied" in site.etcdctl(through, "get", "secret", certificate=stranger)
    finally:
        gateway.kill()
        gateway.wait()
