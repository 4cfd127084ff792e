"""Every public coroutine of AsyncClient is cancelled at each of its suspension points in turn."""

import asyncio
import inspect
import types
from contextlib import aclosing, suppress
from itertools import count
from pathlib import Path

import pytest

import actcd.client
from actcd.client import AsyncClient, Client, EtcdError, Put
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, block, watcher_count
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

CANCELLED = object()


class Canceller:
    """Runs calls as tasks, and cancels the one that reaches the suspension point *at*, counted over all of them.

    *when* is `waiting`; `woken`, when the awaited result has just arrived; or `again` at each later point, as by anyio.
    """

    def __init__(self, at, when):
        self.left_count, self._when = at, when

    async def __call__(self, call):
        async def run():
            return await self._stepped(call.__await__())

        task = asyncio.create_task(run())
        await asyncio.wait([task])
        return CANCELLED if task.cancelled() else task.result()

    async def repeating(self, make):
        found = await self(make())
        return await make() if found is CANCELLED else found

    @types.coroutine
    def _stepped(self, steps):
        error, is_hit = None, False
        while True:
            try:
                future = steps.throw(error) if error else next(steps)
            except StopIteration as end:
                result = end.value
                break
            is_due, self.left_count = self.left_count == 0, self.left_count - 1
            is_hit |= is_due
            if (is_due and self._when == "waiting") or (is_hit and self._when == "again"):
                asyncio.current_task().cancel()
            try:
                yield future
                error = None
            except (asyncio.CancelledError, TimeoutError) as thrown:
                error = thrown
            if is_due and self._when == "woken":
                error = asyncio.CancelledError()
        assert not is_hit, "the cancellation was swallowed"
        return result


async def reads(client, run):
    await run(client.get("a"))
    await run(client.count("a"))
    await run(client.revision())
    await run(client.status())
    await run(client.sync_endpoints())
    await run(client.call("Status", rpc.StatusRequest()))


async def writes(client, run):
    async def move(attempt):
        await attempt.get("a")
        attempt.put("a", 2)
        attempt.put("b", 2)

    await run(client.txn(then=[Put("a", 1), Put("b", 1)]))
    await run(client.transaction(move))
    await run(client.put("c", 1))
    await run(client.update("c", lambda _: 2))
    await run(client.delete("c"))
    values = [item.text async for item in client.range("a", end="c")]
    assert values in (["1", "1"], ["2", "2"])
    await run(client.compact(await client.put("c", 3)))


async def leases(client, run):
    await run(block(client.lease(TTL_S)))
    await run(block(client.register("a", ttl=TTL_S)))
    lease = await run.repeating(lambda: client.grant_lease(TTL_S))
    await run(client.renew_lease(lease))
    await run(client.lease_info(lease))
    await run(client.leases())
    await run((await run.repeating(lambda: client.keep_lease(lease))).aclose())
    await run(client.revoke_lease(lease))


async def expiring_keys(client, run):
    await client.put("a", 1)
    await run(client.create("a", 2, ttl=TTL_S))
    await run(client.put("a", 3, ttl=TTL_S // 2))
    assert await client.get("a")
    for lease in await client.leases():  # only that of the put may remain
        if (await client.call("LeaseTimeToLive", rpc.LeaseTimeToLiveRequest(ID=lease))).grantedTTL < TTL_S:
            await client.revoke_lease(lease)


async def ranges(client, run):
    await client.txn(then=[Put(key) for key in "abcde"])
    items = client.range(prefix="")
    await run(items.start())
    assert [(await run.repeating(items.__anext__)).key for _ in range(5)] == list("abcde")


async def watches(client, run):
    await run(block(client.watch("a")))
    async with await run.repeating(lambda: client.watch("a")) as watch:
        await run(watch.request_progress())
        for read in (watch.next, watch.__anext__, lambda: anext(watch.revisions())):
            await watch._subscription.line.channel.close()
            event, revision = await asyncio.gather(run.repeating(read), client.put("a", 1))
            assert (event[0] if isinstance(event, list) else event).revision == revision


async def caches(client, run):
    cache = await run.repeating(lambda: client.cache("a", on_change=lambda _: asyncio.sleep(0)))
    revision = await client.put("a", 1)
    await run.repeating(lambda: cache.wait_for(revision))
    assert cache["a"].mod_revision == revision
    await run(cache.close())


async def streams(client, run):
    stream = client.stream("LeaseKeepAlive", rpc.LeaseKeepAliveRequest(ID=1))
    await run.repeating(lambda: stream.send(rpc.LeaseKeepAliveRequest(ID=2)))
    assert [(await run.repeating(stream.__anext__)).ID for _ in range(2)] == [1, 2]
    await run(stream.close())


async def locks(client, run):
    lock = client.lock("lock", ttl=TTL_S)
    await run(block(lock))
    assert await run.repeating(lock.acquire)
    await run(lock.contenders())
    assert await run(client.lock("lock", ttl=TTL_S).acquire(timeout=0)) is not True
    await asyncio.gather(run(block(client.lock("lock", ttl=TTL_S))), run(lock.release()))


async def elections(client, run):
    election = client.election("election", ttl=TTL_S)
    assert await run.repeating(election.campaign)
    await run(election.proclaim("me"))
    await run(election.campaign("me"))
    await run(election.leader())
    async with aclosing(election.observe()) as leaders:
        await run(anext(leaders))
        await election.proclaim("still me")
        await run(anext(leaders, None))
    await run(election.resign())
    await run(election.run(lambda: client.get("a")))


async def barriers(client, run):
    barrier, alone = client.barrier("barrier"), client.double_barrier("alone", 1, ttl=TTL_S)
    await run(barrier.hold())
    await run(barrier.wait(timeout=0))
    await run(barrier.release())
    await run(client.double_barrier("pair", 2, ttl=TTL_S).enter(timeout=0))
    await run(alone.enter())
    await run(alone.leave())


async def queues(client, run):
    """A value reaches the same object, or another one."""
    for make in (client.queue, client.priority_queue):
        queue = make(make.__name__)
        await run(queue.get(timeout=0))
        for value in "ab":
            await queue.put(value)
        first = await run.repeating(queue.get)
        second = await run.repeating(lambda make=make: make(make.__name__).get())
        assert {first, second, await queue.get(timeout=0)} == {b"a", b"b", None}
        await run(queue.put("c"))


async def jobs(client, run):
    """A cancelled block has deleted its value, or given it back.  Closing the consumer ends its spare lease."""

    async def work():
        async with consumer.queue("jobs").take(ttl=TTL_S) as job:
            done.append(job.value)

    done, queue = [], client.queue("jobs")
    await queue.put("a")
    async with AsyncClient(client.endpoints, namespace=client._connections.namespace.prefix) as consumer:
        await run(work())
        while any(status := await queue.status()):
            assert [job for job in status.waiting if job.attempts] == []
            done.append(await queue.get(timeout=0))
    assert b"a" in done
    for call in (queue.status(), queue.retry(f"jobs/{1:019}"), queue.discard(f"jobs/{1:019}")):
        await run(call)


async def snapshots(client, run):
    await run(client.admin.snapshot("backup.db"))
    assert not await asyncio.to_thread(Path("backup.db.part").exists)


async def administration(client, run):
    """Most of these calls are rejected, because their member, user or role does not exist."""
    # An old etcd may drop a change of the members that follows another one closely, and then never answers it.
    async with AsyncClient(client.endpoints, timeout=3) as impatient:
        admin = impatient.admin
        for call in (admin.update_member(1, "no URL"), admin.promote_member(1), admin.remove_member(1)):
            with suppress(EtcdError):
                await run(call)
    admin = client.admin
    for call in (
        *(admin.members(), admin.add_member("no URL"), admin.move_leader(1)),
        *(admin.alarms(), admin.disarm(), admin.defragment()),
        *(admin.is_auth_enabled(), admin.enable_auth(), admin.disable_auth(), admin.users(), admin.roles()),
        *(admin.add_user("", None), admin.change_password("", "a"), admin.delete_user("a"), admin.add_role("")),
        *(admin.delete_role("a"), admin.grant_role("a", "a"), admin.revoke_role("a", "a"), admin.permissions("a")),
        *(admin.grant_permission("a", "read", "a"), admin.revoke_permission("a", "a")),
    ):
        with suppress(EtcdError):
            await run(call)


async def closing(client, run):
    other = AsyncClient(client.endpoints)
    for name in "ab":
        await other.lock(name, ttl=TTL_S).acquire()
    await run(other.close())
    await other.close()


QUICK = (reads, writes, leases, expiring_keys, ranges, watches, caches, streams, locks, elections, barriers, queues)
QUICK += (jobs,)
PROGRAMS = (*QUICK, closing, snapshots, administration)


@pytest.mark.parametrize("when", sampled(["waiting", "woken", "again"], "waiting"))
@pytest.mark.parametrize("program", sampled(PROGRAMS, *QUICK, closing))
def test_a_cancelled_call_loses_nothing_and_leaves_nothing(program, when, member, monkeypatch, tmp_path):
    """Locks end with their leases. The client still works, and no task outlives it."""
    monkeypatch.setattr("actcd.client.aio.ranges.PAGE_KEYS", 2)
    monkeypatch.chdir(tmp_path)

    async def main(run, namespace):
        async with asyncio.timeout(WAIT_S), AsyncClient(member.endpoint, namespace=namespace, timeout=WAIT_S) as client:
            await program(client, run)
            while client._caller.shield._running or await client.leases() or watcher_count(client):
                await client.revision()
            assert await client.put("works", 1)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    for at in count():
        asyncio.run(main(run := Canceller(at, when), f"{program.__name__}/{when}/{at}/"))
        if run.left_count >= 0:
            break
    assert at


def test_the_programs_call_every_public_coroutine():
    source = "".join(map(inspect.getsource, PROGRAMS))
    classes = [getattr(actcd.client, name) for name in actcd.client.__all__ if name.startswith("Async")]
    methods = [(name, inspect.unwrap(each)) for kind in classes for name, each in inspect.getmembers(kind, callable)]
    names = {name for name, each in methods if inspect.iscoroutinefunction(each) or inspect.isasyncgenfunction(each)}
    assert {name for name in names if f".{name}" not in source and name[0] != "_"} == {"load"}  # caches call it


async def taking(client, queue):
    """Return a task whose get() has begun to take a value."""
    await client.revision()
    task = asyncio.create_task(queue.get())
    running = client._caller.shield._running
    while all(each.done() for each in running):  # noqa: ASYNC110 - no event reports it
        await asyncio.sleep(0)
    return task


def test_a_value_is_put_back_when_the_program_cancels_all_its_tasks(member):
    """As asyncio.run() does at its end."""
    with Client(member.endpoint) as other:
        other.queue("last").put("job")
        client = AsyncClient(member.endpoint)
        assert asyncio.run(taking(client, client.queue("last"))).cancelled()
        asyncio.run(client.close())
        assert other.queue("last").get(timeout=0) == b"job"


def test_the_next_get_takes_over_the_value_and_close_puts_one_back(member):
    async def main():
        async with AsyncClient(member.endpoint) as client:
            queue = client.queue("ordered")
            for value in "abc":
                await queue.put(value)
            (await taking(client, queue)).cancel()
            await asyncio.sleep(0)
            assert await queue.get() == b"a"
            (await taking(client, queue)).cancel()

    asyncio.run(main())
    with Client(member.endpoint) as other:
        assert [other.queue("ordered").get(timeout=0) for _ in range(3)] == [b"c", b"b", None]


def test_a_cancelled_block_of_a_double_barrier_does_not_wait_for_the_others(member):
    async def cancelled(barrier):
        async with barrier:
            raise asyncio.CancelledError

    async def main():
        async with asyncio.timeout(WAIT_S), AsyncClient(member.endpoint) as client:
            one, other = (client.double_barrier("left", 2) for _ in range(2))
            await asyncio.gather(cancelled(one), other.enter(), return_exceptions=True)
            assert await other.leave()

    asyncio.run(main())
