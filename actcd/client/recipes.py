"""Requests of locks, elections and queues.  Pure.

Keys and order are those of Go's clientv3 (concurrency and experimental/recipes), so programs in both languages can
share a lock, an election, a barrier or a queue.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.client.items import Item, encode, item_of
from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterable

    from actcd.proto.kv_pb2 import KeyValue


class Contenders(NamedTuple):
    """The keys of a lock, the oldest first.  The value of each names its client."""

    holders: list[Item]
    waiters: list[Item]


class Queueing(NamedTuple):
    """The queue of a lock's holders and waiters: each has a key, and older keys come first."""

    prefix: bytes
    """Prefix of all keys."""
    own: bytes
    """Prefix of the keys of this kind of holder, such as readers."""
    rivals: bytes
    """Prefix of the keys that block newer waiters."""
    places_count: int = 1
    """Maximum number of concurrent holders."""

    @property
    def is_exclusive(self) -> bool:
        """Whether a holder blocks all others of its kind."""
        return self.places_count == 1 and self.own.startswith(self.rivals)

    def key(self, lease_id: int) -> bytes:
        """Return the key of the holder or waiter with this lease."""
        return self.own + b"%x" % lease_id

    def contenders(self, kvs: Iterable[KeyValue]) -> Contenders:
        """Divide all keys, the oldest first, into those of holders and those of waiters."""
        found = Contenders([], [])
        is_read_write, has_writer = self.own != self.prefix, False
        for older_count, kv in enumerate(kvs):
            if is_read_write and kv.key.startswith(self.prefix + b"read/"):
                holds = not has_writer
            else:
                holds = older_count < self.places_count
            has_writer = has_writer or kv.key.startswith(self.prefix + b"write")
            (found.holders if holds else found.waiters).append(item_of(kv))
        return found

    def enqueue(self, lease_id: int, value: bytes = b"") -> rpc.TxnRequest:
        """Return the transaction that creates the key, or reads it if it exists, and reads the oldest rival."""
        key = self.key(lease_id)
        put = rpc.PutRequest(key=key, value=value, lease=lease_id)
        oldest = rpc.RequestOp(request_range=first_created(self.rivals))
        return rpc.TxnRequest(
            compare=[created_at(key, 0)],
            success=[rpc.RequestOp(request_put=put), oldest],
            failure=[rpc.RequestOp(request_range=rpc.RangeRequest(key=key)), oldest],
        )

    def older(self, revision: int) -> rpc.RangeRequest:
        """Return the read of the newest rivals before *revision*.  If it reaches its limit, no place is free.

        It includes the values, because a read of keys alone may omit their leases.
        """
        return rpc.RangeRequest(
            key=self.rivals,
            range_end=prefix_end(self.rivals),
            limit=self.places_count,
            max_create_revision=revision - 1,
            sort_target=rpc.RangeRequest.CREATE,
            sort_order=rpc.RangeRequest.DESCEND,
        )


def is_bid(kv: KeyValue) -> bool:
    """Whether *kv* stands for a holder or waiter of a lock or an election.  Such a key is named after its lease."""
    return bool(kv.lease) and kv.key.endswith(b"/%x" % kv.lease)


def prefix_of(name: str | bytes) -> bytes:
    """Return the prefix of the keys of a lock, an election or a double barrier."""
    if not encode(name):
        raise ValueError("the name is empty: a lock, an election or a double barrier needs one, such as '/locks/job'")
    return encode(name) + b"/"


def lock_queue(name: str | bytes) -> Queueing:
    """Return the queue of a lock or an election."""
    prefix = prefix_of(name)
    return Queueing(prefix, prefix, prefix)


def read_queue(name: str | bytes) -> Queueing:
    """Return the queue of the readers of a read-write lock: they wait for older writers."""
    prefix = prefix_of(name)
    return Queueing(prefix, prefix + b"read/", prefix + b"write")


def write_queue(name: str | bytes) -> Queueing:
    """Return the queue of the writers of a read-write lock: they wait for all older keys."""
    prefix = prefix_of(name)
    return Queueing(prefix, prefix + b"write/", prefix)


def semaphore_queue(name: str | bytes, places_count: int) -> Queueing:
    """Return the queue of a semaphore.  Go's clientv3 has none."""
    if places_count < 1:
        raise ValueError(f"a semaphore needs a count of at least 1, not {places_count}")
    return lock_queue(name)._replace(places_count=places_count)


def revision_of(answer: rpc.TxnResponse) -> int:
    """Return the create revision of the key of Queueing.enqueue()."""
    if answer.succeeded:
        return answer.header.revision
    return answer.responses[0].response_range.kvs[0].create_revision


def is_first(answer: rpc.TxnResponse) -> bool:
    """Whether the key of Queueing.enqueue() has no older rival."""
    oldest = answer.responses[1].response_range.kvs
    return not oldest or oldest[0].create_revision >= revision_of(answer)


def all_created(prefix: bytes, limit: int = 0) -> rpc.RangeRequest:
    """Return the read of the keys of *prefix*, the oldest first."""
    return rpc.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=limit,
        sort_target=rpc.RangeRequest.CREATE,
        sort_order=rpc.RangeRequest.ASCEND,
    )


def first_created(prefix: bytes) -> rpc.RangeRequest:
    """Return the read of the oldest key of *prefix*."""
    return all_created(prefix, 1)


def created_at(key: bytes, revision: int) -> rpc.Compare:
    """Return the condition that *key* was created at *revision*; 0: that it does not exist."""
    return rpc.Compare(key=key, target=rpc.Compare.CREATE, result=rpc.Compare.EQUAL, create_revision=revision)


def changed_at(key: bytes, revision: int) -> rpc.Compare:
    """Return the condition that *key* was last put at *revision*; 0: that it does not exist."""
    return rpc.Compare(key=key, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL, mod_revision=revision)


def put_if_held(key: bytes, revision: int, value: bytes, lease_id: int) -> rpc.TxnRequest:
    """Return the transaction that sets the value of a key that is still the one created at *revision*."""
    put = rpc.PutRequest(key=key, value=value, lease=lease_id)
    return rpc.TxnRequest(compare=[created_at(key, revision)], success=[rpc.RequestOp(request_put=put)])


def create(key: bytes, value: bytes, lease_id: int = 0) -> rpc.TxnRequest:
    """Return the transaction that creates a key, or fails."""
    put = rpc.PutRequest(key=key, value=value, lease=lease_id)
    return rpc.TxnRequest(compare=[created_at(key, 0)], success=[rpc.RequestOp(request_put=put)])


def take_key(key: bytes, mod_revision: int) -> rpc.TxnRequest:
    """Return the transaction that deletes a key; it succeeds for only one client."""
    delete = rpc.DeleteRangeRequest(key=key)
    return rpc.TxnRequest(compare=[changed_at(key, mod_revision)], success=[rpc.RequestOp(request_delete_range=delete)])


def end_round(ready: bytes, ready_revision: int, last: bytes) -> rpc.TxnRequest:
    """Return the transaction that deletes the *last* key of a double barrier's round, and its key *ready* with it."""
    request = take_key(ready, ready_revision)
    for operations in (request.success, request.failure):
        operations.add(request_delete_range=rpc.DeleteRangeRequest(key=last))
    return request


def last_key(key: bytes, end: bytes) -> rpc.RangeRequest:
    """Return the read of the last key of an interval."""
    return rpc.RangeRequest(
        key=key,
        range_end=end,
        limit=1,
        sort_target=rpc.RangeRequest.KEY,
        sort_order=rpc.RangeRequest.DESCEND,
    )
