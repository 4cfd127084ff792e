"""What containers bring: both address families, process 1, volumes, proxies, and files that are not mounted."""

import asyncio
import os
import signal
import socket
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from actcd.cli.serve import gateway, grpc_proxy
from actcd.config.urls import parse_urls
from actcd.daemon.listeners.sockets import listen
from actcd.net.lingering_close import peer_name
from tests.e2e.forked import ForkedProcess
from tests.e2e.harness import ROOT, STOP_TIMEOUT_S, Program, Server, actcd, reserve_port, running, wait_for
from tests.support.namespaces import namespace

pytestmark = pytest.mark.e2e

ACTCD = (sys.executable, "-m", "actcd")


@pytest.fixture
def ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        pytest.skip("needs IPv6")


@pytest.mark.usefixtures("ipv6")
@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", ""])
@pytest.mark.parametrize(
    "opened",
    [lambda address: listen(*parse_urls(f"http://{address}")), gateway._listen, grpc_proxy.listen],
    ids=["member", "gateway", "grpc-proxy"],
)
def test_a_listener_on_all_addresses_serves_both_families(opened, host):
    """Clients of IPv4 keep their usual address, in logs and in checks of certificates."""

    async def seen_from(listener, client_host):
        with socket.create_connection((client_host, listener.getsockname()[1])):
            loop = asyncio.get_running_loop()
            transport, _ = await loop.connect_accepted_socket(asyncio.Protocol, (await loop.sock_accept(listener))[0])
            transport.abort()
            return peer_name(transport).rpartition(":")[0]

    with opened(f"{host}:0") as listener:
        assert [asyncio.run(seen_from(listener, each)) for each in ("127.0.0.1", "::1")] == ["127.0.0.1", "[::1]"]


@pytest.mark.usefixtures("ipv6")
def test_all_addresses_leave_ipv6_to_a_url_with_the_same_port():
    urls = parse_urls("http://0.0.0.0:0,http://[::1]:0")
    with listen(urls[0], beside=urls) as listener:
        assert listener.family == socket.AF_INET


@pytest.mark.parametrize(("program", "code"), [("gateway", 143), ("watch", 143), ("joining member", 0)])
def test_sigterm_ends_process_1(tmp_path, program, code):
    """Each program is waiting for a server that accepts connections, but never responds."""
    command = namespace("--pid", "--kill-child")
    with socket.create_server(("127.0.0.1", 0)) as silent, reserve_port() as own:
        silent.settimeout(60.0)
        there, here = (f"127.0.0.1:{each.getsockname()[1]}" for each in (silent, own))
        cluster = f"--initial-cluster=default=http://{here},b=http://{there}"
        arguments = {
            "gateway": ("gateway", "start", f"--listen-addr={here}", f"--endpoints={there}"),
            "watch": ("watch", "k", f"--endpoints={there}", "--dial-timeout=100s"),
            "joining member": (f"--data-dir={tmp_path}/data", cluster, "--initial-cluster-state=existing"),
        }[program]
        with subprocess.Popen([*command, *ACTCD, *arguments], cwd=ROOT, stderr=subprocess.PIPE, text=True) as outer:
            try:
                if program == "gateway":
                    assert any("ready to proxy" in line for line in outer.stderr)
                    socket.create_connection(own.getsockname()).close()
                with silent.accept()[0]:
                    os.kill(int(Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text()), signal.SIGTERM)
                    assert outer.wait(STOP_TIMEOUT_S) == code
            finally:
                outer.kill()


def test_the_log_and_the_data_may_be_mount_points(tmp_path):
    script = (
        'for each in data wal; do mkdir "$0/$each" && mount -t tmpfs none "$0/$each" && mkdir "$0/$each/lost+found"'
    )
    command = (*namespace("--mount"), "sh", "-ec", f'{script} || exit; done; exec "$@"', str(tmp_path), *ACTCD)
    with running(Server(Program("actcd", command), tmp_path, {"wal-dir": str(tmp_path / "wal")})) as server:
        assert "lost+found" not in server.log_path.read_text()
        assert not list((tmp_path / "wal").iterdir()), "the log is in the volume"


def test_missing_tls_files_prevent_a_start_only_if_a_url_needs_them(tmp_path):
    files = {"cert-file": str(tmp_path / "none.pem"), "key-file": str(tmp_path / "none.key")}
    settings = {"client-transport-security": files, "peer-transport-security": files}
    with running(Server(actcd(), tmp_path, settings)) as server:
        assert server.log_path.read_text().count("tls-file-missing") == 2
        server.stop()
        server.settings = {**settings, "initial-cluster": f"{server.config()['initial-cluster']},b=https://127.0.0.1:1"}
        assert server.launch().wait(STOP_TIMEOUT_S) == 1
        assert "none.pem: no such file" in server.log_tail()


def test_members_and_commands_follow_the_proxy_only_if_asked(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as proxy, closing(Server(actcd(), tmp_path)) as server:
        proxy.settimeout(60.0)
        url = f"http://127.0.0.1:{proxy.getsockname()[1]}"
        server.environment = {"HTTP_PROXY": url, "HTTPS_PROXY": url, "NO_PROXY": "other.test"}

        def next_request():
            with proxy.accept()[0] as connection, connection.makefile("rb") as lines:
                return lines.readline().decode()

        command = ["get", "k", "--endpoints=far.test:2379", "--proxy-from-environment", "--dial-timeout=100s"]
        client = ForkedProcess(command, server.environment, tmp_path / "command.log")
        try:
            assert next_request() == "CONNECT far.test:2379 HTTP/1.1\r\n"
        finally:
            client.kill()
            client.wait(STOP_TIMEOUT_S)
        cluster = f"{server.config()['initial-cluster']},b=http://far.test:2380"
        server.settings = {"initial-cluster": cluster, "peer-proxy-from-environment": True}
        server.launch()
        wait_for(lambda: next_request().startswith("GET http://far.test:2380/members "), 60.0, "the first question")
        wait_for(lambda: next_request().startswith("GET http://far.test:2380/raft/stream/"), 60.0, "a stream")
        server.kill()

        server.environment = {"HTTP_PROXY": "socks5://127.0.0.1:1"}
        assert server.launch().wait(STOP_TIMEOUT_S) == 1
        assert "HTTP_PROXY must have the form" in server.log_tail()
        server.settings = {"data-dir": str(tmp_path / "other")}
        server.start()
