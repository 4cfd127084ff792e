"""Updates and transactions waste few attempts on conflicts, and wait for each other only where that helps."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from actcd.client import AsyncClient, Client, Closed
from tests.e2e.harness import wait_for
from tests.e2e.python_client.waiting import WAIT_S

pytestmark = pytest.mark.e2e

THREADS = 64


@pytest.fixture
def shared(member):
    with Client(member.endpoint, timeout=WAIT_S) as made:
        made.delete("\0", end="\0")
        yield made


@pytest.fixture
def patient(monkeypatch):
    """A busy machine must not end the waits, nor lengthen the pauses."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.conflicts.PATIENCE_S", 10 * WAIT_S)
        monkeypatch.setattr(f"actcd.client.{form}.conflicts.PAUSE_S_MAX", 0.01)


class Counter:
    def __init__(self):
        self.attempts = []

    def __call__(self, old):
        self.attempts.append(old)
        return int(old or 0) + 1


@contextmanager
def first_on_the_list(client, key, work=lambda: None):
    """Keep an update of *key* within its second attempt, which then does *work*."""
    attempts, is_inside, may_end = [], threading.Event(), threading.Event()

    def change(_):
        attempts.append(None)
        if len(attempts) == 1:
            client.put(key, 0)
        elif len(attempts) == 2:
            is_inside.set()
            assert may_end.wait(WAIT_S)
            work()
        return 0

    with ThreadPoolExecutor(1) as pool:
        updating = pool.submit(client.update, key, change)
        assert is_inside.wait(WAIT_S)
        try:
            yield updating
        finally:
            may_end.set()


def waiters_count(client, key):
    return len(client._connections.updates.by_key[key].waiters)


@pytest.mark.usefixtures("patient")
def test_threads_of_one_client_need_fewer_than_three_attempts(shared):
    counter = Counter()
    with ThreadPoolExecutor(THREADS) as pool:
        values = list(pool.map(lambda _: shared.update("k", counter), range(3 * THREADS)))
    assert sorted(values) == [*range(1, 3 * THREADS + 1)]
    assert len(counter.attempts) < 3 * len(values)
    assert (shared._connections.updates.by_key, shared._connections.updates.threads) == ({}, set())


@pytest.mark.usefixtures("patient", "shared")
def test_tasks_of_one_client_need_fewer_than_three_attempts(member):
    async def main():
        async with AsyncClient(member.endpoint, timeout=WAIT_S) as client:
            return await asyncio.gather(*(client.update("k", counter) for _ in range(THREADS)))

    counter = Counter()
    assert sorted(asyncio.run(main())) == [*range(1, THREADS + 1)]
    assert len(counter.attempts) < 3 * THREADS


@pytest.mark.parametrize("is_transaction", [False, True])
def test_every_second_conflict_is_followed_by_a_longer_pause_until_there_were_five(shared, monkeypatch, is_transaction):
    """Each attempt takes 1/32 s, and each pause is as long as it can be."""
    seen, pauses = [], {}

    def change(old):
        seen.append(old)
        if len(seen) < 14:
            shared.put("k", len(seen))
        return "mine"

    def pause(pause_s, _):
        pauses[len(seen)] = pause_s
        shared.put("k", "after a pause")

    monkeypatch.setattr("actcd.client.blocking.conflicts.now", lambda: len(seen) / 32)
    monkeypatch.setattr("actcd.client.blocking.conflicts.jitter", lambda: 1)
    monkeypatch.setattr(shared._caller, "pause", pause)
    if is_transaction:
        shared.transaction(lambda attempt: attempt.put("k", change((it := attempt.get("k")) and it.value)))
    else:
        shared.update("k", change)
    assert pauses == {2: 2 / 32, 4: 16 / 32, 6: 1, 8: 1, 10: 1}
    assert seen[:4] == [None, b"1", b"after a pause", b"3"]


@pytest.mark.usefixtures("patient")
def test_an_update_that_loses_twice_lets_the_others_of_its_client_pass(shared):
    with ThreadPoolExecutor(1) as pool, first_on_the_list(shared, "k", lambda: shared.put("k", 5)) as losing:
        waiting = pool.submit(shared.update, "k", Counter())
        wait_for(lambda: waiters_count(shared, b"k") == 2, WAIT_S, "the update waits")
    assert (waiting.result(), losing.result(), shared.get("k").text) == (6, 0, "0")


@pytest.mark.usefixtures("patient")
def test_updates_of_a_key_follow_in_their_order_and_others_do_not_wait(shared):
    with ThreadPoolExecutor(3) as pool, first_on_the_list(shared, "k"):
        waiting = []
        for count in (2, 3, 4):
            waiting.append(pool.submit(shared.update, "k", Counter()))
            wait_for(lambda count=count: waiters_count(shared, b"k") == count, WAIT_S, "the update waits")
        assert shared.update("k2", Counter()) == 1
    assert [each.result() for each in waiting] == [1, 2, 3]


@pytest.mark.usefixtures("patient")
def test_nested_updates_do_not_wait(shared):
    def nested():
        return [shared.update(key, Counter()) for key in "ab"]

    with first_on_the_list(shared, "b"):
        with first_on_the_list(shared, "a", nested) as updating:
            pass
        assert (updating.result(), shared.get("b").text) == (0, "1")


@pytest.mark.parametrize(("patience_s", "timeout"), [(0.01, None), (10 * WAIT_S, 0.01)])
def test_an_update_stops_waiting_for_a_function_that_hangs(shared, monkeypatch, patience_s, timeout):
    monkeypatch.setattr("actcd.client.blocking.conflicts.PATIENCE_S", patience_s)
    monkeypatch.setattr(shared, "get", lambda key, **_: Client.get(shared, key))  # the timeout is only for the wait
    monkeypatch.setattr(shared, "txn", lambda timeout, **parts: Client.txn(shared, **parts))
    with first_on_the_list(shared, "k") as updating:
        assert shared.update("k", Counter(), timeout=timeout) == 1
    assert updating.result() == 0


@pytest.mark.usefixtures("patient")
def test_an_error_of_the_first_update_lets_the_next_one_go_on(shared):
    with ThreadPoolExecutor(1) as pool, first_on_the_list(shared, "k", shared.close) as first:
        second = pool.submit(shared.update, "k", Counter())
        wait_for(lambda: waiters_count(shared, b"k") == 2, WAIT_S, "the update waits")
    assert (type(first.exception()), type(second.exception())) == (Closed, Closed)
