# Generated from actcd/client/aio/watch_streams.py by `make generate`; do not edit.
"""The Watch call that all watches of a client share.

Proxies and servers limit the calls of a connection, often to 100.  A background thread requests the call's progress,
which advances quiet watches past compactions, and keeps proxies from ending it.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.drivers.blocking import Lock, Signal, now
from actcd.client.errors import TimedOut, is_interrupted
from actcd.client.forks import note_fork
from actcd.client.methods import STATUS, WATCH
from actcd.client.watch_router import Watcher, WatchRouter, orders_progress
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.blocking.caller import Caller
    from actcd.client.blocking.line import Line
    from actcd.client.blocking.workers import Workers

PROGRESS_S: Final = 5.0
"""Seconds between progress requests."""
CHECK_S: Final = 5.0
"""Minimum seconds that a member has to confirm a watch, and that a call without watchers stays open."""


class Subscription(NamedTuple):
    """One watcher on the shared call."""

    line: Line
    router: WatchRouter
    watcher: Watcher

    def cancel(self) -> None:
        """Cancel the watcher, and wake the thread that waits for it."""
        self.line.channel.apply(lambda: self.router.remove(self.watcher))


class WatchStreams:
    """Opens the shared call, and replaces it when its connection or its token is replaced."""

    def __init__(self, caller: Caller, workers: Workers) -> None:
        self._caller = caller
        self._workers = workers
        self.after_fork()
        note_fork(self)

    def after_fork(self) -> None:
        """Start without a call: it belongs to the parent process."""
        self._present: tuple[Line, WatchRouter, Signal] | None = None
        """The call's connection, its watchers, and the signal that ends its background thread."""
        self._opening = Lock()

    def subscribe(
        self, request: rpc.WatchRequest, deadline_s: float, about: str, *, gets_progress_answers: bool = False
    ) -> Subscription:
        """Request a watcher, without waiting for the confirmation; raises Unavailable, Unauthenticated and Closed."""
        line = self._caller.line or self._caller.connect(deadline_s, about)
        try:  # includes acquire(), because a KeyboardInterrupt can be raised as soon as it returns
            if not self._opening.acquire(timeout=min(max(deadline_s - now(), 0.1), 1e6)):
                raise TimedOut(f"{about}: no connection to {line.channel.endpoint} within the time for the call")
            present = self._present
            if present is None or present[0] is not self._caller.line or not present[1].is_open:
                present = self._open(deadline_s, about)
            line, router, _ = present
            watcher = Watcher(router, request, gets_progress_answers=gets_progress_answers)
            line.channel.apply(lambda: router.add(watcher))
            return Subscription(line, router, watcher)
        finally:
            try:  # noqa: SIM105 - suppress() could be interrupted before the release
                self._opening.release()
            except RuntimeError:  # not acquired
                pass

    def close(self) -> None:
        """End the call.  Its watches resume on the next one."""
        present, self._present = self._present, None
        if present is not None:
            line, router, ended = present
            line.channel.apply(router.close)
            ended.set()

    def request_progress(self, line: Line, router: WatchRouter) -> None:
        """Ask the member how far the watchers have got.  The first time, ask whether its answers can be trusted."""
        if router.trusts_progress is None and line.channel.is_usable:
            answer = line.ask(STATUS, b"", now() + CHECK_S)
            if isinstance(answer, bytes):
                router.trusts_progress = orders_progress(rpc.StatusResponse.FromString(answer).version)
            elif not is_interrupted(answer):  # only newer releases restrict the status
                router.trusts_progress = answer.message == "etcdserver: permission denied"
        line.channel.apply(router.request_progress)

    def _open(self, deadline_s: float, about: str) -> tuple[Line, WatchRouter, Signal]:
        self.close()
        line, exchange = self._caller.open(WATCH, None, deadline_s, about)
        router, ended = WatchRouter(line.channel.http2, exchange.call), Signal()
        present = self._present = (line, router, ended)
        self._workers.start(lambda: self._maintain(line, router, ended), "etcd watches")
        return present

    def _maintain(self, line: Line, router: WatchRouter, ended: Signal) -> None:
        checked_s = now()
        while not self._caller.closing.count and not ended.wait(0, PROGRESS_S) and router.call.outcome is None:
            # Processes the input of a connection that no watch is reading, and sends its PINGs.
            with suppress(TimeoutError):
                line.channel.receive(router.call, now())
            if now() >= checked_s + CHECK_S:
                checked_s = now()
                line.channel.apply(router.check)
            if not router.is_empty and not router.ignores_progress:
                self.request_progress(line, router)
