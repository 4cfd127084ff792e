"""The timers, workers and scheduler that the JSON gateway gets from its process, which is a member or a proxy."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol, override

from actcd.services.costly import CostlyWork

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.steps import Client, Steps
    from actcd.net.rpc import Context
    from actcd.services.server import EtcdServer, ReadWaiter, ReplyTarget


class GatewayHost(Protocol):
    @property
    def txn_ops_max(self) -> int:
        """Larger transactions are rejected before their conversion."""

    def call_later(self, timeout_s: float, then: Callable[[], None]) -> tuple[float, Callable[[], None]]:
        """Call *then* after *timeout_s*; return that time on the loop's clock, and a function that cancels the call."""

    def parse[T](self, caller: Context, waiter: ReadWaiter, job: Callable[[], T], then: Callable[[T], None]) -> None:
        """Run *job*, which parses a large request, on a worker.  *then* gets its result, or *waiter* a failure."""

    def encode(self, target: ReplyTarget, job: Callable[[], bytes], size_bytes: int) -> None:
        """Run *job*, which encodes a response of *size_bytes*, on a worker."""

    def run_steps(self, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
        """Run *steps* on the scheduler, and call *then*, unless *client* has left.  Short ones end at once."""


class MemberHost(GatewayHost):
    def __init__(self, node: EtcdServer) -> None:
        self._node = node

    @property
    @override
    def txn_ops_max(self) -> int:
        return self._node.limits.txn_ops_max

    @override
    def call_later(self, timeout_s: float, then: Callable[[], None]) -> tuple[float, Callable[[], None]]:
        return self._node.call_later(timeout_s, then)

    @override
    def parse[T](self, caller: Context, waiter: ReadWaiter, job: Callable[[], T], then: Callable[[T], None]) -> None:
        CostlyWork(self._node, waiter, job, then).begin(caller)

    @override
    def encode(self, target: ReplyTarget, job: Callable[[], bytes], size_bytes: int) -> None:
        self._node.reads.run_in_worker(target, job, size_bytes)

    @override
    def run_steps(self, client: Client, steps: Steps[None], then: Callable[[], None]) -> None:
        self._node.reads.run_steps(client, steps, then)
