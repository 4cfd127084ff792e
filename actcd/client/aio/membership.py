"""The endpoints of a client: their random order, their status, and their replacement by the members' addresses."""

from __future__ import annotations

from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING
from weakref import ref

from actcd.client.aio.caller import Caller
from actcd.client.drivers.aio import now
from actcd.client.endpoints import Candidates
from actcd.client.errors import Closed, EtcdError, Unavailable
from actcd.client.forks import note_fork
from actcd.client.log import report
from actcd.client.members import MemberStatus, status_of
from actcd.client.methods import MEMBERS, STATUS
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from actcd.client.aio.workers import Workers
    from actcd.client.drivers.aio import Background, Signal
    from actcd.client.durations import Duration
    from actcd.client.endpoints import Endpoint


class Membership:
    """Keeps the endpoints of one client."""

    def __init__(self, caller: Caller, workers: Workers) -> None:
        self._caller = caller
        self._workers = workers
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Choose a new order, so that the workers of a forking server use different members."""
        self._syncing: Background | None = None
        order = self._caller.candidates.in_order()
        self._shuffle(order)
        self._caller.candidates.all = order

    def start_syncing(self) -> None:
        """Start the periodic sync(), if the client has an interval for it."""
        if self._caller.settings.sync_interval_s and (self._syncing is None or not self._syncing.is_running):
            work = partial(_sync_periodically, ref(self), self._caller.closing, self._caller.settings.sync_interval_s)
            self._syncing = self._workers.start(work, "etcd endpoints")

    async def sync(self, timeout_s: Duration | None) -> None:
        """Replace the endpoints by the addresses that the voting members announce."""
        answer = await self._caller.call(MEMBERS, rpc.MemberListRequest(linearizable=True), timeout_s=timeout_s)
        urls = [url for member in answer.members if not member.isLearner for url in member.clientURLs]
        settings = self._caller.settings
        found = settings.endpoints_of(urls) if urls else []
        found = [each for each in found if not (each.is_plain and settings.uses_tls)]
        if not found:
            raise EtcdError(f"the members announce no addresses for clients{' with TLS' * settings.uses_tls}")
        if set(found) != set(self._caller.candidates.listed):
            report(f"the endpoints are now {', '.join(map(str, found))}", is_failure=False)
        self._caller.candidates.replace(found, self._shuffle)

    def _shuffle(self, endpoints: list[Endpoint]) -> None:
        if len(endpoints) > 1 and not self._caller.settings.is_ordered:
            from random import SystemRandom  # programs may seed the shared generator

            SystemRandom().shuffle(endpoints)


async def _sync_periodically(weak: ref[Membership], closing: Signal, interval_s: float) -> None:
    """Sync until the client is closed or dropped."""
    while not await closing.wait(0, interval_s) and (membership := weak()) is not None:
        try:
            await membership.sync(None)
        except Closed:
            return
        except (EtcdError, ValueError) as error:
            report(f"cannot sync the endpoints: {error}", is_failure=True)
        del membership


async def listed(caller: Caller, timeout_s: Duration | None) -> list[Endpoint]:
    """Return the endpoints in their listed order.  Those from SRV records are known only after a connection."""
    if not caller.candidates.listed:
        await caller.connect(caller.deadline(timeout_s), "find the members")
    return caller.candidates.listed


@asynccontextmanager
async def only_at(caller: Caller, endpoint: Endpoint, *, in_any_cluster: bool = False) -> AsyncIterator[Caller]:
    """Yield a caller with the same settings that uses only *endpoint*."""
    if caller.closing.count:
        raise Closed("the client is closed")
    candidates = Candidates([endpoint], None if in_any_cluster else caller.candidates.cluster)
    candidates.is_part = not in_any_cluster and len(caller.candidates.all) > 1
    if candidates.is_part and candidates.cluster.id:
        with suppress(Unavailable):  # only the client's own connection can follow a restore
            await caller.connect(now() + caller.settings.connect_timeout_s, "find the cluster")
    settings = caller.settings._replace(endpoints=[endpoint], srv_domain="", wants_tls=caller.settings.uses_tls)
    alone = Caller(settings, caller.login, candidates)
    try:
        yield alone
    finally:
        await alone.close()


async def statuses(caller: Caller, timeout_s: Duration | None) -> list[MemberStatus]:
    """Ask the member at each endpoint for its status, also a member of another cluster."""
    found = []
    for endpoint in await listed(caller, timeout_s):
        try:
            async with only_at(caller, endpoint, in_any_cluster=True) as alone:
                answer = await alone.call(STATUS, rpc.StatusRequest(), timeout_s=timeout_s)
            found.append(status_of(str(endpoint), answer))
        except EtcdError as error:
            found.append(MemberStatus(str(endpoint), error=error))
    return found
