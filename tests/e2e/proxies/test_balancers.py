"""etcdctl reaches a member through proxies that have their own HTTP/2 code, and reuse their connections."""

import subprocess

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, etcd_tool, etcdctl_environment, real_etcd, running
from tests.e2e.python_client.balancers import balancer

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
@pytest.mark.parametrize("program", [actcd, real_etcd])
def test_consecutive_commands_work(program, kind, tmp_path):
    with (
        running(Server(program(), tmp_path / "member")) as server,
        balancer(kind, tmp_path, [server.endpoint]) as front,
    ):

        def etcdctl(*words, stdin=""):
            command = [
                etcd_tool("etcdctl"),
                f"--endpoints={front}",
                "--command-timeout=30s",
                "--dial-timeout=30s",
                *words,
            ]
            environment = etcdctl_environment(server)
            return subprocess.run(command, input=stdin, env=environment, capture_output=True, text=True, check=False)

        for value in ("a", "b" * 900_000, "c"):
            assert etcdctl("put", "key", stdin=value).stdout == "OK\n"
            assert etcdctl("get", "key").stdout == f"key\n{value}\n"
            assert "future revision" in etcdctl("get", "key", "--rev=99").stderr
        assert etcdctl("snapshot", "save", str(tmp_path / "saved")).returncode == 0
    if kind == "nginx":  # etcdctl would hide a failure by repeating the call
        assert "upstream" not in (tmp_path / "log").read_text()


@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
def test_a_burst_of_large_requests_on_one_connection_is_served(kind, tmp_path):
    request = pb.TxnRequest(compare=[{"key": b"k", "target": "VALUE", "value": bytes(1_000_000)}])
    with (
        running(Server(actcd(), tmp_path / "member")) as server,
        balancer(kind, tmp_path, [server.endpoint]) as front,
        connect(front) as client,
    ):
        client.kv.Txn(request, timeout=60)
        calls = [client.kv.Txn.future(request, timeout=60) for _ in range(300)]
        assert {call.exception() for call in calls} == {None}
