"""Requests whose parsing or validation may take seconds: large JSON, and large nested transactions.

A worker does that, and only for a known caller.  For all other requests, errors of form come first, as in etcd.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.auth.rules import ANONYMOUS
from actcd.core.errors import UserEmpty
from actcd.services.errors import status_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.auth.rules import AuthInfo
    from actcd.core.errors import EtcdError
    from actcd.net.rpc import Context, Status
    from actcd.services.server import EtcdServer, ReadWaiter


class CostlyWork[T]:
    """Runs *job* on a worker, and passes its result to *then*.  *waiter* gets all errors.  It is a ReplyTarget."""

    def __init__(self, node: EtcdServer, waiter: ReadWaiter, job: Callable[[], T], then: Callable[[T], None]) -> None:
        self._node = node
        self._waiter = waiter
        self._job = job
        self._then = then
        self._result: T

    def begin(self, caller: Context) -> None:
        if self._node.auth.enabled:
            self._node.identify(caller, self._begin_as, self._refuse)
        else:
            self._run()

    def _begin_as(self, identity: AuthInfo) -> None:
        if identity != ANONYMOUS:
            self._run()
        else:  # authentication may just have been turned off through another member
            self._node.reads.read(self, lambda _: self._refuse(UserEmpty()) if self._node.auth.enabled else self._run())

    def _refuse(self, error: EtcdError) -> None:
        self.fail(status_of(error))

    def _run(self) -> None:
        self._node.reads.run_in_worker(self, self._work)

    def _work(self) -> bytes:
        self._result = self._job()
        return b""

    @property
    def peer(self) -> str:
        return self._waiter.peer

    @property
    def done(self) -> bool:
        return self._waiter.done

    def reply(self, _nothing: bytes, /) -> None:
        self._then(self._result)

    def fail(self, status: Status) -> None:
        self._waiter.fail(status)
