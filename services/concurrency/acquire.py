"""The wait for a lock or an election: a client writes a key below the name (its *bid*), and the oldest key wins.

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
    session_key,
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
    bid_header: ResponseHeader
    confirmed: ResponseHeader


def acquire(
    name: bytes, lease: int, value: bytes | None, winners: MutableSequence[int], lost_text: str
) -> Generator[Step, Message | None, Acquired]:
    """Put the key of *lease*, and wait until it is the oldest.  Fails with *lost_text* if it is deleted before.

    If *value* is None, an existing key keeps its value.

    *winners* has the create revisions of keys that were acquired recently.  No release can hit these, so as in etcd a
    further call does not write them.
    """
    key, prefix = session_key(name, lease), prefix_of(name)
    own, oldest = RangeRequest(key=key), RequestOp(request_range=first_create(prefix))

    def write(created: int, value: bytes | None) -> Generator[Step, Message | None, TxnResponse]:
        put = PutRequest(key=key, value=value or b"", lease=lease, ignore_value=value is None and created > 0)
        request = TxnRequest(
            compare=[created_at(key, created)],
            success=[RequestOp(request_put=put), oldest],
            failure=[RequestOp(request_range=own), oldest],
        )
        return transact(request, is_bid=True)

    answer = yield from write(0, value)
    bid_header, existing = answer.header, 0
    while not answer.succeeded:
        found = answer.responses[0].response_range.kvs
        existing = found[0].create_revision if found else 0
        if existing in winners and _oldest(answer) == existing and value in {None, found[0].value}:
            return Acquired(existing, bid_header, answer.header)
        answer = yield from write(existing, value)
    header, written = answer.header, answer.header.revision
    created, first = existing or written, _oldest(answer)
    try:
        if first != created:
            yield from wait_deletes(prefix, created)
            held = yield from read(own)
            header = held.header
            if not held.kvs:
                raise fail(lost_text)  # noqa: TRY301 - with the clean-up below
            # The release of another call that has written the key may be on its way.
            if held.kvs[0].mod_revision != written and not (yield from write(created, None)).succeeded:
                raise fail(lost_text)  # noqa: TRY301 - with the clean-up below
        yield CheckCancelled()
    except Exception:  # a cancellation, a failed step, or a bug
        if first != existing:  # otherwise an earlier call may have acquired the key
            yield Release(key, written)
        raise
    winners.append(created)
    return Acquired(created, bid_header, header)


def _oldest(bid: TxnResponse) -> int:
    """Return the create revision of the oldest key below the name."""
    return bid.responses[1].response_range.kvs[0].create_revision
