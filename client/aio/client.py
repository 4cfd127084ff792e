"""The client's public methods."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, Self, TypeVar, overload

from actcd.client.aio.barrier import AsyncBarrier, AsyncDoubleBarrier
from actcd.client.aio.cache import AsyncCache
from actcd.client.aio.caller import Caller, Login
from actcd.client.aio.connections import REPEATABLE_TXN, Connections
from actcd.client.aio.election import AsyncElection
from actcd.client.aio.lease import Renewer
from actcd.client.aio.lock import AsyncLock
from actcd.client.aio.queue import AsyncPriorityQueue, AsyncQueue
from actcd.client.aio.ranges import read_pages
from actcd.client.aio.transaction import run
from actcd.client.aio.watch import AsyncWatch
from actcd.client.aio.workers import Workers
from actcd.client.cursor import Watched
from actcd.client.drivers.aio import opened
from actcd.client.errors import Conflict, EtcdError, PermissionDenied
from actcd.client.items import Event, Item, Reload, encode, interval, item_of, name_of
from actcd.client.members import MemberStatus, status_of
from actcd.client.methods import COMPACT, DELETE, LOCAL_RANGE, MEMBERS, PUT, RANGE, STATUS, TXN
from actcd.client.operations import Get, Key, Put, Txn, TxnResult, request_of, result_of
from actcd.client.recipes import lock_queue, read_queue, semaphore_queue, write_queue
from actcd.client.settings import CONNECT_TIMEOUT_S, TIMEOUT_S, read_settings
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
    from os import PathLike
    from types import TracebackType
    from typing import SupportsIndex

    from actcd.client.aio.lease import AsyncLease
    from actcd.client.aio.transaction import AsyncTransaction
    from actcd.client.items import Text, Value
    from actcd.client.operations import Condition, Operation

T = TypeVar("T")
V = TypeVar("V", bound="str | bytes | int")

LOCK_TTL_S = 10.0
STATUS_TIMEOUT_S = 3.0

CONFLICTS_MAX = 1000
"""Attempts at one update before it fails with Conflict."""


class AsyncClient:
    """A client of any etcd, for all tasks of a program.

    *endpoints* are HOST:PORT or URLs, in a list or a text with commas; by default those of ETCD_ENDPOINTS or
    ETCDCTL_ENDPOINTS, else 127.0.0.1:2379.  *ca*, *cert* and *key* are files in PEM form, read again for each
    connection; *server_name* is what certificates must name in place of the host.  Times are in seconds.  Raises
    ValueError.
    """

    def __init__(
        self,
        endpoints: str | Iterable[str] | None = None,
        *,
        user: str | None = None,
        password: str | None = None,
        ca: str | PathLike[str] | None = None,
        cert: str | PathLike[str] | None = None,
        key: str | PathLike[str] | None = None,
        verify: bool = True,
        server_name: str = "",
        timeout: float = TIMEOUT_S,
        connect_timeout: float = CONNECT_TIMEOUT_S,
    ) -> None:
        settings = read_settings(
            endpoints, user, password, timeout, connect_timeout, ca, cert, key, server_name, verify=verify
        )
        self._login = Login()
        self._caller, beside = Caller(settings, self._login), Caller(settings, self._login)
        workers = Workers()
        self._connections = Connections(self._caller, beside, Renewer(beside, workers), workers)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    @property
    def is_closed(self) -> bool:
        """Whether close() was called."""
        return self._caller.closing.count > 0

    async def close(self) -> None:
        """End leases, watches and connections.  Calls that are under way fail."""
        try:
            await self._connections.renewer.close()
        finally:
            await self._connections.beside.close()
            await self._caller.close()
        await self._connections.workers.join()

    async def put(
        self,
        key: Text,
        value: Value,
        *,
        lease: SupportsIndex = 0,
        timeout: float | None = None,
    ) -> int:
        """Put *value*, attached to *lease* if given; return the store's new revision."""
        name = encode(key)
        request = rpc.PutRequest(key=name, value=encode(value), lease=lease.__index__())
        answer = await self._caller.call(PUT, request, name, b"", timeout)
        return int(answer.header.revision)

    async def create(
        self,
        key: Text,
        value: Value,
        *,
        lease: SupportsIndex = 0,
        timeout: float | None = None,
    ) -> int | None:
        """Put *value* if there is no such key; return the store's new revision, or None if there is one."""
        done = await self.txn(when=[Key(key).is_missing], then=[Put(key, value, lease)], timeout=timeout)
        return done.revision if done else None

    async def get(
        self,
        key: Text,
        *,
        revision: int = 0,
        local: bool = False,
        timeout: float | None = None,
    ) -> Item | None:
        """Return the item of *key*, now or at *revision*; None if the key does not exist.

        A *local* read is answered by one member alone, which may be behind the others.
        """
        name = encode(key)
        request = rpc.RangeRequest(key=name, revision=revision, serializable=local)
        answer = await self._caller.call(LOCAL_RANGE if local else RANGE, request, name, b"", timeout)
        return item_of(answer.kvs[0]) if answer.kvs else None

    async def range(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        revision: int = 0,
        keys_only: bool = False,
        local: bool = False,
        timeout: float | None = None,
    ) -> AsyncIterator[Item]:
        """Yield the keys of *prefix*, or those from *key* to before *end*, in their order.

        They are read page by page, all as of one revision.  *timeout* is for each page.
        """
        start, stop = interval(key, prefix, end)
        pages = read_pages(self._caller, start, stop, revision, keys_only=keys_only, local=local, timeout_s=timeout)
        async for page in pages:
            for item in page.items:
                yield item

    async def count(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        timeout: float | None = None,
    ) -> int:
        """Return the number of keys."""
        start, stop = interval(key, prefix, end)
        request = rpc.RangeRequest(key=start, range_end=stop, count_only=True)
        return int((await self._caller.call(RANGE, request, start, stop, timeout)).count)

    async def delete(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        timeout: float | None = None,
    ) -> int:
        """Delete a key, a prefix or a range; return the number of deleted keys."""
        start, stop = interval(key, prefix, end)
        request = rpc.DeleteRangeRequest(key=start, range_end=stop)
        return int((await self._caller.call(DELETE, request, start, stop, timeout)).deleted)

    async def txn(
        self,
        *,
        when: Iterable[Condition] = (),
        then: Iterable[Operation] = (),
        otherwise: Iterable[Operation] = (),
        timeout: float | None = None,
    ) -> TxnResult:
        """Do *then* if all conditions hold, else *otherwise*, at one revision."""
        txn = Txn(tuple(when), tuple(then), tuple(otherwise))
        request = request_of(txn)
        named = next((compare.key for compare in request.compare), b"")
        only_reads = all(isinstance(operation, Get) for operation in (*txn.then, *txn.otherwise))
        method = REPEATABLE_TXN if only_reads else TXN
        return result_of(txn, await self._caller.call(method, request, named, b"", timeout))

    async def update(
        self,
        key: Text,
        change: Callable[[bytes | None], V],
        *,
        timeout: float | None = None,
    ) -> V:
        """Replace the value by the result of *change*, and return the new value.

        *change* gets None if the key does not exist.  After a conflict with another client it is called again.  The key
        keeps its lease.
        """
        item = await self.get(key, timeout=timeout)
        for _ in range(CONFLICTS_MAX):
            value = change(None if item is None else item.value)
            done = await self.txn(
                when=[Key(key).mod_revision == (0 if item is None else item.mod_revision)],
                then=[Put(key, value, 0 if item is None else item.lease)],
                otherwise=[Get(key)],
                timeout=timeout,
            )
            if done:
                return value
            item = done.results[0]  # type: ignore[assignment]  # of a Get
        raise Conflict(f"update {name_of(encode(key))}: others have changed it {CONFLICTS_MAX} times meanwhile")

    async def transaction(self, function: Callable[[AsyncTransaction], Awaitable[T]]) -> T:
        """Run *function*, commit its writes at one revision, and return its result.

        It reads and writes keys through its argument.  After a conflict with another client it is run again.
        """
        return await run(self._connections, function)

    @overload
    def watch(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        start_revision: int = 0,
        previous: bool = False,
        only: Literal["put", "delete"] | None = None,
        on_compaction: Literal["raise"] = "raise",
    ) -> AsyncWatch[Event]: ...

    @overload
    def watch(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        start_revision: int = 0,
        previous: bool = False,
        only: Literal["put", "delete"] | None = None,
        on_compaction: Literal["reload"],
    ) -> AsyncWatch[Event | Reload]: ...

    def watch(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        start_revision: int = 0,
        previous: bool = False,
        only: Literal["put", "delete"] | None = None,
        on_compaction: Literal["raise", "reload"] = "raise",
    ) -> AsyncWatch[Event] | AsyncWatch[Event | Reload]:
        """Return the changes of a key, a prefix or a range from now on, or from *start_revision* on.

        *previous* adds the previous values.  If changes are compacted before they could be read, the watch raises
        Compacted, or gives a Reload with the current keys.
        """
        start, stop = interval(key, prefix, end)
        if only not in {None, "put", "delete"}:
            raise ValueError(f"only must be 'put' or 'delete', not {only!r}")
        if on_compaction not in {"raise", "reload"}:
            raise ValueError(f"on_compaction must be 'raise' or 'reload', not {on_compaction!r}")
        watched = Watched(start, stop, previous, only == "delete", only == "put")
        watch: AsyncWatch[Event] = AsyncWatch(
            self._connections.beside, watched, start_revision, reloads=on_compaction == "reload"
        )
        return opened(watch)  # type: ignore[no-any-return]

    def lease(self, ttl: float, *, on_lost: Callable[[], object] | None = None) -> AsyncLease:
        """Return a lease of at least *ttl* seconds that is renewed until it is closed.

        *on_lost* is called as soon as the lease may have expired, or is found to be revoked.
        """
        return opened(self._connections.lease(ttl, on_lost))  # type: ignore[no-any-return]

    def cache(
        self,
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
        on_change: Callable[[Event | Reload], object] | None = None,
    ) -> AsyncCache:
        """Return a mapping in memory of a prefix or a range, kept current until it is closed.

        *on_change* is called after each change.
        """
        start, stop = interval(key, prefix, end)
        return opened(AsyncCache(self._connections, Watched(start, stop), on_change))  # type: ignore[no-any-return]

    def lock(self, name: Text, *, ttl: float = LOCK_TTL_S, on_lost: Callable[[], object] | None = None) -> AsyncLock:
        """Return a lock that one client holds at a time.

        If its holder dies, the next one has it after *ttl* seconds.  *on_lost* is called as soon as another client may
        hold it although this one has not released it.
        """
        return AsyncLock(self._connections, lock_queue(name), ttl, on_lost)

    def read_lock(
        self, name: Text, *, ttl: float = LOCK_TTL_S, on_lost: Callable[[], object] | None = None
    ) -> AsyncLock:
        """Return a lock that many clients may hold while none has the write_lock() of this name."""
        return AsyncLock(self._connections, read_queue(name), ttl, on_lost)

    def write_lock(
        self, name: Text, *, ttl: float = LOCK_TTL_S, on_lost: Callable[[], object] | None = None
    ) -> AsyncLock:
        """Return a lock that one client holds while none has the read_lock() of this name."""
        return AsyncLock(self._connections, write_queue(name), ttl, on_lost)

    def semaphore(
        self, name: Text, count: int, *, ttl: float = LOCK_TTL_S, on_lost: Callable[[], object] | None = None
    ) -> AsyncLock:
        """Return a lock that at most *count* clients hold at a time; all give the same *count*."""
        return AsyncLock(self._connections, semaphore_queue(name, count), ttl, on_lost)

    def election(
        self, name: Text, *, ttl: float = LOCK_TTL_S, on_lost: Callable[[], object] | None = None
    ) -> AsyncElection:
        """Return an election, to take part in or to observe."""
        return AsyncElection(self._connections, lock_queue(name), ttl, on_lost)

    def barrier(self, name: Text) -> AsyncBarrier:
        """Return a barrier that holds up all clients that wait at it."""
        return AsyncBarrier(self._connections, name)

    def double_barrier(self, name: Text, count: int, *, ttl: float = LOCK_TTL_S) -> AsyncDoubleBarrier:
        """Return a barrier that *count* clients enter together, and leave together."""
        return AsyncDoubleBarrier(self._connections, name, count, ttl)

    def queue(self, name: Text) -> AsyncQueue:
        """Return a queue.  Each value is taken by one client."""
        return AsyncQueue(self._connections, name)

    def priority_queue(self, name: Text) -> AsyncPriorityQueue:
        """Return a queue whose values have priorities."""
        return AsyncPriorityQueue(self._connections, name)

    async def compact(self, revision: int, *, timeout: float | None = None) -> None:
        """Remove the history before *revision*."""
        await self._caller.call(COMPACT, rpc.CompactionRequest(revision=revision), timeout_s=timeout)

    async def revision(self, *, timeout: float | None = None) -> int:
        """Return the store's newest revision."""
        request = rpc.RangeRequest(key=b"\0", limit=1, keys_only=True)
        try:
            answer = await self._caller.call(RANGE, request, timeout_s=timeout)
        except PermissionDenied:
            # An empty transaction needs no permission.  Nested, it passes through raft, so its revision is current.
            answer = await self._caller.call(REPEATABLE_TXN, request_of(Txn(then=[Txn()])), timeout_s=timeout)
        return int(answer.header.revision)

    async def status(self, *, timeout: float = STATUS_TIMEOUT_S) -> list[MemberStatus]:
        """Ask the member at each endpoint for its status; one that does not answer has an `error`."""
        settings = self._caller.settings
        found = []
        for endpoint in self._caller.candidates.in_order():
            alone = Caller(settings._replace(endpoints=[endpoint]), self._login)
            try:
                answer = await alone.call(STATUS, rpc.StatusRequest(), timeout_s=timeout)
                found.append(status_of(str(endpoint), answer))
            except EtcdError as error:
                found.append(MemberStatus(str(endpoint), error=error))
            finally:
                await alone.close()
        return found

    @property
    def endpoints(self) -> list[str]:
        """The endpoints in the order in which they are tried."""
        return [str(endpoint) for endpoint in self._caller.candidates.in_order()]

    async def sync_endpoints(self, *, timeout: float | None = None) -> list[str]:
        """Use the addresses that the members themselves announce from now on, and return them."""
        answer = await self._caller.call(MEMBERS, rpc.MemberListRequest(linearizable=True), timeout_s=timeout)
        urls = [url for member in answer.members if not member.isLearner for url in member.clientURLs]
        if not urls:
            raise EtcdError("the members announce no addresses for clients")
        found = self._caller.settings.endpoints_of(urls)
        for caller in (self._caller, self._connections.beside):
            caller.candidates.replace(found)
        return self.endpoints
