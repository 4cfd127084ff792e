# Made by tools/genclient.py of client/aio/membership.py: change that one.
"""The endpoints of a client: their random order, their status, and their replacement by the members' addresses."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from actcd.client.blocking.caller import Caller
from actcd.client.errors import Closed, EtcdError
from actcd.client.forks import note_fork
from actcd.client.log import report
from actcd.client.members import MemberStatus, status_of
from actcd.client.methods import MEMBERS, STATUS
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.client.blocking.workers import Workers
    from actcd.client.drivers.blocking import Background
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
            self._syncing = self._workers.start(self._sync_periodically, "etcd endpoints")

    def sync(self, timeout_s: Duration | None) -> None:
        """Replace the endpoints by the addresses that the voting members announce."""
        answer = self._caller.call(MEMBERS, rpc.MemberListRequest(linearizable=True), timeout_s=timeout_s)
        urls = [url for member in answer.members if not member.isLearner for url in member.clientURLs]
        if not urls:
            raise EtcdError("the members announce no addresses for clients")
        found = self._caller.settings.endpoints_of(urls)
        if set(found) != set(self._caller.candidates.listed):
            report(f"the endpoints are now {', '.join(map(str, found))}", is_failure=False)
        self._caller.candidates.replace(found, self._shuffle)

    def _sync_periodically(self) -> None:
        while not self._caller.closing.wait(0, self._caller.settings.sync_interval_s):
            try:
                self.sync(None)
            except Closed:
                return
            except (EtcdError, ValueError) as error:
                report(f"cannot sync the endpoints: {error}", is_failure=True)

    def _shuffle(self, endpoints: list[Endpoint]) -> None:
        if len(endpoints) > 1 and not self._caller.settings.is_ordered:
            from random import SystemRandom  # programs may seed the shared generator

            SystemRandom().shuffle(endpoints)


def listed(caller: Caller, timeout_s: Duration | None) -> list[Endpoint]:
    """Return the endpoints in their listed order.  Those from SRV records are known only after a connection."""
    if not caller.candidates.listed:
        caller.connect(caller.deadline(timeout_s), "find the members")
    return caller.candidates.listed


@contextmanager
def only_at(caller: Caller, endpoint: Endpoint) -> Iterator[Caller]:
    """Yield a caller with the same settings that uses only *endpoint*."""
    if caller.closing.count:
        raise Closed("the client is closed")
    alone = Caller(caller.settings._replace(endpoints=[endpoint], srv_domain=""), caller.login)
    try:
        yield alone
    finally:
        alone.close()


def statuses(caller: Caller, timeout_s: Duration | None) -> list[MemberStatus]:
    """Ask the member at each endpoint for its status."""
    found = []
    for endpoint in listed(caller, timeout_s):
        try:
            with only_at(caller, endpoint) as alone:
                answer = alone.call(STATUS, rpc.StatusRequest(), timeout_s=timeout_s)
            found.append(status_of(str(endpoint), answer))
        except EtcdError as error:
            found.append(MemberStatus(str(endpoint), error=error))
    return found
