"""Requests of locks, elections and queues.  Pure.

Keys and order are those of Go's clientv3 (concurrency and experimental/recipes), so programs in both languages can
share a lock, an election, a barrier or a queue.
"""

from __future__ import annotations

from typing import NamedTuple

from actcd.client.items import encode, prefix_end
from actcd.proto import rpc_pb2 as rpc


class Queueing(NamedTuple):
    """The queue of a lock's holders and waiters: each has a key, and older keys come first."""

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


def prefix_of(name: str | bytes) -> bytes:
    """Return the prefix of the keys of a lock, an election or a double barrier."""
    if not encode(name):
        raise ValueError("the name is empty: a lock, an election or a double barrier needs one, such as '/locks/job'")
    return encode(name) + b"/"


def lock_queue(name: str | bytes) -> Queueing:
    """Return the queue of a lock or an election."""
    prefix = prefix_of(name)
    return Queueing(prefix, prefix)


def read_queue(name: str | bytes) -> Queueing:
    """Return the queue of the readers of a read-write lock: they wait for older writers."""
    prefix = prefix_of(name)
    return Queueing(prefix + b"read/", prefix + b"write")


def write_queue(name: str | bytes) -> Queueing:
    """Return the queue of the writers of a read-write lock: they wait for all older keys."""
    prefix = prefix_of(name)
    return Queueing(prefix + b"write/", prefix)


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


def first_created(prefix: bytes) -> rpc.RangeRequest:
    """Return the read of the oldest key of *prefix*."""
    return rpc.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_target=rpc.RangeRequest.CREATE,
        sort_order=rpc.RangeRequest.ASCEND,
    )


def created_at(key: bytes, revision: int) -> rpc.Compare:
    """Return the condition that *key* was created at *revision*; 0: that it does not exist."""
    return rpc.Compare(key=key, target=rpc.Compare.CREATE, result=rpc.Compare.EQUAL, create_revision=revision)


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
    unchanged = rpc.Compare(key=key, target=rpc.Compare.MOD, result=rpc.Compare.EQUAL, mod_revision=mod_revision)
    delete = rpc.DeleteRangeRequest(key=key)
    return rpc.TxnRequest(compare=[unchanged], success=[rpc.RequestOp(request_delete_range=delete)])


def end_round(ready: bytes, ready_revision: int, last: bytes) -> rpc.TxnRequest:
    """Return the transaction that deletes the *last* key of a double barrier's round, and its key *ready* with it."""
    request = take_key(ready, ready_revision)
    for operations in (request.success, request.failure):
        operations.add(request_delete_range=rpc.DeleteRangeRequest(key=last))
    return request


def last_key(prefix: bytes) -> rpc.RangeRequest:
    """Return the read of the last key of *prefix*."""
    return rpc.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_target=rpc.RangeRequest.KEY,
        sort_order=rpc.RangeRequest.DESCEND,
    )


def next_in_sequence(prefix: bytes, last: rpc.RangeResponse, value: bytes) -> rpc.TxnRequest:
    """Return the transaction that adds a key behind the *last* one; it fails if another client was quicker."""
    number = int(last.kvs[0].key.rpartition(b"/")[2]) + 1 if last.kvs else 0
    guard = b"__" + prefix
    unchanged = rpc.Compare(
        key=guard, target=rpc.Compare.MOD, result=rpc.Compare.LESS, mod_revision=last.header.revision + 1
    )
    puts = [rpc.PutRequest(key=guard), rpc.PutRequest(key=prefix + b"/%016d" % number, value=value)]
    return rpc.TxnRequest(compare=[unchanged], success=[rpc.RequestOp(request_put=put) for put in puts])
