"""Timeouts that are written for the locks and queues of the standard library."""

from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial

import pytest

from tests.e2e.python_client.forms import in_one_task
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("no_limit", [True, -1])
def test_true_and_minus_one_wait_without_a_limit_and_false_does_not_wait(client, no_limit):
    holders = [client.lock("lock", ttl=TTL_S), client.lock("election", ttl=TTL_S)]
    barrier, double, queue = client.barrier("barrier"), client.double_barrier("double", 2), client.queue("queue")
    waits = [client.lock("lock").acquire, partial(client.election("election").campaign, "me")]
    waits += [barrier.wait, double.enter, queue.get, client.watch("key").next]
    assert all([*(each.acquire() for each in holders), barrier.hold()])
    assert not any(each(False) for each in waits)
    cache, revision = client.cache("key"), client.revision()
    waits.append(lambda timeout: cache.wait_for(revision + 8, timeout) is None)
    with ThreadPoolExecutor(len(waits)) as pool, client:
        waiting = [pool.submit(each, no_limit) for each in waits]
        assert not wait(waiting, 1.5).done
        for each in (*holders, barrier):
            each.release()
        double.enter()
        queue.put("value")
        for _ in range(8):
            client.put("key", "")
        assert all(each.result(WAIT_S) for each in waiting)


def test_true_does_not_make_a_holder_wait_for_itself(client):
    with in_one_task(client.lock("lock")) as lock, pytest.raises(RuntimeError, match="wait for itself"):
        lock.acquire(True)


def test_other_negative_timeouts_do_not_wait(client):
    """They are the computed rests of a time that has run out."""
    with client.lock("lock", ttl=TTL_S):
        assert not any(client.lock("lock").acquire(timeout) for timeout in (-1.0, -2))
