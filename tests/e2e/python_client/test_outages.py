"""Calls, leases and watches while the way to a member is silent or broken."""

import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress

import pytest

from actcd.client import AsyncClient, Client, Reload, TimedOut, Unavailable
from actcd.client.http2 import LIMITS
from actcd.testing import Node
from tests.e2e.harness import wait_for
from tests.e2e.python_client.balancers import Relay

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def node():
    with Node() as started:
        yield started


@pytest.fixture
def relay(node):
    with closing(Relay(node)) as made:
        yield made


@pytest.fixture
def no_pings(monkeypatch):
    monkeypatch.setattr("actcd.client.settings.LIMITS", LIMITS._replace(ping_after_s=1000.0))


@pytest.fixture
def quick_pings(monkeypatch):
    limits = LIMITS._replace(ping_after_s=0.0, ping_interval_s=0.0, ping_timeout_s=0.5)
    monkeypatch.setattr("actcd.client.settings.LIMITS", limits)


def test_after_a_timeout_the_next_call_goes_to_another_member(make_client, node, relay, no_pings):
    client = make_client([relay.endpoint, node.endpoint], ordered=True)
    client.put("a", "b")
    relay.silence()
    with pytest.raises(TimedOut):
        client.get("a", timeout=0.05)
    assert client.get("a").text == "b"


def test_a_lease_is_renewed_at_another_member(make_client, node, relay, no_pings, monkeypatch):
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.renewer.ATTEMPT_SHARE", 0.005)
    with make_client([relay.endpoint, node.endpoint], ordered=True).lease(ttl=60) as lease:
        relay.silence()
        for _ in range(2):  # the first response may have been on its way
            ends_s = lease.clock.ends_s
            wait_for(lambda ends_s=ends_s: lease.clock.ends_s > ends_s, 40, "the lease is renewed")


def test_a_polled_watch_leaves_a_silent_connection(make_client, node, relay, quick_pings):
    with make_client(relay.endpoint).watch("polled") as watch:
        relay.silence()
        revision = node.client.put("polled", "b")
        wait_for(lambda: watch.next(timeout=0) and watch.revision == revision, 40, "the event")


def test_a_silent_first_endpoint_leaves_time_for_the_next(make_client, node):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = make_client(
            [f"127.0.0.1:{silent.getsockname()[1]}", node.endpoint], connect_timeout=1000, ordered=True
        )

        def is_answered():
            with suppress(Unavailable):
                return client.revision(timeout=0.3)

        wait_for(is_answered, 40, "a call is answered")


def test_a_deadline_holds_while_another_call_connects(make_client):
    with ThreadPoolExecutor() as pool, socket.create_server(("127.0.0.1", 0)) as silent:
        client = make_client(f"127.0.0.1:{silent.getsockname()[1]}", connect_timeout=60, timeout=60)
        patient = pool.submit(client.get, "a")
        with silent.accept()[0] as accepted:
            with pytest.raises(TimedOut, match="get b: no connection to"):
                client.get("b", timeout=0.05)
            accepted.sendall(b"SSH-2.0-OpenSSH_9.2\r\n")
            assert isinstance(patient.exception(), Unavailable)


def test_a_watch_reloads_when_reads_work_again(make_client, node):
    first = node.client.put("reloaded", 1)
    node.client.compact(node.client.put("reloaded", 2))
    client = make_client(node.endpoint)
    with node.refuse("Range", "UNAVAILABLE"):
        watch = client.watch("reloaded", start_revision=first, on_compaction="reload")
        calls = watch._connections.calls
        calls.settings = calls.settings._replace(timeout_s=0.1)
        assert watch.next(timeout=0.2) is None
    assert isinstance(next(iter(watch)), Reload)


def test_a_slow_callback_does_not_delay_the_report_of_another_lease(node, monkeypatch):
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    all_called = threading.Barrier(3, timeout=40)
    with Client(node.endpoint) as client:
        for _ in range(2):
            node.expire(client.lease(ttl=60, on_lost=all_called.wait).id)
        all_called.wait()


def test_a_key_with_a_ttl_expires_while_its_client_is_open(node):
    with Client(node.endpoint) as client:
        client.put("expiring", "", ttl=600)
        node.advance(601)
        wait_for(lambda: client.get("expiring") is None, 40, "the key expires")


def test_a_token_from_before_a_restore_is_replaced(make_client, member, make_server):
    """Its index is beyond the new log. actcd rejects it, and etcd never answers it."""
    server = make_server(member.program, {"bcrypt-cost": 4})
    client = make_client(server.endpoint, user="root:secret", timeout=40)
    client.admin.add_user("root", "secret")
    client.admin.enable_auth()
    client._caller.login.token = "before.900000"
    with suppress(TimedOut):
        client.get("a", timeout=0.2)
    assert client.put("a", "b")


@pytest.mark.parametrize("is_connected", [False, True])
def test_calls_that_are_cancelled_early_get_past_a_silent_member(is_connected, node, relay, no_pings, monkeypatch):
    """Each call is cancelled before the client's own time limits."""
    monkeypatch.setattr("actcd.client.aio.caller.UNANSWERED_S_MAX", 0.5)

    async def main(first):
        client = AsyncClient([first, node.endpoint], ordered=True, connect_timeout=30 if is_connected else 0.5)
        async with client:
            if is_connected:
                await client.revision()
                relay.silence()
            for _ in range(200):
                with suppress(TimeoutError):
                    return await asyncio.wait_for(client.revision(), 0.2)
        return None

    with socket.create_server(("127.0.0.1", 0)) as frozen:
        assert asyncio.run(main(relay.endpoint if is_connected else f"127.0.0.1:{frozen.getsockname()[1]}"))
