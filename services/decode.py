"""Decodes and checks requests, or rejects their calls."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from actcd.core.apply.entry_kinds import ENTRY_FIELDS
from actcd.core.errors import TXN_LEVELS_MAX, EtcdError, NestedTooDeeply
from actcd.core.gil import allow_switch
from actcd.core.wire.varint import field
from actcd.proto.descriptor_pool import find
from actcd.proto.nesting_pb2 import TxnLevel
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import TxnRequest
from actcd.services.errors import status_of, undecodable

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Call, Status


_ENTRY: Final = InternalRaftRequest.DESCRIPTOR


def decode[M: Message](call: Call, kind: type[M], payload: bytes, check: Callable[[M], None] | None = None) -> M | None:
    """Return *payload* as a message of *kind* that passes *check*; None if *call* was rejected."""
    try:
        request = kind.FromString(payload)
        if check is not None:
            check(request)
    except DecodeError as error:
        call.fail(_refusal(kind, payload, error))
        return None
    except EtcdError as error:
        call.fail(status_of(error))
        return None
    return request


def decode_entry[M: Message](
    call: Call, kind: type[M], tag: bytes, payload: bytes, check: Callable[[M], None] | None = None
) -> M | None:
    """Decode like `decode`, for a request that will be proposed as the field *tag* of InternalRaftRequest.

    The request is decoded within its entry, as it will be in the log.  Protobuf limits the nesting of messages, so a
    request at that limit could be committed, but its entry could not be decoded.  Propose it by `reencode`.
    """
    try:
        entry = InternalRaftRequest.FromString(field(tag, payload))
        request: M = getattr(entry, ENTRY_FIELDS[tag])
        if check is not None:
            check(request)
    except DecodeError as error:
        call.fail(_refusal(kind, payload, DecodeError(str(error).replace(_ENTRY.full_name, kind.DESCRIPTOR.full_name))))
        return None
    except EtcdError as error:
        call.fail(status_of(error))
        return None
    return request


def reencode(request: Message) -> bytes:
    """Return *request* for a log entry: encoded anew, and without unknown fields.

    The client's own bytes must not be proposed, unless a fast path has accepted them.  Go rejects encodings that our
    protobuf library accepts, and an etcd that cannot decode a committed entry panics at every start.
    """
    _discard_unknown_fields(request)
    return request.SerializeToString()


def _discard_unknown_fields(request: Message) -> None:
    request.DiscardUnknownFields()  # it reaches only 64 levels of messages
    if isinstance(request, TxnRequest):
        for op in request.success[:] + request.failure[:]:
            if op.HasField("request_txn"):
                allow_switch()
                _discard_unknown_fields(op.request_txn)


def _refusal(kind: type[Message], payload: bytes, error: DecodeError) -> Status:
    return status_of(NestedTooDeeply()) if kind is TxnRequest and _is_too_deep(payload) else undecodable(error)


def _is_too_deep(txns: bytes) -> bool:
    """Return whether a transaction has too many levels.  Concatenated messages merge, so a level takes two parses."""
    try:
        for _ in range(TXN_LEVELS_MAX):
            level = TxnLevel.FromString(txns)
            nested = TxnLevel.FromString(b"".join(level.success[:] + level.failure[:])).request_txn
            if not nested:
                return False
            txns = b"".join(nested[:])
    except DecodeError:
        return False
    return True


def unreadable(method: str, payload: bytes, words: Callable[[DecodeError], Status] = undecodable) -> Status | None:
    """Return the error for a call of *method* if *payload* is malformed, with the text of *words*; otherwise None."""
    try:
        kind = GetMessageClass(find(lambda pool: pool.FindMethodByName(method[1:].replace("/", "."))).input_type)
        kind.FromString(payload)
    except DecodeError as error:
        return words(error)
    return None


def reply_with(call: Call, answer: Callable[[], bytes]) -> int:
    """Reply to *call* with the result of *answer*, or with the EtcdError that it raises.

    Return the size of the response, or 0 after an error.
    """
    try:
        message = answer()
    except EtcdError as error:
        call.fail(status_of(error))
        return 0
    call.reply(message)
    return len(message)
