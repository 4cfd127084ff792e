# Made by tools/genclient.py of client/aio/connections.py: change that one.
"""The connections that all features of a client share."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.client.blocking.lease import Lease
from actcd.client.blocking.watch import Watch
from actcd.client.methods import RANGE, TXN

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.blocking.caller import Caller
    from actcd.client.blocking.lease import Renewer
    from actcd.client.blocking.workers import Workers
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

    def read(self, request: rpc.RangeRequest) -> rpc.RangeResponse:
        """Return the response to a linearizable read."""
        response: rpc.RangeResponse = self.calls.call(RANGE, request, request.key, request.range_end)
        return response

    def txn(self, request: rpc.TxnRequest, *, repeatable: bool) -> rpc.TxnResponse:
        """Return the response to a transaction.  One that has the same result a second time is *repeatable*."""
        method = REPEATABLE_TXN if repeatable else TXN
        key = request.compare[0].key if request.compare else b""
        response: rpc.TxnResponse = self.calls.call(method, request, key)
        return response

    def watch(self, watched: Watched, start_revision: int) -> Watch[Event]:
        """Return a watch that has not started yet."""
        return Watch(self.beside, watched, start_revision, reloads=False)

    def lease(self, ttl: float, on_lost: Callable[[], object] | None = None) -> Lease:
        """Return a lease that is not granted yet."""
        return Lease(self.beside, self.renewer, ttl, on_lost)
