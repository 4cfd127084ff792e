"""What etcd gets from Go's runtime and libraries. The real etcd is the control."""

import os
import re
import resource
import shutil
import signal
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import grpc
import pytest

from actcd.net.tls.internals import openssl
from actcd.proto.rpc_pb2 import PutRequest, RangeRequest
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy, proxying
from tests.e2e.harness import ACTCD, Program, Server, actcd, real_etcd, reserve_port, wait_for
from tests.support.linux import needs_linux
from tests.support.pki import Authority

pytestmark = [pytest.mark.e2e, needs_linux]

ESTABLISHED, KEEP_ALIVE_TIMER = "01", "02"
CARELESS_PARENT = """
import os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.closerange(0, 3)
os.execv(sys.argv[1], sys.argv[1:])
"""


@pytest.fixture(params=[actcd, real_etcd])
def program(request):
    return request.param()


def connections_of(pid):
    """Return whether each TCP connection of a process, by its inode, will be probed within 30 s."""
    links = set()
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            links.add(str(descriptor.readlink()))
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()[1:]]
    return {
        row[9]: row[5][:2] == KEEP_ALIVE_TIMER and int(row[5][3:], 16) <= 30 * os.sysconf("SC_CLK_TCK")
        for row in rows
        if row[3] == ESTABLISHED and f"socket:[{row[9]}]" in links
    }


def expect_probes(server):
    """A connection shows another timer while it has unacknowledged data, so it may need several looks."""
    wait_for(lambda: connections_of(server.pid), 30.0, "it has a connection")
    unprobed = set(connections_of(server.pid))

    def all_are_probed():
        unprobed.intersection_update(inode for inode, is_probed in connections_of(server.pid).items() if not is_probed)
        return not unprobed

    wait_for(all_are_probed, 30.0, f"all connections of {server.directory.name} have keep-alive")


def test_every_connection_of_a_cluster_and_its_proxies_is_probed(tmp_path):
    with ExitStack() as stack:
        timing = {"heartbeat-interval": 200, "election-timeout": 1000}
        cluster = stack.enter_context(closing(Cluster(tmp_path, settings=timing, proxied=False)))
        cluster.found(3)
        proxy = stack.enter_context(proxying(actcd_proxy(), tmp_path / "proxy", cluster.members))
        gateway = GrpcProxy(Program("actcd", (*ACTCD, "gateway", "start")), tmp_path / "tcp", behind=[proxy.endpoint])
        stack.enter_context(closing(gateway)).start()
        with_grpcio = stack.enter_context(closing(Server(actcd(), tmp_path / "grpcio", {"engine": "grpcio"})))
        with_grpcio.launch()
        for server in (*cluster.members, proxy, gateway, with_grpcio):
            client = stack.enter_context(connect(server.endpoint))
            client.kv.Range(RangeRequest(key=b"k", serializable=True), timeout=60, wait_for_ready=True)
            expect_probes(server)


def test_stray_signals_are_ignored_and_sigquit_prints_the_stacks(make_server, program):
    server = make_server(program)
    resource.prlimit(server.pid, resource.RLIMIT_CORE, (0, 0))
    for number in (signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM, signal.SIGXCPU, signal.SIGRTMAX):
        server.process.send_signal(number)
    server.wait_until_ready()
    assert server.stop(signal.SIGQUIT) != 0
    assert re.search(r"goroutine \d|hread 0x", server.log_path.read_text())


def test_a_member_of_a_careless_parent_has_harmless_outputs_and_stops(make_server):
    """There is no control, because the Go of etcd 3.5.1 left closed descriptors closed."""
    server = make_server(actcd()._replace(command=(sys.executable, "-c", CARELESS_PARENT, *ACTCD)))
    assert {str(Path(f"/proc/{server.pid}/fd/{number}").readlink()) for number in range(3)} == {os.devnull}
    assert server.stop() == -signal.SIGTERM


def test_a_member_that_is_started_as_etcd_has_that_name(make_server, tmp_path):
    (tmp_path / "etcd").symlink_to(Path(sys.executable).with_name("actcd"))
    process = Path(f"/proc/{make_server(actcd()._replace(command=(str(tmp_path / 'etcd'),))).pid}")
    assert (process / "comm").read_text() == "etcd\n"
    assert (process / "cmdline").read_text().startswith(f"{tmp_path}/etcd --config-file /")
    assert b"PATH=" in (process / "environ").read_bytes()


def test_scripts_find_whole_numbers_in_the_metrics(make_server, program):
    page = make_server(program).page("/metrics")[1].decode()
    assert "\netcd_server_has_leader 1\n" in page
    assert "\netcd_server_quota_backend_bytes 2.147483648e+09\n" in page
    assert re.search(r"\nprocess_open_fds \d+\n", page)


@pytest.mark.skipif(openssl() is None, reason="this Python hides OpenSSL's functions")
def test_the_request_for_a_certificate_names_the_authorities(make_server, program, tmp_path):
    issued, trusted, requests = Authority(tmp_path).issue("server"), Authority(tmp_path, "clients-issuer"), []
    files = {"cert-file": str(issued.pem), "key-file": str(issued.key), "trusted-ca-file": str(trusted.pem)}
    with reserve_port() as reserved:
        address = reserved.getsockname()
        make_server(program, {"listen-peer-urls": f"https://127.0.0.1:{address[1]}", "peer-transport-security": files})
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
            context._msg_callback = lambda *message: message[3:5] == (22, 13) and requests.append(message[5])
            with suppress(OSError), socket.create_connection(address) as plain:
                context.wrap_socket(plain).close()
    assert [b"clients-issuer" in each for each in requests] == [True, True]


def test_large_values_pass_with_gzip_in_both_directions(client):
    value = os.urandom(400_000).hex().encode()
    client.kv.Put(PutRequest(key=b"zipped", value=value), compression=grpc.Compression.Gzip)
    assert client.kv.Range(RangeRequest(key=b"zipped"), compression=grpc.Compression.Gzip).kvs[0].value == value


@pytest.mark.skipif(shutil.which("curl") is None, reason="curl is not installed")
def test_a_call_with_a_content_length_passes_a_proxy_with_a_namespace(server, tmp_path):
    with proxying(actcd_proxy(), tmp_path, [server], "--namespace=team/") as proxy:
        curl = ["curl", "-si", "--noproxy", "*", "--http2-prior-knowledge", "-H", "content-type: application/grpc"]
        command = [*curl, "--data-binary", "@-", f"http://{proxy.endpoint}/etcdserverpb.KV/Range"]
        assert b"grpc-status: 0" in subprocess.check_output(command, input=b"\0\0\0\0\5\n\3key", timeout=60)


def test_a_servers_main_thread_survives_many_signals_at_once():
    """Their handlers nest, and each takes kilobytes of its stack."""
    program = """
import signal
from actcd.cli.process import prepare_process
from actcd.daemon.process.run import StopSignal
prepare_process()
StopSignal()
strays = range(signal.SIGRTMIN, signal.SIGRTMAX)
signal.pthread_sigmask(signal.SIG_BLOCK, strays)
for number in strays:
    signal.raise_signal(number)
signal.pthread_sigmask(signal.SIG_UNBLOCK, strays)
"""
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0
