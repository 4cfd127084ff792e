"""Load one Python client of etcd, in an interpreter that has it: client_load.py CLIENT HOST:PORT SECONDS REVISION.

Prints rates as JSON.  Every client puts and gets one key, one call after the other.  Then it reads two kinds of events,
and looks at their keys and values: EVENTS_COUNT from the history below "history/", and LIVE_COUNT below "live/", that
are written one by one after it has printed "ready".  Imports nothing of actcd for other clients.
"""

import asyncio
import inspect
import json
import sys
import time
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Iterator
from typing import Any

Figures = dict[str, float]
EVENTS_COUNT = 100_000
LIVE_COUNT = 3_000
VALUE = "v" * 256


def rates(kind: str, call: Callable[[], Any], seconds: float) -> Figures:
    """Return how often *call* is done in a second, and in a second of the client's processor time."""
    for _ in range(50):
        call()
    count, started, worked = 0, time.perf_counter(), time.process_time()
    while time.perf_counter() - started < seconds:
        call()
        count += 1
    return {kind: count / (time.perf_counter() - started), f"{kind} work": count / (time.process_time() - worked)}


async def async_rates(kind: str, call: Callable[[], Awaitable[Any]], seconds: float) -> Figures:
    """Return the same for a coroutine function."""
    for _ in range(50):
        await call()
    count, started, worked = 0, time.perf_counter(), time.process_time()
    while time.perf_counter() - started < seconds:
        await call()
        count += 1
    return {kind: count / (time.perf_counter() - started), f"{kind} work": count / (time.process_time() - worked)}


def read_events(events: Iterable[Any], wanted_count: int = EVENTS_COUNT) -> float:
    """Return how many *events*, pairs of key and value, take a second of the client's processor time.

    The wall clock would measure the server, which reads the history more slowly than most clients.
    """
    started = time.process_time()
    for count, (_key, _value) in enumerate(events, 1):
        if count == wanted_count:
            return count / (time.process_time() - started)
    raise SystemExit("the history ended early")


async def async_read_events(events: AsyncIterable[Any], wanted_count: int = EVENTS_COUNT) -> float:
    """Return the same for an asynchronous iterator."""
    count, started = 0, time.process_time()
    async for _key, _value in events:
        count += 1
        if count == wanted_count:
            return count / (time.process_time() - started)
    raise SystemExit("the history ended early")


def read_live(watch: Callable[[str], Iterator[Any]]) -> float:
    """Return the same for events that are written once the watch has caught up, which its first event shows."""
    events = watch(f"live/{sys.argv[1]}/")
    next(events)
    print("ready", flush=True)
    return read_events(events, LIVE_COUNT)


async def async_read_live(watch: Callable[[str], AsyncIterator[Any]]) -> float:
    """Return the same for an asynchronous iterator."""
    events = watch(f"live/{sys.argv[1]}/")
    await anext(events)
    print("ready", flush=True)
    return await async_read_events(events, LIVE_COUNT)


def actcd_blocking(endpoint: str, seconds: float, revision: int) -> Figures:
    """actcd.Client."""
    from actcd import Client

    with Client(endpoint) as client:

        def watch(prefix: str) -> Iterator[Any]:
            with client.watch(prefix=prefix, start_revision=revision) as events:
                for event in events:
                    yield event.key, event.value

        return {
            **rates("put", lambda: client.put("bench", VALUE), seconds),
            **rates("get", lambda: client.get("bench"), seconds),
            "history": read_events(watch("history/")),
            "live": read_live(watch),
        }


async def actcd_asyncio(endpoint: str, seconds: float, revision: int) -> Figures:
    """actcd.AsyncClient."""
    from actcd import AsyncClient

    async with AsyncClient(endpoint) as client:

        async def watch(prefix: str) -> AsyncIterator[Any]:
            async with client.watch(prefix=prefix, start_revision=revision) as events:
                async for event in events:
                    yield event.key, event.value

        return {
            **await async_rates("put", lambda: client.put("bench", VALUE), seconds),
            **await async_rates("get", lambda: client.get("bench"), seconds),
            "history": await async_read_events(watch("history/")),
            "live": await async_read_live(watch),
        }


def etcd3gw(endpoint: str, seconds: float, revision: int) -> Figures:
    """Blocking, by the JSON gateway."""
    import etcd3gw as package

    host, port = endpoint.split(":")
    client = package.client(host=host, port=int(port), api_path="/v3/")

    def watch(prefix: str) -> Iterator[Any]:
        events, cancel = client.watch_prefix(prefix, start_revision=revision)
        try:
            for event in events:
                yield event["kv"]["key"], event["kv"]["value"]
        finally:
            cancel()  # its thread would keep the program running

    return {
        **rates("put", lambda: client.put("bench", VALUE), seconds),
        **rates("get", lambda: client.get("bench"), seconds),
        "history": read_events(watch("history/")),
        "live": read_live(watch),
    }


async def aetcd(endpoint: str, seconds: float, revision: int) -> Figures:
    """For asyncio, by grpcio."""
    import aetcd as package

    host, port = endpoint.split(":")
    async with package.Client(host=host, port=int(port)) as client:

        async def watch(prefix: str) -> AsyncIterator[Any]:
            async for event in await client.watch_prefix(prefix.encode(), start_revision=revision):
                yield event.kv.key, event.kv.value

        return {
            **await async_rates("put", lambda: client.put(b"bench", VALUE.encode()), seconds),
            **await async_rates("get", lambda: client.get(b"bench"), seconds),
            "history": await async_read_events(watch("history/")),
            "live": await async_read_live(watch),
        }


async def etcd3aio(endpoint: str, seconds: float, revision: int) -> Figures:
    """For asyncio, by grpcio."""
    import etcd3aio as package

    async with package.Etcd3Client([endpoint]) as client:

        async def watch(prefix: str) -> AsyncIterator[Any]:
            async for response in client.watch.watch(prefix, prefix[:-1] + "0", start_revision=revision):
                for event in response.events:
                    yield event.kv.key, event.kv.value

        return {
            **await async_rates("put", lambda: client.kv.put("bench", VALUE), seconds),
            **await async_rates("get", lambda: client.kv.get("bench"), seconds),
            "history": await async_read_events(watch("history/")),
            "live": await async_read_live(watch),
        }


CLIENTS: dict[str, Any] = {
    "actcd.Client": actcd_blocking,
    "actcd.AsyncClient": actcd_asyncio,
    "etcd3gw": etcd3gw,
    "aetcd": aetcd,
    "etcd3aio": etcd3aio,
}

if __name__ == "__main__":
    run, arguments = CLIENTS[sys.argv[1]], (sys.argv[2], float(sys.argv[3]), int(sys.argv[4]))
    print(json.dumps(asyncio.run(run(*arguments)) if inspect.iscoroutinefunction(run) else run(*arguments)))
