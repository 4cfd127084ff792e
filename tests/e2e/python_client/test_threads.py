"""Threads share a client and its objects, and switch at random lines.  ACTCD_FUZZ_ROUNDS=n runs more seeds."""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from itertools import chain, count, islice
from random import Random

import pytest

from actcd.client import Client, Closed, LeaseLost, OutcomeUnknown, Put
from tests.e2e.differential import seeds
from tests.e2e.python_client.waiting import TTL_S, WAIT_S

pytestmark = pytest.mark.e2e

THREADS = 3
TRANSACTIONS, KEYS = 40, 5


@pytest.fixture(params=seeds((1, 2)))
def random(request, monkeypatch):
    """Random numbers, which also make new threads pause at lines of the client."""
    made = Random(request.param)
    pauses = Random(made.random())

    def trace(frame, _event, _argument):
        if not frame.f_globals.get("__name__", "").startswith("actcd.client.blocking."):
            return None
        if pauses.random() < 0.1:
            time.sleep(1e-5)
        return trace

    for form in ("aio", "blocking"):  # a busy machine must not make close() give up
        for name in ("renewer.STOP_TIMEOUT_S", "renewer.REVOKE_TIMEOUT_S", "connections.REVOKE_TIMEOUT_S"):
            monkeypatch.setattr(f"actcd.client.{form}.{name}", WAIT_S)
        monkeypatch.setattr(f"actcd.client.{form}.ranges.PAGE_KEYS", 7)
    interval_s, former_trace = sys.getswitchinterval(), threading.gettrace()
    sys.setswitchinterval(1e-5)
    threading.settrace(trace)
    yield made
    threading.settrace(former_trace)
    sys.setswitchinterval(interval_s)


@pytest.fixture(params=["plain", pytest.param("secure", marks=pytest.mark.client)])
def options(request, plain_options):
    text = plain_options if request.param == "plain" else request.getfixturevalue("secure_options")
    return json.loads(text) | {"timeout": WAIT_S}


@pytest.fixture
def other(options):
    with Client(**options) as made:
        made.delete("\0", end="\0")
        yield made


def together(works):
    with ThreadPoolExecutor(len(works)) as pool:
        return list(pool.map(lambda work: work(), works))


def fill(client):
    """Write transactions, and return the keys of each."""
    groups = [[f"data/{number:02}/{key}" for key in range(KEYS)] for number in range(TRANSACTIONS)]
    for keys in groups:
        client.txn(then=map(Put, keys))
    return groups


class Room:
    """The section that a lock protects."""

    def __init__(self, capacity):
        self._capacity = capacity
        self._inside = []

    @contextmanager
    def entered(self, lock, weight, *, is_rival=False):
        """A rival has another client, so it may follow holders that can see their loss."""
        entry = (lock, weight, is_rival)
        self._inside.append(entry)
        try:
            inside = [(each.lost, load, kind) for each, load, kind in self._inside.copy()]
            assert sum(load for _, load, kind in inside if kind == is_rival) <= self._capacity
            assert sum(load for is_lost, load, _ in inside if not is_lost) <= self._capacity
            yield
        finally:
            self._inside.remove(entry)


class Service:
    """Workers that use every recipe until their client is closed.  Holders then stay in their sections."""

    def __init__(self, client, other):
        self.client, self.other = client, other
        self.steps = threading.Semaphore(0)
        self.closing, self.closed = threading.Event(), threading.Event()
        self.taken, self.worked = [], []
        self._numbers = count()

    def works(self):
        client, locked, shared, limited = self.client, Room(1), Room(THREADS), Room(2)
        steps = [
            partial(self._hold, partial(client.lock, "lock"), locked, 1),
            partial(self._hold, partial(client.read_lock, "shared"), shared, 1),
            partial(self._hold, partial(client.write_lock, "shared"), shared, THREADS),
            partial(self._hold, partial(client.semaphore, "limited", 2), limited, 1),
            partial(self._lead, Room(1)),
            partial(self._meet, client.double_barrier("meeting", THREADS, ttl=TTL_S)),
            partial(self._take, client.queue("queue")),
            partial(self._take, client.priority_queue("priorities")),
            partial(self._work, client.queue("queue")),
            partial(self._work, client.priority_queue("priorities")),
            self._register,
        ] * THREADS
        steps += [self._wait_at_barrier, partial(self._compete, locked)]
        return [partial(self._repeat, step) for step in steps]

    def _repeat(self, step):
        with suppress(Closed):
            while not self.closed.is_set():
                try:
                    step()
                except LeaseLost:
                    if not self.closing.is_set():
                        raise
                self.steps.release()

    def _stay(self):
        if self.closing.wait(0.02):
            assert self.closed.wait(3 * WAIT_S)

    def _hold(self, make_lock, room, weight):
        with make_lock(ttl=TTL_S) as lock, room.entered(lock, weight):
            self._stay()

    def _compete(self, room):
        with self.other.lock("lock", ttl=TTL_S) as lock, room.entered(lock, 1, is_rival=True):
            pass

    def _lead(self, room):
        with self.client.election("election", ttl=TTL_S) as election:
            assert election.campaign()
            with room.entered(election, 1):
                self._stay()

    def _meet(self, barrier):
        with barrier:
            self._stay()

    def _wait_at_barrier(self):
        self.client.register("barrier", ttl=TTL_S)
        self.client.barrier("barrier").wait()
        pytest.fail("the barrier was never released")

    def _take(self, queue):
        self.taken.append(int(queue.get()))

    def _work(self, queue):
        """If close() overlaps the end of the block, the value may or may not be deleted."""
        with suppress(OutcomeUnknown), queue.take(ttl=TTL_S) as job:
            self.worked.append(int(job.value))

    def _register(self):
        with self.client.register(f"services/{next(self._numbers)}", ttl=TTL_S):
            self.closing.wait(0.02)


def test_closes_at_random_moments_keep_one_holder_and_each_event_and_leave_no_key(random, make_client, options, other):
    start_revision, groups = other.revision() + 1, fill(other)
    for number in range(60):
        (other.queue("queue") if number % 2 else other.priority_queue("priorities")).put(number)
    client = make_client(**options)
    service, watch, seen = Service(client, other), client.watch(prefix="data/", start_revision=start_revision), []

    def read():
        seen.extend([[event.key for event in events] for events in watch.revisions()])

    def close(delay_s):
        time.sleep(delay_s)
        client.close()
        assert [item.key for item in other.range(prefix="") if item.lease and not item.key.startswith("lock/")] == []

    def end():
        try:
            for _ in range(random.randrange(100)):
                assert service.steps.acquire(timeout=WAIT_S)
            service.closing.set()
            together([partial(close, random.uniform(0, 0.05)) for _ in range(random.randint(1, 3))])
        finally:
            service.closed.set()
            client.close()

    together([*[read] * THREADS, *service.works(), end])
    left = list(other.range(prefix=""))
    assert [item.key for item in left if item.lease] == []
    waiting = [*other.queue("queue").status().waiting, *other.priority_queue("priorities").status().waiting]
    assert [job for job in waiting if job.attempts] == []
    queued = [int(other.get(job.key).value) for job in waiting]
    assert sorted([*service.taken, *queued, *set(service.worked).difference(service.taken, queued)]) == list(range(60))
    assert sorted(seen) == groups[: watch.revision + 1 - start_revision]


def test_readers_get_each_event_transaction_and_item_once(random, other):
    start_revision, groups = other.revision() + 1, fill(other)
    keys = list(chain(*groups))

    def shared_by_four(make_reader, total):
        return list(chain(*together([lambda: list(islice(make_reader(), total // 4))] * 4)))

    with other.watch(prefix="data/", start_revision=start_revision) as watch:
        events = shared_by_four(lambda: random.choice([watch, iter(watch.next, None)]), len(keys))
        assert sorted(event.key for event in events) == keys
    with other.watch(prefix="data/", start_revision=start_revision) as watch:
        revisions = shared_by_four(watch.revisions, len(groups))
        assert sorted([event.key for event in events] for events in revisions) == groups
    items = other.range(prefix="data/")
    assert sorted(item.key for item in shared_by_four(lambda: items, len(keys))) == keys


@pytest.mark.usefixtures("random")
def test_threads_that_release_for_another_one_end_one_tenure_each(other):
    semaphore, all_ready = other.semaphore("semaphore", 8, ttl=TTL_S), threading.Barrier(8)
    exit_block = partial(semaphore.__exit__, None, None, None)
    for begin, end in [(semaphore.acquire, semaphore.release), (semaphore.__enter__, exit_block)] * 3:
        assert all(begin() for _ in range(8))
        together([lambda end=end: (all_ready.wait(), end())] * 8)
        assert other.count(prefix="") == 0
