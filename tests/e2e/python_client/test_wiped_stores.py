"""A cache notices that another store with the same ids has replaced its own, and reloads only then."""

from contextlib import closing

import pytest

from actcd import Client
from actcd.client import Reload, Watch
from tests.e2e.harness import Server, running_together, wait_for
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.waiting import WAIT_S

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def twins(member, tmp_path_factory):
    """Two stores with the same ids."""
    peer = "http://127.0.0.1:1"
    settings = {"unsafe-no-fsync": True, "initial-advertise-peer-urls": peer, "initial-cluster": f"twin={peer}"}
    servers = [Server(member.program, tmp_path_factory.mktemp("twin"), settings, "twin") for _ in range(2)]
    with running_together(*servers):
        yield servers


def fill(twins, *seeds):
    for twin, values in zip(twins, seeds, strict=True):
        with Client(twin.endpoint, timeout=WAIT_S) as filler:
            filler.delete(prefix="cached/")
            for key, value in values.items():
                filler.put(f"cached/{key}", value)


def test_a_store_that_is_replaced_before_the_first_watch_is_noticed(twins, monkeypatch):
    def replace(watch):
        load(watch)
        monkeypatch.undo()
        relay.target = twins[1]
        relay.cut()
        wait_for(lambda: not watch._channel.poll(), WAIT_S, "the connection has ended")

    fill(twins, {"a": "old"}, {"a": "new"})
    load = Watch.load
    monkeypatch.setattr(Watch, "load", replace)
    with closing(Relay(twins[0])) as relay, Client(relay.endpoint, timeout=WAIT_S) as client:
        cache = client.cache(prefix="cached/")
        wait_for(lambda: cache["cached/a"].text == "new", WAIT_S, "the cache reloads")


@pytest.mark.parametrize(
    ("changes", "is_failover", "is_noticed"),
    [
        ({}, False, False),
        ({}, True, False),
        ({"b": "other"}, False, True),
        ({"a": "other"}, True, True),
        ({"c": "other"}, True, True),
    ],
)
def test_a_cache_reloads_if_the_past_has_changed(twins, make_client, monkeypatch, changes, is_failover, is_noticed):
    """The sample of a failover has the first key, and the newest one."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.cache.SAMPLE_BYTES", 1)
    seed, seen = dict.fromkeys("abc", "same"), []
    fill(twins, seed, seed | changes)
    with closing(Relay(twins[0])) as relay, closing(make_client(relay.endpoint, timeout=WAIT_S)) as client:
        cache = client.cache(prefix="cached/", on_change=seen.append)
        wait_for(lambda: cache._watch._header.member_id, WAIT_S, "the watch is created")
        cache._watch._header.member_id ^= is_failover
        relay.target = twins[1]
        relay.cut()
        for twin in reversed(twins):
            with Client(twin.endpoint, timeout=WAIT_S) as filler:
                filler.put("cached/d", twin.endpoint)
        wait_for(lambda: "cached/d" in cache and cache["cached/d"].text == twins[1].endpoint, WAIT_S, "it follows")
        assert {key: cache[f"cached/{key}"].text for key in seed} == seed | changes
    assert sum(isinstance(each, Reload) for each in seen) == 1 + is_noticed
