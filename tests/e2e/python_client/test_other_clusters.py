"""An endpoint of another cluster is skipped, and a restored one is followed."""

from contextlib import ExitStack, closing, suppress
from functools import partial

import pytest

from actcd.cli.client.connection import CommandClient
from actcd.client import Client, EtcdError, Unavailable
from actcd.client.methods import METHODS
from actcd.client.settings import Settings
from actcd.proto.rpc_pb2 import RangeRequest
from tests.e2e import releases
from tests.e2e.grpc_proxies import GrpcProxy, actcd_proxy, proxy_of
from tests.e2e.harness import Server, actcd, real_etcd, running, running_together, wait_for
from tests.e2e.named_cluster import NAME
from tests.e2e.python_client.balancers import Relay
from tests.support.name_server import NameServer

pytestmark = pytest.mark.e2e

WAIT_S = 60
ROOT_USER = "root:secret"
ETCDS = [
    pytest.param(real_etcd, marks=pytest.mark.client),
    *(
        pytest.param(partial(releases.etcd, each), id=each, marks=[pytest.mark.client, pytest.mark.reference])
        for each in releases.RELEASES
    ),
]


@pytest.fixture(scope="module", params=[actcd, *ETCDS])
def clusters(request, tmp_path_factory):
    """Two clusters with the same user.  The key "name" has the name of each."""
    folder, settings = tmp_path_factory.mktemp("clusters"), {"unsafe-no-fsync": True, "bcrypt-cost": 4}
    servers = [Server(request.param(), folder / name, settings, name) for name in ("ours", "other")]
    with running_together(*servers):
        for server in servers:
            with Client(server.endpoint, timeout=WAIT_S) as client:
                for _ in range(1 if server is servers[0] else 500):  # etcd holds calls whose token is ahead of its log
                    client.put("name", server.name)
                client.admin.add_user("root", "secret")
                client.admin.enable_auth()
        yield servers


@pytest.fixture
def relays(clusters):
    """An endpoint of each cluster, which can end, or move to the other."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Relay(each))) for each in clusters]


@pytest.fixture
def connect(make_client):
    return partial(make_client, user=ROOT_USER, timeout=WAIT_S, ordered=True)


def revision_of(server):
    with Client(server.endpoint, user=ROOT_USER, timeout=WAIT_S) as client:
        return client.revision()


def succeeds(call):
    with suppress(EtcdError):
        return bool(call())
    return False


def name_at(client):
    with suppress(EtcdError):
        return client.get("name").text
    return None


def test_calls_locks_and_watches_pass_an_endpoint_of_another_cluster(clusters, relays, connect):
    (ours, other), before = clusters, revision_of(clusters[1])
    client = connect([relays[0].endpoint, other.endpoint, ours.endpoint])
    writer = connect(client.endpoints)
    assert name_at(writer) == "ours"
    with client.lease(WAIT_S) as lease, client.watch("passed") as watch:
        relays[0].close()
        wait_for(lambda: succeeds(partial(writer.put, "first", 1)), WAIT_S, "a write succeeds")
        assert name_at(client) == "ours"
        with client.lock("lock"):
            client.put("passed", 1, lease=lease)
        assert next(iter(watch)).text == "1"
    assert revision_of(other) == before


def test_without_its_cluster_a_client_fails_and_names_the_cause(clusters, relays, connect):
    client = connect([each.endpoint for each in relays])
    assert name_at(client) == "ours"
    with pytest.raises(Unavailable, match="it belongs to another cluster"):
        client.admin.defragment(relays[1].endpoint)
    relays[0].close()

    def is_refused():
        with pytest.raises(EtcdError) as raised:
            client.put("astray", 1, timeout=0.5)
        return f"{relays[1].endpoint}: it belongs to another cluster" in str(raised.value)

    wait_for(is_refused, WAIT_S, "the error names the cause")
    assert connect(clusters[1].endpoint).get("astray") is None


def test_status_asks_the_members_of_any_cluster(clusters, connect):
    client = connect([each.endpoint for each in clusters])
    assert name_at(client) == "ours"
    assert [each.error for each in client.status(timeout=WAIT_S)] == [None, None]


@pytest.mark.parametrize("count", [1, 2])
def test_a_client_follows_a_restore_in_place(clusters, relays, connect, make_client, monkeypatch, count):
    """The connection of its watch still works, but belongs to the former cluster."""
    client = connect([relays[0].endpoint, clusters[1].endpoint][:count])
    with client.cache("name") as cache:
        assert cache["name"].text == "ours"
        wait_for(lambda: cache._watch._header.cluster_id, WAIT_S, "the watch is created")
        relays[0].target = clusters[1]
        form = "aio" if make_client.form == "asyncio" else "blocking"
        monkeypatch.setattr(f"actcd.client.{form}.caller.IDLE_S_MAX", -1)  # each call takes a new connection
        wait_for(lambda: name_at(client) == cache["name"].text == "other", WAIT_S, "both follow")
    if count > 1:  # a member of the restored cluster that the client has never used
        relays[0].close()
        assert name_at(client) == "other"


def test_a_stray_member_is_used_only_while_its_cluster_is_gone(clusters, relays, connect, make_client, monkeypatch):
    form = "aio" if make_client.form == "asyncio" else "blocking"
    monkeypatch.setattr(f"actcd.client.{form}.caller.IDLE_S_MAX", -1)  # each call takes a new connection
    stray, healthy = relays
    healthy.target = clusters[0]
    client = connect([stray.endpoint, healthy.endpoint])
    assert name_at(client) == "ours"
    stray.target = clusters[1]
    assert name_at(client) == "ours"
    with pytest.raises(Unavailable, match="only if no other endpoint has the former id"):
        client.admin.defragment(stray.endpoint)
    healthy.target = clusters[1]
    assert name_at(client) == "other"
    healthy.target = clusters[0]
    stray.close()
    assert name_at(client) == "ours"


def test_an_address_of_a_name_is_skipped_until_the_used_ones_are_gone(clusters, relays, connect, tmp_path):
    with NameServer(tmp_path).in_this_process() as names, closing(Relay(clusters[0])) as further:
        names.publish(NAME, relays[0].endpoint, relays[1].endpoint, further.endpoint)
        with closing(connect(NAME)) as client:
            assert name_at(client) == "ours"
            relays[0].close()
            assert name_at(client) == "ours"
            names.publish(NAME, relays[1].endpoint, clusters[1].endpoint)
            further.close()
            wait_for(lambda: name_at(client) == "other", WAIT_S, "the client follows the name")


def test_no_write_reaches_another_cluster_through_its_grpc_proxy(clusters, relays, connect, tmp_path):
    """With authentication, a proxy shows no id before the login."""
    before = revision_of(clusters[1])
    proxy = GrpcProxy(proxy_of(clusters[1].program), tmp_path, behind=[clusters[1].endpoint])
    proxy.flags = [f"--advertise-client-url={proxy.endpoint}"]  # etcd's proxy connects to it
    with running(proxy):
        client = connect([relays[0].endpoint, proxy.endpoint, clusters[0].endpoint])
        assert name_at(client) == "ours"
        relays[0].close()
        wait_for(lambda: succeeds(partial(client.put, "proxied", 1)), WAIT_S, "a write succeeds")
    assert revision_of(clusters[1]) == before


def test_the_grpc_proxy_keeps_the_cluster_of_its_first_endpoint_and_follows_its_restore(clusters, relays, tmp_path):
    relays[1].target = clusters[0]
    proxy = GrpcProxy(actcd_proxy(), tmp_path, behind=[relays[0].endpoint, clusters[1].endpoint, relays[1].endpoint])
    with running(proxy), Client(proxy.endpoint, user=ROOT_USER, timeout=WAIT_S) as client:
        wait_for(lambda: "it belongs to another cluster" in proxy.log_tail(), WAIT_S, "the proxy skips the endpoint")
        assert {client.get("name").text for _ in range(9)} == {"ours"}
        relays[0].target = clusters[1]
        relays[0].cut()
        wait_for(lambda: "only if no other endpoint" in proxy.log_tail(), WAIT_S, "the proxy skips the stray member")
        assert {client.get("name").text for _ in range(9)} == {"ours"}
        relays[1].close()
        wait_for(lambda: name_at(client) == "other", WAIT_S, "the proxy follows")
        assert {client.get("name").text for _ in range(9)} == {"other"}


@pytest.mark.parametrize(("name", "follows"), [("actcd", False), ("etcdctl", True)])
def test_only_etcdctl_fails_over_to_another_cluster(clusters, relays, monkeypatch, name, follows):
    monkeypatch.setattr("sys.argv", [name])
    endpoints = (relays[0].endpoint, clusters[1].endpoint, clusters[0].endpoint)
    user, password = ROOT_USER.split(":")
    settings = Settings(user=user, password=password, connect_timeout_s=WAIT_S, timeout_s=WAIT_S)
    with CommandClient(endpoints, settings) as client:
        client.call(METHODS["Range"], RangeRequest(key=b"name"))
        relays[0].close()
        assert client.call(METHODS["Range"], RangeRequest(key=b"name")).kvs[0].value == (
            b"other" if follows else b"ours"
        )
