"""Values of a queue that consumers hold until their work is done: the keys, the requests, and the job.  Pure.

A taken value stays at its key.  Beside it is its *marker*, a key with the holder's lease, and consumers skip each value
that has one.  Taking a value also puts it again, so its version counts the attempts, also those of killed consumers.

A user may have no permission outside of the queue's name, and Go's consumers take every key below it.  So the marker
has a copy of the value, and there is no other key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from actcd.client.conditions import Condition
from actcd.client.errors import LeaseLost
from actcd.client.items import item_of, name_of
from actcd.client.recipes import created_at, take_key
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from actcd.proto.kv_pb2 import KeyValue

_HELD: Final = b".held/"
COPIES_BYTES_MAX: Final = 64 << 10
"""Size of the values from which on one transaction tries no further ones."""


def marker_of(key: bytes) -> bytes:
    """Return the marker of the value at *key*.  It comes right after it, so that one read returns both.

    It ends with the same number, because producers of a priority queue count on from the last key of any form.
    """
    return key + _HELD + key.rpartition(b"/")[2]


def is_marker(key: bytes) -> bool:
    """Whether *key* has the form of a marker."""
    return key == marker_of(key.rpartition(_HELD)[0])


class Taken(NamedTuple):
    """A value, as it was before a consumer took it at *revision*."""

    kv: KeyValue
    revision: int

    @property
    def is_held(self) -> rpc.Compare:
        """The condition that its marker still exists."""
        return created_at(marker_of(self.kv.key), self.revision)

    def acknowledgement(self) -> rpc.TxnRequest:
        """Return the transaction that deletes the value and then its marker, or else reads both keys."""
        request = take_key(self.kv.key, self.revision)
        request.compare.append(self.is_held)
        request.success.add(request_delete_range=rpc.DeleteRangeRequest(key=marker_of(self.kv.key)))
        for key in (self.kv.key, marker_of(self.kv.key)):
            request.failure.add(request_range=rpc.RangeRequest(key=key, keys_only=True))
        return request

    def is_left(self, refusal: rpc.TxnResponse) -> bool:
        """Whether a failed acknowledgement() has found the value or its marker.  Newer ones may have their keys."""
        found = {kv.create_revision for response in refusal.responses for kv in response.response_range.kvs}
        return self.kv.create_revision in found or self.revision in found


def first_of(requests: Sequence[rpc.TxnRequest]) -> rpc.TxnRequest:
    """Return a transaction that makes the first of *requests* whose conditions hold.

    Consumers that have read the same values then get one each, instead of all trying each value in turn.
    """
    whole = last = rpc.TxnRequest()
    last.CopyFrom(requests[0])
    for request in requests[1:]:
        last = last.failure.add().request_txn
        last.CopyFrom(request)
    return whole


def success_in(answer: rpc.TxnResponse) -> tuple[int, rpc.TxnResponse] | None:
    """Return the position and the response of the request that first_of() has made, or None."""
    position = 0
    while not answer.succeeded:
        if not answer.responses:
            return None
        position, answer = position + 1, answer.responses[0].response_txn
    return position, answer


def still_free(candidates: Sequence[KeyValue], read: rpc.TxnResponse) -> list[KeyValue]:
    """Return the first *candidates* that are unchanged in *read*, with their values."""
    found: list[KeyValue] = []
    size_bytes = 0
    for candidate, response in zip(candidates, read.responses, strict=True):
        for kv in response.response_range.kvs:
            if kv.mod_revision == candidate.mod_revision:
                size_bytes += len(kv.value)
                if found and size_bytes > COPIES_BYTES_MAX:
                    return found
                found.append(kv)
    return found


def marking(kvs: Sequence[KeyValue], lease_id: int, *, copies: bool = True) -> rpc.TxnRequest:
    """Return the transaction that takes the first of *kvs* that is unchanged and has no marker.

    If it is sent again, it finds a marker with its lease, and reads the markers instead of taking a second value.
    """
    request, takes = rpc.TxnRequest(), []
    for kv in kvs:
        marker = marker_of(kv.key)
        request.compare.add(key=marker, target=rpc.Compare.LEASE, result=rpc.Compare.NOT_EQUAL, lease=lease_id)
        request.failure.add(request_range=rpc.RangeRequest(key=marker))
        take = rpc.TxnRequest(compare=[created_at(marker, 0)])
        take.compare.add(key=kv.key, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL, mod_revision=kv.mod_revision)
        take.success.add(request_put=rpc.PutRequest(key=kv.key, ignore_value=True, ignore_lease=True))
        take.success.add(request_put=rpc.PutRequest(key=marker, value=kv.value if copies else b"", lease=lease_id))
        takes.append(take)
    request.success.add(request_txn=first_of(takes))
    return request


def taken_by(answer: rpc.TxnResponse, kvs: Sequence[KeyValue], lease_id: int) -> Taken | None:
    """Return the value that marking() has taken, even if it was sent twice."""
    if answer.succeeded:
        success = success_in(answer.responses[0].response_txn)
        return None if success is None else Taken(kvs[success[0]], answer.header.revision)
    markers = zip(kvs, (response.response_range.kvs for response in answer.responses), strict=True)
    return next(Taken(kv, each.create_revision) for kv, found in markers for each in found if each.lease == lease_id)


def free_values(answer: rpc.RangeResponse, is_value: Callable[[bytes], bool]) -> Iterator[KeyValue]:
    """Yield the values in *answer* that have no marker."""
    keys = {kv.key for kv in answer.kvs}
    for kv in answer.kvs[:-1] if answer.more else answer.kvs:  # the marker of the last one may have been cut off
        if is_value(kv.key) and marker_of(kv.key) not in keys:
            yield kv


class _Lease(Protocol):
    @property
    def lost(self) -> bool: ...


class Job:
    """A value that the block of ``queue.take()`` holds."""

    def __init__(self, taken: Taken, lease: _Lease) -> None:
        self._taken = taken
        self._item = item_of(taken.kv)
        self._lease = lease

    def __repr__(self) -> str:
        return f"Job(key={self.key!r}, attempt={self.attempt})"

    @property
    def key(self) -> str:
        """The key of the value."""
        return self._item.key

    @property
    def value(self) -> bytes:
        """The value that was put."""
        return self._item.value

    @property
    def text(self) -> str:
        """The value as text; raises UnicodeDecodeError if it is not UTF-8."""
        return self._item.text

    def json(self) -> Any:
        """Return the value, parsed as JSON; raises ValueError if it is not JSON."""
        return self._item.json()

    @property
    def attempt(self) -> int:
        """How often the value has been taken, including this time."""
        return self._taken.kv.version

    @property
    def revision(self) -> int:
        """A fencing token: it is higher for each later holder."""
        return self._taken.revision

    @property
    def held(self) -> Condition:
        """The condition, for transactions, that this block still holds the value."""
        return Condition(self._taken.is_held)

    @property
    def lost(self) -> bool:
        """Whether another consumer may have the value now, by this machine's clock; true after the block."""
        return self._lease.lost

    def check(self) -> None:
        """Raise LeaseLost if another consumer may have the value now."""
        if self.lost:
            raise LeaseLost(f"{name_of(self._taken.kv.key)} is no longer held, so another consumer may get it")
