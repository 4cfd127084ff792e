"""The leasing proxy after a restore, and the ordering proxy with users and with leasing."""

import subprocess

import pytest

from actcd.proto.rpc_pb2 import AuthenticateRequest, RangeRequest, TxnRequest
from tests.e2e.auth_client import CHEAP
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.harness import ACTCD, actcd, run_etcdctl, wait_for
from tests.e2e.proxies.calls import put, serializable
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

LEASING = "--experimental-leasing-prefix=owners/"
ORDERING = "--experimental-serializable-ordering"


def get(client, key):
    return client.kv.Range(RangeRequest(key=key), timeout=CALL_TIMEOUT_S)


def wait_until_owned(proxy, client, key):
    hits = "actcd_proxy_leased_reads_total"
    before = proxy.metric(hits)
    wait_for(lambda: get(client, key) and proxy.metric(hits) > before, 60, "the proxy answers by itself")


@pytest.mark.parametrize("bump", sampled([0, 1000], 0))
def test_a_leased_key_gets_its_restored_value(tmp_path, make_server, bump):
    """The backup contains the proxy's lease and its leasing key, so only the value differs."""
    server, backup = make_server(actcd(), {}), str(tmp_path / "backup.db")
    with proxying(actcd_proxy(), tmp_path / "proxy", [server], LEASING) as proxy, connect(proxy.endpoint) as client:
        put(client, b"k", b"saved")
        wait_until_owned(proxy, client, b"k")
        assert run_etcdctl(server, "snapshot", "save", backup).returncode == 0
        for _ in range(10):
            put(client, b"k", b"undone")
        wait_until_owned(proxy, client, b"k")

        server.kill()
        server.settings = {**server.settings, "data-dir": str(tmp_path / "restored")}
        names = ("data-dir", "name", "initial-cluster", "initial-advertise-peer-urls")
        flags = [f"--{name}={server.config()[name]}" for name in names]
        flags += [f"--bump-revision={bump}"]
        subprocess.run([*ACTCD, "snapshot", "restore", backup, *flags], check=True, capture_output=True)
        server.start()

        wait_for(lambda: get(client, b"k").kvs[0].value == b"saved", 30, "the restored value is read")
        wait_until_owned(proxy, client, b"k")
        assert get(client, b"k").header.revision < put(client, b"other", b"")


def test_an_ordered_read_of_a_leased_key_succeeds_after_a_later_revision_was_read(tmp_path, make_server):
    server = make_server(actcd(), {})
    with (
        proxying(actcd_proxy(), tmp_path / "proxy", [server], LEASING, ORDERING) as proxy,
        connect(proxy.endpoint) as client,
        connect(server.endpoint) as member,
    ):
        wait_until_owned(proxy, client, b"k")
        put(member, b"other", b"v")
        assert [serializable(client, key) for key in (b"other", b"k")] == [[b"v"], []]


def test_an_ordering_proxy_starts_with_authentication_and_serves_a_user_of_one_key(tmp_path, make_server):
    server = make_server(actcd(), CHEAP)
    reader = ("user add ann:p", "role add r", "role grant-permission r read n/k", "user grant-role ann r")
    for words in ("put n/k v", *reader, "user add root:p", "auth enable"):
        assert run_etcdctl(server, *words.split()).returncode == 0
    with (
        proxying(actcd_proxy(), tmp_path / "proxy", [server], ORDERING, "--namespace=n/") as proxy,
        connect(proxy.endpoint) as client,
    ):
        token = client.auth.Authenticate(AuthenticateRequest(name="ann", password="p"), timeout=CALL_TIMEOUT_S).token
        as_ann = {"metadata": [("token", token)], "timeout": CALL_TIMEOUT_S}
        denied = client.kv.Range.future(RangeRequest(key=b"other", serializable=True), **as_ann)
        assert denied.details() == "etcdserver: permission denied"
        read = RangeRequest(key=b"k", serializable=True)
        [inner] = client.kv.Txn(TxnRequest(success=[{"request_range": read}]), **as_ann).responses
        [chunk] = client.kv.RangeStream(read, **as_ann)
        for answer in (inner.response_range, chunk.range_response, client.kv.Range(read, **as_ann)):
            assert [(kv.key, kv.value) for kv in answer.kvs] == [(b"k", b"v")]
