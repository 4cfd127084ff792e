"""Updates and transactions waste few attempts on conflicts, and wait for each other only where that helps."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest

from actcd.client import AsyncClient, Client, Closed
from actcd.client.blocking.connections import Connections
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
def test_threads_of_one_client_need_at_most_two_attempts(shared):
    counter = Counter()
    with ThreadPoolExecutor(THREADS) as pool:
        values = list(pool.map(lambda _: shared.update("k", counter), range(3 * THREADS)))
    assert sorted(values) == [*range(1, 3 * THREADS + 1)]
    assert len(counter.attempts) < 2 * len(values)
    assert (shared._connections.updates.by_key, shared._connections.updates.threads) == ({}, set())


@pytest.mark.usefixtures("patient", "shared")
def test_tasks_of_one_client_need_at_most_two_attempts(member):
    async def main():
        async with AsyncClient(member.endpoint, timeout=WAIT_S) as client:
            return await asyncio.gather(*(client.update("k", counter) for _ in range(THREADS)))

    counter = Counter()
    assert sorted(asyncio.run(main())) == [*range(1, THREADS + 1)]
    assert len(counter.attempts) < 2 * THREADS


@pytest.mark.extended
@pytest.mark.usefixtures("shared")
@pytest.mark.parametrize("is_transaction", [False, True])
def test_separate_clients_need_fewer_than_three_attempts(member, is_transaction):
    def count(client):
        for _ in range(5):
            if is_transaction:
                client.transaction(lambda attempt: attempt.put("k", counter((it := attempt.get("k")) and it.value)))
            else:
                client.update("k", counter)

    counter = Counter()
    with ExitStack() as stack, ThreadPoolExecutor(THREADS) as pool:
        clients = [stack.enter_context(Client(member.endpoint, timeout=WAIT_S)) for _ in range(THREADS)]
        list(pool.map(count, clients))
        assert int(clients[0].get("k").value) == 5 * THREADS
    assert len(counter.attempts) < 3 * 5 * THREADS


@pytest.mark.parametrize("is_transaction", [False, True])
def test_after_a_conflict_the_next_attempt_pauses_and_follows_a_write(shared, monkeypatch, is_transaction):
    """The rival writes during the first attempt, and after the third read."""
    reads, pauses, seen, call = [], [], [], Connections.call

    def reading(self, method, request, *arguments):
        answer = call(self, method, request, *arguments)
        if not method.may_write:
            reads.append(None)
            if len(reads) in {1, 3}:
                shared.put("k", len(reads))
        return answer

    def change(old):
        seen.append(old)
        return "mine"

    monkeypatch.setattr(Connections, "call", reading)
    monkeypatch.setattr("actcd.client.blocking.conflicts.now", lambda: len(reads) / 1000)
    monkeypatch.setattr(shared._caller, "pause", lambda pause_s, _: pauses.append(pause_s))
    if is_transaction:
        shared.transaction(lambda attempt: attempt.put("k", change((it := attempt.get("k")) and it.value)))
    else:
        shared.update("k", change)
    assert (seen, len(pauses)) == ([None, b"3"], 1)


@pytest.mark.parametrize(("rivals_key", "pauses_count"), [("k", 0), ("other", 1)])
def test_a_conflict_with_an_update_of_the_same_client_needs_no_pause(shared, monkeypatch, rivals_key, pauses_count):
    def change(old):
        if old is None:
            shared.put("k", 0)
            shared.update(rivals_key, Counter())
        return "mine"

    pauses = []
    monkeypatch.setattr(shared._caller, "pause", lambda pause_s, _: pauses.append(pause_s))
    shared.update("k", change)
    assert len(pauses) == pauses_count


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
    monkeypatch.setattr(shared, "txn", lambda when, then, **_: Client.txn(shared, when=when, then=then))
    with first_on_the_list(shared, "k") as updating:
        assert shared.update("k", Counter(), timeout=timeout) == 1
    assert updating.result() == 0


@pytest.mark.usefixtures("patient")
def test_an_error_of_the_first_update_lets_the_next_one_go_on(shared):
    with ThreadPoolExecutor(1) as pool, first_on_the_list(shared, "k", shared.close) as first:
        second = pool.submit(shared.update, "k", Counter())
        wait_for(lambda: waiters_count(shared, b"k") == 2, WAIT_S, "the update waits")
    assert (type(first.exception()), type(second.exception())) == (Closed, Closed)
