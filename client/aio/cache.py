"""A prefix of the store in memory, kept current by a watch."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from actcd.client.aio.callbacks import notify
from actcd.client.aio.watch import AsyncWatch
from actcd.client.drivers.aio import Background, Lock, Signal, Startable, interrupts_client, now
from actcd.client.errors import Closed, EtcdError, TimedOut
from actcd.client.forks import note_fork
from actcd.client.items import Event, Item, Reload, decode, name_of
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, ItemsView, Iterator, ValuesView

    from actcd.client.aio.connections import Connections
    from actcd.client.cursor import Watched

CHECK_S: Final = 0.05
"""Seconds that wait_for() waits for an event before it checks the store for changes."""


class AsyncCache(Startable, Mapping[str, Item]):
    """A mapping from keys to Items: the store's contents at `revision`.

    Changes of one revision appear one by one.  If the cache cannot follow the store any more, for example because the
    user has lost the permission, `error` has the reason, and every read raises it.
    """

    def __init__(
        self, connections: Connections, watched: Watched, on_change: Callable[[Event | Reload], object] | None
    ) -> None:
        self.revision = 0
        """All changes up to this revision are in the cache."""
        self.error: EtcdError | None = None
        self._connections = connections
        self._watched = watched
        self._on_change = on_change
        self._items: dict[str, Item] = {}
        self._changed = Signal()
        self._starting = Lock()
        self._watch: AsyncWatch[Event | Reload] | None = None
        self._background: Background | None = None

    async def start(self) -> None:
        """Load all keys, and follow their changes from then on."""
        async with self._starting:
            if self._watch is None:
                await self._load()

    async def _load(self) -> None:
        watch: AsyncWatch[Event | Reload] = AsyncWatch(self._connections, self._watched, 1, reloads=True)
        await watch.load()
        first = await watch.next()
        assert first is not None, "load() has added it"
        await self._take([first])
        self._watch = watch
        self._background = self._connections.workers.start(self._follow, "etcd cache")
        note_fork(self)

    def after_fork(self) -> None:
        """Fail instead of becoming stale unnoticed: only the parent process follows the changes."""
        if self._background is not None:
            self.error = Closed("the cache belongs to the parent process: call client.cache() again after the fork")

    async def close(self) -> None:
        """Stop updating the cache; its contents stay."""
        if self._watch is not None:
            await self._watch.close()
        background, self._background = self._background, None
        if background is not None and not interrupts_client():
            await background.join()

    async def wait_for(self, revision: int, timeout: float | None = None) -> None:
        """Wait until all changes up to *revision* are in the cache, such as the one that put() returned.

        Raises TimedOut if that takes longer than *timeout* seconds, which is the client's by default.
        """
        deadline_s = self._connections.calls.deadline(timeout)
        pause_s = CHECK_S
        while self.revision < revision:
            seen_count = self._changed.count
            if self.error is not None:
                raise self.error
            if (background := self._background) is None or not background.is_running:
                raise Closed("the cache is closed")
            left_s = deadline_s - now()
            if left_s <= 0:
                raise TimedOut(f"the cache of {name_of(self._watched.key, self._watched.end)} is at {self.revision}")
            if self.revision < revision and not await self._changed.wait(seen_count, min(pause_s, left_s)):
                await self._catch_up()
                pause_s *= 2

    def copy(self) -> dict[str, Item]:
        """Return the contents as a dict, which later changes do not affect."""
        return self._current().copy()

    def items(self) -> ItemsView[str, Item]:
        """Return a view of a copy, because keys may be deleted during an iteration."""
        return self.copy().items()

    def values(self) -> ValuesView[Item]:
        """Return a view of a copy, because keys may be deleted during an iteration."""
        return self.copy().values()

    def __getitem__(self, key: str | bytes) -> Item:
        return self._current()[decode(key) if isinstance(key, bytes) else key]

    def __iter__(self) -> Iterator[str]:
        return iter(self.copy())

    def __len__(self) -> int:
        return len(self._current())

    def _current(self) -> dict[str, Item]:
        if self.error is None and self._background is not None and self._background.is_aborted:
            self.error = Closed("the cache belongs to an event loop that has ended: call client.cache() again")
        if self.error is not None:
            raise self.error.with_traceback(None)
        if not self.revision:
            raise Closed("the cache is not loaded yet: it has to be awaited or entered first")
        return self._items

    async def _follow(self) -> None:
        assert self._watch is not None
        try:
            async for changes in self._watch.revisions():
                await self._take(changes)
        except EtcdError as error:
            self.error = error
        except Exception as error:  # noqa: BLE001 - from the program's hook
            self.error = EtcdError(f"the cache has stopped: {error!r}")
        self._changed.set()

    async def _take(self, changes: list[Event | Reload]) -> None:
        """Apply the changes of one revision."""
        for change in changes:
            if isinstance(change, Reload):
                self._items = {item.key: item for item in change.items}
                self.revision = change.revision  # the store may have been replaced by an older one
            elif change.revision <= self.revision:
                pass  # _catch_up() has found that later changes undo it
            elif change.is_delete:
                self._items.pop(change.key, None)
            else:
                self._items[change.key] = change.item
        self.revision = max(self.revision, changes[-1].revision)
        self._changed.set()
        for change in changes:
            await notify(self._on_change, change)

    async def _catch_up(self) -> None:
        """Advance the revision if nothing has changed since, though the store's revision is higher."""
        revision, count = self.revision, len(self._items)
        request = rpc.RangeRequest(
            key=self._watched.key, range_end=self._watched.end, keys_only=True, limit=1, min_mod_revision=revision + 1
        )
        answer = await self._connections.read(request)
        if not answer.kvs and answer.count == count and self.revision == revision:
            self.revision = max(self.revision, answer.header.revision)
