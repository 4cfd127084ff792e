"""TLS as an operator configures it: access to every listener, user names, rotation, and clusters with members of etcd.

tests/unit/net/tls/test_tls.py covers single handshakes. These tests use whole servers and the real tools.
"""

from __future__ import annotations

import http.client
import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, CHANNEL_OPTIONS, connect, stubs
from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy
from tests.e2e.harness import ACTCD, ROOT, Server, actcd, real_etcd, running, wait_for
from tests.e2e.security.tls_site import Site, wait_until_up
from tests.support.pki import Authority, Issued, replace

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.e2e


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


def logged(server: Server, message: str) -> list[dict[str, Any]]:
    """The lines of the server's log with this message."""
    lines = [line for line in server.log_path.read_text(errors="replace").splitlines() if line.startswith("{")]
    return [line for line in map(json.loads, lines) if line["msg"] == message]


def test_every_listener_accepts_the_same_certificates(site: Site) -> None:
    """Every listener accepts and rejects the same certificates, as configured.

    etcd once ignored the revocation list on separate HTTP listeners (GHSA-3wh4-j44w-pg92). The same server also shows
    user names, rotation and the messages at the start.
    """
    grpc_port, http_port, metrics_port, plain_port = (site.port() for _ in range(4))
    server = site.launch(
        "a",
        actcd(),
        listen_client_urls=f"https://127.0.0.1:{grpc_port},unixs://{site.folder}/s",
        listen_client_http_urls=f"https://127.0.0.1:{http_port}",
        listen_metrics_urls=f"https://127.0.0.1:{metrics_port},http://127.0.0.1:{plain_port}",
        client_transport_security=site.section(site.server, crl_file=str(site.crl)),
    )
    wait_until_up(server, plain_port)
    revoked = site.authority.issue("revoked")
    site.authority.revoke(site.crl, revoked)
    clients = {
        "good": site.root,
        "none": None,
        "stranger's": site.other.issue("stranger"),
        "expired": site.authority.issue("expired", valid=False),
        "revoked": revoked,
    }
    got = {name: [site.get(port, it) for port in (grpc_port, http_port, metrics_port)] for name, it in clients.items()}
    assert got.pop("good") == [404, 200, 404]  # only gRPC, all pages, only the pages of metrics
    assert got == dict.fromkeys(got, [None] * 3)
    assert site.get(metrics_port, site.root, "/metrics") == 200

    # The name in the certificate is the user's. A request through the gateway never has one (CVE-2018-16886).
    endpoint, joe = f"https://127.0.0.1:{grpc_port}", site.authority.issue("joe")
    for command in (
        "put secret x",
        "user add root --no-password",
        "user grant-role root root",
        "user add joe --no-password",
        "role add r",
        "role grant-permission r readwrite k",
        "user grant-role joe r",
        "auth enable",
    ):
        assert "rror" not in site.etcdctl(endpoint, *command.split(), certificate=site.root), command
    assert site.etcdctl(endpoint, "put", "k", "v", certificate=joe) == "OK"
    assert "permission denied" in site.etcdctl(endpoint, "get", "secret", certificate=joe)
    gateway = http.client.HTTPSConnection("127.0.0.1", http_port, timeout=10.0, context=site.context(site.root))
    gateway.request("POST", "/v3/kv/range", body=b'{"key":"c2VjcmV0"}')
    refused = gateway.getresponse()
    assert refused.status == 400
    assert b"CommonName of client sending a request against gateway will be ignored" in refused.read()
    gateway.close()
    with secure_channel(site, grpc_port, site.root) as channel:
        call = stubs(channel).kv.Range
        assert call(rpc_pb2.RangeRequest(key=b"secret"), timeout=CALL_TIMEOUT_S).count == 1
        with pytest.raises(grpc.RpcError) as caught:
            call(rpc_pb2.RangeRequest(key=b"secret"), metadata=[("grpcgateway-accept", "x")], timeout=CALL_TIMEOUT_S)
        assert "user name is empty" in str(caught.value)

    shown = [f"--cacert={site.authority.pem}", f"--cert={site.root.pem}", f"--key={site.root.key}"]
    assert "Snapshot saved" in save(site, f"--endpoints={endpoint}", *shown, "--dial-timeout=20s")
    assert "must be one of" in save(site, "--endpoints=ftp://x:1")

    # A certificate, and then the authority, are replaced: every listener uses them from its next handshake on.
    ports = (grpc_port, http_port, metrics_port)
    before = site.shown(grpc_port)
    site.server = site.authority.issue("server")
    assert len({site.shown(port) for port in ports} - {before}) == 1
    newer = Authority(site.folder / "newer")
    replace(site.authority.pem, newer.pem.read_bytes())
    fresh = newer.issue("server")
    replace(site.server.pem, fresh.pem.read_bytes())
    replace(site.server.key, fresh.key.read_bytes())
    assert [site.get(port, newer.issue("root"), "/version") for port in ports] == [404, 200, 404]
    assert [site.get(port, joe) for port in ports] == [None] * 3
    assert {each["address"] for each in logged(server, "serving client traffic securely")} == {
        f"https://127.0.0.1:{grpc_port}",
        f"https://127.0.0.1:{http_port}",
        f"unixs://{site.folder}/s",
    }
    assert logged(server, "serving client traffic insecurely; this is strongly discouraged!") == []
    assert server.stop() == -15
    assert not (site.folder / "s").exists()


def save(site: Site, *options: str) -> str:
    """The output of `actcd snapshot save`, whether it succeeds or fails."""
    command = [sys.executable, "-m", "actcd", "snapshot", "save", str(site.folder / "backup"), *options]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, encoding="utf-8", timeout=60.0, check=False)
    return done.stdout + done.stderr


def secure_channel(site: Site, port: int, certificate: Issued) -> grpc.Channel:
    """A channel of a client with *certificate*."""
    files = (site.authority.pem, certificate.key, certificate.pem)
    credentials = grpc.ssl_channel_credentials(*(path.read_bytes() for path in files))
    return grpc.secure_channel(f"127.0.0.1:{port}", credentials, options=CHANNEL_OPTIONS)


def test_the_engine_grpcio_uses_the_same_certificates(site: Site) -> None:
    """The engine grpcio uses the same files, also after they are replaced, and passes the client's name to services."""
    port, plain_port = site.port(), site.port()
    server = site.launch(
        "a",
        actcd(),
        engine="grpcio",
        listen_client_urls=f"https://127.0.0.1:{port},unix://{site.folder}/s,unixs://{site.folder}/t",
        listen_metrics_urls=f"http://127.0.0.1:{plain_port}",
        client_transport_security=site.section(site.server),
    )
    wait_until_up(server, plain_port)
    wait_for(lambda: "OK" in site.etcdctl(f"unix://{site.folder}/s", "put", "k", "v"), 20.0, "it serves")

    def served(certificate: Issued, key: bytes = b"k") -> bool:
        with suppress(grpc.RpcError), secure_channel(site, port, certificate) as channel:
            answer = stubs(channel).kv.Range(rpc_pb2.RangeRequest(key=key), timeout=5.0)
            return bool(answer.count)
        return False

    assert served(site.root)
    assert not served(site.other.issue("stranger"))
    assert not served(site.authority.issue("expired", valid=False))
    before = site.shown(port)
    site.server = site.authority.issue("server")
    assert site.shown(port) != before
    replace(site.server.pem, b"half")
    assert served(site.root)
    newer = Authority(site.folder / "newer")
    fresh = newer.issue("server")
    for old, new in ((site.authority.pem, newer.pem), (site.server.key, fresh.key), (site.server.pem, fresh.pem)):
        replace(old, new.read_bytes())
    old_root = site.root
    site.root = newer.issue("root")
    assert served(site.root)
    assert not served(old_root)
    for command in ("user add root --no-password", "user grant-role root root", "auth enable"):
        assert "rror" not in site.etcdctl(f"https://127.0.0.1:{port}", *command.split(), certificate=site.root), command
    assert served(site.root)
    assert not served(newer.issue("nobody"))
    assert not served(newer.issue("longer", common_name="root\0.example"))
    with ThreadPoolExecutor(8) as pool:  # connections replace each other
        assert list(pool.map(served, [site.root, newer.issue("other")] * 20)) == [True, False] * 20
    assert site.get(port, site.root) == 200


def test_actcd_and_etcd_verify_each_other(site: Site) -> None:
    """Members of actcd and etcd verify each other. Strangers are rejected with one log line, and do no harm."""
    peer_ports = [site.port() for _ in range(3)]
    plain_ports = [site.port() for _ in range(3)]
    cluster = ",".join(f"m{number}=https://127.0.0.1:{port}" for number, port in enumerate(peer_ports))
    issued = [site.authority.issue(f"m{number}", common_name="member") for number in range(3)]
    servers = [
        site.launch(
            f"m{number}",
            real_etcd() if number == 2 else actcd(),
            listen_client_urls=f"http://127.0.0.1:{plain_ports[number]}",
            advertise_client_urls=f"http://127.0.0.1:{plain_ports[number]}",
            listen_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_advertise_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_cluster=cluster,
            heartbeat_interval=50,
            election_timeout=1000,
            peer_transport_security=site.section(issued[number], **({} if number == 2 else {"allowed_cn": ["member"]})),
        )
        for number in range(3)
    ]
    for server, port in zip(servers, plain_ports, strict=True):
        wait_until_up(server, port)

    def put_and_read(key: bytes) -> None:
        """Write at each member, and read the value at all members."""
        for writer in plain_ports:
            with connect(f"127.0.0.1:{writer}") as client:
                lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=60), timeout=CALL_TIMEOUT_S).ID
                put = rpc_pb2.PutRequest(key=key, value=b"%d" % writer, lease=lease)
                client.kv.Put(put, timeout=CALL_TIMEOUT_S)
            for reader in plain_ports:
                with connect(f"127.0.0.1:{reader}") as client:
                    answer = client.kv.Range(rpc_pb2.RangeRequest(key=key), timeout=CALL_TIMEOUT_S)
                    assert [kv.value for kv in answer.kvs] == [b"%d" % writer]
                    renewal = iter([rpc_pb2.LeaseKeepAliveRequest(ID=lease)])
                    assert next(client.lease.LeaseKeepAlive(renewal, timeout=CALL_TIMEOUT_S)).TTL == 60

    put_and_read(b"a")
    # On a busy machine, members may have given up a handshake when all of them started.
    refused_before = len(logged(servers[0], "rejected connection on peer endpoint"))
    strangers = [None, site.other.issue("x", common_name="member"), site.authority.issue("y", common_name="stranger")]
    for _ in range(3):
        for stranger in strangers:
            assert site.get(peer_ports[0], stranger, "/members") is None
    assert site.get(peer_ports[0], issued[1], "/members") == 200
    refused = logged(servers[0], "rejected connection on peer endpoint")[refused_before:]
    reasons = [each["reason"] for each in refused]
    assert len(reasons) == len(set(reasons)) == 3, reasons
    assert "client certificate authentication failed" in reasons

    # All certificates are replaced by those of another authority, one member at a time, while both are trusted.
    newer = Authority(site.folder / "newer")
    replace(site.authority.pem, site.authority.pem.read_bytes() + newer.pem.read_bytes())
    for number, old in enumerate(issued):
        fresh = newer.issue(f"m{number}", common_name="member")
        replace(old.key, fresh.key.read_bytes())
        replace(old.pem, fresh.pem.read_bytes())
    for number in (2, 0):  # etcd first: it reads authorities only at its start, and would reject the others
        servers[number].kill()  # both sides connect again
        servers[number].launch()
        wait_until_up(servers[number], plain_ports[number])
    put_and_read(b"b")
    assert site.get(peer_ports[1], newer.issue("z", common_name="member"), "/members") == 200


def test_automatic_certificates_work_with_etcd(site: Site) -> None:
    """auto-tls and peer-auto-tls work with etcd, on a port that also serves without TLS, and over unix sockets."""
    plain_ports = [site.port() for _ in range(2)]
    peer_ports = [site.port() for _ in range(2)]
    cluster = ",".join(f"m{number}=https://127.0.0.1:{port}" for number, port in enumerate(peer_ports))
    servers = [
        site.launch(
            f"m{number}",
            program,
            listen_client_urls=f"http://127.0.0.1:{plain_ports[number]},https://127.0.0.1:{plain_ports[number]}",
            advertise_client_urls=f"http://127.0.0.1:{plain_ports[number]}",
            listen_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_advertise_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_cluster=cluster,
            client_transport_security={"auto-tls": True},
            peer_transport_security={"auto-tls": True},
            self_signed_cert_validity=1,
        )
        for number, program in enumerate((actcd(), real_etcd()))
    ]
    for server, port in zip(servers, plain_ports, strict=True):
        wait_until_up(server, port)
    ours, theirs = (f"https://127.0.0.1:{port}" for port in plain_ports)
    made = servers[0].data_dir / "fixtures" / "client" / "cert.pem"
    assert site.etcdctl(theirs, "--insecure-skip-tls-verify", "put", "a", "1") == "OK"
    assert site.etcdctl(ours, "--insecure-skip-tls-verify", "get", "a", "--print-value-only") == "1"
    assert site.etcdctl(ours, f"--cacert={made}", "get", "a", "--print-value-only") == "1"
    assert site.etcdctl(f"http://127.0.0.1:{plain_ports[0]}", "get", "a", "--print-value-only") == "1"
    before = site.shown(plain_ports[0])
    servers[0].kill()
    servers[0].launch()
    wait_until_up(servers[0], plain_ports[0])
    assert site.shown(plain_ports[0]) == before

    # actcd's own client accepts etcdctl's options.
    assert "Snapshot saved" in save(site, f"--endpoints={ours}", "--insecure-skip-tls-verify", "--dial-timeout=20s")
    assert "Snapshot saved" in save(site, f"--endpoints={ours}", f"--cacert={made}", "--dial-timeout=20s")
    assert "the server's certificate is refused" in save(site, f"--endpoints={ours}", f"--cacert={site.authority.pem}")


def test_certificates_as_in_the_documentation_of_kubernetes(site: Site) -> None:
    """They are not for signatures. Members accept them from each other and from clients, as do a proxy and commands."""
    peer_ports, plain_ports, ports = ([site.port() for _ in range(2)] for _ in range(3))
    cluster = ",".join(f"m{number}=https://127.0.0.1:{port}" for number, port in enumerate(peer_ports))
    member = site.authority.issue("member", for_encipherment=True)
    for number, port in enumerate(ports):
        site.launch(
            f"m{number}",
            actcd(),
            listen_client_urls=f"http://127.0.0.1:{plain_ports[number]},https://127.0.0.1:{port}",
            advertise_client_urls=f"https://127.0.0.1:{port}",
            listen_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_advertise_peer_urls=f"https://127.0.0.1:{peer_ports[number]}",
            initial_cluster=cluster,
            client_transport_security=site.section(member),
            peer_transport_security=site.section(member),
        )
    nameless = site.authority.issue("proxy", common_name="", for_encipherment=True)
    flags = [f"--cacert={site.authority.pem}", f"--cert={nameless.pem}", f"--key={nameless.key}"]
    proxy = GrpcProxy(actcd_proxy(), site.folder / "p", behind=[f"127.0.0.1:{port}" for port in ports], flags=flags)
    with running(proxy):
        for endpoint in (f"https://127.0.0.1:{ports[0]}", f"http://{proxy.endpoint}"):
            wait_for(lambda: put(site, endpoint, member) == "OK", 60.0, f"{endpoint} accepts a put")  # noqa: B023


def put(site: Site, endpoint: str, certificate: Issued | None) -> str:
    """The output of `actcd put`."""
    shown = [] if certificate is None else [f"--cert={certificate.pem}", f"--key={certificate.key}"]
    secure = [f"--cacert={site.authority.pem}", *shown] if endpoint.startswith("https:") else []
    command = [*ACTCD, f"--endpoints={endpoint}", *secure, "put", "k", "v"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60.0, check=False)
    return (done.stdout + done.stderr).strip()


def test_commands_say_what_is_wrong_with_their_certificate(site: Site) -> None:
    port, plain_port = site.port(), site.port()
    server = site.launch(
        "a",
        actcd(),
        listen_client_urls=f"https://127.0.0.1:{port}",
        advertise_client_urls=f"https://127.0.0.1:{port}",
        listen_metrics_urls=f"http://127.0.0.1:{plain_port}",
        client_transport_security=site.section(site.server),
    )
    wait_until_up(server, plain_port)
    secure = f"https://127.0.0.1:{port}"
    assert put(site, secure, site.root) == "OK"
    assert "the server refuses the client's certificate, or there is none: see cert and key" in put(site, secure, None)
    assert "the server speaks TLS: use https://" in put(site, f"http://127.0.0.1:{port}", None)
