"""Timeouts that are written for the locks and queues of the standard library."""

from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial

import pytest

from actcd.client.log import warn_once
from tests.e2e.python_client.forms import in_one_task
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e


def test_true_waits_without_a_limit_and_false_does_not_wait(client):
    holders = [client.lock("lock", ttl=TTL_S), client.lock("election", ttl=TTL_S)]
    barrier, double, queue = client.barrier("barrier"), client.double_barrier("double", 2), client.queue("queue")
    waits = [client.lock("lock").acquire, partial(client.election("election").campaign, "me")]
    waits += [barrier.wait, double.enter, queue.get, client.watch("key").next]
    assert all([*(each.acquire() for each in holders), barrier.hold()])
    assert not any(each(False) for each in waits)
    with ThreadPoolExecutor(len(waits)) as pool, client:
        waiting = [pool.submit(each, True) for each in waits]
        assert not wait(waiting, 1.5).done
        for each in (*holders, barrier):
            each.release()
        double.enter()
        queue.put("value")
        client.put("key", "")
        assert all(each.result(WAIT_S) for each in waiting)


def test_true_does_not_make_a_holder_wait_for_itself(client):
    with in_one_task(client.lock("lock")) as lock, pytest.raises(RuntimeError, match="wait for itself"):
        lock.acquire(True)


def test_negative_timeouts_do_not_wait_and_only_the_integer_minus_one_warns(client, caplog):
    warn_once.cache_clear()
    with client.lock("lock", ttl=TTL_S):
        for timeout, warnings_count in (-1.0, 0), (-2, 0), (-1, 1), (-1, 1):
            assert not client.lock("lock").acquire(timeout)
            assert caplog.text.count("timeout=None") == warnings_count
