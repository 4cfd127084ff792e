"""The Lock service: each call as a sequence of steps.

To acquire a lock, a client puts a key below its name.  The oldest key holds the lock, and is deleted with its lease.
Behaviour and texts: etcd's v3lock service.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.proto.lock_pb2 import LockResponse, UnlockResponse
from actcd.services.concurrency.acquire import acquire
from actcd.services.concurrency.steps import (
    delete,
    session,
    session_key,
)

if TYPE_CHECKING:
    from collections.abc import Generator, MutableSequence

    from google.protobuf.message import Message

    from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
    from actcd.services.concurrency.steps import Step

SESSION_EXPIRED = "mutex: session is expired"


def lock(request: LockRequest, winners: MutableSequence[int]) -> Generator[Step, Message | None, LockResponse]:
    """Wait for the lock.

    The returned key proves the ownership, and deleting it releases the lock.  A call that fails or is cancelled leaves
    no key behind.
    """
    lease = yield from session(request.lease)
    key = session_key(request.name, lease)
    won = yield from acquire(request.name, lease, None, winners, SESSION_EXPIRED)
    return LockResponse(header=won.confirmed, key=key)


def unlock(request: UnlockRequest) -> Generator[Step, Message | None, UnlockResponse]:
    """Delete the holder's key."""
    answer = yield from delete(request.key)
    return UnlockResponse(header=answer.header)
