"""Plain calls, watches and pages, without any retries that could hide a fault of a proxy."""

import http.client
import queue
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import grpc

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, Stubs


class Watching:
    """A watch call whose responses are read on a thread."""

    def __init__(self, stubs: Stubs, *requests: rpc_pb2.WatchRequest, metadata: Any = ()) -> None:
        self._requests: queue.Queue[rpc_pb2.WatchRequest | None] = queue.Queue()
        for request in requests:
            self._requests.put(request)
        self.call = stubs.watch.Watch(iter(self._requests.get, None), metadata=metadata)
        self.answers: list[rpc_pb2.WatchResponse] = []
        self.error: grpc.RpcError | None = None
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def send(self, request: rpc_pb2.WatchRequest) -> None:
        self._requests.put(request)

    def _read(self) -> None:
        try:
            for answer in self.call:
                self.answers.append(answer)
        except grpc.RpcError as error:
            self.error = error

    @property
    def values(self) -> list[bytes]:
        return [event.kv.value for answer in list(self.answers) for event in answer.events]

    def close(self) -> None:
        self._requests.put(None)
        self.call.cancel()
        self._thread.join(CALL_TIMEOUT_S)


def created(key: bytes, **fields: Any) -> rpc_pb2.WatchRequest:
    return rpc_pb2.WatchRequest(create_request=rpc_pb2.WatchCreateRequest(key=key, **fields))


def put(stubs: Stubs, key: bytes, value: bytes, metadata: Any = ()) -> int:
    answer = stubs.kv.Put(rpc_pb2.PutRequest(key=key, value=value), timeout=CALL_TIMEOUT_S, metadata=metadata)
    return int(answer.header.revision)


def serializable(stubs: Stubs, key: bytes, metadata: Any = ()) -> list[bytes]:
    request = rpc_pb2.RangeRequest(key=key, serializable=True)
    return [pair.value for pair in stubs.kv.Range(request, timeout=CALL_TIMEOUT_S, metadata=metadata).kvs]


@contextmanager
def watching(stubs: Stubs, *requests: rpc_pb2.WatchRequest, metadata: Any = ()) -> Iterator[Watching]:
    watch = Watching(stubs, *requests, metadata=metadata)
    try:
        yield watch
    finally:
        watch.close()


def page(port: int, path: str) -> tuple[int, bytes]:
    """Status and body of a page without TLS."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10.0)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()
