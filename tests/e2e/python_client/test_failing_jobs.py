"""A job that keeps failing waits longer each time, writes little, and ends in the list of failed ones."""

import os
import socket
from contextlib import suppress
from itertools import takewhile

import pytest

from actcd import Client
from actcd.client import JobInfo, Key, NoSpace, Put, Unavailable
from tests.e2e import releases
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.python_client.queues import counts, end_pause, fail, finish, lease_of
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e


def die(client, queue, **options):
    """Take a job, and let its lease end without the end of its block."""
    taking = queue.take(timeout=0, ttl=TTL_S, **options)
    job = taking.__enter__()
    client.revoke_lease(lease_of(client, job))
    taking._lease.abandon()
    return job.attempt


def test_pauses_grow_up_to_an_hour_and_outlast_their_consumer(make_client, other, member, make_queue):
    queue, pauses = make_queue(other), []
    queue.put("a")
    fail(queue)
    for attempt in range(2, 11):
        consumer = make_client(member.endpoint, timeout=WAIT_S)
        assert fail(make_queue(consumer)) == ("a", attempt)
        consumer.close()
        if attempt > 3:  # a busy machine may take longer than the first pauses
            assert finish(queue) is queue.get(timeout=0) is None
        pauses.append(end_pause(other, queue))
    assert pauses == [4, 12, 36, 108, 324, 972, 2916, 3600, 3600]


def test_a_pause_ends_by_itself_and_wakes_a_consumer(other, monkeypatch):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", 1)
    queue = other.queue("q")
    queue.put("a")
    assert [fail(queue), fail(queue), finish(queue, WAIT_S)] == [("a", 1), ("a", 2), ("a", 3)]


def test_an_attempt_writes_the_same_few_bytes_for_any_value(other):
    def written(size_bytes):
        queue = other.queue("/mail/new")
        queue.put(bytes(size_bytes))
        with other.watch(prefix="", start_revision=other.revision() + 1) as watch:
            fail(queue), fail(queue), end_pause(other, queue), finish(queue)
            events = iter(lambda: watch.next(WAIT_S), None)
            return sum(len(each.key) + len(each.value) for each in takewhile(lambda each: not is_last(each), events))

    def is_last(event):
        return event.is_delete and "~attempts" in event.key

    assert written(1) == written(500_000) < 3 * 500


def test_the_last_failure_moves_a_job_to_the_failed_ones(client, queue):
    for value in "ab":
        queue.put(value)
    assert sorted(fail(queue, attempts=2) for _ in range(4)) == [("a", 1), ("a", 2), ("b", 1), ("b", 2)]
    assert finish(queue) is queue.get(timeout=0) is None
    first, second = queue.status().failed
    assert (client.get(first.key).text, first) == ("a", JobInfo(first.key, 2, "", "ZeroDivisionError"))
    assert [queue.retry(first.key), queue.retry(first.key), queue.discard(first.key)] == [True, False, False]
    with queue.take(timeout=0, ttl=TTL_S, attempts=1) as job:
        assert (job.text, job.attempt, queue.retry(job.key), queue.discard(job.key)) == ("a", 1, False, False)
    assert [queue.discard(second.key), queue.discard(second.key)] == [True, False]
    assert client.count(prefix="q") == 0
    with pytest.raises(ValueError, match="q/1 is not the key of a job in q"):
        queue.retry("q/1")


@pytest.mark.parametrize("error", [KeyboardInterrupt, SystemExit, GeneratorExit])
def test_an_interrupted_block_keeps_the_count_and_has_no_pause(other, make_queue, error):
    queue = make_queue(other)
    queue.put("a")
    fail(queue)
    for _ in range(3):
        with suppress(error), queue.take(timeout=0, ttl=TTL_S, attempts=2):
            raise error
    assert [job[1:] for job in queue.status().waiting] == [(1, "", "ZeroDivisionError")]
    assert finish(queue, attempts=2) == ("a", 2)


def test_deaths_count_and_lead_to_pauses_and_to_the_failed_ones(other, make_queue, monkeypatch):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", TTL_S)
    queue = make_queue(other)
    queue.put("a")
    assert [die(other, queue, attempts=3) for _ in range(2)] == [1, 2]
    assert [job[1:] for job in queue.status().waiting] == [(2, "", "LeaseLost")]
    queue.put("b")
    assert (finish(queue, attempts=3), end_pause(other, queue)) == (("b", 1), TTL_S)
    assert (die(other, queue, attempts=3), finish(queue, attempts=3)) == (3, None)
    assert [job[1:] for job in queue.status().failed] == [(3, "", "LeaseLost")]


@pytest.mark.parametrize(("attempts", "noted"), [(2, (0, 0, 0, 1)), (None, (0, 1, 0, 0))])
def test_a_holder_that_was_taken_for_dead_still_finishes_its_job(other, make_queue, monkeypatch, attempts, noted):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", TTL_S)
    queue = make_queue(other)
    queue.put("a"), fail(queue)
    with queue.take(ttl=TTL_S) as job:
        other.revoke_lease(lease_of(other, job))
        assert (finish(queue, attempts=attempts), counts(queue)) == (None, noted)
    assert other.count(prefix="q") == 0


def test_the_status_has_each_job_once(client, queue, monkeypatch):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", TTL_S)
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.queue_search.PAGE_KEYS_MAX", 3)
    queue.put("failed"), fail(queue, attempts=1)
    queue.put("paused"), fail(queue), fail(queue)
    queue.put("held"), fail(queue)
    with queue.take(ttl=TTL_S):
        queue.put("waiting")
        assert [[(client.get(job.key).text, *job[1:]) for job in jobs] for jobs in queue.status()] == [
            [("waiting", 0, "", "")],
            [("paused", 2, "", "ZeroDivisionError")],
            [("held", 2, f"{socket.gethostname()}:{os.getpid()}", "ZeroDivisionError")],
            [("failed", 1, "", "ZeroDivisionError")],
        ]


@pytest.mark.parametrize("is_at_once", [False, True])
def test_in_a_copy_without_leases_only_failed_jobs_stay_claimed(other, make_queue, monkeypatch, is_at_once):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", TTL_S)
    queue = make_queue(other)
    queue.put("failed"), fail(queue, attempts=1)
    queue.put("paused"), fail(queue), fail(queue)
    queue.put("held")
    with queue.take(ttl=TTL_S):
        puts = [Put(item.key, item.value) for item in other.range(prefix="q/")]
    other.delete(prefix="q/")
    for some in [puts] if is_at_once else zip(puts, strict=True):
        other.txn(then=some)
    assert counts(queue) == (2, 0, 0, 1)
    assert [finish(queue) for _ in range(3)] == [("paused", 3), ("held", 2), None]


@pytest.mark.parametrize("program", [actcd, pytest.param(releases.etcd, marks=pytest.mark.reference)])
def test_in_a_full_store_jobs_end_and_take_names_the_way_out(program, tmp_path):
    """A full etcd 3.4 refuses all transactions."""
    settings = {"quota-backend-bytes": 1 << 20, "unsafe-no-fsync": True}
    with (
        running(Server(program(), tmp_path, settings)) as server,
        Client(server.endpoint, timeout=WAIT_S) as client,
    ):
        queue = client.queue("q")
        for value in "abcde":
            queue.put(value)
        fail(queue, attempts=1)
        with queue.take(ttl=TTL_S), suppress(ZeroDivisionError), queue.take(ttl=TTL_S):
            with suppress(NoSpace):
                while True:
                    client.put("filling", os.urandom(100_000))
            wait_for(client.admin.alarms, WAIT_S, "the alarm is raised")
            raise ZeroDivisionError
        with pytest.raises(NoSpace, match=r"compact .* disarm .* get\(\) work"):
            finish(queue)
        with pytest.raises(NoSpace):
            client.txn(when=[Key("absent").is_missing], then=[queue.addition("f")])
        assert queue.discard(queue.status().failed[0].key)
        assert sorted(iter(lambda: queue.get(timeout=0), None)) == [b"c", b"d", b"e"]
        assert client.count(prefix="q") == 0


def test_each_later_death_leads_to_a_pause_of_its_own(other, monkeypatch):
    monkeypatch.setattr("actcd.client.queues.entries.PAUSE_S", TTL_S)
    queue = other.queue("q")
    queue.put("a"), fail(queue)
    for attempt, pause_s in ((2, TTL_S), (3, 3 * TTL_S)):
        assert (die(other, queue), finish(queue), end_pause(other, queue)) == (attempt, None, pause_s)


def test_a_failure_counts_even_if_it_cannot_be_recorded(other, monkeypatch):
    def away(*_):
        raise Unavailable

    queue = other.queue("q")
    queue.put("a")
    monkeypatch.setattr("actcd.client.blocking.taking._record", away)
    assert (fail(queue), finish(queue)) == (("a", 1), ("a", 2))
