"""Queues that are longer than one read keep their order, and the server goes through only a part of them."""

from contextlib import ExitStack

import pytest

from actcd import Client
from actcd.client import Put
from actcd.client.blocking.connections import Connections
from actcd.client.methods import RANGE
from tests.e2e.python_client.waiting import TTL_S

pytestmark = pytest.mark.e2e

HEAD_KEYS = 4
KINDS = {"queue": "q/{:019}", "priority_queue": "q/00005/{:016}"}


@pytest.fixture(autouse=True)
def counts(monkeypatch):
    """Shorten the reads, and record the number of keys in the range of each."""
    found, call = [], Connections.call

    def counting(self, method, *arguments, **options):
        answer = call(self, method, *arguments, **options)
        if method is RANGE:
            found.append(answer.count)
        return answer

    monkeypatch.setattr(Connections, "call", counting)
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.queue.HEAD_KEYS", HEAD_KEYS)
    return found


def fill(client, kind, numbers):
    """Add values whose keys have these *numbers*, and which are the numbers themselves."""
    for number in numbers:
        client.put(KINDS[kind].format(number), number)


def rest_of(queue):
    return [int(value) for value in iter(lambda: queue.get(timeout=0), None)]


def test_values_come_by_age_though_the_clocks_of_their_clients_differ(client):
    numbers = [5, 9, 2, 7, 1, 8, 3, 10, 6, 4]
    fill(client, "queue", numbers)
    assert rest_of(client.queue("q")) == numbers


def test_a_value_that_is_put_back_or_changed_comes_after_all_others(client):
    fill(client, "queue", range(1, 8))
    queue = client.queue("q")
    assert queue.get() == b"1"
    fill(client, "queue", [1, 3])
    assert rest_of(queue) == [2, 4, 5, 6, 7, 1, 3]


def test_a_better_priority_or_an_old_position_is_never_passed_over(client):
    fill(client, "priority_queue", range(1, 8))
    queue, other = client.priority_queue("q"), client.priority_queue("q")
    assert queue.get() == b"1"
    fill(client, "priority_queue", [1])
    other.put(20, priority=6)
    other.put(10, priority=4)
    assert rest_of(queue) == [10, 1, 2, 3, 4, 5, 6, 7, 20]


@pytest.mark.parametrize("kind", KINDS)
def test_a_client_goes_on_after_others_have_taken_the_first_values(client, kind):
    fill(client, kind, range(1, 12))
    slow, fast = (getattr(client, kind)("q") for _ in range(2))
    assert [int(each.get(timeout=0)) for each in (slow, *[fast] * 6, slow)] == [1, 2, 3, 4, 5, 6, 7, 8]


def test_a_put_comes_last_after_the_last_value_was_removed_or_followed(client):
    queue, other = client.priority_queue("q"), client.priority_queue("q")
    for value in range(1, 5):
        queue.put(value, priority=5)
    client.delete(KINDS["priority_queue"].format(2), end="q0")
    queue.put(5, priority=5)
    other.put(6, priority=5)
    queue.put(7, priority=5)
    assert rest_of(queue) == [1, 2, 5, 6, 7]


@pytest.mark.parametrize("kind", KINDS)
def test_only_one_get_of_several_goes_through_the_whole_queue(member, counts, kind):
    with Client(member.endpoint, namespace=f"{kind}/") as client:
        client.txn(then=[Put(KINDS[kind].format(number), number) for number in range(20)])
        queue = getattr(client, kind)("q")
        assert len({queue.get() for _ in range(HEAD_KEYS + 1)}) == HEAD_KEYS + 1
    assert counts == [20, 3, 2, 1, 0, 16]


@pytest.mark.parametrize("kind", KINDS)
def test_only_one_take_of_several_goes_through_the_whole_queue(member, counts, kind):
    """Held values do not crowd the others out of a read."""
    with Client(member.endpoint, namespace=f"take/{kind}/") as client, ExitStack() as blocks:
        for number in range(100):
            client.put(KINDS[kind].format(number), number)
        queue = getattr(client, kind)("q")
        for _ in range(8):
            blocks.enter_context(queue.take(ttl=TTL_S))
        counts.clear()
        for _ in range(4 * HEAD_KEYS):
            with queue.take(ttl=TTL_S):
                pass
    assert sum(count > 50 for count in counts) <= 4


def test_only_the_first_put_of_a_priority_goes_through_its_values(member, counts):
    with Client(member.endpoint, namespace="puts/") as client:
        client.txn(then=[Put(KINDS["priority_queue"].format(number), number) for number in range(20)])
        queue = client.priority_queue("q")
        for _ in range(3):
            queue.put("v", priority=5)
    assert counts == [20, 2, 2]
