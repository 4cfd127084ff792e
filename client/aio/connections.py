"""The connections that all features of a client share."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.client.aio.lease import AsyncLease
from actcd.client.aio.watch import AsyncWatch
from actcd.client.methods import RANGE, TXN

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.aio.caller import Caller
    from actcd.client.aio.lease import Renewer
    from actcd.client.aio.workers import Workers
    from actcd.client.cursor import Watched
    from actcd.client.items import Event
    from actcd.proto import rpc_pb2 as rpc

REPEATABLE_TXN = TXN._replace(repeatable=True)


class Connections(NamedTuple):
    """The connections of one client, and the renewal of its leases."""

    calls: Caller
    beside: Caller
    """For watches and leases: their reading threads would delay the answers to calls."""
    renewer: Renewer
    workers: Workers

    async def read(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        """Return the response to a linearizable read."""
        response: rpc.RangeResponse = await self.calls.call(RANGE, request, request.key, request.range_end)
        return response

    async def txn(self, request: rpc.TxnRequest, *, repeatable: bool) -> rpc.TxnResponse:
        """Return the response to a transaction.  One that has the same result a second time is *repeatable*."""
        method = REPEATABLE_TXN if repeatable else TXN
        key = request.compare[0].key if request.compare else b""
        response: rpc.TxnResponse = await self.calls.call(method, request, key)
        return response

    def watch(self, watched: Watched, start_revision: int) -> AsyncWatch[Event]:
        """Return a watch that has not started yet."""
        return AsyncWatch(self.beside, watched, start_revision, reloads=False)

    def lease(self, ttl: float, on_lost: Callable[[], object] | None = None) -> AsyncLease:
        """Return a lease that is not granted yet."""
        return AsyncLease(self.beside, self.renewer, ttl, on_lost)
