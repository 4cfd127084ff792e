"""A job is put, or acknowledged, together with other changes, or not at all."""

import time
from contextlib import ExitStack, suppress

import pytest

from actcd import Client
from actcd.client import Get, Key, LeaseLost, Put, Txn
from tests.e2e.python_client.queues import claim, counts, finish
from tests.e2e.python_client.waiting import TTL_S

pytestmark = pytest.mark.e2e


def values(queue):
    return [value.decode() for value in iter(lambda: queue.get(timeout=0), None)]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_only_the_additions_of_the_executed_list_become_jobs(client, queue, monkeypatch, is_stopped):
    """With a clock that stands still, the first keys are in use."""
    if is_stopped:
        ticks = iter([10**18] * 12)
        monkeypatch.setattr("time.time_ns", lambda: next(ticks, 0) or round(time.time() * 10**9))
    queue.put("first")
    same = queue.addition("a")
    for then in ([Put("order", 1), same, Txn(then=[queue.addition("b")]), same], []):
        done = client.txn(when=[Key("order").is_missing], then=then, otherwise=[queue.addition("c"), Get("order")])
        assert (bool(done), done.results[-1 if done else 0]) == (bool(then), None)
    assert (done.item(1).text, done.revision) == ("1", client.revision())
    assert values(queue) == ["first", "a", "b", "a", "c"]


def test_additions_to_several_priorities_and_queues_keep_their_order(client):
    ranked, plain = client.priority_queue("q"), client.queue("q/00001/x")
    client.txn(then=[ranked.addition(1, 1), plain.addition("x"), ranked.addition(0), ranked.addition(2, priority=1)])
    assert (values(ranked), values(plain)) == (["0", "1", "2"], ["x"])


def test_an_acknowledged_job_stays_done_after_an_exception(client, queue):
    queue.put("a")
    with suppress(ZeroDivisionError), queue.take(ttl=TTL_S) as job:
        assert not client.txn(when=[Key("absent").exists], then=[job.acknowledgement()])
        assert counts(queue) == (0, 0, 1, 0)
        assert client.txn(then=[Put("done", 1), job.acknowledgement()]).results == [None, None]
        raise ZeroDivisionError
    assert [item.key for item in client.range(prefix="")] == ["done"]


@pytest.mark.parametrize("is_executed", [False, True])
def test_the_end_of_the_block_acknowledges_unless_a_transaction_has(client, queue, is_executed):
    queue.put("a")
    with queue.take(ttl=TTL_S) as job:
        client.txn(then=[Txn(when=[Key("absent").version < is_executed], then=[job.acknowledgement()])])
    assert client.count(prefix="") == 0


def test_a_former_holder_changes_nothing(other, make_queue):
    queue = make_queue(other)
    queue.put("a")
    with ExitStack() as later, suppress(LeaseLost), queue.take(ttl=TTL_S) as job:
        other.delete(claim(job))
        later.enter_context(queue.take(ttl=TTL_S))
        with pytest.raises(LeaseLost, match="has done nothing"):
            other.txn(then=[Put("a", 1), queue.addition("b"), job.acknowledgement()], otherwise=[Put("b", 1)])
        with pytest.raises(LeaseLost, match="has done nothing"):
            other.transaction(lambda attempt: attempt.include(job.acknowledgement()))
    assert other.count(prefix="") == 0


def test_a_software_transaction_includes_the_operations_of_its_last_attempt(other, member, make_queue):
    def forward(attempt):
        seen.append(attempt.get("count"))
        if len(seen) == 1:
            client.put("count", 1)
        attempt.include(job.acknowledgement())
        attempt.include(queue.addition(len(seen)))

    with Client(member.endpoint, namespace="app/") as client:
        queue, seen = make_queue(client), []
        queue.put("a")
        with queue.take(ttl=TTL_S) as job:
            client.transaction(forward)
        assert [finish(queue), finish(queue)] == [("2", 1), None]
        with pytest.raises(TypeError, match="addition"):
            client.transaction(lambda attempt: attempt.include(Put("a")))
    assert [item.key for item in other.range(prefix="")] == ["app/count"]


def test_the_last_of_several_additions_overwrites_no_job(other, monkeypatch):
    other.put(f"q/{10**18 + 1}", "first")
    ticks = iter([10**18] * 2)
    monkeypatch.setattr("time.time_ns", lambda: next(ticks, 2 * 10**18))
    other.txn(then=[other.queue("q").addition(value) for value in "ab"])
    assert values(other.queue("q")) == ["first", "a", "b"]
