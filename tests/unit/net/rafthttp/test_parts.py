"""Parts of the peer protocol: rejected requests, parsing of responses, and uploads of snapshots."""

from __future__ import annotations

import asyncio
import socket
from http import HTTPStatus
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from actcd.core.raft.messages import ConfState, Message, MessageType, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.net.http1.body import BodyReader
from actcd.net.http1.chunks import BodyFault, chunk
from actcd.net.http1.parser import Head
from actcd.net.http1.response_reader import ResponseReader
from actcd.net.rafthttp.headers import CLUSTER_ID_MISMATCH, INCOMPATIBLE_VERSION, Identity, member_id_in
from actcd.net.rafthttp.messages import EntryEncoder
from actcd.net.rafthttp.snapshot_handler import UNSYNCED_BYTES_MAX, SnapshotHandler
from actcd.net.rafthttp.stream_codec import MessageEncoder
from actcd.net.transport import Transport

SELF = Identity(0xC1, 0xA1, ("http://127.0.0.1:2380",), "3.5.21", "3.0.0")


def headers_of(**changed: str) -> dict[str, str]:
    """Return the headers of a request from a member of the same cluster, with some changed."""
    sent = {name.lower(): value for name, value in SELF.request_headers()}
    return {**sent, **{name.replace("_", "-"): value for name, value in changed.items()}}


@pytest.mark.parametrize(
    ("changed", "fault"),
    [
        ({}, None),
        ({"x_server_version": "3.7.1"}, None),
        ({"x_server_version": "3.0.0"}, None),
        ({"x_server_version": "2.3.8"}, INCOMPATIBLE_VERSION),
        ({"x_min_cluster_version": "3.6.0"}, INCOMPATIBLE_VERSION),
        ({"x_min_cluster_version": "3.5.99"}, None),
        ({"x_server_version": "rubbish"}, INCOMPATIBLE_VERSION),
        ({"x_etcd_cluster_id": "c2"}, CLUSTER_ID_MISMATCH),
    ],
)
def test_rejected_requests(changed: dict[str, str], fault: str | None) -> None:
    """Versions are compared by release. Messages of another cluster must never reach raft."""
    assert SELF.fault_of(headers_of(**changed)) == fault


def test_a_request_without_headers_is_refused() -> None:
    """Its sender is too old to identify itself, or is not a member."""
    assert SELF.fault_of({}) == INCOMPATIBLE_VERSION


@pytest.mark.parametrize(("text", "found"), [("a1", 0xA1), ("0", None), ("", None), ("-1", None), ("1" * 17, None)])
def test_member_ids_in_hexadecimal(text: str, found: int | None) -> None:
    """Zero means no member. Signs and more than 64 bits are invalid."""
    assert member_id_in(text) == found


@given(st.lists(st.binary(min_size=1, max_size=50), max_size=5), st.integers(1, 9), st.booleans())
def test_responses_cut_anywhere(pieces: list[bytes], step: int, chunked: bool) -> None:
    """Head and body may be split anywhere, with either framing."""
    body = b"".join(pieces)
    framing = b"Transfer-Encoding: chunked" if chunked else b"Content-Length: %d" % len(body)
    sent = b"".join(map(chunk, pieces)) + b"0\r\n\r\n" if chunked else body
    data = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n" + framing + b"\r\nX-A: b\r\n\r\n" + sent
    reader = ResponseReader()
    got = b"".join(reader.feed(data[at : at + step]) for at in range(0, len(data), step))
    assert (reader.status, reader.headers["x-a"], got, reader.done) == (200, "b", body, True)


@pytest.mark.parametrize(
    "data",
    [
        b"SSH-2.0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nno colon\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
        b"x" * 70000,
    ],
)
def test_invalid_responses(data: bytes) -> None:
    """Another kind of server on the port causes a connection error, nothing else."""
    with pytest.raises(BodyFault):
        ResponseReader().feed(data)


@pytest.mark.parametrize("data", [b"zz\r\n", b"2\r\nabc\r\n", b"1" * 5000])
def test_bad_chunks(data: bytes) -> None:
    """The length and the end of each chunk are checked."""
    with pytest.raises(BodyFault):
        BodyReader({"transfer-encoding": "chunked"}).feed(data)


def test_content_that_looks_like_a_chunk_stays_content() -> None:
    content = chunk(b"inner")
    sent = chunk(content) * 2 + b"0\r\n\r\n"
    for first, second in combinations(range(len(sent)), 2):
        reader = BodyReader({"transfer-encoding": "chunked"})
        pieces = sent[:first], sent[first:second], sent[second:]
        assert (b"".join(map(reader.feed, pieces)), reader.done) == (content * 2, True)


def test_a_body_that_ends_too_early() -> None:
    """An interrupted snapshot must not pass for a complete one."""
    body = BodyReader({"content-length": "5"})
    body.feed(b"abc")
    with pytest.raises(BodyFault):
        body.end()


class KeptInMemory:
    """A sink in memory."""

    def __init__(self) -> None:
        self.data = b""
        self.end = ""
        self.syncs = []

    def sync(self, then) -> None:
        self.syncs.append(then)

    def write(self, piece: bytes) -> None:
        self.data += piece

    def finish(self) -> None:
        self.end = "finished"

    def discard(self) -> None:
        self.end = "discarded"


class Wire(Transport):
    """A transport that records written bytes."""

    def __init__(self) -> None:
        self.written = b""
        self.closed = self.paused = False

    def pause_reading(self) -> None:
        self.paused = True

    def resume_reading(self) -> None:
        self.paused = False

    def write(self, data: bytes | bytearray | memoryview[int]) -> None:
        self.written += bytes(data)

    def write_eof(self) -> None:
        self.closed = True

    def abort(self) -> None:
        self.closed = True

    def is_closing(self) -> bool:
        return self.closed


SNAPSHOT = Message(
    MessageType.SNAPSHOT,
    MemberId(0xA1),
    MemberId(0xA2),
    Term(3),
    snapshot=Snapshot(SnapshotMetadata(ConfState((MemberId(0xA1),)), Index(9), Term(3)), b"tree"),
)


async def upload(body: bytes, step: int, *, cut: bool = False) -> tuple[KeptInMemory, list[Message], bytes]:
    """Receive a POST with *body* in reads of *step* bytes. With *cut*, the connection is lost at the end."""
    sink, wire = KeptInMemory(), Wire()
    arrived: list[Message] = []
    head = Head("POST", "/raft/snapshot", "", "1.1", {"transfer-encoding": "chunked"}, keep_alive=True)

    def take(message: Message, _sink: object, uploading: SnapshotHandler) -> None:
        arrived.append(message)
        uploading.answer(HTTPStatus.NO_CONTENT, "")

    protocol = SnapshotHandler(head, (), lambda _message: sink, take, 5.0)
    protocol.connection_made(wire)
    data = chunk(body) + (b"" if cut else b"0\r\n\r\n")
    for at in range(0, len(data), step):
        protocol.data_received(data[at : at + step])
    if cut:
        protocol.connection_lost(None)
    return sink, arrived, wire.written


@pytest.mark.parametrize("step", [1, 7, 10_000])
def test_a_snapshot_arrives(step: int) -> None:
    """The message at the start is passed to raft and the rest is written to the file, however the bytes are split."""
    body = MessageEncoder(EntryEncoder()).encode(SNAPSHOT) + b"the file"
    sink, arrived, answer = asyncio.run(upload(body, step))
    assert (sink.data, sink.end, arrived) == (b"the file", "finished", [SNAPSHOT])
    assert answer.startswith(b"HTTP/1.1 204 ")


def test_a_large_snapshot_waits_for_the_disk_between_its_parts() -> None:
    async def receive() -> None:
        sink, wire = KeptInMemory(), Wire()
        head = Head("POST", "/raft/snapshot", "", "1.1", {"transfer-encoding": "chunked"}, keep_alive=True)
        protocol = SnapshotHandler(head, (), lambda _message: sink, lambda *_: None, 5.0)
        protocol.connection_made(wire)
        protocol.data_received(chunk(MessageEncoder(EntryEncoder()).encode(SNAPSHOT)))
        for _ in range(2):
            protocol.data_received(chunk(bytes(UNSYNCED_BYTES_MAX - 1)))
            assert not wire.paused
            protocol.data_received(chunk(b"x"))
            assert wire.paused
            sink.syncs.pop()()
            assert not wire.paused

    asyncio.run(receive())


def test_a_sender_that_goes_on_uploading_gets_the_rejection():
    async def reject():
        loop, (own, other) = asyncio.get_running_loop(), socket.socketpair()
        head = Head("POST", "/raft/snapshot", "", "1.1", {"transfer-encoding": "chunked"}, keep_alive=True)
        transport = Transport(own, SnapshotHandler(head, (), None, None, 30.0))
        transport.start()
        with other:
            other.setblocking(False)
            await loop.sock_sendall(other, chunk(b"\xff" * (4 << 20)))
            response = await loop.sock_recv(other, 1000)
        while own.fileno() >= 0:  # noqa: ASYNC110 - the transport has no event
            await asyncio.sleep(0)
        return response

    assert asyncio.run(asyncio.wait_for(reject(), 20)).startswith(b"HTTP/1.1 400 ")


def test_a_snapshot_that_breaks_off_is_thrown_away() -> None:
    """Raft learns of the failure from the sender, which retries."""
    body = MessageEncoder(EntryEncoder()).encode(SNAPSHOT) + b"half of the fi"
    sink, arrived, _ = asyncio.run(upload(body, 1000, cut=True))
    assert (sink.end, arrived) == ("discarded", [])


@pytest.mark.parametrize(
    "body",
    [
        MessageEncoder(EntryEncoder()).encode(SNAPSHOT._replace(type=MessageType.HEARTBEAT, snapshot=None)),
        (1 << 60).to_bytes(8, "big") + b"x",
        (4).to_bytes(8, "big") + b"\xff\xff\xff\xff",
        b"short",
    ],
)
def test_an_invalid_snapshot_is_rejected(body: bytes) -> None:
    """The upload is rejected, and nothing is stored."""
    sink, arrived, answer = asyncio.run(upload(body, 1000))
    assert (sink.end, arrived) == ("", [])
    assert answer.startswith(b"HTTP/1.1 400 ")
