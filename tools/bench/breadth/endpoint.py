"""Sends loads to a member or a proxy, and measures the processor time of processes."""

import json
import time
from base64 import b64encode
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPResponse
from queue import SimpleQueue
from typing import Any, Final

import grpc
from google.protobuf.message import Message

from actcd.core.prefixes import prefix_end
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CHANNEL_OPTIONS
from tests.e2e.harness import Server
from tools.bench import h2load
from tools.bench.processor_time import processor_s

TIMEOUT_S: Final = 120.0
MANY: Final = h2load.Clients(4, 8)
ONE: Final = h2load.Clients(1, 1)
IN_FLIGHT_MAX: Final = 16
QUIET_S: Final = 0.25
QUIET_MS_MAX: Final = 10.0
"""A process is idle if it uses less processor time than this within QUIET_S."""


class Process:
    """A running process."""

    def __init__(self, pid: int) -> None:
        self._pid = pid

    @property
    def used_ms(self) -> float:
        return processor_s(self._pid) * 1000

    def cost_ms[**P](self, work: Callable[P, object], *arguments: P.args, **options: P.kwargs) -> float:
        """Return the time that the process uses during *work*."""
        before_ms = self.used_ms
        work(*arguments, **options)
        return self.used_ms - before_ms

    def settled_ms[**P](self, work: Callable[P, object], *arguments: P.args, **options: P.kwargs) -> float:
        """Like cost_ms(), with the work in the background that follows."""
        return self.cost_ms(work, *arguments, **options) + self.cost_ms(self.settle)

    def settle(self) -> None:
        """Wait until the process is idle, for at most ten seconds."""
        for _ in range(40):
            if self.cost_ms(time.sleep, QUIET_S) < QUIET_MS_MAX:
                return


class Endpoint(Process):
    """A member or a proxy, and a connection of grpcio to it. Methods have names such as ``KV/Range``."""

    def __init__(self, server: Server) -> None:
        super().__init__(server.pid)
        self.server = server
        self.address = server.endpoint
        self.metadata: Sequence[tuple[str, str]] = ()
        self.channel = grpc.insecure_channel(self.address, CHANNEL_OPTIONS)

    def call(self, method: str, request: Message) -> bytes:
        send: Any = self.channel.unary_unary(f"/etcdserverpb.{method}")
        encoded = request.SerializeToString()
        return bytes(send(encoded, timeout=TIMEOUT_S, metadata=self.metadata, wait_for_ready=True))

    def read(self, request: pb.RangeRequest) -> pb.RangeResponse:
        return pb.RangeResponse.FromString(self.call("KV/Range", request))

    def revision(self) -> int:
        return self.read(pb.RangeRequest(key=b"k")).header.revision

    def wait_for_keys(self, prefix: bytes, count: int) -> None:
        """Wait until it has *count* keys with *prefix*. Polls are rare, because they cost time, too."""
        request = pb.RangeRequest(key=prefix, range_end=prefix_end(prefix), count_only=True, serializable=True)
        poll(lambda: self.read(request).count >= count)

    def call_all(self, method: str, requests: Iterable[Message]) -> None:
        send: Any = self.channel.unary_unary(f"/etcdserverpb.{method}")
        pending: deque[Any] = deque()
        for request in requests:
            pending.append(send.future(request.SerializeToString(), timeout=TIMEOUT_S, metadata=self.metadata))
            if len(pending) >= IN_FLIGHT_MAX:
                pending.popleft().result()
        for each in pending:
            each.result()

    def write(self, operations: Sequence[pb.RequestOp], per_txn: int = 100) -> None:
        starts = range(0, len(operations), per_txn)
        self.call_all("KV/Txn", (pb.TxnRequest(success=operations[at : at + per_txn]) for at in starts))

    def repeat(self, method: str, request: Message, count: int, clients: h2load.Clients = MANY) -> None:
        """Send *request* *count* times, with h2load."""
        options = [f"--requests={count}", *(f"--header={name}: {value}" for name, value in self.metadata)]
        h2load.call(f"http://{self.address}", method, request, clients, options, self.server.directory)

    def receive(self, method: str, request: Message) -> None:
        """Read all responses of a method with one request."""
        send: Any = self.channel.unary_stream(f"/etcdserverpb.{method}")
        deque(send(request.SerializeToString(), timeout=TIMEOUT_S), maxlen=0)

    @contextmanager
    def exchange(self, method: str) -> Iterator[tuple[Callable[[Message], None], Iterator[bytes]]]:
        """Yield the function that sends a request, and the responses. etcd's proxy would end a half-closed stream."""
        requests: SimpleQueue[bytes | None] = SimpleQueue()
        begin: Any = self.channel.stream_stream(f"/etcdserverpb.{method}")
        responses = begin(iter(requests.get, None), timeout=TIMEOUT_S)
        try:
            yield lambda request: requests.put(request.SerializeToString()), responses
        finally:
            responses.cancel()
            requests.put(None)

    @contextmanager
    def watch(self, prefix: bytes, start_revision: int = 0) -> Iterator[Iterator[pb.WatchResponse]]:
        """Yield the responses of a watch after its confirmation."""
        create = pb.WatchCreateRequest(key=prefix, range_end=prefix_end(prefix), start_revision=start_revision)
        with self.exchange("Watch/Watch") as (send, responses):
            send(pb.WatchRequest(create_request=create))
            next(responses)
            yield map(pb.WatchResponse.FromString, responses)

    def replay(self, prefix: bytes, events_count: int, start_revision: int = 1) -> None:
        with self.watch(prefix, start_revision) as responses:
            while events_count > 0:
                events_count -= len(next(responses).events)

    @contextmanager
    def posted(self, path: str, body: Mapping[str, object]) -> Iterator[HTTPResponse]:
        """Yield the response to JSON on a new connection."""
        with closing(HTTPConnection(self.address, timeout=TIMEOUT_S)) as connection:
            connection.request("POST", path, as_json(body))
            response = connection.getresponse()
            if response.status != HTTPStatus.OK:
                raise SystemExit(f"{path} has failed with the status {response.status}")
            yield response

    def post(self, path: str, body: Mapping[str, object], count: int = 1) -> None:
        """Send JSON *count* times, each on a new connection."""
        for _ in range(count):
            with self.posted(path, body) as response:
                response.read()

    def repeat_json(self, path: str, body: Mapping[str, object], count: int, connections_count: int = 1) -> None:
        options = ["--h1", f"--requests={count}", f"--clients={connections_count}"]
        h2load.post(f"http://{self.address}{path}", as_json(body), options, self.server.directory)

    def replay_as_json(self, prefix: bytes, events_count: int) -> None:
        create = {"key": prefix, "range_end": prefix_end(prefix), "start_revision": 1}
        with self.posted("/v3/watch", {"create_request": create}) as response:
            count_marks(response.read1, b'"kv"', events_count)


def as_json(body: Mapping[str, object]) -> bytes:
    """Encode a request for the JSON gateway, with bytes as Base64."""
    return json.dumps(body, default=lambda data: b64encode(data).decode()).encode()


def count_marks(read: Callable[[int], bytes], mark: bytes, count: int) -> None:
    """Read until *mark* has appeared *count* times."""
    rest = b""
    while count > 0:
        if not (data := read(1 << 20)):
            raise SystemExit(f"the output has ended {count} events early")
        data = rest + data
        count, rest = count - data.count(mark), data[1 - len(mark) :]


def poll(condition: Callable[[], object]) -> None:
    deadline_s = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline_s:
            raise SystemExit(f"a load has not finished within {TIMEOUT_S} s")
        time.sleep(0.1)
