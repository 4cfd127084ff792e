"""A holder learns of a lost lock, a dropped lock is released, and others can see who holds one."""

import asyncio
import gc
import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from actcd.client import AsyncClient, Client, LeaseLost
from tests.e2e.harness import Server, actcd, running, wait_for
from tests.e2e.python_client.forms import in_one_task
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e

KINDS = {"lock": (), "read_lock": (), "write_lock": (), "semaphore": (2,), "election": ()}


def begin(tenure):
    """Return the method that ends the tenure."""
    if hasattr(tenure, "campaign"):
        assert tenure.campaign()
        return tenure.resign
    assert tenure.locked() or tenure.acquire()
    return tenure.release


@pytest.mark.parametrize("kind", KINDS)
def test_the_end_of_a_lost_tenure_raises(kind, client):
    tenure = getattr(client, kind)("job", *KINDS[kind], ttl=TTL_S)
    with pytest.raises(LeaseLost, match="lost before its release"), tenure:  # noqa: PT012
        begin(tenure)
        client.revoke_lease(tenure.lease.id)
    end = begin(tenure)
    client.delete(tenure.key)
    with pytest.raises(LeaseLost, match="lost before its release"):
        end()
    with getattr(client, kind)("job", *KINDS[kind], ttl=TTL_S, raise_on_lost=False) as tenure:
        begin(tenure)
        client.delete(tenure.key)


@pytest.mark.parametrize("kind", ["lock", "election"])
def test_a_release_replaces_no_exception_of_the_work(kind, member):
    """An exception that was being handled before the work began does not hide the loss."""

    def work(divisor):
        end = begin(tenure)
        try:
            client.delete(tenure.key) / divisor
        finally:
            end()

    with Client(member.endpoint, timeout=WAIT_S) as client:
        tenure = getattr(client, kind)("job", ttl=TTL_S)
        with pytest.raises(ZeroDivisionError):
            work(0)
        try:
            work(0)
        except ZeroDivisionError:
            with pytest.raises(LeaseLost):
                work(1)


def test_a_holder_that_gives_up_its_lock_gets_no_error(client):
    with client.lock("job", ttl=TTL_S) as lock:
        lock.release()
    assert client.count(prefix="job/") == 0
    with in_one_task(client) as same, same.lock("job", ttl=TTL_S) as lock:
        same.close()
        assert lock.lost


def test_a_holder_whose_client_another_thread_closes_gets_an_error(client):
    with pytest.raises(LeaseLost), client.lock("job", ttl=TTL_S), ThreadPoolExecutor() as pool:
        pool.submit(client.close).result()


def test_closing_does_not_hide_an_earlier_loss(member):
    with Client(member.endpoint) as client, pytest.raises(LeaseLost), client.lock("job", ttl=TTL_S) as lock:  # noqa: PT012
        lock.lease._lose()
        client.revoke_lease(lock.lease.id)
        client.close()


FORK = """
import os, sys
from actcd import Client
with Client(sys.argv[1], timeout=60) as client, client.lock("forked", ttl=600) as lock:
    if child := os.fork():
        print(os.waitpid(child, 0)[1], bool(client.txn(when=[lock.held])))
"""


def test_a_forked_child_leaves_the_block_of_its_parent_without_an_error(member):
    assert subprocess.check_output([sys.executable, "-c", FORK, member.endpoint], text=True) == "0 True\n"


@pytest.mark.extended
def test_an_outage_at_the_release_is_no_loss(make_client, tmp_path):
    with running(Server(actcd(), tmp_path, {})) as member:
        client = make_client(member.endpoint, timeout=3)
        with client.lock("job", ttl=TTL_S) as lock:
            member.kill()
            assert not lock.lost


def test_only_what_a_block_has_held_is_released_when_it_is_dropped(client, caplog):
    client.lock("kept/acquired", ttl=TTL_S).acquire()
    client.election("kept/elected", ttl=TTL_S).campaign()
    lease = client.lock("kept/lease", ttl=TTL_S).__enter__().lease
    client.lock("dropped/lock", ttl=TTL_S).__enter__()
    client.election("dropped/election", ttl=TTL_S).__enter__().campaign()
    client.double_barrier("dropped/barrier", 1, ttl=TTL_S).__enter__()
    client.put("dropped/lease", "", lease=client.lease(TTL_S).__enter__())
    client.delete("dropped/barrier/ready")
    gc.collect()
    wait_for(lambda: not client.count(prefix="dropped/"), WAIT_S, "the keys are gone")
    assert (client.count(prefix="kept/"), lease.lost) == (3, False)
    assert caplog.text.count("was interrupted") == 4


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("kind", ["lock", "election"])
def test_an_interrupt_at_any_call_of_a_block_leaves_no_key(kind, member):
    """The objects and the tracebacks are kept, as Celery keeps them."""
    kept = []

    def interrupt(frame, event, _):
        is_ours = frame.f_globals["__name__"].rpartition("actcd.client.blocking.")[2] in {
            "lock",
            "election",
            "tenure",
            "lease",
        }
        if (
            event == "call"
            and is_ours
            and frame.f_code.co_name not in {"__del__", "_drop", "<genexpr>"}
            and next(calls) == at
        ):
            raise KeyboardInterrupt

    with Client(member.endpoint, timeout=WAIT_S) as client:
        for at in count():
            calls = count()
            tenure = getattr(client, kind)(f"interrupted/{at}", ttl=TTL_S)
            try:
                sys.setprofile(interrupt)
                with tenure:
                    begin(tenure)
            except KeyboardInterrupt as error:
                kept.append((tenure, error))
            finally:
                sys.setprofile(None)
            if next(calls) <= at:
                break
        wait_for(lambda: not client.count(prefix="interrupted/"), WAIT_S, "the keys are gone")
    assert len(kept) > 20


def test_blocks_that_end_in_another_order_release_one_place_each(member):
    def hold():
        with semaphore:
            yield

    with Client(member.endpoint, timeout=WAIT_S) as client:
        semaphore = client.semaphore("generators", 2, ttl=TTL_S)
        first, second = hold(), hold()
        next(first), next(second), next(first, None)
        assert (semaphore.locked(), client.count(prefix="generators/")) == (True, 1)
        second.close()


@pytest.mark.parametrize(
    ("kinds", "holders_count"),
    [
        ("lock lock lock", 1),
        ("semaphore semaphore semaphore", 2),
        ("read_lock read_lock write_lock read_lock", 2),
        ("write_lock read_lock write_lock", 1),
    ],
)
def test_holders_and_waiters_are_listed_with_their_values(kinds, holders_count, client):
    values = [None, *"abc"][: len(kinds.split())]
    locks = [
        getattr(client, kind)("job", *KINDS[kind], ttl=TTL_S, value=value)
        for kind, value in zip(kinds.split(), values, strict=True)
    ]
    names = [value or f"{socket.gethostname()}:{os.getpid()}" for value in values]
    assert locks[0].contenders() == ([], [])
    with ThreadPoolExecutor(len(locks)) as pool, client:
        for number, lock in enumerate(locks, 1):
            pool.submit(lock.acquire)
            wait_for(lambda number=number: client.count(prefix="job/") == number, WAIT_S, "it has queued")
        wait_for(lambda: sum(lock.locked() for lock in locks) == holders_count, WAIT_S, "the holders know it")
        for lock in locks:
            listed = [[item.text for item in items] for items in lock.contenders()]
            assert listed == [names[:holders_count], names[holders_count:]]


def test_a_holder_may_close_its_client_through_another_task(member):

    async def hold():
        client = AsyncClient(member.endpoint, timeout=WAIT_S)
        async with client.lock("closed", ttl=TTL_S):
            await asyncio.shield(client.close())
        return client.is_closed

    assert asyncio.run(hold())
