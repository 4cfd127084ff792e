# Generated from actcd/client/aio/transaction.py by `make generate`; do not edit.
"""Software transactions: functions that read and write keys, and run again after a conflict."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.client.arguments import id_of
from actcd.client.blocking.commit import commit_with, note_executed
from actcd.client.blocking.conflicts import Attempts
from actcd.client.drivers.blocking import Lock
from actcd.client.errors import Compacted, Conflict
from actcd.client.items import Item, decode, encode, item_of
from actcd.client.methods import RANGE
from actcd.client.queues.jobs import Acknowledgement, Addition
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import SupportsIndex

    from actcd.client.blocking.connections import Connections
    from actcd.client.items import Text, Value


ATTEMPTS_MAX: Final = 1000


class Transaction:
    """One attempt.  All reads show one revision, and the writes before them; other clients see all writes or none."""

    def __init__(self, connections: Connections) -> None:
        self._connections = connections
        self._revision = 0
        self._first_read = Lock()
        """Concurrent reads wait for the first one, which determines the revision."""
        self._read: dict[bytes, Item | None] = {}
        self._written: dict[bytes, rpc.PutRequest | None] = {}
        self._included: list[Addition | Acknowledgement] = []

    def get(self, key: Text) -> Item | None:
        """Read *key* within this transaction."""
        name = encode(key)
        if name not in self._written:
            with self._first_read:
                if not self._revision:
                    self._fetch(name)
            if name not in self._read:
                self._fetch(name)
        if name in self._written:  # also by another thread meanwhile
            put = self._written[name]
            return None if put is None else Item(decode(name), put.value, 0, 0, 0, put.lease)
        return self._read[name]

    def _fetch(self, name: bytes) -> None:
        answer = self._connections.call(RANGE, rpc.RangeRequest(key=name, revision=self._revision), name)
        self._revision = self._revision or answer.header.revision
        self._read[name] = item_of(answer.kvs[0]) if answer.kvs else None

    def put(self, key: Text, value: Value, *, lease: SupportsIndex | None = 0) -> None:
        """Put *value*, once the function has returned."""
        name = encode(key)
        self._written[name] = rpc.PutRequest(key=name, value=encode(value), lease=id_of(lease))

    def delete(self, key: Text) -> None:
        """Delete *key*, once the function has returned."""
        self._written[encode(key)] = None

    def include(self, operation: Addition | Acknowledgement) -> None:
        """Run ``queue.addition()`` or ``job.acknowledgement()``, once the function has returned."""
        if not isinstance(operation, Addition | Acknowledgement):
            raise TypeError(f"include() takes queue.addition() or job.acknowledgement(), not {operation!r}")
        self._included.append(operation)

    def _commit(self) -> bool:
        """Return False after a conflict."""
        if not (self._written or self._included):
            return True
        answer = commit_with(self._connections, self._included, self.request)
        note_executed(self._included if answer.succeeded else ())
        return answer.succeeded

    def request(self, others: Iterable[rpc.RequestOp] = ()) -> rpc.TxnRequest:
        """Return the transaction that commits the writes and *others* if the reads are current."""
        request = rpc.TxnRequest()
        for name, item in self._read.items():
            compare = request.compare.add(key=name, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL)
            compare.mod_revision = 0 if item is None else item.mod_revision
        for name, put in self._written.items():
            if put is None:
                request.success.add(request_delete_range=rpc.DeleteRangeRequest(key=name))
            else:
                request.success.add(request_put=put)
        request.success.extend(others)
        return request


def run[T](connections: Connections, function: Callable[[Transaction], T]) -> T:
    """Run *function* until its transaction succeeds; return its result."""
    attempts = Attempts(connections.calls, connections.updates)
    for _ in range(ATTEMPTS_MAX):
        attempt = Transaction(connections)
        try:
            result = function(attempt)
        except Compacted:
            continue  # it took longer than the history that the server keeps
        except ExceptionGroup as group:  # of concurrent reads
            if group.split(Compacted)[1] is not None:
                raise
            continue
        if attempt._commit():  # noqa: SLF001 - not for programs
            return result
        attempts.after_conflict()
    raise Conflict(f"others have changed what the transaction has read, {ATTEMPTS_MAX} times")
