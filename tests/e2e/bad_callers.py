"""Callers that send arbitrary bytes to any method or route, and their results."""

import http.client
import re
from contextlib import suppress
from typing import Any, Final, NamedTuple

import grpc
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message import DecodeError, Message
from google.protobuf.message_factory import GetMessageClass

import actcd.proto.election_pb2
import actcd.proto.lock_pb2  # noqa: F401 - registers its services
from actcd.proto import descriptor_pool, rpc_pb2
from actcd.services.routes import client_routes
from tests.e2e.client import CHANNEL_OPTIONS, connect
from tests.e2e.harness import Server
from tests.support.fake_node import FakeNode

DEADLINE_S: Final = 30.0
SHORT_S: Final = 2.0
WAITS_FOR_EVER: Final = {"Campaign", "Observe", "Lock"}
"""Methods that may correctly never answer. They get a short timeout, and the messages until then are compared."""
CHANGES_MEMBERS: Final = {"MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"}
NOT_IN_ETCD: Final = {"RangeStream"}

SERVICES: Final = ("KV", "Watch", "Lease", "Cluster", "Maintenance", "Auth")


def path_of(method: MethodDescriptor) -> str:
    """Path in gRPC of *method*."""
    return f"/{method.containing_service.full_name}/{method.name}"


def methods() -> list[MethodDescriptor]:
    """Every method of etcd's API that is served. docs/compatibility.md lists the missing ones."""
    pool = descriptor_pool.Default()
    names = [f"etcdserverpb.{name}" for name in SERVICES] + ["v3electionpb.Election", "v3lockpb.Lock"]
    found = [method for name in names for method in pool.FindServiceByName(name).methods]
    served = client_routes(FakeNode())
    known = {*served.unary, *served.streams}
    return [method for method in found if method.name not in NOT_IN_ETCD and path_of(method) in known]


METHODS: Final = methods()
QUICK: Final = [method for method in METHODS if method.name not in WAITS_FOR_EVER]
GOOD_WATCH_ID: Final = 4242
GOOD_WATCH: Final = rpc_pb2.WatchRequest(
    create_request=rpc_pb2.WatchCreateRequest(key=b"good", watch_id=GOOD_WATCH_ID)
).SerializeToString()


class Said(NamedTuple):
    """Status of a call, and the content of all messages received before it."""

    code: str
    text: str
    content: bytes = b""


class Caller:
    """Calls any method with any bytes."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.channel = grpc.insecure_channel(server.endpoint, options=CHANNEL_OPTIONS)

    def call(self, method: MethodDescriptor, payload: bytes, metadata: tuple[tuple[str, str | bytes], ...]) -> Said:
        """Send *payload* and return the result of the call. Streams are read to their end."""
        timeout_s = SHORT_S if method.name in WAITS_FOR_EVER | CHANGES_MEMBERS else DEADLINE_S
        kind = getattr(
            self.channel,
            f"{'stream' if method.client_streaming else 'unary'}_{'stream' if method.server_streaming else 'unary'}",
        )
        made = kind(path_of(method), request_serializer=bytes, response_deserializer=bytes)
        content = b""
        try:
            if method.name == "Watch":
                return self._watch(made(iter((payload, GOOD_WATCH)), timeout=timeout_s, metadata=metadata))
            answer = made(
                iter((payload,)) if method.client_streaming else payload, timeout=timeout_s, metadata=metadata
            )
            for message in answer if method.server_streaming else (answer,):
                content += message
        except grpc.RpcError as error:
            # The client's library or the server reports the deadline, whichever notices it first. The server uses the
            # code UNKNOWN, as etcd does.
            if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED or error.details() == "context deadline exceeded":
                return Said(grpc.StatusCode.DEADLINE_EXCEEDED.name, "", content)
            return Said(error.code().name, str(error.details()), content)
        return Said("OK", "", content)

    def _watch(self, stream: Any) -> Said:
        """Return the result of the stream: "goes on" if a valid watcher can be created after the bad message."""
        for message in stream:
            answer = rpc_pb2.WatchResponse.FromString(message)
            if answer.watch_id == GOOD_WATCH_ID and answer.created:
                stream.cancel()
                return Said("OK", "goes on")
        return Said("OK", "")


UNREADABLE: Final = ("grpc: error unmarshalling request:", "grpc: failed to unmarshal the received message")


def comparable(said: Said) -> Said:
    """The part of *said* that must be equal: not ids, content, or the wording of the protobuf library."""
    text = re.sub(r"\b[0-9a-f]{11,16}\b", "<id>", said.text)
    return Said(said.code, next((beginning for beginning in UNREADABLE if text.startswith(beginning)), text))


def message_in(method: MethodDescriptor, payload: bytes) -> Message | None:
    """The message that the protobuf library reads from *payload*; None if there is none."""
    try:
        return GetMessageClass(method.input_type).FromString(payload)
    except DecodeError:
        return None


def alive(server: Server) -> None:
    """Assert that the server still writes and reads, and that none of its actors has crashed."""
    with connect(server.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=b"alive", value=b"yes"), timeout=DEADLINE_S)
        (kv,) = client.kv.Range(rpc_pb2.RangeRequest(key=b"alive"), timeout=DEADLINE_S).kvs
    assert kv.value == b"yes"
    assert server.process is not None
    assert server.process.poll() is None
    assert "crashed" not in server.log_path.read_text(errors="replace")


class Page(NamedTuple):
    """A request over HTTP."""

    method: str
    path: str
    body: bytes
    headers: dict[str, str]


def ask(server: Server, page: Page) -> tuple[int, str]:
    """Status and body of the response; status 0 if the connection ends without one."""
    connection = http.client.HTTPConnection("127.0.0.1", server.client_port, timeout=DEADLINE_S)
    try:
        with suppress(BrokenPipeError, ConnectionResetError):  # the server has responded without reading the body
            connection.request(page.method, page.path, page.body, page.headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        return 0, type(error).__name__
    finally:
        connection.close()
