"""Watchers that catch up while their connection breaks miss no event and see none twice.

The member's revision is far ahead of the events that it sends first, which is normal for such a watcher.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import grpc
import pytest

from actcd.cli.client.connection import CommandClient
from actcd.client.blocking.response_watch import ResponseWatch
from actcd.client.cursor import Watched
from actcd.client.settings import Settings
from actcd.daemon.discovery.cancellation import StopToken
from actcd.daemon.discovery.v3 import Secure, Service, V3Registry
from actcd.proto.kv_pb2 import Event, KeyValue
from actcd.proto.rpc_pb2 import ResponseHeader, WatchRequest, WatchResponse
from actcd.proto.rpc_pb2_grpc import WatchServicer, add_WatchServicer_to_server

pytestmark = pytest.mark.e2e

NEWEST = 30
PER_RESPONSE = 4


class FakeMember(WatchServicer):
    """Sends four revisions with one event each on every stream, and then ends the stream."""

    def Watch(self, requests: Iterator[WatchRequest], context: grpc.ServicerContext) -> Iterator[WatchResponse]:  # noqa: N802 - its name
        first = next(requests).create_request.start_revision
        if first > NEWEST:
            context.abort(grpc.StatusCode.FAILED_PRECONDITION, "the client has skipped events")
        header = ResponseHeader(revision=NEWEST)
        yield WatchResponse(header=header, created=True)
        revisions = range(first, min(first + PER_RESPONSE, NEWEST + 1))
        puts = [Event(kv=KeyValue(key=b"k%d" % each, value=b"v", mod_revision=each)) for each in revisions]
        yield WatchResponse(header=header, events=puts)
        context.abort(grpc.StatusCode.UNAVAILABLE, "the member ends")


@pytest.fixture
def endpoint() -> Iterator[str]:
    """The address of such a member."""
    with ThreadPoolExecutor() as threads:
        server = grpc.server(threads)
        add_WatchServicer_to_server(FakeMember(), server)
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        yield f"127.0.0.1:{port}"
        server.stop(None).wait()


def test_watchers_of_commands_resume(endpoint: str) -> None:
    """This watcher is used by `actcd watch`, `make-mirror` and `elect --listen`."""
    received: list[int] = []
    with (
        CommandClient([endpoint], Settings()) as client,
        ResponseWatch(client.connections, Watched(b"k", b"l"), 2) as responses,
    ):
        while NEWEST not in received:
            received += [event.kv.mod_revision for event in next(responses).events]
    assert received == list(range(2, NEWEST + 1))


def test_watchers_of_discovery_resume(endpoint: str) -> None:
    """Discovery misses no registered member, which would be missing from the new cluster."""
    received, position = [], 1
    with closing(V3Registry(Service((endpoint,), Secure()), "token", StopToken(lambda: False))) as registry:
        while position < NEWEST:
            found = registry.later(position)
            received += [member.order for member in found.members]
            position = found.position
    assert len(received) == NEWEST - 1
