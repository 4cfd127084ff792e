"""Caches and registrations with wait=False, and clients of a cluster without a quorum."""

import asyncio
import logging
import socket
from contextlib import closing, nullcontext

import pytest

from actcd.client import AsyncClient, Closed, PermissionDenied
from actcd.client.leaderless import NO_LEADER
from actcd.testing import Cluster, Node
from tests.e2e.harness import actcd, wait_for
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.troubles import Stage

pytestmark = pytest.mark.e2e


def set_load_wait(monkeypatch, wait_s):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.cache.RESUME_S", wait_s)


def test_they_start_in_an_outage_and_work_after_it(make_client, monkeypatch, caplog):
    set_load_wait(monkeypatch, 0.05)
    with Node(tls=True, auth=True, data={"flags/a": "on"}) as node:
        client, changes = make_client(node.url, ca=node.cacert, user=node.user, timeout=None), []
        with node.kill():
            cache = client.cache(prefix="flags/", wait=False)
            registration = client.register("services/a", wait=False, ttl=60)
            assert (cache.copy(), cache.revision, cache.is_current, registration.is_registered) == ({}, 0, False, False)
            with client.cache(prefix="flags/", on_change=changes.append, wait=False) as closed:
                client.register("services/closed", wait=False).close()
        wait_for(lambda: cache.is_current and registration.is_registered, 40, "both work")
        wait_for(lambda: len(client.leases()) == 1, 40, "the closed registration has no lease")
        assert (cache["flags/a"].text, list(node.dump("services/"))) == ("on", ["services/a"])
        client.close()
    assert (closed.copy(), changes, "registered again" in caplog.text) == ({}, [], False)


def test_without_an_outage_a_cache_has_its_keys_or_its_refusal_at_once(make_client, monkeypatch, tmp_path):
    set_load_wait(monkeypatch, 60)
    with Stage(actcd(), tmp_path, "password") as stage:
        stage.start()
        stage.root.put("app/a", "")
        client = make_client(stage.endpoint, **stage.options)
        assert "app/a" in client.cache(prefix="app/", wait=False)
        refused = client.cache(prefix="secret/", wait=False)
        with pytest.raises(PermissionDenied):
            refused.copy()


def test_a_cancelled_start_closes_the_cache(monkeypatch):
    async def main(endpoint):
        async with AsyncClient(endpoint, timeout=None, connect_timeout=0.1) as client:
            cache = client.cache(prefix="a", wait=False)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(cache, 0.1)
            with pytest.raises(Closed):
                await cache.wait_for(1)

    set_load_wait(monkeypatch, 60)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        asyncio.run(main(f"127.0.0.1:{silent.getsockname()[1]}"))


@pytest.fixture
def long_outage(monkeypatch):
    monkeypatch.setattr("actcd.client.leaderless.ELECTION_S", 0)
    set_load_wait(monkeypatch, 0)
    monkeypatch.setattr("actcd.client.errors.PAUSE_S_MAX", 0.05)


def lose_quorum(stage):
    stage.cluster.members[1].kill()
    wait_for(lambda: not stage.member.metric("etcd_server_has_leader"), 40, "no leader")


@pytest.mark.parametrize("is_logged_in", [False, pytest.param(True, marks=pytest.mark.client)])
def test_in_a_long_outage_calls_keep_their_connection_while_another_member_is_silent(
    is_logged_in, long_outage, make_client, tmp_path, caplog
):
    caplog.set_level(logging.INFO, "actcd.client")
    attempts = []
    with (
        Stage(actcd(), tmp_path, "password", members_count=2) as stage,
        socket.create_server(("127.0.0.1", 0)) as silent,
    ):
        stage.start()
        caplog.clear()
        options = {**stage.options, "connect_timeout": 600, "trace": lambda call: nullcontext(attempts.append(call))}
        client = make_client([stage.endpoint, f"127.0.0.1:{silent.getsockname()[1]}"], ordered=True, **options)
        if is_logged_in:
            client.get("app/a")
        lose_quorum(stage)
        cache = client.cache(prefix="app/", wait=False)
        wait_for(lambda: len(attempts) > 10, 40, "the client keeps trying")
        assert caplog.text.count("connected to") == 1
        stage.cluster.restart(stage.cluster.members[1])
        wait_for(lambda: cache.revision, 40, "the cache is loaded")


@pytest.mark.parametrize("is_balanced", [False, True])
def test_in_a_long_outage_calls_still_find_a_member_with_a_leader(is_balanced, long_outage, make_client):
    with Cluster(2, data={"a": "b"}) as cluster, closing(Relay(cluster.nodes[0])) as relay:
        lonely, healthy = cluster.nodes
        others = [] if is_balanced else [healthy.endpoint]
        client = make_client([relay.endpoint, *others], ordered=True, timeout=40)
        assert client.get("a")
        relay.target = healthy if is_balanced else lonely
        with lonely.refuse("Range", "UNAVAILABLE", message=NO_LEADER):
            assert client.get("a").text == "b"


@pytest.mark.parametrize(("key", "ttl"), [("", 10), ("a", None), ("a", "10")])
def test_wrong_arguments_are_raised_at_once(key, ttl, make_client):
    with pytest.raises((TypeError, ValueError)):
        make_client("unix:///nowhere").register(key, ttl=ttl, wait=False)
