"""Members find each other through an etcd, through the older discovery service, or through DNS."""

import shutil
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.clusters.with_dns import WITH_DNS
from tests.e2e.harness import Program, Server, actcd, etcd_tool, real_etcd, reserve_port, running, wait_for
from tests.support.dns_server import serving
from tests.support.pki import Authority

pytestmark = pytest.mark.e2e

DISCOVERY = "/usr/bin/discovery.etcd.io"
OLD_ETCD = "/usr/bin/etcd"


@contextmanager
def launched(
    directory: Path, settings: Mapping[str, object], programs: list[Program], first: int = 0
) -> Iterator[list[Server]]:
    """Run servers named m0, m1, ... that can find each other only as *settings* say."""
    with ExitStack() as stack:
        servers = []
        for number, program in enumerate(programs, first):
            server = Server(program, directory / f"m{number}", name=f"m{number}")
            server.settings = {**settings, "initial-cluster": "", "log-level": "info"}
            stack.callback(server.close)
            server.launch()
            servers.append(server)
        yield servers


def names_at(server: Server) -> set[str]:
    with connect(server.endpoint) as client:
        answer = client.cluster.MemberList(rpc_pb2.MemberListRequest(), timeout=CALL_TIMEOUT_S)
    return {member.name for member in answer.members}


def etcdctl(*arguments: str) -> None:
    subprocess.run([etcd_tool("etcdctl"), *arguments], check=True, capture_output=True, timeout=20.0)


def test_members_find_each_other_through_an_etcd(tmp_path: Path) -> None:
    """Members find each other through a real etcd with TLS and users.

    Its certificate follows the Kubernetes documentation, which OpenSSL rejects.
    The first two form the cluster, and the third is rejected because it is full. Members with data no longer need the
    registry.
    """
    authority = Authority(tmp_path)
    shown = authority.issue("registry", for_encipherment=True)
    files = {"cert-file": str(shown.pem), "key-file": str(shown.key)}
    registry = Server(real_etcd(), tmp_path / "registry", {"client-transport-security": files})
    address = registry.endpoint
    registry.settings = {
        **registry.settings,
        "listen-client-urls": f"https://{address}",
        "advertise-client-urls": f"https://{address}",
    }
    with ExitStack() as stack:
        stack.callback(registry.close)
        registry.launch()
        flags = [f"--endpoints=https://{address}", f"--cacert={authority.pem}"]

        def ready() -> bool:
            with suppress(subprocess.CalledProcessError):
                etcdctl(*flags, "put", "/_etcd/registry/token/_config/size", "2")
                return True
            return False

        wait_for(ready, 30.0, "the registry serves")
        etcdctl(*flags, "user", "add", "root", "--new-user-password=secret")
        etcdctl(*flags, "user", "grant-role", "root", "root")
        etcdctl(*flags, "auth", "enable")
        client = {
            "endpoints": ["127.0.0.1:1", address],
            "auth": {"username": "root", "password": "secret"},
            "secure": {"cacert": str(authority.pem)},
        }
        settings = {"discovery-config": {"token": "token", "client": client}}
        first, second = stack.enter_context(launched(tmp_path, settings, [actcd(), actcd()]))
        first.wait_until_ready()
        second.wait_until_ready()
        assert names_at(first) == names_at(second) == {"m0", "m1"}

        late = Server(actcd(), tmp_path / "late", name="late")
        stack.callback(late.close)
        secure = {"insecure-transport": False, "insecure-skip-tls-verify": True}
        late.settings = {
            "initial-cluster": "",
            "discovery-config": {"token": "token", "client": {**client, "secure": secure}},
        }
        assert late.launch().wait(30.0) == 1
        assert "discovery: cluster is full" in late.log_tail()

        registry.kill()
        second.kill()
        second.launch()
        second.wait_until_ready()
        assert "discovery token is ignored since cluster already initialized" in second.log_path.read_text()


def test_a_member_that_waits_for_others_can_be_stopped(tmp_path: Path) -> None:
    """SIGTERM ends a member that waits for others. After a restart it takes its old place."""
    with running(Server(actcd(), tmp_path / "registry")) as registry, connect(registry.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=b"/_etcd/registry/t/_config/size", value=b"2"), timeout=CALL_TIMEOUT_S)
        settings = {"discovery-config": {"token": "t", "client": {"endpoints": [f"http://{registry.endpoint}"]}}}
        with launched(tmp_path, settings, [actcd()]) as (first,):
            wait_for(lambda: "waiting for peers" in first.log_path.read_text(), 30.0, "it has registered")
            first.stop()
            first.launch()
            with launched(tmp_path / "more", settings, [actcd()], first=1) as (second,):
                first.wait_until_ready()
                second.wait_until_ready()
                assert names_at(second) == {"m0", "m1"}


@pytest.mark.reference
@pytest.mark.skipif(not shutil.which(DISCOVERY) or not shutil.which(OLD_ETCD), reason="needs Debian's etcd-discovery")
def test_members_find_each_other_through_the_older_service(tmp_path: Path) -> None:
    """An etcd 3.5 and an actcd form a cluster through etcd-discovery, on top of an etcd 3.4 with its v2 API."""
    registry = Server(Program("etcd", (OLD_ETCD,)), tmp_path / "registry", {"enable-v2": True})
    reservation = reserve_port()
    address = f"127.0.0.1:{reservation.getsockname()[1]}"
    command = [DISCOVERY, "--addr", address, "--etcd", f"http://{registry.endpoint}", "--host", f"http://{address}"]
    with running(registry), reservation, subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=-3) as service:
        try:
            tokens: list[str] = []

            def has_token() -> bool:
                with suppress(OSError), urllib.request.urlopen(f"http://{address}/new?size=2", timeout=5.0) as answer:
                    tokens.append(answer.read().decode())
                return bool(tokens)

            wait_for(has_token, 30.0, "the service gives a token")
            settings = {"discovery": tokens[-1]}
            with launched(tmp_path, settings, [actcd(), real_etcd()]) as servers:
                for server in servers:
                    server.wait_until_ready()
                assert names_at(servers[0]) == names_at(servers[1]) == {"m0", "m1"}
        finally:
            service.kill()


def test_members_find_each_other_through_dns(tmp_path: Path) -> None:
    """Members find each other through DNS.

    Each recognises itself by its address. The numbers that it uses for the others are replaced by their names.
    """
    records: dict[str, list[str]] = {"_etcd-server-test._tcp.example.org": []}
    with serving(records) as (_, port):
        program = Program("actcd", (sys.executable, "-c", WITH_DNS, str(port)))
        settings = {"discovery-srv": "example.org", "discovery-srv-name": "test"}
        with ExitStack() as stack:
            servers = [Server(program, tmp_path / f"m{number}", name=f"m{number}") for number in range(2)]
            for server in servers:
                server.settings = {**settings, "initial-cluster": ""}
                records["_etcd-server-test._tcp.example.org"].append(f"0 0 {server.peer_port} 127.0.0.1.")
                stack.callback(server.close)
            for server in servers:
                server.launch()
            for server in servers:
                server.wait_until_ready()
            assert names_at(servers[0]) == names_at(servers[1]) == {"m0", "m1"}
            stranger = Server(program, tmp_path / "stranger", {**settings, "initial-cluster": ""}, name="stranger")
            stack.callback(stranger.close)
            assert stranger.launch().wait(30.0) == 1
            assert 'cannot find local etcd member "stranger" in SRV records' in stranger.log_tail().replace("\\", "")
