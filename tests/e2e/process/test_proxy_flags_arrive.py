"""Each flag of grpc-proxy and gateway, and each setting that `proxy: on` uses, reaches the part that acts on it.

The commands run in this process, up to the start of their actors. arrivals.py explains the tables.
"""

from dataclasses import fields
from types import SimpleNamespace

import pytest

from actcd.cli.serve import gateway, grpc_proxy, v2_proxy
from actcd.config.gateway import GatewayFlags
from actcd.config.grpc_proxy import ProxyFlags
from actcd.daemon.process.pprof import PROFILES
from actcd.net.http_proxy import proxies_in
from actcd.net.listener import NativeListener
from actcd.net.rpc import Routes
from actcd.proxy.grpcproxy.upstream.connections import limits_of
from actcd.proxy.tcpproxy.tcp_proxy import TcpProxy
from tests.e2e.given_settings import as_config, as_flags
from tests.e2e.harness import initial_cluster
from tests.e2e.process.arrivals import Recorder, Row, chosen_in, covered_by, expected_by
from tests.e2e.security import barriers
from tests.support.dns_server import serving, use
from tests.support.sources import needs_sources

pytestmark = [pytest.mark.e2e, needs_sources]

CLASSES = (NativeListener, TcpProxy)
FUNCTIONS = (
    (grpc_proxy, "make_logger"),
    (grpc_proxy, "self_signed"),
    (v2_proxy, "make_logger"),
    (v2_proxy, "listen"),
)
ENVIRONMENT = {"HTTPS_PROXY": "http://127.0.0.1:1"}
"""Connections to loopback addresses never use this proxy."""

LIMITS = {
    "grpc-keepalive-interval": Row("11s", {"NativeListener.limits.keepalive_interval_s": 11}),
    "grpc-keepalive-min-time": Row("12s", {"NativeListener.limits.keepalive_min_time_s": 12}),
    "grpc-keepalive-timeout": Row("13s", {"NativeListener.limits.keepalive_timeout_s": 13}),
    "max-concurrent-streams": Row(14, {"NativeListener.limits.concurrent_streams_max": 14}),
}
VALUES = LIMITS | {
    "advertise-client-url": Row("proxy:1", {"ProxyServerActor.settings.advertise_client_url": "proxy:1"}),
    "auto-tls": Row(True, {"NativeListener.security.tls.files.certificate.name": "cert.pem"}),
    "data-dir": Row("data", {"self_signed.folder.parent.parent.name": "data"}),
    "dial-keepalive-time": Row("15s", {"upstream_limits.ping_after_s": 15}),
    "dial-keepalive-timeout": Row("16s", {"upstream_limits.ping_timeout_s": 16}),
    "endpoints-auto-sync-interval": Row("17s", {"UpstreamActor.settings.sync_interval_s": 17}),
    "experimental-leasing-prefix": Row("l/", {"ProxyServerActor.settings.leasing_prefix": b"l/"}),
    "max-recv-bytes": Row(1800, {"upstream_limits.message_bytes_max": 1800}),
    "max-send-bytes": Row(1900, {"UpstreamActor.settings.send_bytes_max": 1900}),
    "namespace": Row("n/", {"ProxyServerActor.settings.namespace": b"n/"}),
    "resolver-prefix": Row("r/", {"RegistryActor.settings.resolver_prefix": "r/"}),
    "resolver-ttl": Row(21, {"RegistryActor.settings.resolver_ttl_s": 21}),
    "self-signed-cert-validity": Row(22, {"self_signed.validity_years": 22}),
}
SWITCHES = {
    "debug": Row(True, {"make_logger.settings.log_level": "debug"}),
    "enable-pprof": Row(True, {"ProxyServerActor.settings.profiles": PROFILES}),
    "experimental-enable-grpc-logging": Row(True, {"ProxyServerActor.settings.log_calls": True}),
    "experimental-serializable-ordering": Row(True, {"ProxyServerActor.settings.ordered": True}),
    "permit-without-stream": Row(True, {"upstream_limits.pings_when_idle": True}),
    "proxy-from-environment": Row(True, {"UpstreamActor.settings.proxies.https": proxies_in(ENVIRONMENT).https}),
}
OWN_TESTS = {
    "e2e/process/test_proxy_flags_arrive.py": {
        "test_a_member_from_dns_needs_tls_or_insecure_discovery": [
            "discovery-srv",
            "discovery-srv-name",
            "insecure-discovery",
        ]
    },
    "e2e/security/test_barriers.py": {
        "test_each_barrier_refuses_its_caller_at_each_listener": ["listen-addr", "metrics-addr", *barriers.FLAGS],
        "test_outgoing_connections_verify_the_server_and_show_their_certificate": [
            "cacert",
            "cert",
            "key",
            "insecure-skip-tls-verify",
        ],
    },
    "e2e/security/test_tls.py": {"test_certificates_as_in_the_documentation_of_kubernetes": ["endpoints"]},
}

GATEWAY = {"retry-delay": Row("23s", {"TcpProxy.retry_s": 23})}
GATEWAY_TESTS = {
    "e2e/proxies/test_tcp_gateway.py": {"test_clients_reach_the_running_member": ["listen-addr", "endpoints"]},
    "unit/cli/test_gateway_command.py": {
        "test_a_domain_without_records_is_refused": ["discovery-srv", "discovery-srv-name"],
        "test_members_that_dns_names_must_show_the_domains_certificate": ["insecure-discovery", "trusted-ca-file"],
    },
}

PROXY_ON = LIMITS | {
    "enable-grpc-gateway": Row(False, {"ProxyServerActor.settings.http.gateway": False}),
    "enable-pprof": SWITCHES["enable-pprof"],
    "log-level": Row("error", {"make_logger.settings.log_level": "error"}),
    "max-request-bytes": Row(
        15 << 19,
        {
            "UpstreamActor.settings.send_bytes_max": 8 << 20,
            "ProxyServerActor.settings.http.message_bytes_max": 8 << 20,
            "NativeListener.limits.receive_message_bytes_max": 8 << 20,
        },
    ),
    "socket-reuse-port": Row(True, {"listen.reuse_port": True}),
    "peer-proxy-from-environment": SWITCHES["proxy-from-environment"],
    "proxy": Row("readonly", {"ProxyServerActor.settings.read_only": True}),
}
"""security/test_barriers.py has its settings for TLS and browsers, and proxies/test_proxy_on.py those of discovery."""


def skip(*_arguments):
    pass


@pytest.fixture
def recorder(monkeypatch, tmp_path):
    """Actors are only recorded, and the signals, loggers and garbage collector of this process stay as they are."""
    made = Recorder(monkeypatch, CLASSES, FUNCTIONS)

    def spawn(actor, **arguments):
        made.calls[actor.__name__] = SimpleNamespace(**arguments)

    def run_plan(make_plan, logger):
        plan = make_plan(lambda: False)
        made.calls["upstream_limits"] = limits_of(plan.upstream)
        with plan.listeners[0].socket:
            grpc_proxy.assemble(plan, None, None, None, logger)
            made.calls["ProxyServerActor"].make_engine(Routes({}, {}), None)

    async def close(_proxy, listener):
        listener.close()

    for module in (grpc_proxy, v2_proxy):
        monkeypatch.setattr(module, "run_plan", run_plan)
        monkeypatch.setattr(module, "route_libraries", skip)
    for module, name in ((grpc_proxy, "manage_memory"), (gateway, "end_on"), (gateway, "raise_limit")):
        monkeypatch.setattr(module, name, skip)
    monkeypatch.setattr(grpc_proxy, "Spawner", lambda *_: SimpleNamespace(spawn=spawn, worker=skip, connect=skip))
    monkeypatch.setattr(TcpProxy, "run", close)
    monkeypatch.setenv("HTTPS_PROXY", ENVIRONMENT["HTTPS_PROXY"])
    monkeypatch.chdir(tmp_path)
    return made


def start(command, server, flags):
    command.run(["start", "--listen-addr=127.0.0.1:0", f"--endpoints={server.endpoint}", *as_flags(flags)])


def test_each_flag_has_a_check():
    for flags, table, tests in ((ProxyFlags, VALUES | SWITCHES, OWN_TESTS), (GatewayFlags, GATEWAY, GATEWAY_TESTS)):
        assert {*table, *covered_by(tests)} == {field.name.replace("_", "-") for field in fields(flags)}


@pytest.mark.parametrize(("command", "table"), [(grpc_proxy, VALUES), (gateway, GATEWAY)], ids=["grpc", "gateway"])
def test_each_value_arrives(server, recorder, command, table):
    start(command, server, chosen_in(table))
    assert recorder.values_at(expected_by(table)) == expected_by(table)


def test_each_switch_changes_its_own_place_and_no_other(server, recorder):
    for name in SWITCHES:
        start(grpc_proxy, server, {name: True, "dial-keepalive-time": "9s"})  # which permit-without-stream needs
        assert recorder.arrived(SWITCHES) == {name}


def test_each_setting_of_proxy_on_changes_its_own_place_and_no_other(server, recorder):
    usual = {"proxy": "on", "listen-client-urls": "http://127.0.0.1:0", "initial-cluster": initial_cluster([server])}
    for name, value in chosen_in(PROXY_ON).items():
        v2_proxy.run(as_config(usual | {name: value}), ())
        assert recorder.arrived(PROXY_ON) == {name}


def test_a_member_from_dns_needs_tls_or_insecure_discovery(server, recorder, monkeypatch):
    with serving({"_etcd-client-a._tcp.example.org": [f"0 0 {server.client_port} localhost."]}) as address:
        use(address, monkeypatch)
        for is_insecure, endpoint in ((False, server.endpoint), (True, f"localhost:{server.client_port}")):
            flags = {"discovery-srv": "example.org", "discovery-srv-name": "a", "insecure-discovery": is_insecure}
            start(grpc_proxy, server, flags)
            assert recorder.value_at("UpstreamActor.settings.endpoints") == (endpoint,)
