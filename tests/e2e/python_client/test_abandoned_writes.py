"""A write that is given up while packets are lost does not arrive when the network is back."""

import asyncio
import socket
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from urllib.request import urlopen

import grpc
import pytest

from actcd.client import AsyncClient, Client, OutcomeUnknown
from actcd.proto.election_pb2 import CampaignRequest, CampaignResponse
from actcd.proto.lock_pb2 import LockRequest, LockResponse
from actcd.proto.rpc_pb2 import StatusRequest
from actcd.proxy.grpcproxy.upstream.connections import CONNECT_TIMEOUT_S
from actcd.testing import Node
from tests.e2e.commands.background import Backgrounds
from tests.e2e.grpc_proxies import proxy_of, proxying
from tests.e2e.harness import actcd, wait_for
from tests.e2e.python_client.balancers import Relay
from tests.support.linux import needs_linux

pytestmark = [pytest.mark.e2e, needs_linux]

VALUE = bytes(10_000)


@pytest.fixture
def relay():
    with Node() as node, closing(Relay(node)) as made:
        yield made


def is_on_its_way(relay):
    return any(size_bytes >= len(VALUE) for size_bytes, _ in relay.undelivered())


def abandon_a_write(client, relay, timeout_s):
    with pytest.raises(OutcomeUnknown):
        client.put("late", VALUE, timeout=timeout_s)
    wait_for(lambda: not is_on_its_way(relay), 20, "the kernel drops the write")


def test_a_write_that_times_out_is_dropped(make_client, relay):
    client = make_client(relay.endpoint, timeout=40, keepalive_time=1000)
    client.get("late")
    with relay.dropping_packets():
        abandon_a_write(client, relay, 0.1)
    assert client.get("late") is None


def test_a_write_that_is_cancelled_early_is_dropped(relay):
    async def main():
        async with AsyncClient(relay.endpoint, timeout=40, keepalive_time=1000) as client:
            await client.get("late")
            with relay.dropping_packets():
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(client.put("late", VALUE), 0.05)
                await asyncio.to_thread(wait_for, lambda: not is_on_its_way(relay), 20, "the kernel drops the write")
            assert await client.get("late") is None

    asyncio.run(main())


@pytest.mark.client
def test_the_gateway_drops_the_write_of_a_client_that_closes_without_a_reset(relay, tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.client.drivers.blocking_channel.reset_at_close", lambda *_, **__: None)
    with proxying(proxy_of(actcd(), "gateway"), tmp_path, [relay]) as proxy, Client(proxy.endpoint) as client:
        client.get("late", timeout=40)
        with relay.dropping_packets():
            abandon_a_write(client, relay, 4)


@pytest.mark.client
def test_another_call_does_not_keep_it_alive(make_client, relay):
    client = make_client(relay.endpoint, timeout=60, keepalive_time=1000)
    client.get("late")
    with ThreadPoolExecutor() as pool, relay.dropping_packets():
        reading = pool.submit(client.get, "late")
        abandon_a_write(client, relay, 5)
    assert reading.result() is None


@pytest.mark.parametrize("command", ["gateway", "grpc-proxy"])
def test_a_proxy_drops_it_too(command, relay, tmp_path):
    flags = ["--dial-keepalive-timeout=1000s"] if command == "grpc-proxy" else []
    with (
        proxying(proxy_of(actcd(), command), tmp_path, [relay], *flags) as proxy,
        Client(proxy.endpoint, timeout=40) as client,
    ):
        client.get("late")
        with relay.dropping_packets():
            abandon_a_write(client, relay, 0.3)
        assert client.get("late") is None


def lock(client, lease, timeout_s=100):
    request = LockRequest(name=b"held", lease=lease)
    return client.call("/v3lockpb.Lock/Lock", request, response=LockResponse, timeout=timeout_s).key


def campaign(client, lease):
    request = CampaignRequest(name=b"held", lease=lease)
    return client.call("/v3electionpb.Election/Campaign", request, response=CampaignResponse, timeout=100).leader.key


@pytest.mark.parametrize("way", ["grpc-proxy", pytest.param("direct", marks=pytest.mark.client)])
def test_waiting_calls_outlast_an_abandoned_write_and_an_abandoned_lock(way, make_client, relay, tmp_path):
    store = relay.target.client
    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        server, flag = relay, "--dial-keepalive-timeout=1000s"
        if way != "direct":
            server = stack.enter_context(proxying(proxy_of(actcd(), way), tmp_path, [relay], flag))
        client = stack.enter_context(make_client(server.endpoint, timeout=40, keepalive_time=1000))
        key, waiting = lock(client, client.grant_lease(1000)), []
        for call in (lock, campaign):
            waiting.append(pool.submit(call, client, client.grant_lease(1000)))
            wait_for(lambda: store.count(prefix="held/") == 1 + len(waiting), 40, "the call waits")
        with relay.dropping_packets():
            abandon_a_write(client, relay, 2)
            with pytest.raises(OutcomeUnknown):
                lock(client, store.grant_lease(1000), 1)
        for each in waiting:
            store.delete(key)
            key = each.result()
        wait_for(lambda: not any(size for size, _ in relay.undelivered()), 60, "all packets have arrived")
        wait_for(lambda: list(relay.target.dump()) == [key.decode()], 40, "only the holder has a key")


@pytest.mark.parametrize("way", ["grpc-proxy", pytest.param("direct", marks=pytest.mark.client)])
def test_an_abandoned_lock_is_not_granted_later(way, make_client, relay, tmp_path):
    store = relay.target.client
    with ExitStack() as stack:
        server = relay if way == "direct" else stack.enter_context(proxying(proxy_of(actcd(), way), tmp_path, [relay]))
        client = stack.enter_context(make_client(server.endpoint, timeout=40, keepalive_time=1000))
        stack.enter_context(client.watch("other"))  # keeps the connection open
        store.delete(lock(client, store.grant_lease(1000)))  # opens the connection for locks
        with relay.dropping_packets(), pytest.raises(OutcomeUnknown):
            lock(client, store.grant_lease(1000), 1.5)
        wait_for(lambda: not any(size for size, _ in relay.undelivered()), 60, "all packets have arrived")
        key = lock(client, store.grant_lease(1000), 20)
        assert list(relay.target.dump()) == [key.decode()]


@pytest.mark.parametrize("way", ["grpc-proxy", "direct"])
def test_a_lock_counts_once_towards_a_rate_limit(way, make_client, tmp_path):
    """Most of a burst is used by locks, so a limited call before each would exceed it."""
    limit = {"address": "127.0.0.1", "requests-per-second": 60}
    with Node(settings={"limits": [limit]}) as node, ExitStack() as stack:
        server = node if way == "direct" else stack.enter_context(proxying(proxy_of(actcd(), way), tmp_path, [node]))
        client = stack.enter_context(make_client(server.endpoint, timeout=40))
        lease = client.grant_lease(1000)
        for _ in range(45):
            lock(client, lease)
        with urlopen(f"{node.url}/metrics") as page:
            counts = [float(line.split()[-1]) for line in page if line.startswith(b"actcd_limit_requests_total")]
    assert counts == [0, 0], "no call was delayed or refused"


def test_the_member_learns_that_a_proxy_has_given_up_its_waiting_calls(relay, tmp_path):
    store = relay.target.client
    with (
        ThreadPoolExecutor() as pool,
        proxying(proxy_of(actcd(), "grpc-proxy"), tmp_path, [relay]) as proxy,
        Client(proxy.endpoint, timeout=40) as writer,
        Client(proxy.endpoint, keepalive_time=1000) as waiter,
    ):
        lock(store, writer.grant_lease(1000))
        pool.submit(lock, waiter, writer.grant_lease(1000))
        wait_for(lambda: store.count(prefix="held/") == 2, 40, "the call waits")
        with relay.dropping_packets():
            abandon_a_write(writer, relay, 0.3)
            waiter.close()
            wait_for(lambda: any(size and is_closed for size, is_closed in relay.undelivered()), 40, "it is closed")
        wait_for(lambda: store.count(prefix="held/") == 1, 60, "the waiter's key is deleted")


@pytest.mark.client
def test_the_first_lock_through_a_proxy_waits_for_its_only_member(relay, tmp_path):
    with (
        ThreadPoolExecutor() as pool,
        proxying(proxy_of(actcd(), "grpc-proxy"), tmp_path, [relay]) as proxy,
        Client(proxy.endpoint, timeout=40) as client,
        grpc.insecure_channel(proxy.endpoint) as channel,  # our client would repeat the call
    ):
        request = LockRequest(name=b"held", lease=client.grant_lease(1000)).SerializeToString()
        with relay.target.pause():
            waiting = pool.submit(channel.unary_unary("/v3lockpb.Lock/Lock"), request, timeout=100)
            assert not wait([waiting], CONNECT_TIMEOUT_S + 2).done
        assert LockResponse.FromString(waiting.result()).key.startswith(b"held/")


@pytest.mark.client
def test_a_lock_waits_through_a_proxy_at_a_member_that_allows_few_pings(tmp_path):
    with (
        ThreadPoolExecutor() as pool,
        Node(settings={"grpc-keepalive-min-time": "1h"}) as node,
        proxying(proxy_of(actcd(), "grpc-proxy"), tmp_path, [node], "--dial-keepalive-timeout=6s") as proxy,
        Client(proxy.endpoint) as client,
    ):
        key = lock(client, client.grant_lease(1000))
        waiting = pool.submit(lock, client, client.grant_lease(1000))
        assert not wait([waiting], 30).done  # five pings
        client.delete(key)
        assert waiting.result().startswith(b"held/")


def test_a_killed_mirror_leaves_no_write(relay, tmp_path):
    node = relay.target
    node.client.put("from/first", "")
    with Backgrounds(tmp_path) as start:
        flags = f"--endpoints={node.endpoint}", "--prefix=from/", "--dest-prefix=to/", "--dial-timeout=40s"
        mirror = start("make-mirror", *flags, relay.endpoint)
        mirror.wait_for(lambda: node.client.get("to/first"), "the first key is copied")
        with relay.dropping_packets():
            node.client.put("from/late", VALUE)
            mirror.wait_for(lambda: is_on_its_way(relay), "the write is sent")
            mirror.close()
            assert not is_on_its_way(relay)


def test_a_connection_whose_calls_were_answered_is_not_reset(make_client, relay):
    client = make_client(relay.endpoint, timeout=40)
    list(client.stream("Status", StatusRequest()))  # also reads the trailers
    with client._caller._channels[0]._socket.dup() as same:
        client.close()
        assert same.getsockopt(socket.SOL_SOCKET, socket.SO_LINGER, 8) == bytes(8)
