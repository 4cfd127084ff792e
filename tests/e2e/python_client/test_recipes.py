"""Locks, elections, barriers, queues, caches and software transactions, between clients of both forms."""

import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from actcd.client import Client, Conflict, Event, LeaseLost, NotHeld, Reload, TimedOut
from tests.e2e.harness import wait_for

pytestmark = pytest.mark.e2e


@pytest.fixture
def other(member):
    """A client of the other side."""
    with Client(member.endpoint) as made:
        yield made


def test_one_client_holds_a_lock(client, other):
    with client.lock("lock") as lock:
        assert not lock.lost
        assert lock.key == f"lock/{next(iter(client.range(prefix='lock/'))).lease:x}"
        theirs = other.lock("lock")
        assert not theirs.acquire(timeout=0)
        assert not theirs.acquire(timeout=0.1)
        assert client.count(prefix="lock/") == 1, "a client that gives up leaves the queue"
        with ThreadPoolExecutor() as pool:
            acquired = pool.submit(theirs.acquire)
            wait_for(lambda: client.count(prefix="lock/") == 2, 10, "the other client queues")
            revision = lock.revision
            assert client.txn(when=[lock.held])
            lock.release()
            assert acquired.result()
        assert theirs.revision > revision
        assert lock.lost
        with pytest.raises(NotHeld, match="lock is not held"):
            lock.check()
    theirs.release()
    assert client.count(prefix="lock/") == 0


def test_a_lock_is_never_held_by_two_clients(client, make_client, member):
    """Sixteen threads increment a number without a transaction, protected by the lock alone."""
    client.put("n", 0)

    def work(mine):
        for _ in range(5):
            with mine.lock("lock"):
                mine.put("n", int(mine.get("n").text) + 1)

    with ThreadPoolExecutor(16) as pool:
        clients = [make_client(member.endpoint) for _ in range(4)]
        for done in [pool.submit(work, clients[number % 4]) for number in range(16)]:
            done.result()
    assert client.get("n").text == "80"


def test_a_lost_lock_is_reported_in_time(member, make_client):
    """The server is paused, so only the client's clock can show that the lease may have expired."""
    lost = threading.Event()
    client = make_client(member.endpoint)
    with client.lock("lock", ttl=2, on_lost=lost.set, raise_on_lost=False) as lock:
        lock.check()
        member.process.send_signal(signal.SIGSTOP)
        try:
            assert lock.lease.remaining <= lock.lease.ttl
            assert lost.wait(30)
            assert lock.lost
            with pytest.raises(LeaseLost, match="may have ended"):
                lock.check()
        finally:
            member.process.send_signal(signal.SIGCONT)


def test_readers_share_and_writers_do_not(client, other):
    with client.read_lock("rw") as first, client.read_lock("rw") as second:
        assert first.revision < second.revision
        assert not other.write_lock("rw").acquire(timeout=0)
    with client.write_lock("rw"):
        assert not other.read_lock("rw").acquire(timeout=0)
        assert not other.write_lock("rw").acquire(timeout=0)
    with other.write_lock("rw"):
        pass


def test_a_semaphore_limits_its_holders(client, other):
    with client.semaphore("s", 2), other.semaphore("s", 2) as second:
        third = client.semaphore("s", 2)
        assert not third.acquire(timeout=0)
        with ThreadPoolExecutor() as pool:
            acquired = pool.submit(third.acquire)
            wait_for(lambda: other.count(prefix="s/") == 3, 10, "the third client queues")
            second.release()
            assert acquired.result()
        third.release()


def test_one_candidate_leads(client, other):
    with client.election("e") as election, other.election("e", raise_on_lost=False) as theirs:
        assert election.leader() is None
        observed = iter(theirs.observe())
        assert election.campaign("ann")
        assert election.leader().text == "ann"
        assert next(observed).text == "ann"
        election.proclaim("anne")
        assert next(observed).text == "anne"
        assert not theirs.campaign("bob", timeout=0.1)
        with ThreadPoolExecutor() as pool:
            elected = pool.submit(theirs.campaign, "bob")
            wait_for(lambda: other.count(prefix="e/") == 2, 10, "the other candidate stands")
            election.resign()
            assert elected.result()
        assert next(observed).text == "bob"
        assert not theirs.lost
        other.delete(prefix="e/")
        with pytest.raises(LeaseLost, match="no longer leads"):
            theirs.proclaim("bobby")
        observed.close()


def test_clients_wait_at_a_barrier(client, other):
    barrier = client.barrier("b")
    assert barrier.hold()
    assert not other.barrier("b").hold()
    assert not other.barrier("b").wait(timeout=0.05)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(other.barrier("b").wait)
        barrier.release()
        assert waiting.result()


def test_clients_enter_and_leave_a_double_barrier_together(client, make_client, member):
    log = []

    def work(mine, pause):
        with mine.double_barrier("d", 3):
            log.append("in")
            pause()
        log.append("out")

    def wait_until_all_are_in():
        wait_for(lambda: log.count("in") == 3, 10, "all are in")

    clients = [make_client(member.endpoint) for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        for done in [pool.submit(work, each, wait_until_all_are_in) for each in clients]:
            done.result()
    assert log == ["in"] * 3 + ["out"] * 3
    assert client.count(prefix="d/") == 0
    client.put("d/waiters/1", "")
    with pytest.raises(Conflict, match="d: 1 other clients have entered"):
        client.double_barrier("d", 1).enter()


def test_each_value_of_a_queue_is_taken_once(client, make_client, member):
    queue = client.queue("q")
    assert queue.get(timeout=0) is None
    clients = [make_client(member.endpoint) for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        taken = [pool.submit(lambda mine: [mine.queue("q").get() for _ in range(10)], each) for each in clients]
        for number in range(30):
            queue.put(number)
        values = [int(value) for each in taken for value in each.result()]
    assert sorted(values) == list(range(30))


def test_a_priority_queue_sorts_its_values(client):
    queue = client.priority_queue("p")
    for value, priority in (("late", 9), ("first", 1), ("second", 1)):
        queue.put(value, priority)
    assert [queue.get() for _ in range(3)] == [b"first", b"second", b"late"]
    with pytest.raises(ValueError, match="from 0 to 65535"):
        queue.put("x", -1)


def test_a_cache_follows_the_store(client, other):
    client.put("c/a", 1)
    changes = []
    with client.cache(prefix="c/", on_change=changes.append) as cache:
        assert cache["c/a"].text == "1"
        cache.wait_for(other.put("c/b", 2))
        assert sorted(cache) == ["c/a", "c/b"]
        cache.wait_for(other.put("elsewhere", 1))
        assert len(cache) == 2
        other.delete("c/a")
        cache.wait_for(other.revision())
        assert "c/a" not in cache
        assert cache.get("c/a") is None
        wait_for(lambda: len(changes) == 3, 30, "the callbacks, which follow the changes")
        assert [type(change) for change in changes] == [Reload, Event, Event]
        with pytest.raises(TimedOut, match=r"the cache of c/\* is at"):
            cache.wait_for(10_000_000, timeout=0.1)
    assert len(cache) == 1, "the contents stay"


def test_keys_may_be_deleted_during_an_iteration_over_a_cache(client):
    """The cache is not closed: its client ends its task."""
    for key in "abc":
        client.put(key, 1)
    cache = client.cache(prefix="")
    for key, item in cache.items():
        client.delete("\0", end="\0")
        cache.wait_for(client.revision())
        assert item.key == key
    assert cache.copy() == {}


def test_a_software_transaction_runs_again_on_conflict(make_client, member, other):
    """Concurrent transfers keep the total of all accounts."""
    for name in "abc":
        other.put(f"account/{name}", 100)
    client = make_client(member.endpoint)

    def move(source, target):
        def blocking(attempt):
            left, there = int(attempt.get(source).text), int(attempt.get(target).text)
            attempt.put(source, left - 1)
            attempt.put(target, there + 1)
            return int(attempt.get(source).text)

        async def awaiting(attempt):
            left, there = int((await attempt.get(source)).text), int((await attempt.get(target)).text)
            attempt.put(source, left - 1)
            attempt.put(target, there + 1)
            return int((await attempt.get(source)).text)

        return blocking if isinstance(client, Client) else awaiting

    with ThreadPoolExecutor(6) as pool:
        names = [f"account/{name}" for name in "abc"]
        moves = [(a, b) for a in names for b in names if a != b] * 5
        for done in [pool.submit(client.transaction, move(*each)) for each in moves]:
            assert done.result() < 130
    assert [item.text for item in other.range(prefix="account/")] == ["100"] * 3


def test_cancellation_removes_a_waiter_from_the_queue(member):
    """This includes cancellation by asyncio.timeout()."""
    import asyncio

    from actcd import AsyncClient

    async def main():
        async with AsyncClient(member.endpoint) as client:
            async with client.lock("t"):
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0.1), client.lock("t"):
                        pass
                assert await client.count(prefix="t/") == 1
            assert await client.count(prefix="t/") == 0

    asyncio.run(main())
