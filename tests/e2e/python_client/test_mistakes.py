"""Mistakes of programs cause a warning, and leave nothing behind."""

import asyncio
import gc
import threading
import warnings
from contextlib import contextmanager

import pytest

from actcd.client import AsyncClient, Client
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
