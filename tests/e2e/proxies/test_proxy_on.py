"""The settings `proxy: on` and `proxy: readonly`, with the flags and the JSON clients of etcd 3.5."""

import json
import sys
from base64 import b64encode
from contextlib import ExitStack

import pytest

from actcd import Client
from tests.e2e.clusters.with_dns import WITH_DNS
from tests.e2e.grpc_proxies import OldProxy
from tests.e2e.harness import Program, actcd, initial_cluster, running, wait_for
from tests.e2e.proxies.calls import page
from tests.e2e.security.tls_site import Site, wait_until_up
from tests.support.dns_server import serving

pytestmark = pytest.mark.e2e

KEY = b64encode(b"proxy on").decode()


def test_json_requests_and_the_version_are_forwarded(tmp_path, server):
    value = b64encode(bytes(100_000)).decode()  # large enough for a worker
    with (
        running(OldProxy(actcd(), tmp_path / "proxy", {"initial-cluster": initial_cluster([server])})) as proxy,
        proxy.posting("watch", {"create_request": {"key": KEY}}) as watch,
    ):
        assert json.loads(watch.readline())["result"]["created"]
        assert proxy.post("kv/put", {"key": KEY, "value": value}, **{"Grpc-Timeout": "30S"})[0] == 200
        assert json.loads(proxy.post("kv/range", {"key": KEY})[1])["kvs"][0]["value"] == value
        assert json.loads(watch.readline())["result"]["events"][0]["kv"]["value"] == value
        lease = json.loads(proxy.post("lease/grant", {"TTL": 60})[1])["ID"]
        assert json.loads(proxy.post("lease/keepalive", {"ID": lease})[1])["result"]["TTL"] == "60"
        too_large = {"key": KEY, "value": b64encode(bytes(1_600_000)).decode()}
        assert b"etcdserver: request is too large" in proxy.post("kv/put", too_large)[1]
        assert proxy.versions()["etcdserver"] == server.versions()["etcdserver"]


def test_a_readonly_proxy_finds_its_peers_in_dns_and_applies_its_rules_to_json(tmp_path, server):
    records = {"_etcd-server._tcp.example.org": [f"0 0 {server.peer_port} localhost."]}
    settings = {"proxy": "readonly", "discovery-srv": "example.org", "host-whitelist": "127.0.0.1"}
    with (
        serving(records) as dns,
        running(
            OldProxy(Program("proxy", (sys.executable, "-c", WITH_DNS, str(dns[1]))), tmp_path / "proxy", settings)
        ) as proxy,
    ):
        assert proxy.post("kv/range", {"key": KEY})[0] == 200
        assert b"this proxy is read-only" in proxy.post("kv/put", {"key": KEY})[1]
        assert proxy.post("kv/range", {"key": KEY}, Host="other.example.org")[0] == 421


def test_a_proxy_finds_its_peers_at_a_discovery_service(tmp_path, server):
    with Client(server.endpoint) as client:
        client.put("/_etcd/registry/proxied/members/1", initial_cluster([server]))
    settings = {"discovery-endpoints": f"http://{server.endpoint}", "discovery-token": "proxied"}
    with running(OldProxy(actcd(), tmp_path / "proxy", settings)) as proxy:
        assert proxy.post("kv/range", {"key": KEY})[0] == 200


@pytest.mark.parametrize("setting", ["listen_client_urls", "listen_metrics_urls"])
def test_each_url_is_served_with_its_scheme(tmp_path, server, setting):
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        plain, secure, both = site.port(), site.port(), site.port()
        places = (("https", secure), ("https", both), ("http", both), ("http", plain))
        proxy = site.launch(
            "proxy",
            actcd(),
            proxy="on",
            initial_cluster=initial_cluster([server]),
            client_transport_security=site.section(site.server),
            **{setting: ",".join(f"{scheme}://127.0.0.1:{port}" for scheme, port in places)},
        )
        path = "/proxy/metrics"
        wait_until_up(proxy, plain, path)
        assert [page(port, path)[0] for port in (secure, both)] == [400, 200]
        assert [site.get(port, site.root, path) for port in (secure, both)] == [200, 200]
        assert site.get(secure, None, path) is None


def test_a_proxy_says_why_its_peers_do_not_answer(tmp_path):
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        proxy = site.launch("proxy", actcd(), proxy="on", initial_cluster=f"a=http://127.0.0.1:{site.port()}")
        wait_for(lambda: "proxy-members-unknown" in proxy.log_tail(), 60.0, "it warns")
        assert "refused" in proxy.log_tail()
