"""The wait for a lock or an election: a client claims a key below the name, and the oldest key wins.

A call that fails releases its key, however late.  By then its client may have called again with the same lease, and so
with the same key.  Therefore each call writes the key, and releases it only if that was the last write.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.proto.rpc_pb2 import PutRequest, RangeRequest, RequestOp, TxnRequest
from actcd.services.concurrency.steps import (
    CheckCancelled,
    Release,
    created_at,
    fail,
    first_create,
    prefix_of,
    read,
    transact,
    wait_deletes,
)

if TYPE_CHECKING:
    from collections.abc import Generator, MutableSequence

    from google.protobuf.message import Message

    from actcd.proto.rpc_pb2 import ResponseHeader, TxnResponse
    from actcd.services.concurrency.steps import Step


class Acquired(NamedTuple):
    """The key's creation, and the headers of the first and the last step."""

    create_revision: int
    claimed: ResponseHeader
    confirmed: ResponseHeader


def acquire(
    name: bytes, put: PutRequest, winners: MutableSequence[int], lost_text: str
) -> Generator[Step, Message | None, Acquired]:
    """Make *put*, and wait until its key is the oldest.  Fails with *lost_text* if the key is deleted before.

    *winners* has the create revisions of keys that were acquired recently.  No release can hit these, so as in etcd a
    further call does not write them.
    """
    key, prefix, own = put.key, prefix_of(name), RangeRequest(key=put.key)

    def write(created: int) -> Generator[Step, Message | None, TxnResponse]:
        request = TxnRequest(
            compare=[created_at(key, created)],
            success=[RequestOp(request_put=put), RequestOp(request_range=first_create(prefix))],
            failure=[RequestOp(request_range=own)],
        )
        return transact(request, is_claim=True)

    answer = yield from write(0)
    claimed, existing = answer.header, 0
    while not answer.succeeded:
        found = answer.responses[0].response_range.kvs
        existing = found[0].create_revision if found else 0
        if existing in winners and found[0].value == put.value:
            return Acquired(existing, claimed, answer.header)
        answer = yield from write(existing)
    header, written = answer.header, answer.header.revision
    created, first = existing or written, answer.responses[1].response_range.kvs[0].create_revision
    try:
        if first != created:
            yield from wait_deletes(prefix, created)
            held = yield from read(own)
            header = held.header
            if not held.kvs:
                raise fail(lost_text)  # noqa: TRY301 - with the clean-up below
            # The release of another call that has written the key may be on its way.
            if held.kvs[0].mod_revision != written and not (yield from write(created)).succeeded:
                raise fail(lost_text)  # noqa: TRY301 - with the clean-up below
        yield CheckCancelled()
    except Exception:  # a cancellation, a failed step, or a bug
        if first != existing:  # otherwise an earlier call may have acquired the key
            yield Release(key, written)
        raise
    winners.append(created)
    return Acquired(created, claimed, header)
