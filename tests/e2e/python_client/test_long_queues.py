"""Queues that are longer than one read keep their order, and the server goes through only a part of them."""

from contextlib import ExitStack
from itertools import batched, chain
from random import Random

import pytest

from actcd import Client
from actcd.client import Delete, Key, Put
from actcd.client.blocking.connections import Connections
from actcd.client.drivers.blocking import now
from actcd.client.methods import RANGE
from actcd.client.queues import sections
from tests.e2e.python_client.queues import finish, lease_of
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e

KINDS = {"queue": "q/{:019}", "priority_queue": "q/00005/{:016}"}


@pytest.fixture(autouse=True)
def short_reads(monkeypatch):
    monkeypatch.setattr(sections, "SECTION_KEYS", 2)


@pytest.fixture
def visits(monkeypatch):
    """Record the number of keys that each request makes etcd go through."""
    found, call = [], Connections.call

    def counting(self, method, *arguments, **options):
        answer = call(self, method, *arguments, **options)
        reads = [answer] if method is RANGE else [each.response_range for each in getattr(answer, "responses", ())]
        found.append(sum(each.count for each in reads))
        return answer

    monkeypatch.setattr(Connections, "call", counting)
    return found


@pytest.fixture
def clock(monkeypatch):
    """The time of the blocking client's searches, which stands still."""
    seconds = [now()]
    for module in ("connections", "queue_search"):
        monkeypatch.setattr(f"actcd.client.blocking.{module}.now", lambda: seconds[0])
    return seconds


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
    client.delete(queue.status().waiting[2].key, end="q0")
    queue.put(5, priority=5)
    other.put(6, priority=5)
    queue.put(7, priority=5)
    assert rest_of(queue) == [1, 2, 5, 6, 7]


def block(client, kind, numbers):
    """Add paused jobs, and return their keys."""
    layout, lease = getattr(client, kind)("q")._layout, client.grant_lease(TTL_S)
    keys = [layout.keys_of(KINDS[kind].format(number)) for number in numbers]
    for some in batched(keys, 40, strict=False):
        puts = [(Put(each.value, 0), Put(each.claims[1], "", lease), Put(each.kind, "paused", lease)) for each in some]
        client.txn(then=chain(*puts))
    return keys


def free(client, keys):
    client.txn(then=[Delete(keys.claims[1]), Delete(keys.kind)])


@pytest.mark.parametrize("kind", KINDS)
def test_new_objects_do_not_go_through_the_backlog_again(other, visits, kind, monkeypatch):
    monkeypatch.setattr(sections, "SECTION_KEYS", 16)
    fill(other, kind, range(100))
    visits.clear()
    assert [finish(getattr(other, kind)("q"))[0] for _ in range(20)] == [*map(str, range(20))]
    assert sum(count > 16 for count in visits) <= 2


@pytest.mark.parametrize("kind", KINDS)
def test_takes_do_not_go_through_paused_jobs(other, visits, clock, kind, monkeypatch):
    monkeypatch.setattr(sections, "SECTION_KEYS", 16)
    monkeypatch.setattr(sections, "QUIET_KEYS_MIN", 100)
    keys, queue = block(other, kind, range(200)), getattr(other, kind)("q")
    assert finish(queue) is None
    visits.clear()
    for priority in (9, 1, 5, 5):
        queue.put("new", *[priority] * (kind == "priority_queue"))
        assert finish(queue) == ("new", 1)
    assert max(visits) < 100

    free(other, keys[70])
    other.put(KINDS[kind].format(1000), "new")
    clock[0] += sections.QUIET_S
    assert [finish(queue) for _ in range(3)] == [("0", 1), ("new", 1), None]
    free(other, keys[120])
    assert finish(queue) == ("0", 1), "a take that does not wait skips nothing"


@pytest.mark.parametrize("kind", KINDS)
def test_a_waiting_consumer_learns_of_the_end_of_a_pause_from_its_watch(other, visits, clock, kind, monkeypatch):
    monkeypatch.setattr(sections, "QUIET_KEYS_MIN", 10)
    keys, queue = block(other, kind, range(40)), getattr(other, kind)("q")
    assert finish(queue) is None
    other.txn(then=[Delete(each) for at in (10, 30) for each in (keys[at].claims[1], keys[at].kind)])
    visits.clear()
    assert [finish(queue, WAIT_S) for _ in range(2)] == [("0", 1)] * 2
    assert max(visits) < 10


def test_a_job_that_a_deletion_by_hand_has_hidden_is_found_in_the_end(other, clock):
    keys, queue = block(other, "queue", range(40)), other.queue("q")
    assert finish(queue) is None
    other.delete(keys[1].value)
    free(other, keys[2])
    assert finish(queue) is None
    clock[0] += 80 * sections.KEPT_S_PER_KEY
    assert finish(queue) == ("0", 1)


def test_a_waiting_consumer_finds_a_job_that_another_queue_below_its_name_has_hidden(other, monkeypatch):
    monkeypatch.setattr(sections, "SECTION_KEYS", 16)
    queue, inner = other.queue("q"), other.queue("q/2")
    other.txn(when=[Key("absent").is_missing], then=[inner.addition(number) for number in range(120)])
    assert finish(queue) is None
    inner.get(), queue.put("a")
    assert finish(queue, WAIT_S) == ("a", 1)


@pytest.mark.parametrize("seed", range(3))
def test_a_take_agrees_with_the_status_after_any_changes(other, member, make_queue, seed):
    """In a plain queue, only the jobs that were never taken have an exact order."""
    random, held, blocks = Random(seed), [], ExitStack()
    with Client(member.endpoint, timeout=WAIT_S) as second, blocks:
        for _ in range(120):
            queue = make_queue(random.choice([other, second]))
            is_ranked, step = queue._layout.has_priorities, random.random()
            if step < 0.4:
                job_id = f"{random.randrange(3):05}/{random.randrange(99):016}" if is_ranked else None
                other.create(f"q/{job_id or f'{random.randrange(999):019}'}", "v")
            elif step < 0.5 and held:
                other.revoke_lease(lease_of(other, held.pop(random.randrange(len(held)))))
            elif step < 0.55:
                other.put(f"q/{random.randrange(999):019}x", "other")
            else:
                waiting = queue.status().waiting
                taking = queue.take(timeout=0, ttl=TTL_S)
                job = taking.__enter__()
                assert (job is None) == (not waiting)
                if job is None:
                    continue
                if is_ranked or job.attempt == 1:
                    assert job.key == next(each.key for each in waiting if is_ranked or not each.attempts)
                if job.attempt == 1 and random.random() < 0.7:
                    held.append(job)
                    blocks.callback(taking.__exit__, SystemExit, None, None)
                else:
                    taking.__exit__(None, None, None)
