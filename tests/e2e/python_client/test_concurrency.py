"""The methods of each object of AsyncClient, called by several tasks at once."""

import asyncio
from asyncio import gather

import pytest

from actcd.client import AsyncClient, Put
from actcd.proto import rpc_pb2 as rpc
from tests.e2e.python_client.waiting import TTL_S, WAIT_S, block, watcher_count

pytestmark = pytest.mark.e2e

COUNT = 6


def together(make):
    return gather(*(make() for _ in range(COUNT)))


async def keys(client):
    assert sum(map(bool, await together(lambda: client.create("a", 0)))) == 1
    assert set(await together(lambda: client.update("a", lambda old: int(old) + 1))) == set(range(1, COUNT + 1))
    assert sum(await together(lambda: client.delete("a"))) == 1
    assert len(client._caller._channels) == 1


async def transactions(client):
    """Money moves between the responses to concurrent reads."""
    call, turn = client._caller.call, asyncio.Lock()

    async def call_and_move(method, request, *others):
        if not isinstance(request, rpc.RangeRequest):
            return await call(method, request, *others)
        async with turn:
            answer = await call(method, request, *others)
            await client.txn(then=[Put("a", answer.header.revision), Put("b", -answer.header.revision)])
            return answer

    async def total(attempt):
        return sum(int(item.text) for item in await gather(attempt.get("a"), attempt.get("b")))

    async def add(attempt):
        attempt.put("c", int((await attempt.get("c")).text) + 1)

    await client.txn(then=[Put(key, 0) for key in "abc"])
    await client.transaction(lambda attempt: together(lambda: add(attempt)))
    assert int((await client.get("c")).text) == COUNT
    client._caller.call = call_and_move
    assert await client.transaction(total) == 0
    del client._caller.call


async def compacted_transactions(client):
    async def read(attempt):
        if await attempt.get("a") is None:
            await client.compact(await client.put("a", 1))
        async with asyncio.TaskGroup() as group:
            group.create_task(attempt.get("b"))
        return await attempt.get("a")

    assert await client.transaction(read)


async def ranges(client):
    await client.txn(then=[Put(key) for key in "abcde"])
    items, closed = client.range(prefix=""), client.range(prefix="")
    _, found = await gather(together(items.start), together(lambda: anext(items, None)))
    assert sorted(item.key for item in found if item) == list("abcde")
    assert await gather(anext(closed, None), closed.close()) == [None, None]


async def watches(client):
    watch = client.watch("a")
    await together(watch.start)
    assert watcher_count(client) == 1
    readers = together(watch.next)
    await together(watch.request_progress)
    assert await watch.next(timeout=0) is None
    assert sorted(await together(lambda: client.put("a", 1))) == sorted(each.revision for each in await readers)

    cancelled = asyncio.create_task(watch.next())
    await client.revision()
    cancelled.cancel()  # it has not ended when the next reader begins
    putting = asyncio.create_task(client.put("a", 2))
    assert (await watch.next()).revision == await putting
    assert not any((await gather(together(watch.next), together(watch.close)))[0])


async def many_watches(client):
    names = [str(number) for number in range(100)]
    opened = await gather(*map(client.watch, names))
    await client.txn(then=map(Put, names))
    assert [event.key for event in await gather(*(each.next() for each in opened))] == names
    await gather(*(each.close() for each in opened))


async def caches(client):
    changes = []
    cache = client.cache("a", on_change=changes.append)
    await together(cache.start)
    await gather(*map(cache.wait_for, await together(lambda: client.put("a", 1))))
    await together(cache.close)
    assert len(changes) == 1 + COUNT


async def streams(client):
    stream = client.stream("LeaseKeepAlive", rpc.LeaseKeepAliveRequest(ID=COUNT))
    sends = (stream.send(rpc.LeaseKeepAliveRequest(ID=number)) for number in range(1, COUNT))
    answers, *_ = await gather(together(stream.__anext__), *sends)
    assert {each.ID for each in answers} == set(range(1, COUNT + 1))
    assert not any((await gather(together(lambda: anext(stream, None)), stream.close()))[0])


async def leases(client):
    lease = client.lease(TTL_S)
    await together(lease.start)
    assert await client.leases() == [lease.id]
    await together(lease.close)


async def locks(client):
    lock, election = client.lock("lock", ttl=TTL_S), client.election("election", ttl=TTL_S)

    async def add():
        async with lock:
            await client.put("a", int((await client.get("a")).text) + 1)

    async def lead():
        async with election:
            await election.campaign()
            await election.proclaim(election.revision)
            assert int((await election.leader()).text) == election.revision

    await client.put("a", 0)
    await gather(together(add), together(lead))
    assert int((await client.get("a")).text) == COUNT


async def barriers(client):
    barrier, double = client.barrier("barrier"), client.double_barrier("double", COUNT, ttl=TTL_S)
    assert sum(await together(barrier.hold)) == 1
    assert all((await gather(together(barrier.wait), together(barrier.release)))[0])
    await together(lambda: block(double))


async def queues(client):
    for queue in (client.queue("plain"), client.priority_queue("priorities")):
        values, *_ = await gather(together(queue.get), *map(queue.put, range(COUNT)))
        assert sorted(map(int, values)) == list(range(COUNT))


async def administration(client):
    assert all(await gather(client.admin.members(), client.status(), client.sync_endpoints(), client.admin.members()))


async def closing(client):
    other = AsyncClient(client.endpoints)
    await together(lambda: other.lease(TTL_S))
    await together(other.close)


@pytest.mark.parametrize(
    "program",
    [
        *(keys, transactions, compacted_transactions, ranges, watches, many_watches, caches, streams, leases, locks),
        *(barriers, queues, administration, closing),
    ],
)
def test_concurrent_calls_act_as_if_they_took_turns(program, member, monkeypatch):
    monkeypatch.setattr("actcd.client.aio.ranges.PAGE_KEYS", 2)

    async def main():
        client = AsyncClient(member.endpoint, namespace=f"{program.__name__}/", timeout=WAIT_S)
        async with asyncio.timeout(WAIT_S), client:
            await program(client)
            while await client.leases() or watcher_count(client):
                pass

    asyncio.run(main())
