"""Clients send garbage, read nothing or vanish: the server stays up, stays within its limits, and serves other clients.

Seeded: ACTCD_SEEDS=<n> generates other bytes.
"""

import os
import signal
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random
from typing import Final

import grpc
import pytest
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, CHANNEL_OPTIONS, Stubs, connect
from tests.e2e.differential import Failure, outcome
from tests.e2e.harness import ROOT, Server, real_etcd, wait_for
from tests.support.linux import needs_linux

pytestmark = pytest.mark.e2e

PAYLOADS_PER_METHOD: Final = 30
ABUSE_TIMEOUT_S: Final = 0.4
"""Timeout of a garbage call. A stream that stays open is cancelled then."""
WATCH_COUNT: Final = 1000
UNREAD_WRITE_COUNT: Final = 400
UNREAD_VALUE_BYTES: Final = 4096
MEMORY_GROWTH_BYTES_MAX: Final = 256 << 20
"""Far below the 1.6 GiB of unread events."""
LATENCY_MEDIAN_MAX_S: Final = 0.3
LATENCY_MAX_S: Final = 5.0

UNDECODABLE: Final = (b"\x0a\xff", b"\xff" * 11, b"\x0a\x05abc", b"\x07", b"\x0b\x0a")
"""Truncated fields, a varint without an end, unknown wire types, and a group without an end."""

# A valid request to these methods could stop other clients from writing. They get undecodable bytes only.
GUARDED: Final = frozenset({
    *("MemberAdd", "MemberRemove", "MemberUpdate", "Alarm", "AuthEnable", "Downgrade", "Defragment"),
    *("UserAdd", "UserChangePassword"),
})  # fmt: skip


def methods() -> list[MethodDescriptor]:
    """Every method of every service in rpc.proto."""
    services = rpc_pb2.DESCRIPTOR.services_by_name.values()
    return [method for service in services for method in service.methods]


def random_message(message: Message, source: Random, depth: int = 3) -> None:
    """Fill *message* with random fields, including extreme numbers and unknown enum values."""
    for field in message.DESCRIPTOR.fields:
        if source.random() < 0.4:
            continue
        if field.type == FieldDescriptor.TYPE_MESSAGE:
            if depth > 0:
                nested = getattr(message, field.name)
                random_message(nested.add() if field.is_repeated else nested, source, depth - 1)
            continue
        value = random_value(field.type, source)
        if field.is_repeated:
            getattr(message, field.name).append(value)
        else:
            setattr(message, field.name, value)


def random_value(field_type: int, source: Random) -> bytes | str | int | bool:
    """A random value of the type, often an extreme one."""
    match field_type:
        case FieldDescriptor.TYPE_BYTES:
            return source.randbytes(source.choice((0, 1, 5, 300)))
        case FieldDescriptor.TYPE_STRING:
            return source.choice(("", "root", "\x00", "ü" * 50, "%s%n", "../.."))
        case FieldDescriptor.TYPE_BOOL:
            return source.random() < 0.5
        case FieldDescriptor.TYPE_ENUM:
            return source.choice((0, 1, 2, 7, -1, 2**31 - 1))
        case FieldDescriptor.TYPE_UINT32 | FieldDescriptor.TYPE_UINT64:
            return source.choice((0, 1, 2**32 - 1))
        case _:
            return source.choice((0, 1, -1, 5, 2**63 - 1, -(2**63)))


def payloads(method: MethodDescriptor, source: Random) -> Iterator[bytes]:
    """Garbage for one method: undecodable bytes, random bytes, senseless messages, and messages with changed bytes."""
    yield from UNDECODABLE
    request_class = GetMessageClass(method.input_type)
    for _ in range(PAYLOADS_PER_METHOD):
        message = request_class()
        random_message(message, source)
        data = bytearray(message.SerializeToString())
        match source.randrange(4):
            case 0:
                data = bytearray(source.randbytes(source.randint(1, 60)))
            case 1:
                for _ in range(source.randint(1, 4)):
                    if data:
                        data[source.randrange(len(data))] = source.randrange(256)
            case 2:
                del data[source.randint(0, len(data)) :]
            case _:
                pass
        if method.name in GUARDED and decodes(request_class(), bytes(data)):
            continue
        yield bytes(data)


def decodes(message: Message, data: bytes) -> bool:
    """Whether *data* is a valid request of this type."""
    try:
        message.ParseFromString(data)
    except DecodeError:
        return False
    return True


def call_raw(channel: grpc.Channel, method: MethodDescriptor, payload: bytes) -> Failure | None:
    """Call *method* with exactly these bytes. Returns the failure, if there was one."""
    path = f"/{method.containing_service.full_name}/{method.name}"
    try:
        if method.client_streaming:
            requests = iter([payload])
            for _ in channel.stream_stream(path, bytes, bytes)(requests, timeout=ABUSE_TIMEOUT_S):
                return None
        elif method.server_streaming:
            for _ in channel.unary_stream(path, bytes, bytes)(payload, timeout=ABUSE_TIMEOUT_S):
                return None
        else:
            channel.unary_unary(path, bytes, bytes)(payload, timeout=ABUSE_TIMEOUT_S)
    except grpc.RpcError as error:
        return Failure(error.code().name, error.details())
    return None


def assert_serves(server: Server) -> None:
    """Assert that the process runs, and that a write can be read back."""
    assert server.process is not None
    assert server.process.poll() is None, server.log_tail()
    with connect(server.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=b"alive", value=b"yes"), timeout=CALL_TIMEOUT_S)
        kvs = client.kv.Range(rpc_pb2.RangeRequest(key=b"alive"), timeout=CALL_TIMEOUT_S).kvs
        assert [kv.value for kv in kvs] == [b"yes"]


@pytest.mark.parametrize("method", methods(), ids=lambda method: method.name)
def test_arbitrary_bytes_get_an_answer_or_an_error(server: Server, method: MethodDescriptor) -> None:
    """Every call with arbitrary bytes as its request gets an answer or an error, and the server stays up."""
    if server.program == real_etcd() and method.name in {"Range", "Txn"}:
        pytest.skip("etcd 3.5.1 panics on sort options that do not exist")
    source = Random(f"{os.environ.get('ACTCD_SEEDS', '1')} {method.full_name}")
    with grpc.insecure_channel(server.endpoint, options=CHANNEL_OPTIONS) as channel:
        for payload in payloads(method, source):
            failure = call_raw(channel, method, payload)
            if failure is not None and failure.code == "UNAVAILABLE":
                assert failure.text, payload
                assert failure.text.startswith("etcdserver: "), f"the connection was lost: {failure}, {payload!r}"
            if payload in UNDECODABLE:
                assert failure is not None, payload
                assert failure.code in {"INTERNAL", "UNIMPLEMENTED"}, (failure, payload)
    assert_serves(server)


@needs_linux
def test_an_oversized_request_is_rejected_and_not_kept_in_memory(server: Server) -> None:
    """A request of 64 MiB is rejected for its size, and the server's memory does not grow by it."""
    before = server.memory_bytes()
    with connect(server.endpoint) as client:
        put = rpc_pb2.PutRequest(key=b"huge", value=bytes(64 << 20))
        refused = outcome(lambda: client.kv.Put(put, timeout=CALL_TIMEOUT_S))
        assert isinstance(refused, Failure), "64 MiB were accepted"
        assert refused.code == "RESOURCE_EXHAUSTED", refused
        assert refused.text, refused
        assert "larger than max" in refused.text, refused
    assert server.memory_bytes() - before < 48 << 20
    assert_serves(server)


def test_a_transaction_with_too_many_operations_is_rejected(server: Server) -> None:
    """A transaction with 129 operations, one too many, is rejected, and none of them is executed."""
    puts = [
        rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=b"many/%d" % number, value=b"x")) for number in range(129)
    ]
    with connect(server.endpoint) as client:
        refused = outcome(lambda: client.kv.Txn(rpc_pb2.TxnRequest(success=puts), timeout=CALL_TIMEOUT_S))
        assert refused == Failure("INVALID_ARGUMENT", "etcdserver: too many operations in txn request")
        request = rpc_pb2.RangeRequest(key=b"many/", range_end=b"many0", count_only=True)
        assert client.kv.Range(request, timeout=CALL_TIMEOUT_S).count == 0


def put_latencies(client: Stubs, count: int, value: bytes) -> list[float]:
    """Duration in seconds of each of *count* puts, made one after the other."""
    latencies = []
    for number in range(count):
        started_s = time.monotonic()
        client.kv.Put(rpc_pb2.PutRequest(key=b"busy/%d" % (number % 10), value=value), timeout=CALL_TIMEOUT_S)
        latencies.append(time.monotonic() - started_s)
    return latencies


@needs_linux
def test_watchers_that_read_nothing_use_little_memory(server: Server) -> None:
    """A client with a thousand watchers reads no events: memory stays bounded, and other clients' writes stay fast."""
    create = rpc_pb2.WatchRequest(
        create_request=rpc_pb2.WatchCreateRequest(key=b"busy/", range_end=b"busy0", prev_kv=True)
    )
    with connect(server.endpoint) as sleeper, connect(server.endpoint) as writer:
        unread = sleeper.watch.Watch(iter([create] * WATCH_COUNT))
        created = [next(unread) for _ in range(WATCH_COUNT)]
        assert all(response.created for response in created)
        before = server.memory_bytes()
        latencies = put_latencies(writer, UNREAD_WRITE_COUNT, os.urandom(UNREAD_VALUE_BYTES))
        grown = server.memory_bytes() - before
        unread.cancel()
    assert grown < MEMORY_GROWTH_BYTES_MAX, f"grew by {grown >> 20} MiB"
    assert statistics.median(latencies) < LATENCY_MEDIAN_MAX_S, statistics.median(latencies)
    assert max(latencies) < LATENCY_MAX_S, max(latencies)
    assert_serves(server)


def test_a_slow_reader_misses_nothing_and_delays_no_other_client(server: Server) -> None:
    """A client that reads late misses no event, and does not delay a client that reads at once."""
    count = 400
    create = rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(key=b"busy/", range_end=b"busy0"))
    with connect(server.endpoint) as slow, connect(server.endpoint) as quick, connect(server.endpoint) as writer:
        late = slow.watch.Watch(iter([create]), timeout=60.0)
        prompt = quick.watch.Watch(iter([create]), timeout=60.0)
        assert next(late).created
        assert next(prompt).created
        with ThreadPoolExecutor(1) as pool:
            writing = pool.submit(put_latencies, writer, count, bytes(8192))
            assert len(revisions(prompt, count)) == count
            assert max(writing.result()) < LATENCY_MAX_S
        seen = revisions(late, count)
        assert seen == list(range(seen[0], seen[0] + count))
        late.cancel()
        prompt.cancel()


def revisions(responses: Iterator[rpc_pb2.WatchResponse], count: int) -> list[int]:
    """Revisions of the next *count* events."""
    seen: list[int] = []
    while len(seen) < count:
        seen += [event.kv.mod_revision for event in next(responses).events]
    return seen


VANISHING_CLIENT: Final = """
import sys, grpc
from actcd.proto import rpc_pb2, rpc_pb2_grpc
create = rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(key=b"busy/", range_end=b"busy0"))
kept = []
for number in range(20):
    channel = grpc.insecure_channel(sys.argv[1], options=[("grpc.use_local_subchannel_pool", 1)])
    call = rpc_pb2_grpc.WatchStub(channel).Watch(iter([create] * 10))
    for _ in range(10):
        next(call)
    kept.append((channel, call))
print("watching", flush=True)
big = rpc_pb2.PutRequest(key=b"busy/big", value=bytes(1000000))
while True:
    rpc_pb2_grpc.KVStub(kept[0][0]).Put(big)
"""


def open_files(server: Server) -> int:
    """Number of file descriptors that the server has open."""
    return len(list(Path(f"/proc/{server.pid}/fd").iterdir()))


@needs_linux
def test_connections_of_a_killed_client_are_removed(server: Server) -> None:
    """The watchers and connections of a client killed in mid-stream are removed soon, not at the next keep-alive."""
    watchers_before = server.metric("etcd_debugging_mvcc_watcher_total")
    files_before = open_files(server)
    command = [sys.executable, "-c", VANISHING_CLIENT, server.endpoint]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout is not None
        try:
            assert client.stdout.readline() == "watching\n"
            assert server.metric("etcd_debugging_mvcc_watcher_total") == watchers_before + 200
        finally:
            client.send_signal(signal.SIGKILL)

    def cleaned_up() -> bool:
        return (
            server.metric("etcd_debugging_mvcc_watcher_total") == watchers_before
            and open_files(server) <= files_before + 2
        )

    wait_for(cleaned_up, 10.0, "watchers and connections of the killed client are gone")
    assert_serves(server)


@needs_linux
def test_connections_that_send_garbage_are_closed(server: Server) -> None:
    """Connections that send raw bytes, truncated prefaces or endless headers do no harm, and are closed."""
    files_before = open_files(server)
    source = Random(os.environ.get("ACTCD_SEEDS", "1"))
    preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
    for number in range(60):
        with socket.create_connection(("127.0.0.1", server.client_port), timeout=5.0) as connection:
            openings = (
                source.randbytes(200),
                preface[: source.randrange(len(preface))],
                preface + source.randbytes(500),
                preface
                + b"\x00\x00\x00\x04\x00\x00\x00\x00\x00"
                + b"\xff\xff\xff\x01\x05\x00\x00\x00\x01"
                + bytes(2000),
                b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 50_000,
                b"POST /v3/kv/range HTTP/1.1\r\ncontent-length: 99999999999\r\n\r\n{}",
            )
            try:
                connection.sendall(openings[number % len(openings)])
            except BrokenPipeError, ConnectionResetError:
                continue  # the server rejected it while the client was still sending, which is fine
    wait_for(lambda: open_files(server) <= files_before + 2, 20.0, "the connections are gone")
    assert_serves(server)
