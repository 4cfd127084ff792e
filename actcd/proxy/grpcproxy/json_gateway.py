"""The JSON gateway of ``proxy: on``.

It is that of a member, and calls the proxy's gRPC methods, so JSON clients get the same failover and the same rules.
"""

from __future__ import annotations

import asyncio
import sys
from typing import TYPE_CHECKING, Any, Final, override

from actcd.actors.runtime.call_jobs import run_for_call
from actcd.core.errors import TooManyRequests
from actcd.net import supervision
from actcd.services.errors import status_of
from actcd.services.gateway.host import GatewayHost

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.scheduler import Scheduler
    from actcd.core.steps import Client, Steps
    from actcd.net.rpc import Context
    from actcd.proxy.grpcproxy.http_handlers import Probes
    from actcd.services.server import ReadWaiter, ReplyTarget


JOBS_MAX: Final = 1000
"""Jobs that may wait for the worker, as in a member."""


class ProxyHost(GatewayHost):
    """Belongs to ProxyServerActor."""

    def __init__(self, actor: Probes, scheduler: Scheduler) -> None:
        self._scheduler = scheduler
        self._actor = actor

    @property
    @override
    def txn_ops_max(self) -> int:
        return sys.maxsize  # only the members know their limit

    @override
    def call_later(self, timeout_s: float, then: Callable[[], None]) -> tuple[float, Callable[[], None]]:
        timer = asyncio.get_running_loop().call_later(timeout_s, supervision.bound(then))
        return timer.when(), timer.cancel

    @override
    def parse[T](self, caller: Context, waiter: ReadWaiter, job: Callable[[], T], then: Callable[[T], None]) -> None:
        self._run(waiter, job, then)

    @override
    def encode(self, target: ReplyTarget, job: Callable[[], bytes], size_bytes: int) -> None:
        self._run(target, job, target.reply)

    @override
    def run_steps(self, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
        run_for_call(self._scheduler, client, steps, then)

    def _run(self, waiter: ReadWaiter | ReplyTarget, job: Callable[[], object], then: Callable[[Any], None]) -> None:
        """Run *job* and then *then*, unless the client has left."""
        if self._actor.jobs_count >= JOBS_MAX:
            waiter.fail(status_of(TooManyRequests()))
        else:
            self._actor.run_in_worker(
                lambda: waiter.done or job(), lambda result: None if waiter.done else then(result)
            )
