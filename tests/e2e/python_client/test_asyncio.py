"""Behaviour that only AsyncClient has: cancellation, coroutines as callbacks, and more than one loop."""

import asyncio
import subprocess
import sys
from unittest.mock import AsyncMock, create_autospec

import anyio
import pytest

from actcd.client import AsyncClient, AsyncLock, Closed
from tests.e2e.harness import ROOT

pytestmark = pytest.mark.e2e


def test_a_cancelled_scope_releases_its_lock(member):
    """In a cancelled scope of anyio, each further await is cancelled, also that of the release."""

    async def main():
        async with AsyncClient(member.endpoint) as client:
            with anyio.CancelScope() as scope:
                async with client.lock("scope", ttl=1000):
                    await client._connections.calls._present.channel.close()
                    scope.cancel()
                    await anyio.sleep_forever()
            assert await client.lock("scope").acquire(timeout=40)

    anyio.run(main, backend="asyncio")


def test_callbacks_may_be_coroutine_functions(member):
    async def main():
        changes = asyncio.Queue()
        async with AsyncClient(member.endpoint) as client, client.cache("called", on_change=changes.put):
            revision = await client.put("called", 1)
            await changes.get()
            assert (await changes.get()).revision == revision

    asyncio.run(main())


def test_a_forgotten_await_is_an_error():
    """The key would never expire, and the cache would look empty."""
    client = AsyncClient("unix:///absent")
    with pytest.raises(ValueError, match="has to be awaited"):
        asyncio.run(client.put("a", "b", lease=client.lease(ttl=10)))
    with pytest.raises(Closed, match="has to be awaited"):
        client.cache(prefix="").get("a")


def test_leases_are_renewed_in_one_loop_after_another(member, monkeypatch):
    monkeypatch.setattr("actcd.client.lease_clock.RENEWALS", 1000)
    client = AsyncClient(member.endpoint)

    async def main():
        await asyncio.gather(client.get("a"), client.get("b"))
        async with asyncio.timeout(40), client.lease(ttl=60) as lease:
            ends_s = lease.clock.ends_s
            while lease.clock.ends_s == ends_s:
                await client.get("a")

    asyncio.run(main())
    asyncio.run(main())
    asyncio.run(client.close())


def test_a_second_running_loop_is_refused_and_the_first_one_continues(member):
    async def main():
        async with AsyncClient(member.endpoint) as client:
            await client.revision()
            for method in (client.revision, client.close):
                with pytest.raises(RuntimeError, match="another event loop"):
                    await asyncio.to_thread(asyncio.run, method())
            assert await client.revision()

    asyncio.run(main())


NESTED = """
import asyncio, sys
sys.path.append(sys.argv[2])
import nest_asyncio2 as nest_asyncio
from actcd import AsyncClient

async def locked(client):
    async with client.lock("nested"):
        return await client.put("nested", 1)

async def main():
    async with AsyncClient(sys.argv[1]) as client, client.watch("nested") as watch:
        for _ in range(3):
            await client.revision()
            nest_asyncio.apply()
            assert asyncio.run(locked(client)) == asyncio.run(watch.next(10)).revision

asyncio.run(main())
"""


@pytest.mark.client
@pytest.mark.parametrize("first", ["", "nest_asyncio.apply()\n"])
def test_the_loop_can_be_reentered_under_nest_asyncio(member, first):
    program = NESTED.replace("asyncio.run(main())", f"{first}asyncio.run(main())")
    subprocess.run([sys.executable, "-c", program, member.endpoint, ROOT / "build" / "green"], timeout=60, check=True)


FORK = """
import asyncio, json, os, sys
from actcd import AsyncClient

async def in_child(client):
    async with client, client.lease(60) as own:
        await client.put("child", "1", lease=own)

async def main():
    async with AsyncClient(**json.loads(sys.argv[1])) as client, client.lease(60) as lease:
        await client.put("parent", "1", lease=lease)
        child = os.fork()
        if not child:
            asyncio.run(in_child(client))
            os._exit(0)
        assert os.waitpid(child, 0)[1] == 0
        await client.put("parent", "2", lease=lease)

asyncio.run(main())
"""


def test_a_forked_child_does_not_disturb_its_parent(plain_options, secure_options):
    for options in (plain_options, secure_options):
        command = [sys.executable, "-c", FORK, options]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        assert (done.returncode, done.stderr) == (0, "")


def test_a_turn_belongs_to_the_task_that_calls_acquire(member):
    """shield() runs the call in a task of its own."""

    async def main():
        async with AsyncClient(member.endpoint) as client:
            lock, readers = client.lock("wrapped"), client.read_lock("wrapped readers")

            async def fail():
                assert not await asyncio.shield(lock.acquire(timeout=0))
                await asyncio.shield(lock.release())

            async def read():
                await asyncio.shield(readers.acquire())
                await readers.release()

            await asyncio.shield(lock.acquire())
            await asyncio.create_task(fail())
            assert await client.txn(when=[lock.held])
            await asyncio.shield(readers.acquire())
            held = readers.held
            await asyncio.create_task(read())
            assert await client.txn(when=[held])

    asyncio.run(main())


def test_mocks_of_a_lock_can_be_awaited():
    assert isinstance(create_autospec(AsyncLock, instance=True).acquire, AsyncMock)
