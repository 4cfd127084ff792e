"""Progress behind a proxy: while a majority is healthy, a renewed lease survives, and a watch goes on.

Behind the gRPC proxy, these clients wait without limit, so the proxy has to leave an unhealthy member.  The TCP gateway
cannot do that, so its clients reconnect after some silence.
"""

from __future__ import annotations

import asyncio
import os
import signal
import time
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import grpc.aio

from actcd.proto.rpc_pb2 import LeaseGrantRequest, LeaseKeepAliveRequest
from actcd.testing.history.revisions import Failure
from tests.e2e.client import CALL_TIMEOUT_S, aio_channel, connect, stubs
from tests.e2e.harness import wait_for
from tests.nemesis.faults import Nemesis
from tests.nemesis.watchers import EVERYTHING, RETRY_S, Watcher

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from tests.e2e.cluster import Cluster
    from tests.nemesis.clients import Workload
    from tests.nemesis.disks import SmallDisk

TTL_S: Final = 10
RENEW_S: Final = 1.0
GATEWAY_PATIENCE_S: Final = 1.0
IN_FLIGHT_S: Final = 1.5
"""Responses within this time after the start of a fault prove nothing."""
PROGRESS_S_MAX: Final = 20.0


async def reconnecting(workload: Workload, use: Callable[[grpc.aio.Channel], Awaitable[None]]) -> None:
    """Call *use* with a new connection to the proxy whenever it ends or fails."""
    while True:
        async with aio_channel(workload.proxy.endpoint) as channel:
            with suppress(grpc.aio.AioRpcError, asyncio.InvalidStateError, TimeoutError):
                await use(channel)
        await asyncio.sleep(RETRY_S)


def patience_s(workload: Workload) -> float | None:
    return GATEWAY_PATIENCE_S if workload.is_behind_gateway else None


class LeaseHolder:
    def __init__(self, workload: Workload) -> None:
        self._workload = workload
        self.member_id = 0
        self.renewed_s = 0.0
        """When the last answered renewal was sent."""
        with connect(workload.proxy.endpoint) as client:
            grant = LeaseGrantRequest(TTL=TTL_S)
            self._id = client.lease.LeaseGrant(grant, timeout=CALL_TIMEOUT_S, metadata=workload.metadata()).ID

    async def run(self) -> None:
        """Renew until cancelled; raises Failure."""
        await reconnecting(self._workload, self._renew)

    async def _renew(self, channel: grpc.aio.Channel) -> None:
        call = stubs(channel).lease.LeaseKeepAlive(metadata=self._workload.metadata())
        while True:
            sent_s = time.monotonic()
            async with asyncio.timeout(patience_s(self._workload)):
                await call.write(LeaseKeepAliveRequest(ID=self._id))
                response = await call.read()
            if response is grpc.aio.EOF:
                return
            if response.TTL <= 0:
                raise Failure(
                    f"a renewed lease is lost, {time.monotonic() - self.renewed_s:.1f} s after its last renewal"
                )
            self.member_id, self.renewed_s = response.header.member_id, sent_s
            await asyncio.sleep(RENEW_S)


class StayingWatcher(Watcher):
    """Follows all keys, and keeps its stream."""

    def __init__(self, number: int, workload: Workload) -> None:
        super().__init__(number, workload)
        self._key, self._range_end = EVERYTHING

    @property
    def member_id(self) -> int:
        return self._responses[-1].header.member_id if self._responses else 0

    async def run(self) -> None:
        await reconnecting(self._workload, self._stay)

    async def _stay(self, channel: grpc.aio.Channel) -> None:
        async with asyncio.timeout(patience_s(self._workload)):
            await self._follow(channel, asks_progress=False)


class ProxyNemesis(Nemesis):
    """Adds faults of the members that serve the lease and the watch.  They last until both have made progress."""

    def __init__(
        self, cluster: Cluster, disk: SmallDisk | None, workload: Workload, say: Callable[[str], None]
    ) -> None:
        super().__init__(cluster, disk, workload, say)
        self.holder, self.watcher = LeaseHolder(workload), StayingWatcher(99, workload)
        self._kinds += (self._any_lasting,) * 3

    def run(self, seconds: float) -> None:
        self._lasting("stop", self.holder, 0.0)
        self._lasting("partition", self.watcher, 0.0)
        super().run(seconds)

    def _any_lasting(self) -> None:
        choice = self._random.choice
        self._lasting(choice(("stop", "partition", "silence")), choice((self.holder, self.watcher)), choice((0, TTL_S)))

    def _lasting(self, kind: str, client: LeaseHolder | StayingWatcher, further_s: float) -> None:
        self._expect_progress("without a fault")
        victim = next((each for each in self._cluster.members if each.id == client.member_id), self._any())
        if kind == "stop" and victim.program.name != "actcd" and victim in self._cluster.leaders():
            further_s = 0.0  # after a longer pause, etcd's former leader may revoke renewed leases
        self._say(f"{kind} {victim.name}, which serves the {type(client).__name__}")
        try:
            if kind == "stop":
                os.kill(victim.pid, signal.SIGSTOP)
            elif kind == "partition":
                self._cluster.isolate(victim)
            else:
                self._cluster.silence(victim, self._others(victim))
            self._stop.wait(IN_FLIGHT_S + further_s)
            self._expect_progress(f"without {victim.name}")
        finally:
            os.kill(victim.pid, signal.SIGCONT)
            self._cluster.heal()

    def _expect_progress(self, when: str) -> None:
        now_s, revision, has_ended = time.monotonic(), self._workload.truth.revision, self._stop.is_set
        wait_for(lambda: has_ended() or self.holder.renewed_s > now_s, PROGRESS_S_MAX, f"a lease is renewed {when}")
        wait_for(lambda: has_ended() or self.watcher.last > revision, PROGRESS_S_MAX, f"a watch goes on {when}")
