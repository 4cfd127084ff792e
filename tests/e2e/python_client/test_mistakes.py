"""Mistakes of programs cause a warning, and leave nothing behind."""

import asyncio
import gc
import threading
import warnings
from contextlib import contextmanager
from functools import partial

import pytest

from actcd.client import AsyncClient, Client, Delete, Event, Get, InvalidRequest, Key, Put, Txn, Unavailable
from actcd.client.log import warn_once
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture
def soon_idle(monkeypatch):
    for form in ("aio", "blocking"):
        for name in ("renewer.IDLE_S", "watch_streams.PROGRESS_S", "watch_streams.CHECK_S"):
            monkeypatch.setattr(f"actcd.client.{form}.{name}", 0.05)


@contextmanager
def warning_of_unclosed_client():
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        yield
    assert {(each.category, str(each.message)[:20]) for each in caught} == {(ResourceWarning, "unclosed etcd client")}


def have_ended(channels):
    gc.collect()
    return all(each._socket.fileno() < 0 for each in channels)


def channels_of(client):
    return [*client._connections.calls._channels, *client._connections.watches._channels]


def test_a_dropped_client_ends_its_threads_and_connections(member, soon_idle):
    before = set(threading.enumerate())
    with warning_of_unclosed_client():
        client = Client(member.endpoint, timeout=40, sync_interval=0.2)
        with client.lock("dropped"), client.watch("dropped"):
            channels = channels_of(client)
        del client
        wait_for(lambda: have_ended(channels) and set(threading.enumerate()) <= before, 40, "all has ended")


def test_a_dropped_async_client_ends_its_tasks_and_connections(member, soon_idle):
    async def main():
        client = AsyncClient(member.endpoint, timeout=40, sync_interval=0.2)
        async with client.lock("dropped"), client.watch("dropped"):
            channels = channels_of(client)
        del client
        loop = asyncio.get_running_loop()
        await asyncio.to_thread(
            wait_for, lambda: have_ended(channels) and len(asyncio.all_tasks(loop)) == 1, 40, "all has ended"
        )

    with warning_of_unclosed_client():
        asyncio.run(main())


def test_leases_are_renewed_again_after_an_idle_time(client, soon_idle, monkeypatch):
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    client.lease(60).close()
    wait_for(lambda: not client._connections.renewer._callers, 40, "the renewals' connection ends")
    with client.lease(60) as lease:
        ends_s = lease.clock.ends_s
        wait_for(lambda: lease.clock.ends_s > ends_s, 40, "the lease is renewed")


def test_a_lock_warns_of_a_plain_key_but_not_of_a_holder(client, caplog):
    warn_once.cache_clear()
    with client.lock("orders", ttl=60):
        assert not client.lock("orders").acquire(timeout=0)
        assert "no lease" not in caplog.text
        client.put("orders/1", "tea")
        for _ in range(2):
            assert not client.lock("orders").acquire(timeout=0)
    assert caplog.text.count("orders waits for the key orders/1, which has no lease") == 1


def test_a_key_with_a_final_slash_that_matches_nothing_is_warned_of_once(client, caplog):
    warn_once.cache_clear()
    for options in ({"key": "folder/"}, {"prefix": "absent/"}, {"key": "absent"}, {"key": "a/"}, {"key": "a/"}):
        client.create("folder/", "")
        client.count(**options)
        list(client.range(**options, min_mod_revision=1 << 60))
        client.delete(**options)
        client.update("folder/", lambda _: "")
        client.txn(then=[Get(**options), Txn(then=[Delete(**options)])])
    client.txn(when=[Key("a/").is_missing, Key(prefix="absent/").is_missing])
    client.admin.add_role("slash")
    with pytest.raises(InvalidRequest):
        client.admin.revoke_permission("slash", "a/")
    client.admin.grant_permission("slash", "read", "a/")
    client.admin.delete_role("slash")
    assert [text for text in caplog.messages if "prefix=" in text] == [
        f"{verb}('a/') concerns only this one key; for the keys below it, use prefix='a/'"
        for verb in ("count", "range", "delete", "Get", "Delete", "Key", "revoke_permission", "grant_permission")
    ]


@pytest.mark.parametrize("pause_s", [60, 0.02], ids=["one that hangs", "many short ones"])
def test_a_cache_is_not_current_while_callbacks_hold_it_back(pause_s, client, make_client, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.cache.HELD_S_MAX", 0.3)
    is_over, seen = threading.Event(), []

    def announce(change):
        if isinstance(change, Event):
            seen.append(change.revision)
            is_over.wait(pause_s)

    on_change = announce if make_client.form == "blocking" else partial(asyncio.to_thread, announce)
    cache, revisions = client.cache(prefix="flags/", on_change=on_change), []
    try:
        while cache.is_current:
            assert len(seen) < 2000
            revisions += [client.txn(then=[Put(f"flags/{number}") for number in range(5)]).revision] * 5
    finally:
        is_over.set()
    wait_for(lambda: seen == revisions and cache.is_current, 40, "the cache catches up")


@pytest.mark.parametrize("scheme", ["https://", ""])
def test_a_tls_error_names_the_unread_variables_of_etcdctl(scheme, make_client, secured, monkeypatch):
    monkeypatch.setenv("ETCDCTL_CACERT", str(secured.authority.pem))
    with pytest.raises(Unavailable, match="a client ignores ETCDCTL_CACERT"):
        make_client(secured.endpoint.replace("https://", scheme)).get("a")
    with pytest.raises(Unavailable) as raised:
        make_client(secured.endpoint, ca=secured.authority.pem).get("a")
    assert "ETCDCTL" not in str(raised.value)
