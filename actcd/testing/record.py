"""Records the calls of clients, and checks them."""

from __future__ import annotations

from contextlib import suppress
from itertools import takewhile
from operator import eq
from typing import TYPE_CHECKING, Literal, Self

from actcd.cli.client.errors import CallError
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.core.mvcc.watch.event import EventType
from actcd.core.prefixes import prefix_end
from actcd.testing.client_address import ClientAddresses, RecordedClient
from actcd.testing.history.account import Account
from actcd.testing.history.calls import THE_TEST
from actcd.testing.history.locks import check_locks
from actcd.testing.history.lost_updates import check_lost_updates
from actcd.testing.history.outdated import check_linearizable
from actcd.testing.history.revisions import Failure, Revisions
from actcd.testing.history.story import shown
from actcd.testing.recorder import NodeRecorder, Recorder
from actcd.testing.store import raw

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import TracebackType

    from actcd.testing.history.calls import RecordedCall
    from actcd.testing.node import Node


class UndecidedError(AssertionError):
    """The recording is insufficient for the check.  The text says why."""


class History:
    """The calls of clients, recorded until end() or until the end of a ``with`` block.

    Each check returns True.  It raises AssertionError with an account of the failure, and UndecidedError if the
    recording is insufficient.
    """

    def __init__(self, nodes: Sequence[Node]) -> None:
        self._nodes = nodes
        self._recorder = Recorder(nodes[0].clock)
        self._began_s = self._recorder.clock.monotonic_s()
        self._clients: list[RecordedClient] = []
        self._is_over = False
        for node in nodes:
            node.observe(NodeRecorder(self._recorder, node.name))
        # The recording contains everything that this node applies from now on, so the node may be behind the others.
        answering = next(node for node in nodes if node.is_running and not node.is_paused)
        self._first, self._kvs = answering.contents()
        self._addresses = ClientAddresses(self._recorder.names)

    def end(self) -> None:
        """Stop recording, and close the clients and addresses of client().  Repeated calls have no effect."""
        if not self._is_over:
            self._settle()
            self._is_over = True
            for node in self._nodes:
                node.observe(None)
            for client in self._clients:
                client.close()
            self._addresses.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.end()

    def client(self, name: str) -> RecordedClient:
        """Return a Client whose calls are recorded as those of *name*, as are all calls to its `endpoint` or `urls`.

        At the nodes' own addresses, each connection counts as a client.
        """
        assert not self._is_over, "the recording is over"
        client = RecordedClient(self._addresses.open(name, self._nodes), self._nodes[0])
        self._clients.append(client)
        return client

    @property
    def calls(self) -> list[RecordedCall]:
        """All recorded calls that concern keys, in the order in which they began."""
        return sorted((note.read(self._began_s) for note in [*self._recorder.notes]), key=lambda call: call.began_s)

    def linearizable(self) -> Literal[True]:
        """Check that every response matches the state of the keys at some moment between request and response."""
        __tracebackhide__ = True
        return self._judge(check_linearizable)

    def no_lost_updates(self, prefix: str = "") -> Literal[True]:
        """Check that no client has overwritten a change of a key below *prefix* that it had not seen."""
        __tracebackhide__ = True
        return self._judge(lambda account: check_lost_updates(account, raw(prefix)), prefix, tells_apart=True)

    def locks_exclusive(self, prefix: str, *, guards: str = "") -> Literal[True]:
        """Check that no client has written as the holder of a lock below *prefix* that it did not have.

        A client that has lost a lock must not write anything until it has one again.  With *guards*, the prefix of the
        keys that the lock protects, only these keys count, and no client may write them while another one has the lock.
        """
        __tracebackhide__ = True
        return self._judge(
            lambda account: check_locks(account, raw(prefix), raw(guards)), prefix, guards, tells_apart=True
        )

    def _judge(self, check: Callable[[Account], None], *prefixes: str, tells_apart: bool = False) -> Literal[True]:
        """Run *check* on keys below *prefixes*.  With *tells_apart*, it needs to know the client of each call."""
        __tracebackhide__ = True
        if not self._is_over:
            self._settle()
        account = self._account()
        _check_substance(account, [raw(prefix) for prefix in prefixes if prefix])
        if tells_apart and not self._clients and len({call.client for call in account.calls}) == 1:
            raise UndecidedError("all calls came by one connection: give each client an address by client(NAME)")
        try:
            check(account)
        except Failure as failure:
            raise AssertionError(str(failure)) from None
        return True

    def _account(self) -> Account:
        truth = Revisions(self._first, self._kvs)
        applied = sorted(each for each in self._recorder.applied.items() if each[0] > self._first)
        for revision, (_, changes) in applied:
            if revision != truth.revision + 1:
                raise UndecidedError(
                    f"no node has reported the changes of revisions {truth.revision + 1} to {revision - 1}"
                )
            for sub, event in enumerate(changes.events):
                truth.learn("the store", revision, sub, event.kv, tombstone=event.type == EventType.DELETE)
        moments = {revision: moment_s - self._began_s for revision, (moment_s, _) in applied}
        return Account(truth, self.calls, moments)

    def _settle(self) -> None:
        """Wait for the notifications of all nodes: they send them before they handle another call."""
        for node in self._nodes:
            if node.is_running and not node.is_paused:
                with suppress(CallError):  # it has crashed; the others have applied the same
                    assert node.revision


def _check_substance(account: Account, prefixes: Sequence[bytes]) -> None:
    """Check that there is anything to examine: otherwise a test with a wrong address or prefix would always pass."""
    __tracebackhide__ = True
    asked = [call for call in account.calls if call.client != THE_TEST and call.request is not None]
    if all(call.answer is None for call in asked):
        raise UndecidedError("no client read or wrote keys while this was recorded")
    for prefix in prefixes:
        if not account.truth.keys(prefix, prefix_end(prefix)):
            others = account.truth.keys(b"", FROM_KEY)
            nearest = max(others, key=lambda key: sum(takewhile(bool, map(eq, key, prefix, strict=False))), default=b"")
            raise UndecidedError(f"there was no key below {shown(prefix)}; the nearest was {shown(nearest) or 'none'}")
