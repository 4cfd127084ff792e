"""close() while other threads or tasks use the client."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from actcd.client import Client, Closed
from actcd.client.blocking import renewer
from actcd.client.drivers.system import now
from tests.e2e.harness import wait_for
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, watcher_count

pytestmark = pytest.mark.e2e


@pytest.fixture(autouse=True)
def patient_close(monkeypatch):
    """Raise the timeouts of close(), so that a needless wait fails the test, and a busy machine does not."""
    for form in ("aio", "blocking"):
        for name in ("renewer.STOP_TIMEOUT_S", "renewer.REVOKE_TIMEOUT_S", "connections.REVOKE_TIMEOUT_S"):
            monkeypatch.setattr(f"actcd.client.{form}.{name}", TTL_S)


def on_another_thread(function):
    with ThreadPoolExecutor() as pool:
        return pool.submit(function).result()


def test_close_revokes_many_leases_together(make_client, member, other):
    """Some have ended already.  Only the first of each hundred is a call of its own."""
    calls = []
    client = make_client(member.endpoint, timeout=WAIT_S)
    leases = [client.lease(TTL_S) for _ in range(250)]
    for lease in leases[::10]:
        other.revoke_lease(lease.id)
    call = client._caller.call
    client._caller.call = lambda *arguments, **options: calls.append(1) or call(*arguments, **options)
    client.close()
    assert {lease.id for lease in leases}.isdisjoint(other.leases())
    assert len(calls) == 3


def test_close_goes_on_while_revocations_succeed(member, other, monkeypatch):
    """By the client's clock, they take three times as long as close() waits for one."""
    client, skipped = Client(member.endpoint, timeout=WAIT_S), []
    leases = [client.lease(100 * TTL_S) for _ in range(30)]
    monkeypatch.setattr(renewer, "REVOCATIONS_MAX", 1)
    monkeypatch.setattr(renewer, "now", lambda: now() + sum(skipped))
    call = client._caller.call
    client._caller.call = lambda *arguments, **options: skipped.append(TTL_S / 5) or call(*arguments, **options)
    client.close()
    assert {lease.id for lease in leases}.isdisjoint(other.leases())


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


def test_all_locks_are_lost_before_the_first_is_revoked_and_no_callback_runs(make_client, other):
    @contextmanager
    def trace(call):
        if call.method.endswith("LeaseRevoke"):
            seen.append([lock.lost for lock in locks])
        yield

    seen, client = [], make_client(other.endpoints, timeout=WAIT_S, trace=trace)
    locks = [client.lock(name, ttl=TTL_S, on_lost=lambda: seen.append("on_lost")) for name in "ab"]
    assert all(lock.acquire() for lock in locks)
    on_another_thread(client.close)
    assert (seen, other.count(prefix="")) == ([[True, True]] * 2, 0)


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
        calls.append(call.method)
        if len(calls) == 2:  # the first one reads the keys
            closing.start()
            closing.join(0.2)  # it would have ended the connection by then
        yield

    client, calls = Client(other.endpoints, timeout=WAIT_S, trace=trace), []
    closing = threading.Thread(target=client.close)
    other.queue("queue").put("value")
    assert client.queue("queue").get() == b"value"
    closing.join()
