"""Members and the client obey the settings of nghttp2, which ends a stream or connection at each violation."""

import json
import shutil
import subprocess
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor

import pytest

from actcd import Client
from actcd.proto.rpc_pb2 import RangeRequest
from tests.e2e.client import connect
from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.python_client.balancers import balancer
from tests.fuzz.odd import wire

pytestmark = [pytest.mark.e2e, pytest.mark.extended]

LARGE = bytes(range(256)) * 400


@pytest.mark.skipif(shutil.which("nghttp") is None, reason="needs Debian's package nghttp2-client")
@pytest.mark.parametrize(
    "flags",
    [
        "--header-table-size=0",
        "--header-table-size=4095",
        "--header-table-size=0 --header-table-size=4096",
        "--window-bits=7",
        "--connection-window-bits=10",
        "--continuation --padding=100",
    ],
)
def test_a_member_obeys_its_client(server, tmp_path, flags):
    with Client(server.endpoint, timeout=40) as client:
        client.put("a", LARGE)
    (tmp_path / "body").write_text('{"key": "YQ=="}')
    command = ["nghttp", *flags.split(), f"--data={tmp_path}/body", f"http://{server.endpoint}/v3/kv/range"]
    assert b64decode(json.loads(subprocess.check_output(command, timeout=60))["kvs"][0]["value"]) == LARGE


@pytest.mark.parametrize(
    "flag",
    [
        "decoder-dynamic-table-size=0",
        "decoder-dynamic-table-size=4095",
        "window-size=100",
        "connection-window-size=1000",
        "max-concurrent-streams=1",
    ],
)
def test_the_client_and_the_grpc_proxy_obey_their_server(server, tmp_path, flag):
    with balancer("nghttpx", tmp_path, [server.endpoint], flags=[f"--frontend-http2-{flag}"]) as endpoint:
        with Client(endpoint, timeout=40) as client, ThreadPoolExecutor(4) as threads:
            assert len(set(threads.map(client.put, "abcd", [LARGE] * 4))) == 4
            assert client.get("a").value == LARGE
        with (
            proxying(actcd_proxy(), tmp_path / "proxy", [], f"--endpoints={endpoint}") as proxy,
            connect(proxy.endpoint) as stubs,
        ):
            assert stubs.kv.Range(RangeRequest(key=b"a"), timeout=40).kvs[0].value == LARGE


def test_the_grpc_proxy_splits_headers_that_exceed_a_frame(server, tmp_path):
    """A larger frame would end the connection that all clients of the proxy share."""
    with (
        balancer("nghttpx", tmp_path, [server.endpoint]) as endpoint,
        proxying(actcd_proxy(), tmp_path / "proxy", [], f"--endpoints={endpoint}") as proxy,
    ):
        request = RangeRequest(key=b"a").SerializeToString()
        assert wire.call(proxy.client_port, "/etcdserverpb.KV/Range", [request], {"token": "x" * 40_000}, 40)[0] == 0
