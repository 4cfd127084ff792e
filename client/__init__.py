"""A client of any etcd: blocking, and for asyncio (docs/client.md).

``Client`` and ``AsyncClient`` differ only in ``await``.  The names here are stable across versions; the submodules are
internal.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Final

from actcd.client.errors import (
    Closed,
    Compacted,
    Conflict,
    EtcdError,
    FutureRevision,
    HistoryLost,
    InvalidRequest,
    LeaseLost,
    LeaseNotFound,
    NoSpace,
    NotHeld,
    NotSupported,
    OutcomeUnknown,
    PermissionDenied,
    RequestTooLarge,
    TimedOut,
    TooManyRequests,
    Unauthenticated,
    Unavailable,
)
from actcd.client.items import Event, Item, Reload
from actcd.client.members import MemberStatus

if TYPE_CHECKING:
    from actcd.client.aio.barrier import AsyncBarrier, AsyncDoubleBarrier
    from actcd.client.aio.cache import AsyncCache
    from actcd.client.aio.client import AsyncClient
    from actcd.client.aio.election import AsyncElection
    from actcd.client.aio.lease import AsyncLease
    from actcd.client.aio.lock import AsyncLock
    from actcd.client.aio.queue import AsyncPriorityQueue, AsyncQueue
    from actcd.client.aio.transaction import AsyncTransaction
    from actcd.client.aio.watch import AsyncWatch
    from actcd.client.blocking.barrier import Barrier, DoubleBarrier
    from actcd.client.blocking.cache import Cache
    from actcd.client.blocking.client import Client
    from actcd.client.blocking.election import Election
    from actcd.client.blocking.lease import Lease
    from actcd.client.blocking.lock import Lock
    from actcd.client.blocking.queue import PriorityQueue, Queue
    from actcd.client.blocking.transaction import Transaction
    from actcd.client.blocking.watch import Watch
    from actcd.client.operations import Delete, Get, Key, Put, Txn, TxnResult

__all__ = [
    "AsyncBarrier",
    "AsyncCache",
    "AsyncClient",
    "AsyncDoubleBarrier",
    "AsyncElection",
    "AsyncLease",
    "AsyncLock",
    "AsyncPriorityQueue",
    "AsyncQueue",
    "AsyncTransaction",
    "AsyncWatch",
    "Barrier",
    "Cache",
    "Client",
    "Closed",
    "Compacted",
    "Conflict",
    "Delete",
    "DoubleBarrier",
    "Election",
    "EtcdError",
    "Event",
    "FutureRevision",
    "Get",
    "HistoryLost",
    "InvalidRequest",
    "Item",
    "Key",
    "Lease",
    "LeaseLost",
    "LeaseNotFound",
    "Lock",
    "MemberStatus",
    "NoSpace",
    "NotHeld",
    "NotSupported",
    "OutcomeUnknown",
    "PermissionDenied",
    "PriorityQueue",
    "Put",
    "Queue",
    "Reload",
    "RequestTooLarge",
    "TimedOut",
    "TooManyRequests",
    "Transaction",
    "Txn",
    "TxnResult",
    "Unauthenticated",
    "Unavailable",
    "Watch",
]

_LATER: Final = {
    "AsyncBarrier": "aio.barrier",
    "AsyncCache": "aio.cache",
    "AsyncClient": "aio.client",
    "AsyncDoubleBarrier": "aio.barrier",
    "AsyncElection": "aio.election",
    "AsyncLease": "aio.lease",
    "AsyncLock": "aio.lock",
    "AsyncPriorityQueue": "aio.queue",
    "AsyncQueue": "aio.queue",
    "AsyncTransaction": "aio.transaction",
    "AsyncWatch": "aio.watch",
    "Barrier": "blocking.barrier",
    "Cache": "blocking.cache",
    "Client": "blocking.client",
    "Delete": "operations",
    "DoubleBarrier": "blocking.barrier",
    "Election": "blocking.election",
    "Get": "operations",
    "Key": "operations",
    "Lease": "blocking.lease",
    "Lock": "blocking.lock",
    "PriorityQueue": "blocking.queue",
    "Put": "operations",
    "Queue": "blocking.queue",
    "Transaction": "blocking.transaction",
    "Txn": "operations",
    "TxnResult": "operations",
    "Watch": "blocking.watch",
}


def __getattr__(name: str) -> object:
    """Import names on first use, so that neither form of the client loads the other."""
    if name in _LATER:
        return getattr(import_module(f"actcd.client.{_LATER[name]}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
