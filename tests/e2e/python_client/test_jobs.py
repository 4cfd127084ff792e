"""queue.take() deletes a value only after its block has ended normally, and gives it to one holder at a time."""

import math
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

import pytest

from actcd import Client
from actcd.client import Closed, LeaseLost, OutcomeUnknown, Put, RequestTooLarge, Unavailable
from actcd.client.blocking.connections import Connections
from actcd.client.blocking.queue_search import _Search
from actcd.client.drivers.blocking import now
from actcd.client.queues.entries import clean_up
from tests.e2e.harness import wait_for
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.queues import claim, fail, finish, is_read, lease_of
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, watcher_count

pytestmark = pytest.mark.e2e


def test_a_value_is_deleted_at_the_end_of_its_block(client, queue):
    assert finish(queue) is None
    queue.put('{"to": "ann"}')
    with queue.take(ttl=TTL_S) as job:
        assert (job.value, job.json(), job.attempt, job.lost) == (b'{"to": "ann"}', {"to": "ann"}, 1, False)
        assert client.txn(when=[job.held])
    assert job.lost
    assert not client.txn(when=[job.held])
    assert client.count(prefix="q") == 0


def test_after_an_exception_the_value_is_taken_again(client, queue):
    for value in "ab":
        queue.put(value)
    first = fail(queue)
    assert {first, finish(queue), finish(queue)} == {("a", 1), ("a", 2), ("b", 1)}
    queue.put("c")
    assert fail(queue) == ("c", 1)
    assert queue.get(timeout=0) == b"c"
    assert client.count(prefix="q") == 0


def test_a_failed_value_comes_after_those_that_were_waiting(other):
    queue = other.queue("q")
    for value in "ab":
        queue.put(value)
    fail(queue)
    queue.put("c")
    assert [finish(queue) for _ in range(3)] == [("b", 1), ("a", 2), ("c", 1)]


@pytest.fixture
def overtake(other, member, make_queue, monkeypatch):
    """Return a function that lets a rival hold the first values between the next read of a queue and its write."""

    def arrange(count):
        def overtaken(connections, request, **options):
            if not is_read(request):
                monkeypatch.undo()
                for _ in range(count):
                    blocks.enter_context(make_queue(rival).take(ttl=TTL_S))
                monkeypatch.setattr(Connections, "txn", recorded)
            return txn(connections, request, **options)

        def recorded(connections, request, **options):
            if not is_read(request):
                writes.append(request)
            return txn(connections, request, **options)

        for value in "abcde":
            make_queue(other).put(value)
        monkeypatch.setattr(Connections, "txn", overtaken)
        return writes

    txn, writes = Connections.txn, []
    with Client(member.endpoint, timeout=WAIT_S) as rival, ExitStack() as blocks:
        yield arrange


def test_the_consumers_of_one_client_try_different_values(other, monkeypatch):
    def overtaken(connections, request, **options):
        if not is_read(request):
            monkeypatch.undo()
            got.append(queue.get(timeout=0))
        return txn(connections, request, **options)

    queue, txn, got = other.queue("q"), Connections.txn, []
    queue.put("a"), queue.put("b")
    monkeypatch.setattr(Connections, "txn", overtaken)
    assert (finish(queue), got) == (("a", 1), [b"b"])


def test_an_overtaken_get_removes_the_first_free_value_with_one_more_write(other, make_queue, overtake):
    writes = overtake(3)
    assert (make_queue(other).get(timeout=0), len(writes)) == (b"d", 1)
    assert make_queue(other).get(timeout=0) == b"e"


def test_an_overtaken_take_gets_the_first_free_value_with_one_more_write(other, make_queue, overtake):
    writes = overtake(3)
    with make_queue(other).take(ttl=TTL_S) as job:
        assert (job.text, job.attempt, len(writes)) == ("d", 1, 1)


def test_consumers_compete_at_a_server_that_allows_only_small_transactions(make_server):
    with Client(make_server(settings={"max-txn-ops": 8, "unsafe-no-fsync": True}).endpoint, timeout=WAIT_S) as client:
        test_competing_consumers_get_each_value_once(client, client.queue("q"))


@pytest.mark.parametrize("section_keys", [2, 3])
def test_more_held_values_than_one_read_has_are_skipped(other, make_queue, monkeypatch, section_keys):
    monkeypatch.setattr("actcd.client.queues.sections.SECTION_KEYS", section_keys)
    queue = make_queue(other)
    for value in range(8):
        queue.put(value)
    with ExitStack() as blocks:
        assert [int(blocks.enter_context(queue.take(ttl=TTL_S)).value) for _ in range(8)] == [*range(8)]
        assert make_queue(other).get(timeout=0) is queue.get(timeout=0) is finish(queue) is None
        for value in "ab":
            queue.put(value)
        assert (make_queue(other).get(timeout=0), finish(make_queue(other))) == (b"a", ("b", 1))
    assert other.count(prefix="q") == 0


def test_competing_consumers_get_each_value_once(client, queue):
    for value in range(24):
        queue.put(value)
    with ThreadPoolExecutor(4) as pool:
        taken = [pool.submit(lambda: [*iter(lambda: finish(queue), None)]) for _ in range(3)]
        got = pool.submit(lambda: [(value.decode(), 1) for value in iter(lambda: queue.get(timeout=0), None)])
    assert sorted(each for done in (*taken, got) for each in done.result()) == sorted((str(n), 1) for n in range(24))
    assert client.count(prefix="q") == 0


@pytest.mark.parametrize("consume", [lambda queue: finish(queue, WAIT_S)[0], lambda queue: queue.get(WAIT_S).decode()])
def test_a_waiting_consumer_gets_the_value_of_a_revoked_holder(client, other, make_queue, consume):
    make_queue(client).put("a")
    with ThreadPoolExecutor(1) as pool, pytest.raises(LeaseLost), make_queue(client).take(ttl=TTL_S) as job:  # noqa: PT012
        waiting = pool.submit(consume, make_queue(other))
        wait_for(lambda: watcher_count(other), WAIT_S, "the consumer waits")
        other.revoke_lease(lease_of(other, job))
        assert waiting.result() == "a"
        assert not client.txn(when=[job.held])
    assert client.count(prefix="q") == 0


def test_a_former_holder_does_not_delete_the_value_of_the_next_one(other, make_queue):
    queue = make_queue(other)
    queue.put("a")
    with ExitStack() as later:
        with pytest.raises(LeaseLost, match="no longer held"), queue.take(ttl=TTL_S) as first:  # noqa: PT012
            other.delete(claim(first))
            second = later.enter_context(queue.take(ttl=TTL_S))
        assert (second.attempt, second.revision > first.revision) == (2, True)
        assert other.txn(when=[second.held])


def test_the_holder_gets_an_error_if_another_program_deletes_its_value(other, make_queue):
    queue = make_queue(other)
    queue.put("a")
    with pytest.raises(LeaseLost), queue.take(ttl=TTL_S) as job:
        other.delete(job.key)
    assert finish(queue) is None
    assert other.count(prefix="q") == 0


@pytest.mark.parametrize("has_expired", [False, True])
def test_a_finished_job_is_deleted_after_a_loss_if_nobody_has_taken_it(client, queue, has_expired):
    queue.put("a")
    with queue.take(ttl=TTL_S) as job:
        if has_expired:
            client.revoke_lease(lease_of(client, job))
        job._lease.clock.ends_s = 0
        assert client.txn(when=[job.held])
    assert client.count(prefix="q") == 0


def test_producers_that_count_on_from_the_last_key_find_the_number_of_a_held_value(other):
    """Those of Go do."""
    other.put(f"q/00000/{7:016}", "a")
    with other.priority_queue("q").take(ttl=TTL_S):
        assert [int(item.key.rpartition("/")[2]) for item in other.range(prefix="q/00000")] == [7, 7]


@pytest.mark.parametrize("look", [lambda job: job.lost, lambda job: job.check()])
def test_a_holder_that_has_seen_its_loss_deletes_nothing(other, look):
    """The store has not noticed the loss yet.  The holder may have skipped its work."""
    queue = other.queue("q")
    queue.put("a")
    with pytest.raises(LeaseLost), queue.take(ttl=TTL_S) as job:  # noqa: PT012
        job._lease.clock.ends_s = 0
        with suppress(LeaseLost):
            assert look(job)
    assert finish(queue) == ("a", 2)


@pytest.mark.usefixtures("often")
def test_on_lost_is_called_for_the_present_block_only(client):
    queue, calls, is_lost = client.queue("q"), [], threading.Event()
    for value in "ab":
        queue.put(value)
    with queue.take(ttl=60, on_lost=lambda: calls.append("earlier")) as job:
        spare = lease_of(client, job)
    client.revoke_lease(spare)
    wait_for(lambda: not client._connections.renewer._leases.all, WAIT_S, "the client has noticed the loss")
    with pytest.raises(LeaseLost), queue.take(ttl=60, on_lost=is_lost.set) as job:  # noqa: PT012
        client.revoke_lease(lease_of(client, job))
        assert is_lost.wait(WAIT_S)
    assert (calls, finish(queue)) == ([], ("b", 2))


def test_close_gives_values_back_and_ends_waits(client, other):
    client.queue("q").put("a")
    with ThreadPoolExecutor(1) as pool, pytest.raises(LeaseLost), client.queue("q").take(ttl=TTL_S):  # noqa: PT012
        waiting = pool.submit(finish, client.queue("q"), None)
        wait_for(lambda: watcher_count(getattr(client, "_wrapped", client)), WAIT_S, "the consumer waits")
        client.close()
    assert isinstance(waiting.exception(), Closed)
    assert finish(other.queue("q")) == ("a", 1)


def test_close_counts_no_attempt_of_many_jobs_in_a_namespace(make_client, member, other):
    """Their blocks notice the end by errors of their own."""
    client = make_client(member.endpoint, namespace="app/")
    with suppress(ZeroDivisionError), ExitStack() as blocks:
        for value in range(5):
            client.queue("q").put(value)
            blocks.enter_context(client.queue("q").take(ttl=TTL_S))
        client.close()
        raise ZeroDivisionError
    assert [job[1:] for job in other.queue("app/q").status().waiting] == [(0, "", "")] * 5


def test_the_value_of_a_killed_consumer_is_taken_again(member, other):
    program = f"""
import os, actcd
with actcd.Client({member.endpoint!r}, timeout=60).queue("q").take(ttl=2):
    os.kill(os.getpid(), 9)
"""
    other.queue("q").put("a")
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == -signal.SIGKILL
    assert finish(other.queue("q"), WAIT_S) == ("a", 2)


def test_a_forked_child_neither_ends_its_parents_block_nor_uses_its_spare_lease(member, other):
    program = f"""
import os, actcd
client = actcd.Client({member.endpoint!r}, timeout=60)
queue = client.queue("q")
with queue.take(ttl=600) as job:
    with queue.take(ttl=600) as earlier:
        spare = list(client.range(prefix=earlier.key))[1].lease
    if child := os.fork():
        assert os.waitpid(child, 0)[1] == 0
        assert client.txn(when=[job.held])
    else:
        assert job.lost
        with queue.take(ttl=600) as own:
            assert (own.text, list(client.range(prefix=own.key))[1].lease != spare) == ("c", True)
client.close()
"""
    for value in "abc":
        other.queue("q").put(value)
    subprocess.run([sys.executable, "-c", program], check=True, env=os.environ | {"PYTHONWARNINGS": "ignore"})
    assert other.count(prefix="q") == 0


def test_a_block_whose_end_is_interrupted_gives_its_value_back(other):
    def interrupt(frame, event, _):
        if event == "call" and frame.f_code.co_name == "leave":
            raise KeyboardInterrupt

    other.queue("q").put("a")
    with pytest.raises(KeyboardInterrupt) as kept, other.queue("q").take(ttl=TTL_S):
        sys.setprofile(interrupt)
    assert kept.tb  # it refers to the block
    assert finish(other.queue("q"), WAIT_S) == ("a", 1)


def test_jobs_share_a_lease_that_ends_when_it_is_unused(other, monkeypatch):
    def lease_of_a_job(ttl):
        other.queue("q").put("a")
        with other.queue("q").take(ttl=ttl) as job:
            assert job.text == "a"
            return lease_of(other, job)

    monkeypatch.setattr("actcd.client.blocking.spare_leases.SPARE_S_MAX", TTL_S)
    first = lease_of_a_job(TTL_S)
    assert lease_of_a_job(TTL_S + 1) != first == lease_of_a_job(TTL_S)
    other.revoke_lease(first)
    second = lease_of_a_job(TTL_S)
    assert second != first
    monkeypatch.setattr("actcd.client.blocking.spare_leases.SPARE_S_MAX", 0)
    wait_for(lambda: second not in other.leases(), WAIT_S, "the lease is revoked")


@pytest.mark.parametrize("is_at_end", [False, True])
def test_a_lost_answer_neither_fails_nor_repeats_a_job(member, make_client, other, is_at_end):
    other.queue("q").put("the value")
    earlier = set(other.leases())
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint, timeout=WAIT_S)
        relay.cuts_answer_to = None if is_at_end else b".held"
        with client.queue("q").take(ttl=TTL_S) as job:
            assert (relay.cuts_answer_to, job.attempt) == (None, 1)
            assert set(other.leases()) - earlier == {lease_of(other, job)}, "a late take must not find its lease"
            relay.cuts_answer_to = b".held" if is_at_end else None
        assert relay.cuts_answer_to is None
        client.close()
    assert other.count(prefix="q") == 0


@pytest.mark.parametrize(
    ("meanwhile", "error"),
    [
        (lambda _, __: None, None),
        (lambda other, job: other.delete(claim(job)), None),
        (lambda _, job: job._lease.clock.end(0), None),
        (lambda other, job: (other.delete(claim(job)), fail(other.queue("q"))), LeaseLost),
    ],
)
def test_an_acknowledgement_that_never_arrived_is_repeated(other, monkeypatch, meanwhile, error):
    def unanswered(*_, **__):
        monkeypatch.undo()
        meanwhile(other, job)
        raise OutcomeUnknown

    other.queue("q").put("a")
    with pytest.raises(error) if error else ExitStack(), other.queue("q").take(ttl=TTL_S) as job:
        monkeypatch.setattr(Connections, "txn", unanswered)
    assert error or other.count(prefix="q") == 0


@pytest.mark.parametrize("error", [OutcomeUnknown, Unavailable])
def test_a_job_that_was_finished_in_a_long_outage_is_deleted_by_the_next_take(other, monkeypatch, error):
    def away(*_, **__):
        raise error

    other.queue("q").put("a")
    with pytest.raises(error), other.queue("q").take(ttl=TTL_S) as job:  # noqa: PT012
        other.revoke_lease(lease_of(other, job))
        monkeypatch.setattr("actcd.client.blocking.taking.FINISH_S_MAX", 0)
        monkeypatch.setattr("actcd.client.blocking.renewer.Renewer._revoke", lambda *_: None)
        monkeypatch.setattr(Connections, "txn", away)
    monkeypatch.undo()
    assert len(other.queue("q").status().waiting) == 1
    assert (finish(other.queue("q")), other.count(prefix="q")) == (None, 0)


def test_a_take_that_fails_after_its_effect_gives_the_value_back(other, monkeypatch):
    def unanswered(connections, request, **options):
        answer = txn(connections, request, **options)
        if is_read(request):
            return answer
        monkeypatch.undo()
        raise Unavailable

    txn = Connections.txn
    other.queue("q").put("a")
    monkeypatch.setattr(Connections, "txn", unanswered)
    with pytest.raises(Unavailable) as kept:
        finish(other.queue("q"))
    assert kept.tb  # it refers to the block
    assert finish(other.queue("q")) == ("a", 1)


def test_the_largest_value_can_be_taken(other):
    queue, size_bytes = other.queue("q"), 3 << 19
    while True:
        with suppress(RequestTooLarge):
            queue.put(bytes(size_bytes := size_bytes - 32))
            break
    with queue.take(ttl=TTL_S) as job:
        assert len(job.value) == size_bytes


def test_the_work_of_other_consumers_does_not_wake_a_waiting_one(other):
    queue = other.queue("q")
    queue.put("a")
    with queue.take(ttl=TTL_S):
        search = _Search(other._connections, queue._layout, math.inf, None)
        assert search.run() == []
    other.txn(then=[Put("q/1x", "not a value")])
    assert not search._watch(now() + 0.3)


def test_a_stop_ends_the_wait_but_not_the_held_job(client, other):
    queue, stop = client.queue("q"), threading.Event()

    def wait():
        with queue.take(stop=stop) as job:
            return job

    queue.put("a")
    with ThreadPoolExecutor(1) as pool, queue.take(stop=stop, ttl=TTL_S):
        waiting = pool.submit(wait)
        wait_for(lambda: watcher_count(getattr(client, "_wrapped", client)), WAIT_S, "the consumer waits")
        stop.set()
        assert waiting.result(WAIT_S) is None
    queue.put("b")
    assert (wait(), other.queue("q").get(timeout=0)) == (None, b"b")


def test_the_timeout_of_the_wait_is_not_that_of_the_requests(member, make_client, other, monkeypatch):
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.connections.CALL_S_MIN", 0.01)
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint, timeout=WAIT_S)
        queue = client.queue("q")
        for value in "ab":
            queue.put(value)
        relay.delay_s = 0.05
        assert (finish(queue), queue.get(timeout=0)) == (("a", 1), b"b")
        client.close()
    with pytest.raises(Unavailable):
        finish(make_client("unix:///absent", timeout=0.1).queue("q"), WAIT_S)


def test_the_result_of_take_is_for_one_block(other):
    with (taking := other.queue("q").take(timeout=0)), pytest.raises(RuntimeError, match="one block"), taking:
        pass


def test_neither_a_former_holder_nor_a_late_clean_up_disturbs_the_next_holder(other):
    queue = other.queue("q")
    queue.put("a")
    with ExitStack() as later:
        with suppress(SystemExit), queue.take(ttl=TTL_S) as first:
            other.delete(claim(first))
            second = later.enter_context(queue.take(ttl=TTL_S))
            raise SystemExit
        other._connections.txn(clean_up(first._entry.keys), repeatable=True)
        assert other.txn(when=[second.held])


def test_a_claim_counts_by_its_own_lease_beside_an_older_kind(other):
    other.put(f"q/{1:019}", "a")
    other.put(f"q/~claims/{1:019}", "paused")
    other.put(f"q/{1:019}.held/{1:019}", "", ttl=TTL_S)
    assert finish(other.queue("q")) is None


def test_an_acknowledgement_that_has_failed_is_sent_with_the_revocation(other, monkeypatch):
    def away(*_, **__):
        raise Unavailable

    other.queue("q").put("a")
    with pytest.raises(Unavailable), other.queue("q").take(ttl=TTL_S):  # noqa: PT012
        monkeypatch.setattr("actcd.client.blocking.taking.FINISH_S_MAX", 0)
        monkeypatch.setattr(Connections, "txn", away)
    assert other.count(prefix="q") == 0


def test_a_take_whose_answers_are_all_lost_ends_and_counts_no_attempt(other, monkeypatch):
    def unanswered(connections, request, **options):
        answer = txn(connections, request, **options)
        if is_read(request):
            return answer
        raise OutcomeUnknown

    txn = Connections.txn
    other.queue("q").put("a")
    with monkeypatch.context() as patch, pytest.raises(OutcomeUnknown):  # noqa: PT012
        patch.setattr(Connections, "txn", unanswered)
        finish(other.queue("q"))
    assert finish(other.queue("q")) == ("a", 1)
