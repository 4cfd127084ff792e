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
from actcd.client.items import Child, Event, Item, LeaseInfo, PutResult, Reload
from actcd.client.members import Alarm, Member, MemberStatus, Permission, Snapshot

if TYPE_CHECKING:
    from actcd.client.aio.admin import AsyncAdmin
    from actcd.client.aio.barrier import AsyncBarrier, AsyncDoubleBarrier
    from actcd.client.aio.cache import AsyncCache
    from actcd.client.aio.client import AsyncClient
    from actcd.client.aio.election import AsyncElection
    from actcd.client.aio.lease import AsyncLease
    from actcd.client.aio.lock import AsyncLock
    from actcd.client.aio.queue import AsyncPriorityQueue, AsyncQueue
    from actcd.client.aio.ranges import AsyncRange
    from actcd.client.aio.registration import AsyncRegistration
    from actcd.client.aio.stream import AsyncStream
    from actcd.client.aio.transaction import AsyncTransaction
    from actcd.client.aio.watch import AsyncWatch
    from actcd.client.blocking.admin import Admin
    from actcd.client.blocking.barrier import Barrier, DoubleBarrier
    from actcd.client.blocking.cache import Cache
    from actcd.client.blocking.client import Client
    from actcd.client.blocking.election import Election
    from actcd.client.blocking.lease import Lease
    from actcd.client.blocking.lock import Lock
    from actcd.client.blocking.queue import PriorityQueue, Queue
    from actcd.client.blocking.ranges import Range
    from actcd.client.blocking.registration import Registration
    from actcd.client.blocking.stream import Stream
    from actcd.client.blocking.transaction import Transaction
    from actcd.client.blocking.watch import Watch
    from actcd.client.conditions import Condition, Key
    from actcd.client.operations import Delete, Get, Operation, Put, Txn, TxnResult
    from actcd.client.queues.jobs import Job, JobInfo, QueueStatus
    from actcd.client.recipes import Contenders
    from actcd.client.settings import CallInfo

__all__ = [
    "Admin",
    "Alarm",
    "AsyncAdmin",
    "AsyncBarrier",
    "AsyncCache",
    "AsyncClient",
    "AsyncDoubleBarrier",
    "AsyncElection",
    "AsyncLease",
    "AsyncLock",
    "AsyncPriorityQueue",
    "AsyncQueue",
    "AsyncRange",
    "AsyncRegistration",
    "AsyncStream",
    "AsyncTransaction",
    "AsyncWatch",
    "Barrier",
    "Cache",
    "CallInfo",
    "Child",
    "Client",
    "Closed",
    "Compacted",
    "Condition",
    "Conflict",
    "Contenders",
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
    "Job",
    "JobInfo",
    "Key",
    "Lease",
    "LeaseInfo",
    "LeaseLost",
    "LeaseNotFound",
    "Lock",
    "Member",
    "MemberStatus",
    "NoSpace",
    "NotHeld",
    "NotSupported",
    "Operation",
    "OutcomeUnknown",
    "Permission",
    "PermissionDenied",
    "PriorityQueue",
    "Put",
    "PutResult",
    "Queue",
    "QueueStatus",
    "Range",
    "Registration",
    "Reload",
    "RequestTooLarge",
    "Snapshot",
    "Stream",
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
    "Admin": "blocking.admin",
    "AsyncAdmin": "aio.admin",
    "AsyncBarrier": "aio.barrier",
    "AsyncCache": "aio.cache",
    "AsyncClient": "aio.client",
    "AsyncDoubleBarrier": "aio.barrier",
    "AsyncElection": "aio.election",
    "AsyncLease": "aio.lease",
    "AsyncLock": "aio.lock",
    "AsyncPriorityQueue": "aio.queue",
    "AsyncQueue": "aio.queue",
    "AsyncRange": "aio.ranges",
    "AsyncRegistration": "aio.registration",
    "AsyncStream": "aio.stream",
    "AsyncTransaction": "aio.transaction",
    "AsyncWatch": "aio.watch",
    "Barrier": "blocking.barrier",
    "Cache": "blocking.cache",
    "CallInfo": "settings",
    "Client": "blocking.client",
    "Condition": "conditions",
    "Contenders": "recipes",
    "Delete": "operations",
    "DoubleBarrier": "blocking.barrier",
    "Election": "blocking.election",
    "Get": "operations",
    "Job": "queues.jobs",
    "JobInfo": "queues.jobs",
    "Key": "conditions",
    "Lease": "blocking.lease",
    "Lock": "blocking.lock",
    "Operation": "operations",
    "PriorityQueue": "blocking.queue",
    "Put": "operations",
    "Queue": "blocking.queue",
    "QueueStatus": "queues.jobs",
    "Range": "blocking.ranges",
    "Registration": "blocking.registration",
    "Stream": "blocking.stream",
    "Transaction": "blocking.transaction",
    "Txn": "operations",
    "TxnResult": "operations",
    "Watch": "blocking.watch",
}

if not TYPE_CHECKING:  # type checkers would accept any name

    def __getattr__(name: str) -> object:
        """Import names on first use, so that neither form of the client loads the other."""
        if name in _LATER:
            return getattr(import_module(f"actcd.client.{_LATER[name]}"), name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
