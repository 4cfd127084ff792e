"""`actcd grpc-proxy start` in a production setup: TLS on both sides, members from DNS, and pages on a separate port."""

from __future__ import annotations

import http
import re
import sys
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from tests.e2e.clusters.with_dns import WITH_DNS
from tests.e2e.grpc_proxies import GrpcProxy
from tests.e2e.harness import START_TIMEOUT_S, Program, actcd, wait_for
from tests.e2e.proxies.calls import page
from tests.e2e.security.tls_site import Site, wait_until_up
from tests.support.dns_server import serving

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.e2e

DOMAIN = "example.org"


def test_a_proxy_works_with_tls_on_both_sides(tmp_path: Path) -> None:
    """Clients reach members through two TLS connections.

    The proxy finds the members through DNS, and then asks them for their addresses.
    """
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        nameless = site.authority.issue("proxy", common_name="")
        member_cert = site.authority.issue("member", dns=(DOMAIN, "localhost"))
        first, second, plain, pages = (site.port() for _ in range(4))
        urls = f"https://127.0.0.1:{first},https://127.0.0.1:{second}"
        server = site.launch(
            "member",
            actcd(),
            listen_client_urls=urls,
            advertise_client_urls=urls,
            listen_metrics_urls=f"http://127.0.0.1:{plain}",
            client_transport_security=site.section(member_cert),
        )
        wait_until_up(server, plain)
        dns = stack.enter_context(
            serving({f"_etcd-client-ssl._tcp.{DOMAIN}": [f"0 0 {first} localhost."], f"_etcd-client._tcp.{DOMAIN}": []})
        )
        program = Program("proxy", (sys.executable, "-c", WITH_DNS, str(dns[1]), "grpc-proxy", "start"))
        flags = {
            "discovery-srv": DOMAIN,
            "cacert": site.authority.pem,
            "cert": nameless.pem,
            "key": nameless.key,
            "cert-file": site.server.pem,
            "key-file": site.server.key,
            "trusted-ca-file": site.authority.pem,
            "metrics-addr": f"http://127.0.0.1:{pages}",
            "endpoints-auto-sync-interval": "500ms",
            "advertise-client-url": "",
            "enable-pprof": "true",
        }
        proxy = GrpcProxy(program, tmp_path / "proxy", flags=[f"--{name}={value}" for name, value in flags.items()])
        stack.callback(proxy.close)
        proxy.launch()
        wait_until_up(proxy, pages)

        secure = f"https://{proxy.endpoint}"
        assert site.etcdctl(secure, "put", "k", "v", certificate=site.root) == "OK"
        assert site.etcdctl(secure, "get", "k", certificate=site.root) == "k\nv"
        assert "OK" not in site.etcdctl(secure, "put", "k", "stranger")
        assert "OK" not in site.etcdctl(f"http://{proxy.endpoint}", "put", "k", "plain")
        assert site.etcdctl(f"https://127.0.0.1:{first}", "get", "k", certificate=site.root) == "k\nv"

        assert site.get(proxy.client_port, site.root, "/health") == http.HTTPStatus.OK
        assert site.get(proxy.client_port, None, "/health") is None
        assert page(pages, "/health") == (200, b'{"health":"true","reason":""}')
        assert b"etcd_server_has_leader 1" in page(pages, "/metrics")[1]
        assert b"etcd_grpc_proxy_cache_keys_total" in page(pages, "/proxy/metrics")[1]
        assert b"goroutine" in page(pages, "/debug/pprof/")[1]
        assert b"thread MainThread" in page(pages, "/debug/pprof/goroutine")[1]

        def log() -> str:
            return proxy.log_path.read_text()

        assert f"localhost:{first}" in next(
            line for line in log().splitlines() if "discovered cluster from SRV" in line
        )
        found = re.compile(rf"addresses have changed.*127\.0\.0\.1:({first}|{second}).*127\.0\.0\.1:({first}|{second})")
        wait_for(lambda: found.search(log()) is not None, START_TIMEOUT_S, "the members have reported their addresses")
        assert site.etcdctl(secure, "get", "k", certificate=site.root) == "k\nv"
        assert proxy.end() == -15

        trusting = [each for each in proxy.flags if not each.startswith(("--cacert", "--metrics-addr"))]
        stranger = GrpcProxy(program, tmp_path / "stranger", flags=trusting)
        stack.callback(stranger.close)
        stranger.launch()
        told = "failed to validate discovered endpoints"
        wait_for(lambda: told in stranger.log_path.read_text(), START_TIMEOUT_S, "the untrusted authority is reported")
