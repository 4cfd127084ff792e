"""What services need of the client: caches across forks and loops, registrations, and jobs of a leader."""

import asyncio
import contextvars
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from datetime import timedelta

import anyio
import pytest

from actcd.client import AsyncClient, Client, Closed, InvalidRequest, NoSpace, OutcomeUnknown, Put, TimedOut
from tests.e2e.harness import wait_for
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.forms import Terms, in_one_task

pytestmark = pytest.mark.e2e

WAIT_S = 40


@pytest.fixture
def other(member):
    with Client(member.endpoint, timeout=WAIT_S) as made:
        yield made


# -- elections ---------------------------------------------------------------------------------------------------------


def test_a_leader_that_campaigns_again_stays_in_office(client, other):
    with in_one_task(client.election("e")) as election:
        assert election.campaign("ann")
        first = election.leader()
        assert election.campaign("ann", timeout=0)
        assert election.leader() == first, "nothing is written"
        assert election.campaign("anne", timeout=WAIT_S)
        assert [(item.key, item.text) for item in other.range(prefix="e/")] == [(first.key, "anne")]
    assert other.count(prefix="e/") == 0


def test_a_leader_whose_key_was_deleted_queues_again(client, other):
    lost = threading.Event()
    with in_one_task(client.election("e", on_lost=lost.set)) as election, other.election("e") as theirs:
        assert election.campaign("ann")
        other.delete(prefix="e/")
        assert theirs.campaign("bob")
        assert not election.campaign("ann", timeout=0)
        assert election.lost
        assert lost.wait(WAIT_S)


def test_a_leader_that_changes_its_value_keeps_to_the_timeout(make_client, member, monkeypatch):
    with closing(Relay(member)) as relay:
        client = make_client(relay.endpoint, timeout=None, keepalive_time=1000)
        with in_one_task(client.election("silent", ttl=1000)) as election:
            assert election.campaign("ann")
            for form in ("aio", "blocking"):
                monkeypatch.setattr(f"actcd.client.{form}.connections.CALL_S_MIN", 0.1)
            relay.silence()
            with pytest.raises(OutcomeUnknown):
                election.campaign("anne", timeout=0)
        client.close()


def test_threads_that_share_an_election_take_turns_even_with_one_value(client):
    """The first thread may still be in its critical section, or may have handed it over before it ended."""
    with client.election("e") as election, ThreadPoolExecutor(1) as second:
        with ThreadPoolExecutor(1) as first:
            assert first.submit(election.campaign, "ann").result()
            assert not second.submit(election.campaign, "ann", 0).result()
        assert not second.submit(election.campaign, "ann", 0).result()
        election.resign()
        assert second.submit(election.campaign, "ann", WAIT_S).result()


def test_the_task_that_has_started_a_run_does_not_share_its_office(member):
    async def main():
        began = asyncio.Event()

        async def job():
            began.set()
            await asyncio.Event().wait()

        async with asyncio.timeout(WAIT_S), AsyncClient(member.endpoint, timeout=WAIT_S) as client:
            election = client.election("started", ttl=1000)
            running = asyncio.create_task(election.run(job, "ann"))
            await began.wait()
            assert not election.lost
            assert not await election.campaign("ann", timeout=0)
            await election.resign()
            assert await running is None

    asyncio.run(main())


def test_resigning_ends_a_run_whose_task_has_not_begun(member):
    async def main():
        async with asyncio.timeout(WAIT_S), AsyncClient(member.endpoint, timeout=WAIT_S) as client:
            election = client.election("unbegun")
            running = asyncio.create_task(election.run(asyncio.Event().wait))
            await election.resign()
            assert await running is None

    asyncio.run(main())


def job_of(client, function):
    """Return *function* as a job in the form of *client*."""

    async def awaiting():
        return function()

    return (lambda _: function()) if isinstance(client, Client) else awaiting


def test_a_job_that_ends_by_itself_ends_the_run(client):
    def fail(error):
        raise error

    election = client.election("e")
    assert election.run(job_of(client, lambda: election.lost), "ann") is False
    for error in (KeyError("a"), InvalidRequest("a"), ExceptionGroup("mixed", [TimedOut("a"), KeyError("a")])):
        with pytest.raises(type(error)):
            election.run(job_of(client, lambda error=error: fail(error)))
    errors = [TimedOut("an outage"), NoSpace("an alarm"), ExceptionGroup("a", [ExceptionGroup("b", [TimedOut("c")])])]
    assert election.run(job_of(client, lambda: fail(errors.pop()) if errors else "again")) == "again"
    assert client.count(prefix="e/") == 0


def test_a_job_moves_to_the_next_candidate_and_back(client, other):
    ours, theirs, lost = Terms(client), Terms(other), threading.Event()
    election, their_election = client.election("e", on_lost=lost.set), other.election("e")
    with ThreadPoolExecutor() as pool, other:
        try:
            running = pool.submit(election.run, ours.job, "ann")
            ours.wait_for("began")
            waiting = pool.submit(their_election.run, theirs.job, "bob")
            wait_for(lambda: other.count(prefix="e/") == 2, WAIT_S, "the other candidate stands")
            assert theirs.log == []
            other.revoke_lease(election.leader().lease)
            ours.wait_for("began", "stopped")
            theirs.wait_for("began")
            assert lost.wait(WAIT_S)
            their_election.resign()
            assert waiting.result(WAIT_S) is None
            ours.wait_for("began", "stopped", "began")
        finally:
            client.close()
        assert running.result(WAIT_S) is None
    assert ours.log == ["began", "stopped"] * 2


def test_resigning_ends_a_run_that_waits(client, other):
    terms, election = Terms(client), client.election("e", ttl=1000)
    other.put("e/leader", "")
    with ThreadPoolExecutor() as pool:
        running = pool.submit(election.run, terms.job)
        wait_for(lambda: other.count(prefix="e/") == 2, WAIT_S, "the candidate stands")
        election.resign()
        assert running.result(WAIT_S) is None
    assert (terms.log, other.count(prefix="e/")) == ([], 1)


def test_a_thread_resigns_while_the_job_of_an_earlier_term_is_still_stopping(other):
    election, began, may_end = other.election("slow", ttl=1000), threading.Event(), threading.Event()
    with ThreadPoolExecutor() as pool, other:
        running = pool.submit(election.run, lambda _: (began.set(), may_end.wait(WAIT_S)))
        assert began.wait(WAIT_S)
        other.delete(prefix="slow/")
        assert election.campaign("ann", timeout=WAIT_S)
        election.resign()
        may_end.set()
        assert (running.result(WAIT_S), election.leader()) == (None, None)


def test_resigning_ends_a_run_that_has_not_joined_the_queue_yet(make_client, member, other):
    asks, has_resigned = threading.Event(), threading.Event()

    def token():
        asks.set()
        assert has_resigned.wait(WAIT_S)
        return ""

    client = make_client(
        member.endpoint, timeout=WAIT_S, token=lambda: token() if is_blocking else asyncio.to_thread(token)
    )
    is_blocking = isinstance(client, Client)
    terms, election = Terms(client), client.election("early", ttl=1000)
    other.put("early/leader", "")
    with ThreadPoolExecutor() as pool, client:
        running = pool.submit(election.run, terms.job)
        assert asks.wait(WAIT_S)
        election.resign()
        has_resigned.set()
        assert running.result(WAIT_S) is None
        assert (terms.log, other.count(prefix="early/")) == ([], 1)


@pytest.mark.parametrize("is_stuck", [False, True])
def test_closing_the_client_keeps_the_office_until_the_job_has_stopped(client, other, is_stuck, monkeypatch):
    """Otherwise the jobs of two instances overlap in each rolling restart.  A stuck job delays the next one briefly."""
    for form in ("aio", "blocking"):
        monkeypatch.setattr(f"actcd.client.{form}.renewer.STOP_TIMEOUT_S", 0.1 if is_stuck else WAIT_S)
    began = threading.Event()

    def clean_up():
        if is_stuck:
            wait_for(lambda: other.count(prefix="e/") == 0, WAIT_S, "the office is given up")
        time.sleep(0.2)
        return other.count(prefix="e/")

    def blocking(stop):
        began.set()
        stop.wait()
        counts.append(clean_up())

    async def awaiting():
        began.set()
        try:
            await asyncio.Event().wait()
        finally:
            counts.append(await asyncio.to_thread(clean_up))

    counts = []
    with ThreadPoolExecutor() as pool, client:
        running = pool.submit(client.election("e", ttl=1000).run, blocking if isinstance(client, Client) else awaiting)
        assert began.wait(WAIT_S)
    assert (running.result(), counts, other.count(prefix="e/")) == (None, [0 if is_stuck else 1], 0)


@pytest.mark.parametrize("method", ["resign", "close"])
def test_a_signal_handler_may_stop_the_job_that_it_interrupts(other, method):
    election = other.election("signalled")

    def job(stop):
        with stop._cond:  # as when the signal arrives within stop.wait()
            (election.resign if method == "resign" else other.close)()
        assert stop.wait(WAIT_S)

    assert election.run(job) is None


@pytest.mark.extended
def test_an_outage_stops_the_job_and_ends_the_registration_only_until_it_is_over(make_client, make_server):
    """It is longer than their ttl, so the client's clock has to decide."""
    server = make_server()
    client = make_client(server.endpoint)
    terms, election = Terms(client), client.election("e", ttl=4)
    registration, cache = client.register("service", "here", ttl=4), client.cache("service")
    first_lease = client.get("service").lease
    with ThreadPoolExecutor() as pool:
        try:
            pool.submit(election.run, terms.job)
            terms.wait_for("began")
            server.kill()
            terms.wait_for("began", "stopped")
            wait_for(lambda: not (registration.is_registered or cache.is_current), WAIT_S, "both report the outage")
            assert cache["service"].text == "here"
            server.start()
            terms.wait_for("began", "stopped", "began")
            wait_for(lambda: registration.is_registered and cache.is_current, WAIT_S, "both work again")
            assert client.get("service").lease != first_lease
        finally:
            client.close()


# -- registrations -----------------------------------------------------------------------------------------------------


def test_a_registration_comes_back_until_it_is_closed(client, other):
    with client.register("service", "here", ttl=1000) as registration:
        assert (registration.key, registration.is_registered) == ("service", True)
        for remove in (lambda: other.delete("service"), lambda: other.revoke_lease(other.get("service").lease)):
            remove()
            wait_for(lambda: other.get("service"), WAIT_S, "the key is put again")
            assert other.get("service").text == "here"
    assert (other.get("service"), registration.is_registered) == (None, False)


def test_two_registrations_of_one_key_do_not_fight(client, other):
    """As during a rolling restart of a service."""
    with client.register("service", "old"):
        with other.register("service", "new"), other.watch("service") as watch:
            assert watch.next(timeout=0.3) is None
        wait_for(lambda: other.get("service"), WAIT_S, "the remaining registration puts the key")
        assert other.get("service").text == "old"


# -- caches ------------------------------------------------------------------------------------------------------------


def test_no_copy_of_a_cache_has_half_a_transaction(client, other):
    interval_s, copies = sys.getswitchinterval(), set()
    sys.setswitchinterval(1e-5)
    try:
        with client.cache(prefix="") as cache, ThreadPoolExecutor() as pool:
            writing = pool.submit(lambda: [other.txn(then=[Put(f"{key}", n) for key in range(100)]) for n in range(30)])
            copy = getattr(cache, "_wrapped", cache).copy  # on this thread, also with asyncio
            while not writing.done():
                copies.add(frozenset(item.value for item in copy().values()))
            writing.result()
    finally:
        sys.setswitchinterval(interval_s)
    assert max(map(len, copies)) == 1


def test_a_cache_follows_in_one_loop_after_another(member, other):
    client = AsyncClient(member.endpoint, timeout=WAIT_S)
    cache = client.cache("looped")
    asyncio.run(cache.start())
    with pytest.raises(Closed, match="await the cache in another"):
        cache.get("looped")
    assert not cache.is_current

    async def awaited():
        await cache
        await cache.wait_for(revision)
        return cache["looped"].text, cache.is_current

    async def only_read():
        async with asyncio.timeout(WAIT_S), client:
            while cache["looped"].text != "2":  # noqa: ASYNC110 - as requests read it
                await asyncio.sleep(0.01)

    revision = other.put("looped", 1)
    assert asyncio.run(awaited()) == ("1", True)
    other.put("looped", 2)
    asyncio.run(only_read())


FORK = """
import asyncio, os, sys
from actcd import AsyncClient, Client

client, async_client = Client(sys.argv[1], timeout=40), AsyncClient(sys.argv[1], timeout=40)
client.put("forked", "before")
cache, async_cache = client.cache("forked"), async_client.cache("forked")
asyncio.run(async_cache.start())

async def read():
    await async_cache.wait_for(client.revision())
    return async_cache["forked"].text

if child := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
sys.modules["actcd.client.blocking.cache"].RESUME_S = 40  # the machine may be busy
client.put("forked", "after")
print(cache["forked"].text, asyncio.run(read()))
"""


def test_the_first_read_of_a_cache_after_a_fork_is_current(member):
    """A worker may get its first request hours after the fork."""
    command = [sys.executable, "-W", "ignore:This process:DeprecationWarning", "-c", FORK, member.endpoint]
    done = subprocess.run(command, capture_output=True, text=True, timeout=100, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "after after\n", "")


@pytest.mark.parametrize("method", ["cache", "watch"])
def test_a_key_that_looks_like_a_prefix_gets_a_warning(client, method, caplog):
    for options in ({"prefix": "flags/"}, {"key": "flags"}, {"key": "flags/", "end": "flags0"}, {"key": "flags/"}):
        getattr(client, method)(**options).close()
    assert caplog.messages == [
        f"{method}('flags/') follows only this one key; for the keys below it, use prefix='flags/'"
    ]


# -- arguments and results ---------------------------------------------------------------------------------------------


def test_values_are_parsed_as_json(client):
    with client.watch("a") as watch:
        client.put("a", '{"on": true}')
        assert client.get("a").json() == watch.next().json() == {"on": True}
    client.put("a", "on")
    with pytest.raises(ValueError, match="Expecting value"):
        client.get("a").json()


def test_durations_may_be_timedeltas(make_client, member):
    minute, moment = timedelta(minutes=1), timedelta(milliseconds=1)
    names = ("timeout", "connect_timeout", "keepalive_time", "keepalive_timeout", "sync_interval")
    client = make_client(member.endpoint, namespace="durations/", **dict.fromkeys(names, minute))
    revision = client.put("a", 1, ttl=minute, timeout=minute)
    with client.lock("lock", ttl=minute) as lock, client.register("b", ttl=minute), client.lease(minute) as lease:
        leases = (client.get("a").lease, client.get("b").lease, lock.lease.id, lease.id, client.grant_lease(minute))
        assert {client.lease_info(each, timeout=minute).ttl for each in leases} == {60}
        assert not client.lock("lock").acquire(moment)
    assert client.election("e", ttl=minute).campaign(timeout=minute)
    assert not client.double_barrier("d", 2, ttl=minute).enter(moment)
    assert client.queue("q").get(moment) is client.watch("a").next(moment) is None
    client.cache("a").wait_for(revision, minute)
    assert [item.key for item in client.range("a", timeout=minute)] == ["a"]
    assert all(client.status(timeout=minute))
    client.admin.defragment(timeout=minute)


# -- asyncio -----------------------------------------------------------------------------------------------------------


def test_anyio_sees_that_the_tasks_of_a_client_are_blocked(member):
    async def main():
        async with AsyncClient(member.endpoint) as client, client.watch("blocked") as watch:
            async with anyio.create_task_group() as group:
                group.start_soon(watch.next)
                with anyio.fail_after(WAIT_S):
                    await anyio.wait_all_tasks_blocked()
                await client.put("blocked", 1)
            assert watch.revision == (await client.get("blocked")).mod_revision

    anyio.run(main)


def test_background_calls_have_no_context_of_a_request(member, monkeypatch):
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    request, parents = contextvars.ContextVar("request", default=None), {}

    async def main():
        renewed = asyncio.Event()

        @contextmanager
        def trace(call):
            parents[call.method.rpartition("/")[2]] = request.get()
            if "LeaseKeepAlive" in parents:
                renewed.set()
            yield

        request.set("first")
        async with asyncio.timeout(WAIT_S), AsyncClient(member.endpoint, trace=trace) as client, client.lease(60):
            await renewed.wait()

    asyncio.run(main())
    assert parents == {"LeaseGrant": "first", "LeaseKeepAlive": None, "LeaseRevoke": "first"}
