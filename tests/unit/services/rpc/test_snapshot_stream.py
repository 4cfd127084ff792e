"""The Snapshot call: its messages, their order, and its pace."""

from __future__ import annotations

from hashlib import sha256
from typing import TYPE_CHECKING, cast

import pytest

from actcd.core.errors import EtcdError, TooManyRequests
from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import SnapshotResponse
from actcd.services.rpc.snapshot import CHUNK_SIZE_BYTES, READ_SIZE_BYTES, SnapshotStream

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.rpc import Stream
    from actcd.services.server import EtcdServer


class FakeExport:
    """A file whose size is known after three steps."""

    def __init__(self, content: bytes, fault: OSError | None = None) -> None:
        self.size_bytes = 0
        self.storage_version = "3.6.0"
        self.read_bytes = 0
        self.piece_bytes = READ_SIZE_BYTES
        self._content = content
        self._steps_left = 3
        self._fault = fault

    def prepare(self) -> bool:
        self._steps_left -= 1
        if self._steps_left:
            return False
        if self._fault is not None:
            raise self._fault
        self.size_bytes = len(self._content)
        return True

    def read(self, size_bytes: int) -> bytes:
        data = self._content[self.read_bytes : self.read_bytes + min(size_bytes, self.piece_bytes)]
        self.read_bytes += len(data)
        return data

    def close(self) -> None:
        """Do nothing."""


class FakeNode:
    """Runs jobs when the test asks for it."""

    def __init__(self, export: FakeExport | EtcdError) -> None:
        self.export = export
        self.jobs: list[tuple[Callable[[], object], Callable[[object], None]]] = []
        self.closed: list[str] = []
        self.view = object()
        self.exports = self.reads = self

    def open(self, view: object) -> FakeExport | EtcdError:
        assert view is self.view
        return self.export

    def run_in_worker(self, job: Callable[[], object], then: Callable[[object], None]) -> None:
        self.jobs.append((job, then))

    def close(self, export: FakeExport, error: str) -> None:
        assert export is self.export
        self.closed.append(error)

    def run(self) -> None:
        """Run all jobs."""
        while self.jobs:
            job, then = self.jobs.pop(0)
            then(job())


class FakeStream:
    """A connection that accepts all bytes immediately, or none until it is drained."""

    def __init__(self, *, blocked: bool) -> None:
        self.unsent_bytes = 0
        self.sent: list[SnapshotResponse] = []
        self.status: Status | None = None
        self._blocked = blocked

    def send(self, message: bytes) -> None:
        self.sent.append(SnapshotResponse.FromString(message))
        if self._blocked:
            self.unsent_bytes += len(message)

    def finish(self, status: Status = OK) -> None:
        self.status = status


def opened(
    export: FakeExport | EtcdError, *, blocked: bool = False, request: bytes = b""
) -> tuple[FakeNode, FakeStream, SnapshotStream]:
    """Open a Snapshot call."""
    node, stream = FakeNode(export), FakeStream(blocked=blocked)
    handler = SnapshotStream(cast("EtcdServer", node), cast("Stream", stream))
    handler.on_message(request)
    handler.on_half_close()
    return node, stream, handler


@pytest.mark.parametrize("size_bytes", [512, CHUNK_SIZE_BYTES, READ_SIZE_BYTES, READ_SIZE_BYTES * 2 + 512])
@pytest.mark.parametrize("piece_bytes", [READ_SIZE_BYTES, CHUNK_SIZE_BYTES * 4 + 4096])
def test_chunks_then_the_hash(size_bytes: int, piece_bytes: int) -> None:
    """Tools write all messages but the last to the file. The last one is its SHA-256."""
    content = bytes(at % 251 for at in range(size_bytes))
    export = FakeExport(content)
    export.piece_bytes = piece_bytes
    node, stream, handler = opened(export)
    node.run()
    *chunks, trailer = stream.sent
    assert b"".join(chunk.blob for chunk in chunks) == content
    assert max(len(chunk.blob) for chunk in chunks) <= CHUNK_SIZE_BYTES
    left_bytes = size_bytes
    for chunk in chunks:
        left_bytes -= len(chunk.blob)
        assert chunk.remaining_bytes == left_bytes
        assert chunk.version == "3.6.0"
        assert not chunk.HasField("header")
    assert (trailer.blob, trailer.remaining_bytes) == (sha256(content).digest(), 0)
    assert stream.status == OK
    handler.on_closed(OK)
    assert node.closed == [""]


def test_a_slow_client_is_waited_for() -> None:
    """Only one batch is read ahead, so that slow clients cannot fill the memory."""
    export = FakeExport(bytes(READ_SIZE_BYTES * 6))
    node, stream, handler = opened(export, blocked=True)
    for batches in (2, 4, 6):
        node.run()
        assert export.read_bytes == batches * READ_SIZE_BYTES
        stream.unsent_bytes = 0
        handler.on_drained()
    assert stream.status == OK
    assert not node.jobs


def test_draining_during_a_step_starts_only_one_read() -> None:
    """Two concurrent reads would send chunks in the wrong order."""
    node, _, handler = opened(FakeExport(bytes(READ_SIZE_BYTES * 4)), blocked=True)
    node.run()
    handler.on_drained()
    handler.on_drained()
    assert len(node.jobs) == 1


def test_a_client_that_leaves_ends_the_work() -> None:
    """A snapshot takes long, and must not continue for a disconnected client."""
    node, stream, handler = opened(FakeExport(bytes(512)))
    handler.on_closed(Status(Code.CANCELLED, "context canceled"))
    node.run()
    assert node.closed == ["the client has left"]
    assert not stream.sent


def test_an_error_of_the_disk_fails_the_call_only() -> None:
    """The client gets the error, and the member keeps running."""
    node, stream, handler = opened(FakeExport(b"", OSError(5, "Input/output error")))
    node.run()
    assert stream.status == Status(Code.UNKNOWN, "cannot create the snapshot: Input/output error")
    handler.on_closed(stream.status)
    assert node.closed == ["cannot create the snapshot: Input/output error"]


def test_too_many_are_refused() -> None:
    """Each snapshot keeps deleted data on the disk. Above the limit, no export is opened."""
    node, stream, handler = opened(TooManyRequests())
    assert stream.status == Status(Code.UNKNOWN, TooManyRequests.text)
    handler.on_closed(stream.status)
    assert not node.closed


def test_a_malformed_request_is_rejected() -> None:
    """A malformed request has grpc-go's error."""
    _, stream, _ = opened(FakeExport(b""), request=b"\xff")
    assert stream.status is not None
    assert stream.status.code is Code.INTERNAL


def test_a_second_request_changes_nothing() -> None:
    """The method has a single request. Another one must not start a second snapshot on the same stream."""
    node, _, handler = opened(FakeExport(bytes(512)))
    handler.on_message(b"")
    assert len(node.jobs) == 1
