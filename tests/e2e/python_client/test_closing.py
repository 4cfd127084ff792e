"""close() while other threads or tasks use the client."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from actcd.client import Client, Closed
from tests.e2e.harness import wait_for
from tests.e2e.python_client.forms import in_one_task
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, watcher_count

pytestmark = pytest.mark.e2e


@pytest.fixture(autouse=True)
def patient_close(monkeypatch):
    """A close() that waits in vain hangs, and a busy machine cuts no wait short."""
    for form in ("aio", "blocking"):
        for name in ("renewer.STOP_TIMEOUT_S", "renewer.REVOKE_TIMEOUT_S", "connections.REVOKE_TIMEOUT_S"):
            monkeypatch.setattr(f"actcd.client.{form}.{name}", TTL_S)


@pytest.fixture
def other(member):
    with Client(member.endpoint, timeout=WAIT_S) as made:
        made.delete(prefix="")
        yield made


def on_another_thread(function):
    with ThreadPoolExecutor() as pool:
        return pool.submit(function).result()


def wait_for_callbacks():
    wait_for(lambda: all(each.name != "etcd on_lost" for each in threading.enumerate()), WAIT_S, "on_lost returns")


def test_the_waiters_of_every_recipe_get_closed(client, other):
    lost = []
    options = {"ttl": TTL_S, "on_lost": lambda: lost.append(True)}
    for holder in (client.lock("a"), client.write_lock("b"), client.semaphore("c", 1), client.lock("d")):
        holder.acquire()
    client.put("e", "", lease=(lease := client.lease(**options)))
    entered = client.double_barrier("f", 2)
    waits = [
        client.lock("a", **options).acquire,
        client.read_lock("b", **options).acquire,
        client.semaphore("c", 1, **options).acquire,
        client.election("d", **options).campaign,
        client.barrier("e").wait,
        entered.leave,
        client.double_barrier("g", 2).enter,
        client.queue("h").get,
    ]
    with ThreadPoolExecutor(len(waits)) as pool, client:
        assert all(pool.map(entered.enter, [WAIT_S] * 2))
        waiting = [pool.submit(each) for each in waits]
        wait_for(lambda: watcher_count(client) == len(waits), WAIT_S, "all wait")
    assert [type(each.exception()) for each in waiting] == [Closed] * len(waits)
    assert (lease.lost, lost) == (True, [])
    assert [item.key for item in other.range(prefix="") if item.lease] == []


def test_a_holder_is_notified_while_its_key_still_exists(client, other):
    seen = []
    lock = client.lock("lock", ttl=TTL_S, on_lost=lambda: seen.append((lock.lost, other.count(prefix="lock/"))))
    with lock:
        on_another_thread(client.close)
        assert (seen, other.count(prefix="lock/")) == ([(True, 1)], 0)
    wait_for_callbacks()


def test_a_holder_that_closes_its_client_is_not_notified(client, other):
    lost = threading.Event()
    with in_one_task(client) as same:
        same.election("election", ttl=TTL_S, on_lost=lost.set).campaign()
    assert (lost.is_set(), other.count(prefix="")) == (False, 0)


def test_callbacks_may_close_the_client_again(client, other):
    closed = []

    async def close_awaiting():
        closed.append(await client._wrapped.close())

    on_lost = (lambda: closed.append(client.close())) if isinstance(client, Client) else close_awaiting
    for name in "ab":
        client.lock(name, ttl=TTL_S, on_lost=on_lost).acquire()
    on_another_thread(client.close)
    assert other.count(prefix="") == 0
    wait_for(lambda: len(closed) == 2, WAIT_S, "both calls return")
    wait_for_callbacks()


def test_a_callback_that_waits_for_the_caller_of_close_does_not_block_it(other, monkeypatch):
    monkeypatch.setattr("actcd.client.blocking.renewer.STOP_TIMEOUT_S", 0.1)
    both = threading.Barrier(2, timeout=WAIT_S)
    with Client(other.endpoints, timeout=WAIT_S) as client:
        on_another_thread(client.lock("lock", ttl=TTL_S, on_lost=both.wait).acquire)
    assert other.count(prefix="") == 0
    both.wait()


@pytest.mark.parametrize("first", ["client", "registration"])
def test_a_close_that_interrupts_a_revocation_leaves_no_key(first, other):
    @contextmanager
    def trace(call):
        if call.method.endswith("LeaseRevoke") and interruptions:
            interruptions.pop()()
        yield

    client = Client(other.endpoints, timeout=WAIT_S, trace=trace)
    interruptions, registration = [client.close], client.register("service", ttl=TTL_S)
    (client if first == "client" else registration).close()
    assert (interruptions, other.count(prefix="")) == ([], 0)


def test_a_get_that_is_removing_a_value_returns_it(other):
    @contextmanager
    def trace(call):
        if call.method.endswith("Txn"):
            closing.start()
            closing.join(0.2)  # it would have ended the connection by then
        yield

    client = Client(other.endpoints, timeout=WAIT_S, trace=trace)
    closing = threading.Thread(target=client.close)
    other.queue("queue").put("value")
    assert client.queue("queue").get() == b"value"
    closing.join()
