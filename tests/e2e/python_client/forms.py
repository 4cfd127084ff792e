"""Both forms of the client under one set of tests, which are written for the blocking one."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import closing, contextmanager
from typing import Any

from actcd.client import AsyncClient, Client
from tests.e2e.harness import wait_for


class Loop:
    """An event loop on a thread of its own."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self.loop.run_forever, name="event loop of a test")
        self._thread.start()

    def run(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Run *coroutine* on the loop, and return its result."""
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    def close(self) -> None:
        """End the thread; whatever a client has left behind on the loop is an error."""

        async def leftovers() -> list[str]:
            await asyncio.sleep(0)
            return [task.get_name() for task in asyncio.all_tasks() if task is not asyncio.current_task()]

        left = self.run(leftovers())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()
        assert left == [], "tasks that outlive their client"


class OneTask:
    """Runs coroutines one after another in the same task of a loop."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop.loop
        self._queue: asyncio.Queue[tuple[Coroutine[Any, Any, Any], Future[Any]] | None] = asyncio.Queue()
        self._serving = asyncio.run_coroutine_threadsafe(self._serve(), self._loop)

    def run(self, coroutine: Coroutine[Any, Any, Any]) -> Any:
        result: Future[Any] = Future()
        self._loop.call_soon_threadsafe(self._queue.put_nowait, (coroutine, result))
        return result.result()

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._queue.put_nowait, None)
        self._serving.result()

    async def _serve(self) -> None:
        while (work := await self._queue.get()) is not None:
            coroutine, result = work
            try:
                result.set_result(await coroutine)
            except Exception as error:  # noqa: BLE001 - run() raises it
                result.set_exception(error)


class InLoop:
    """An object of the asyncio form, to be used as one of the blocking form."""

    def __init__(self, loop: Loop | OneTask, wrapped: Any) -> None:
        self._loop = loop
        self._wrapped = wrapped

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._wrapped, name)
        if name == "admin":
            return self._result(attribute)
        return self._call(attribute) if callable(attribute) else attribute

    def __index__(self) -> int:
        return int(self._wrapped.__index__())

    def __len__(self) -> int:
        return len(self._wrapped)

    def __getitem__(self, key: Any) -> Any:
        return self._wrapped[key]

    def __contains__(self, key: Any) -> bool:
        return key in self._wrapped

    def __enter__(self) -> Any:
        return self._result(self._loop.run(_awaited(self._wrapped.__aenter__())))

    def __exit__(self, *error: object) -> None:
        self._loop.run(_awaited(self._wrapped.__aexit__(*error)))

    def __iter__(self) -> Iterator[Any]:
        if not hasattr(self._wrapped, "__aiter__"):
            yield from self._wrapped
            return
        iterator = self._wrapped.__aiter__()
        while True:
            try:
                yield self._loop.run(_awaited(iterator.__anext__()))
            except StopAsyncIteration:
                return

    def _call(self, function: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            async def on_loop() -> Any:
                made = function(*arguments, **options)
                return await made if inspect.isawaitable(made) else made

            return self._result(self._loop.run(on_loop()))

        return call

    def _result(self, made: Any) -> Any:
        if made is self._wrapped:
            return self
        ours = type(made).__module__.startswith("actcd.client.aio")
        return InLoop(self._loop, made) if ours or inspect.isasyncgen(made) else made


@contextmanager
def in_one_task(thing: Any) -> Iterator[Any]:
    """Enter *thing*.  In the asyncio form, all its calls share a task, as those of the blocking form share a thread."""
    if not isinstance(thing, InLoop):
        with thing:
            yield thing
        return
    assert isinstance(thing._loop, Loop)
    with closing(OneTask(thing._loop)) as task, InLoop(task, thing._wrapped) as entered:
        yield entered


async def _awaited(awaitable: Any) -> Any:
    return await awaitable


class Forms:
    """Makes clients of one form, and closes them."""

    def __init__(self, form: str) -> None:
        self.form = form
        self._loop = Loop() if form == "asyncio" else None
        self._clients: list[Any] = []

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        """Return a client."""
        if self._loop is None:
            client: Any = Client(*arguments, **options)
        else:
            loop = self._loop

            async def make() -> AsyncClient:
                return AsyncClient(*arguments, **options)

            client = InLoop(loop, loop.run(make()))
        self._clients.append(client)
        return client

    def close(self) -> None:
        """Close all."""
        for client in self._clients:
            client.close()
        if self._loop is not None:
            self._loop.close()


class Terms:
    """A job for Election.run() in the form of *client*.  It logs when it begins, and when it is stopped."""

    def __init__(self, client: Any) -> None:
        self.log: list[str] = []
        self.job = self._blocking if isinstance(client, Client) else self._awaiting

    def wait_for(self, *log: str) -> None:
        wait_for(lambda: self.log == list(log), 60, f"the job's log is {log}")

    def _blocking(self, stop: threading.Event) -> None:
        self.log.append("began")
        stop.wait()
        self.log.append("stopped")

    async def _awaiting(self) -> None:
        self.log.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            self.log.append("stopped")
