"""Maintenance.Snapshot: the store as one file, streamed at the client's pace.

A call finds the file's size, then sends its chunks, then the SHA-256 of all chunks.  Each step is a job on another
thread, which builds the next chunks while the previous ones are sent, but no more.  So a slow client delays no other
request and takes little memory.  The export defines the contents of the file.  Spec: Snapshot in the Maintenance
section of the etcd v3 API.
"""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING

from google.protobuf.message import DecodeError

from actcd.core.errors import EtcdError, without_traceback
from actcd.core.wire import tags
from actcd.core.wire.varint import varint
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import SnapshotRequest, SnapshotResponse
from actcd.services.errors import status_of, undecodable_message

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Stream
    from actcd.services.server import EtcdServer, Export

CHUNK_SIZE_BYTES = 32 << 10
"""Largest size of the data in one message (etcd's size)."""
READ_SIZE_BYTES = 512 << 10
"""Approximate size of the chunks that one job builds.  Those of at most two jobs wait for a slow client."""


class SnapshotStream:
    """The handler of one Snapshot call.  It holds an export until the client has received it, or leaves."""

    def __init__(self, node: EtcdServer, stream: Stream) -> None:
        self._node = node
        self._stream = stream
        self._export: Export | None = None
        self._digest = sha256()
        self._left_bytes = 0
        self._working = False
        """Whether a step is in progress.  It starts the next one itself."""
        self._error = "the client has left"
        """The error for the log; empty once all chunks were passed to the connection."""

    def on_message(self, message: bytes) -> None:
        """Handle the request.  Further ones are ignored."""
        if self._export is not None:
            return
        try:
            SnapshotRequest.FromString(message)
        except DecodeError as error:
            self._stream.finish(undecodable_message(error))
            return
        opened = self._node.exports.open(self._node.reads.view)
        if isinstance(opened, EtcdError):
            self._stream.finish(status_of(opened))
            return
        self._export = opened
        self._do(opened.prepare, self._prepared)

    def on_half_close(self) -> None:
        """Do nothing: responses follow."""

    def on_drained(self) -> None:
        """Read the next chunks, because all previous ones were sent."""
        if self._export is not None and not self._working and self._left_bytes:
            self._do(self._read, self._send)

    def on_closed(self, status: Status) -> None:
        """Cancel the export."""
        if self._export is not None:
            self._node.exports.close(self._export, self._error or ("" if status.code is Code.OK else status.message))
            self._export = None

    def _do(self, job: Callable[[], object], then: Callable[[object], None]) -> None:
        self._working = True

        def outcome() -> object:
            try:
                return job()
            except OSError as error:
                return without_traceback(error)

        def go_on(result: object) -> None:
            self._working = False
            if self._export is None:
                return  # the client has left
            if isinstance(result, OSError):
                self._error = f"cannot create the snapshot: {result.strerror}"
                self._stream.finish(Status(Code.UNKNOWN, self._error))
            else:
                then(result)

        self._node.exports.run_in_worker(outcome, go_on)

    def _prepared(self, ready: object) -> None:
        export = self._export
        assert export is not None
        if ready:
            self._left_bytes = export.size_bytes
            self._do(self._read, self._send)
        else:
            self._do(export.prepare, self._prepared)

    def _read(self) -> list[bytes]:
        """Return the next messages.

        Runs on the other thread, which alone uses the digest, the export and the count of bytes at that time.
        """
        export = self._export
        if export is None:
            return []  # the client left before this job began
        messages: list[bytes] = []
        version = SnapshotResponse(version=export.storage_version).SerializeToString()
        end_bytes = max(self._left_bytes - READ_SIZE_BYTES, 0)
        while self._left_bytes > end_bytes and (data := memoryview(export.read(READ_SIZE_BYTES))):
            self._digest.update(data)
            for start in range(0, len(data), CHUNK_SIZE_BYTES):
                chunk = data[start : start + CHUNK_SIZE_BYTES]
                self._left_bytes -= len(chunk)
                # protobuf would copy the chunk several times
                fields = (
                    tags.SNAPSHOT_RESPONSE_REMAINING_BYTES,
                    varint(self._left_bytes),
                    tags.SNAPSHOT_RESPONSE_BLOB,
                    varint(len(chunk)),
                    chunk,
                    version,
                )
                messages.append(b"".join(fields))
        return messages

    def _send(self, messages: object) -> None:
        assert isinstance(messages, list), type(messages)
        stream = self._stream
        was_drained = not stream.unsent_bytes
        for message in messages:
            stream.send(message)
        if not self._left_bytes:
            trailer = SnapshotResponse(remaining_bytes=0, blob=self._digest.digest())
            self._error = ""
            stream.send(trailer.SerializeToString())
            stream.finish()
        elif was_drained:
            self._do(self._read, self._send)
