"""KV.RangeStream: a range in several chunks, at one revision, at the client's pace.

The chunks together are the response of Range.  For a slow client, the server holds one chunk and, for HOLD_S, the view
at the time of the request.  After that, it reads from the latest view at the same revision; as in etcd, a compaction of
that revision ends the stream.  Spec: RangeStream in etcd 3.7's API.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, override

from google.protobuf.message import DecodeError

from actcd.core.apply.range import MORE, Chunk, count_field, range_chunk, range_pieces
from actcd.core.apply.validation import check_range
from actcd.core.auth.permissions import READ
from actcd.core.auth.rules import ANONYMOUS
from actcd.core.errors import AuthOldRevision, EtcdError
from actcd.core.steps import Meter, joined, size_of
from actcd.core.wire import tags
from actcd.core.wire.varint import varint
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.services.errors import status_of, undecodable_message
from actcd.services.server import LongCall, ReadWaiter

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.core.auth.rules import AuthInfo
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps
    from actcd.net.rpc import Stream
    from actcd.services.server import EtcdServer

HOLD_S: Final = 10.0
"""How long the first view is held.  The store cannot free deleted data while old views are open."""

NO_ORDER: Final = Status(Code.UNIMPLEMENTED, "RangeStream does not support custom sort orders")
NO_FILTERS: Final = Status(Code.UNIMPLEMENTED, "RangeStream does not support revision filters")


class RangeStream(ReadWaiter):
    """The handler of one RangeStream call, which also waits for its linearizable read."""

    def __init__(self, node: EtcdServer, stream: Stream) -> None:
        self._node = node
        self._stream = stream
        self._request: RangeRequest | None = None
        self._identity = ANONYMOUS
        self._judged = False
        self._view: View | None = None
        self._call_off: Callable[[], None] = _nothing
        self._header = b""
        self._revision = 0
        self._key = b""
        self._sent_count = 0
        self._reading = False
        self._ended = False

    # -- the stream --------------------------------------------------------------------------------------------------

    def on_message(self, message: bytes) -> None:
        """Handle the request.  Further ones are ignored."""
        if self._request is not None:
            return
        try:
            request = RangeRequest.FromString(message)
            check_range(request)
        except DecodeError as error:
            self._finish(undecodable_message(error))
            return
        except EtcdError as error:
            self._finish(status_of(error))
            return
        refusal = unsupported(request)
        if refusal is not None:
            self._finish(refusal)
            return
        self._request = request
        if request.serializable:
            self._judge()
        else:
            self._node.reads.read(self, lambda _view: self._judge())

    def on_half_close(self) -> None:
        """Do nothing: responses follow."""

    def on_drained(self) -> None:
        """Continue with the next chunk."""
        if self._key and not self._reading and not self._ended:
            self._read()

    def on_closed(self, status: Status) -> None:  # noqa: ARG002 - not needed
        """Release the view, and stop."""
        self._ended = True
        self._call_off()
        self._view = None

    @property
    @override
    def peer(self) -> str:
        return self._stream.peer

    @property
    @override
    def done(self) -> bool:
        return self._ended

    @override
    def fail(self, status: Status) -> None:
        self._finish(status)

    # -- permissions -------------------------------------------------------------------------------------------------

    def _judge(self) -> None:
        if self._node.auth.enabled:
            self._node.identify(self._stream, self._admit, self._refuse)
        else:
            self._begin()

    def _refuse(self, error: EtcdError) -> None:
        assert self._request is not None, "there is no request yet"
        self._node.note_refusal(self._stream, error, self._request.key)
        self._finish(status_of(error))

    def _admit(self, identity: AuthInfo) -> None:
        request = self._request
        assert request is not None, "there is no request yet"
        try:
            self._node.auth.check_key(identity, request.key, request.range_end, READ)
        except EtcdError as error:
            self._refuse(error)
        else:
            self._identity, self._judged = identity, True
            self._begin()

    def _still_admitted(self) -> bool:
        """Return whether the permissions are unchanged since they were checked.  If not, end the stream."""
        if self._judged and self._node.auth.revision != self._identity.revision:
            self._finish(status_of(AuthOldRevision()))
            return False
        return True

    # -- the chunks --------------------------------------------------------------------------------------------------

    def _begin(self) -> None:
        request = self._request
        assert request is not None, "there is no request yet"
        if self._ended:
            return
        view = self._node.reads.view
        self._header = self._node.headers.encode(view.revision, self._node.status.term)
        if request.count_only or request.sort_target != RangeRequest.KEY:
            self._node.reads.run(
                _ChunkCall(self, self._send_last), lambda own: self._timed(request.key, self._whole(request, own))
            )
            return
        self._view = view.pin()
        self._revision = request.revision if request.revision > 0 else view.revision
        self._key = request.key
        self._read()

    def _whole(self, request: RangeRequest, view: View) -> Steps[bytes]:
        """Return the response as a single chunk: a count, or a range that is not sorted by key."""
        header = self._node.headers.encode(view.revision, self._node.status.term)
        pieces = yield from range_pieces(view, request, header, Meter())
        return (yield from _message(pieces))

    def _timed(self, key: bytes, steps: Steps[bytes]) -> Steps[bytes]:
        return self._node.admission.timed(self._stream, "RangeStream", key, steps)

    def _let_go(self) -> None:
        self._view = None

    def _read(self) -> None:
        """Read and send the next chunk."""
        found: list[Chunk] = []
        self._reading = True
        call = _ChunkCall(self, lambda message: self._send(found[-1], message))
        self._node.reads.run(
            call, lambda own: self._timed(self._key, self._read_chunk(found, own)), at_once=not self._sent_count
        )

    def _read_chunk(self, found: list[Chunk], newest: View) -> Steps[bytes]:
        """Return the message of the next chunk, and append the chunk to *found*."""
        request = self._request
        assert request is not None, "there is no request yet"
        limit, size_bytes = max(request.limit, 0), self._node.limits.request_bytes_max
        room = limit - self._sent_count if limit else 0
        chunk = yield from range_chunk(self._view or newest, request, self._key, self._revision, room, size_bytes)
        pieces = chunk.pieces
        count = self._sent_count + chunk.keys_count
        full = bool(limit) and count == limit
        if full or not chunk.next_key:
            pieces = [self._header, *pieces, MORE if chunk.next_key else b"", count_field(count + chunk.left_count)]
        found.append(chunk._replace(pieces=[], next_key=b"" if full else chunk.next_key))
        return (yield from _message(pieces))

    def _send(self, chunk: Chunk, message: bytes) -> None:
        self._reading = False
        if not self._still_admitted():
            return
        if chunk.next_key and not self._sent_count:
            _, self._call_off = self._node.call_later(HOLD_S, self._let_go)
        self._key = chunk.next_key
        self._sent_count += chunk.keys_count
        if not self._key:
            self._send_last(message)
            return
        self._stream.send(message)
        if not self._stream.unsent_bytes:
            self._read()

    def _send_last(self, message: bytes) -> None:
        if self._still_admitted() and not self._ended:
            self._stream.send(message)
            self._ended = True
            self._stream.finish()

    def _finish(self, status: Status) -> None:
        if not self._ended:
            self._ended = True
            self._stream.finish(status)


class _ChunkCall(LongCall):
    """Receives a chunk from its job."""

    def __init__(self, stream: RangeStream, then: Callable[[bytes], None]) -> None:
        self._stream = stream
        self._then = then

    @property
    @override
    def peer(self) -> str:
        return self._stream.peer

    @property
    @override
    def done(self) -> bool:
        return self._stream.done

    @override
    def reply(self, message: bytes) -> None:
        if not self._stream.done:
            self._then(message)

    @override
    def fail(self, status: Status) -> None:
        self._stream.fail(status)


def _message(pieces: list[bytes]) -> Steps[bytes]:
    return joined([tags.RANGE_STREAM_RESPONSE_RANGE_RESPONSE + varint(size_of(pieces)), *pieces])


def unsupported(request: RangeRequest) -> Status | None:
    """Return the error if *request* cannot be answered in chunks; otherwise None."""
    if request.sort_order != RangeRequest.NONE and (
        request.sort_order != RangeRequest.ASCEND or request.sort_target != RangeRequest.KEY
    ):
        return NO_ORDER
    filters = (
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    )
    return NO_FILTERS if any(filters) else None


def _nothing() -> None:
    """Do nothing, in place of a function that cancels a timer."""
