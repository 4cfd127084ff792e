"""Caches and registrations with wait=False, and clients of a cluster without a quorum."""

import asyncio
import logging
import socket
from contextlib import nullcontext

import pytest

from actcd.client import AsyncClient, Closed, PermissionDenied, Unavailable
from actcd.testing import Node
from tests.e2e.harness import actcd, wait_for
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


@pytest.mark.parametrize("is_logged_in", [False, pytest.param(True, marks=pytest.mark.client)])
def test_in_a_long_outage_a_client_keeps_its_connection(is_logged_in, make_client, tmp_path, caplog, monkeypatch):
    def is_refused(client):
        with pytest.raises(Unavailable) as raised:
            client.get("app/a", timeout=0.5)
        return "no leader" in str(raised.value)

    for name, seconds in {"ELECTION_S": -1000, "STAY_S_MAX": 1000}.items():
        monkeypatch.setattr(f"actcd.client.leaderless.{name}", seconds)
    monkeypatch.setattr("actcd.client.errors.PAUSE_S_MAX", 0.05)
    attempts = []
    with Stage(actcd(), tmp_path, "password", members_count=2) as stage:
        stage.start()
        client = make_client(stage.endpoint, **stage.options, trace=lambda call: nullcontext(attempts.append(call)))
        if is_logged_in:
            client.get("app/a")
        stage.cluster.members[1].kill()
        wait_for(lambda: is_refused(stage.root), 40, "no leader")
        caplog.clear()
        caplog.set_level(logging.INFO, "actcd.client")
        registration = client.register("app/a", wait=False, ttl=60)
        wait_for(lambda: len(attempts) > 10, 40, "the client keeps trying")
        assert caplog.text.count("connected to") <= 1
        stage.cluster.restart(stage.cluster.members[1])
        wait_for(lambda: registration.is_registered, 40, "the key is put")
        client.close()
