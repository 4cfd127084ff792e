"""Each setting that keeps someone out refuses a real connection, at each listener of each kind of server.

Clients and peers have different authorities, lists and names, so a setting that is taken from the other side fails.
"""

import json
import socket
import ssl
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPSConnection

import pytest
import structlog

from actcd import Client
from actcd.cli.cert.authority import Authority as OwnAuthority
from actcd.cli.cert.authority import Holder, new_key
from actcd.cli.serve import grpc_proxy, v2_proxy
from actcd.cli.serve.declarations import GRPC_PROXY, read_start
from actcd.client import PermissionDenied
from actcd.config.grpc_proxy import ProxyFlags
from actcd.daemon.bootstrap.discovery import find_peers
from actcd.daemon.discovery.cancellation import StopToken
from actcd.daemon.tls.load import load_member_tls
from actcd.net.tls.context import trusting_context
from tests.e2e.forked import run_command
from tests.e2e.given_settings import as_config, as_file, as_flags
from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy
from tests.e2e.harness import (
    START_TIMEOUT_S,
    Server,
    actcd,
    initial_cluster,
    reserve_neighbours,
    reserve_port,
    running,
    wait_for,
)
from tests.e2e.security.barriers import GROUPS, HEADERS
from tests.support.pki import Authority

pytestmark = pytest.mark.e2e

LOGGER = structlog.get_logger()
LISTENERS = {
    "native": ("client", "client-http", "metrics", "peer"),
    "grpcio": ("client", "metrics", "peer"),
    "waiting seat": ("metrics", "peer"),
    "proxy: on": ("client", "metrics"),
    "grpc-proxy": ("client", "metrics"),
}
FOR_BROWSERS = {"native": "client-http", "grpcio": "client", "proxy: on": "client"}
"""The listener with the JSON gateway. It also serves without TLS here."""
WEBSOCKET = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Key": "A" * 22 + "==",
    "Sec-WebSocket-Version": "13",
}


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    """A folder for each side, with a good certificate, and others that differ from it in one respect."""
    folder = tmp_path_factory.mktemp("pki")
    for side in ("client", "peer"):
        authority, good = Authority(folder / side), {"common_name": side, "dns": (side,)}
        authority.issue("good", **good)
        authority.issue("cn", **good | {"common_name": ""})
        authority.issue("host", **good | {"dns": ("other",)})
        authority.issue("address", common_name=side, dns=(), addresses=("192.0.2.1",))
        authority.revoke(folder / side / "crl", authority.issue("revoked", **good))
        Authority(folder / side, "foreign-ca").issue("foreign", **good)
    (folder / "system.pem").write_text("".join(path.read_text() for path in folder.glob("*/ca.pem")))
    return folder


def value_of(barrier, folder):
    if isinstance(barrier.value, list):
        return [each.format(folder.name) for each in barrier.value]
    return barrier.value.format(folder) if isinstance(barrier.value, str) else barrier.value


def is_served(port, context):
    """Whether a request gets a response. A timeout or a closed port is an error, and not a refusal."""
    with closing(HTTPSConnection("127.0.0.1", port, timeout=60, context=context)) as connection:
        try:
            connection.request("GET", "/")
            connection.getresponse().close()
        except ssl.SSLError, ConnectionResetError, BrokenPipeError:
            return False
    return True


def status_for_page(port, context, origin):
    with closing(HTTPSConnection("127.0.0.1", port, timeout=60, context=context)) as connection:
        connection.request("GET", "/version", headers={"Origin": origin})
        return connection.getresponse().status


def caller(pki, listener, shows="good", version=None, ciphers="ECDHE"):
    folder = pki / ("peer" if listener == "peer" else "client")
    context = trusting_context(folder / "ca.pem")
    context.set_ciphers(ciphers)
    if shows:
        context.load_cert_chain(folder / f"{shows}.pem", folder / f"{shows}.key")
    if version:
        context.minimum_version = context.maximum_version = version
    return context


def status_with(port, header, value):
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("GET", "/v3/watch", headers=WEBSOCKET | {header: value})
        return connection.getresponse().status


def is_listening(server, port):
    assert server.process.poll() is None, server.log_tail()
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def guarded(kind, barriers, pki, folder, behind, new_port):
    """Return a server with *barriers*, and the ports of its listeners. Proxies forward to the member *behind*."""
    server = GrpcProxy(actcd_proxy(), folder) if kind == "grpc-proxy" else Server(actcd(), folder)
    server.environment = {"SSL_CERT_FILE": str(pki / "system.pem"), "SSL_CERT_DIR": str(pki)}
    server.peer_scheme = "https"
    ports = {"client": server.client_port, "peer": server.peer_port}
    ports = {name: ports.get(name) or new_port() for name in LISTENERS[kind]}
    if kind == "grpc-proxy":
        values = {each.flag: value_of(each, pki / "client") for each in barriers}
        flags = {name: ",".join(value) if isinstance(value, list) else value for name, value in values.items()}
        server.flags = as_flags(flags | {"metrics-addr": f"https://127.0.0.1:{ports['metrics']}"})
        server.behind = [behind.endpoint]
        return server, ports
    settings = {getattr(each, side): value_of(each, pki / side) for each in barriers for side in ("client", "peer")}
    settings |= {name: accepted for name, (_, accepted, *_) in HEADERS.items()}
    settings |= {f"listen-{name}-urls": f"https://127.0.0.1:{port}" for name, port in ports.items()}
    if name := FOR_BROWSERS.get(kind):
        settings[f"listen-{name}-urls"] += f",http://127.0.0.1:{ports[name]}"
    if kind == "waiting seat":
        settings |= {"members": initial_cluster([server]), "found-cluster": "never"}
        settings |= {"initial-cluster": None, "initial-advertise-peer-urls": None}
    elif kind == "proxy: on":
        settings |= {"proxy": "on", "initial-cluster": initial_cluster([behind])}
    else:
        settings["engine"] = kind
    server.settings = as_file(settings)
    return server, ports


@pytest.mark.parametrize("group", GROUPS)
@pytest.mark.parametrize("kind", LISTENERS)
def test_each_barrier_refuses_its_caller_at_each_listener(pki, server, tmp_path, kind, group):
    barriers = [each for each in GROUPS[group] if each.flag or kind != "grpc-proxy"]
    with ExitStack() as stack:
        subject, ports = guarded(
            kind, barriers, pki, tmp_path, server, lambda: stack.enter_context(reserve_port()).getsockname()[1]
        )
        stack.enter_context(closing(subject)).launch()
        wait_for(lambda: all(is_listening(subject, port) for port in ports.values()), START_TIMEOUT_S, "it listens")
        for listener, port in ports.items():
            refused = [each.refused for each in barriers if each.refused]
            if listener in {"peer", "metrics"} and "proxy" not in kind:
                refused.append({"shows": "address"})  # unless skip-client-san-verification is set
            served = [each for each in (*refused, {}) if is_served(port, caller(pki, listener, **each))]
            assert served == [{}], listener
            if (kind, listener) != ("native", "client"):  # it serves only gRPC here
                named, other = (status_for_page(port, caller(pki, listener), each) for each in HEADERS["cors"][1:3])
                assert (named == 403, other) == (kind == "grpc-proxy", 403), listener
        for header, accepted, other, status in HEADERS.values() if kind in FOR_BROWSERS else ():
            assert [status_with(ports[FOR_BROWSERS[kind]], header, each) for each in (other, accepted)] == [status, 101]


def test_the_setting_certificates_admits_only_users_as_clients_and_only_members_as_peers(tmp_path):
    with reserve_neighbours() as (client_port, peer_port), closing(Server(actcd(), tmp_path)) as member:
        settings = {"name": "a", "members": f"a=https://127.0.0.1:{peer_port}", "certificates": "certs"}
        member.config = lambda: member.chosen_settings() | settings | {"data-dir": str(member.data_dir)}
        member.file.write_text(json.dumps(member.config()))
        assert run_command(["cert", f"--config-file={member.file}", "--user=ann"], {}).returncode == 0
        certs = member.file.with_name("certs")
        Authority(tmp_path).issue("foreign", common_name="actcd-peer")
        signer = OwnAuthority((certs / "ca.pem").read_bytes(), (certs / "ca.key").read_bytes())
        (tmp_path / "server.key").write_bytes(key := new_key())
        (tmp_path / "server.pem").write_bytes(signer.sign(Holder("web", ["127.0.0.1"]), key, 1))
        stems = {name: certs / "users" / name for name in ("root", "ann")} | {"member": certs / "127.0.0.1/member"}
        stems |= {name: tmp_path / name for name in ("foreign", "server")}

        def client(name):
            files = {"ca": certs / "ca.pem", "cert": f"{stems[name]}.pem", "key": f"{stems[name]}.key"}
            return Client(f"127.0.0.1:{client_port}", **files, timeout=START_TIMEOUT_S)

        def admitted(port):
            contexts = {name: trusting_context(certs / "ca.pem") for name in ("nobody", *stems)}
            for name, stem in stems.items():
                contexts[name].load_cert_chain(f"{stem}.pem", f"{stem}.key")
            return {name for name, context in contexts.items() if is_served(port, context)}

        member.launch()
        for name in ("ann", "member"):  # the very first request is checked
            with client(name) as stranger, pytest.raises(PermissionDenied):
                stranger.put("key", "value")
        with client("root") as root:
            root.admin.add_role("shop")
        assert admitted(client_port) == set(stems) - {"foreign"}
        assert admitted(peer_port) == {"member"}
        assert {json.loads(line)["local_member_name"] for line in member.log_path.read_text().splitlines()} == {"a"}


# -- outgoing connections --------------------------------------------------------------------------------------------


def member_reaches(target, settings):
    settings = settings | {"initial-cluster": f"other=https://{target.endpoint}"}
    return is_served(target.client_port, load_member_tls(as_config(settings), LOGGER).dialling.context())


def plan_reaches(target, plan):
    plan.listeners[0].socket.close()
    for_calls, for_pages = plan.upstream.tls.value().context, plan.fetching.context()
    for_calls.set_alpn_protocols(["http/1.1"])
    (outcome,) = {is_served(target.client_port, context) for context in (for_calls, for_pages)}
    return outcome


def old_proxy_reaches(target, settings):
    usual = {"proxy": "on", "listen-client-urls": "http://127.0.0.1:0", "initial-cluster": initial_cluster([target])}
    return plan_reaches(target, v2_proxy.plan(as_config(usual | settings), LOGGER, lambda: False))


def grpc_proxy_reaches(target, flags):
    given = as_flags({"listen-addr": "127.0.0.1:0", "endpoints": target.endpoint} | flags)
    return plan_reaches(target, grpc_proxy.plan(read_start(GRPC_PROXY, ProxyFlags, ["start", *given]), LOGGER))


def discovery_reaches(target, settings):
    usual = {"discovery-token": "t", "discovery-endpoints": [target.endpoint]}
    usual |= {"discovery-dial-timeout": "60s", "discovery-request-timeout": "60s"}
    return bool(find_peers(as_config(usual | settings), StopToken(lambda: False)))


AS_PEER = (
    {"peer-trusted-ca-file": "ca.pem", "peer-client-cert-file": "cn.pem", "peer-client-key-file": "cn.key"},
    ({"peer-trusted-ca-file": "foreign-ca.pem"}, False),
    ({"peer-client-cert-file": "", "peer-client-key-file": ""}, False),
    ({"peer-cert-file": "foreign.pem", "peer-key-file": "foreign.key"}, True),
    ({"peer-crl-file": "crl"}, False),
    ({"peer-cert-allowed-cn": ["other"]}, False),
    ({"peer-cert-allowed-hostname": ["other"]}, False),
    ({"tls-min-version": "TLS1.3"}, False),
    ({"cipher-suites": ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"]}, False),
)
OUTGOING = {
    member_reaches: AS_PEER,
    old_proxy_reaches: AS_PEER,
    grpc_proxy_reaches: (
        {"cacert": "ca.pem", "cert": "cn.pem", "key": "cn.key"},
        ({"cacert": "foreign-ca.pem"}, False),
        ({"cacert": "foreign-ca.pem", "insecure-skip-tls-verify": True}, True),
        ({"cert": "", "key": ""}, False),
    ),
    discovery_reaches: (
        {"discovery-cacert": "ca.pem", "discovery-cert": "good.pem", "discovery-key": "good.key"},
        ({"discovery-cacert": "foreign-ca.pem"}, False),
        ({"discovery-cacert": "foreign-ca.pem", "discovery-insecure-skip-tls-verify": True}, True),
        ({"discovery-config.client.secure.server-name": "other"}, False),
        ({"discovery-config.client.secure.server-name": "client"}, True),
    ),
}
"""Settings with which a connection succeeds; then changes of them, and whether it still does."""


def test_outgoing_connections_verify_the_server_and_show_their_certificate(pki, tmp_path, monkeypatch):
    folder, target = pki / "client", Server(actcd(), tmp_path)
    target.settings = as_file(
        {
            "listen-client-urls": f"https://{target.endpoint},http://{target.endpoint}",
            "advertise-client-urls": f"https://{target.endpoint}",
            "cert-file": folder / "revoked.pem",
            "key-file": folder / "revoked.key",
            "trusted-ca-file": folder / "ca.pem",
            "tls-max-version": "TLS1.2",
        }
    )
    with running(target), Client(target.endpoint) as client:
        client.put("/_etcd/registry/t/members/1", initial_cluster([target]))
        monkeypatch.chdir(folder)
        for reaches, (accepted, *rows) in OUTGOING.items():
            for change, expected in (({}, True), *rows):
                assert reaches(target, accepted | change) == expected, (reaches.__name__, change)
