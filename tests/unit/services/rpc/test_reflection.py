"""Reflection: the descriptions with which tools call a service that they do not know."""

from __future__ import annotations

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool

from actcd.net.rpc import OK
from actcd.proto.health_pb2 import HealthListResponse
from actcd.proto.reflection_pb2 import ServerReflectionRequest, ServerReflectionResponse
from actcd.services.routes import client_routes
from actcd.services.rpc.health import Health
from actcd.services.rpc.reflection import SERVICES, with_reflection
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeStream


def ask(request: ServerReflectionRequest, service: str = SERVICES[0]) -> ServerReflectionResponse:
    """Send one request."""
    stream = FakeStream()
    handler = with_reflection(client_routes(FakeNode())).streams[f"/{service}/ServerReflectionInfo"](stream)
    handler.on_message(request.SerializeToString())
    handler.on_half_close()
    handler.on_closed(OK)
    assert stream.status == OK
    (sent,) = stream.sent
    answer = ServerReflectionResponse.FromString(sent)
    assert answer.original_request == request
    return answer


@pytest.mark.parametrize("service", SERVICES)
def test_every_service_is_listed(service: str) -> None:
    """Each service can be described, with all files that its description imports."""
    names = [
        each.name for each in ask(ServerReflectionRequest(list_services="*"), service).list_services_response.service
    ]
    assert {"etcdserverpb.KV", "v3lockpb.Lock", "v3electionpb.Election", "grpc.health.v1.Health", *SERVICES} <= set(
        names
    )
    for name in names:
        files = ask(ServerReflectionRequest(file_containing_symbol=name)).file_descriptor_response
        pool = descriptor_pool.DescriptorPool()
        left = [descriptor_pb2.FileDescriptorProto.FromString(each) for each in files.file_descriptor_proto]
        known: set[str] = set()
        while left:  # in any order, no file is missing
            ready = [each for each in left if known.issuperset(each.dependency)]
            assert ready, name
            for each in ready:
                pool.Add(each)
                known.add(each.name)
                left.remove(each)
        if name != SERVICES[0]:
            assert pool.FindServiceByName(name).full_name == name


def test_unknown_names_are_not_found() -> None:
    """This covers unknown symbols, unknown files, and unsupported kinds of requests."""
    for request in (
        ServerReflectionRequest(file_containing_symbol="no.such.Thing"),
        ServerReflectionRequest(file_by_filename="none.proto"),
        ServerReflectionRequest(all_extension_numbers_of_type="etcdserverpb.PutRequest"),
        ServerReflectionRequest(),
    ):
        assert ask(request).error_response.error_code == 5
    assert ask(
        ServerReflectionRequest(file_by_filename="actcd/proto/kv.proto")
    ).file_descriptor_response.file_descriptor_proto


def test_it_is_off_by_default() -> None:
    """Etcd does not have it either."""
    assert not any("reflection" in path for path in client_routes(FakeNode()).streams)


def test_health_lists_the_server_as_a_whole() -> None:
    """The server as a whole is the only service with a health."""
    call = FakeCall()
    Health().list_all(call, b"")
    assert call.answer is not None
    assert list(HealthListResponse.FromString(call.answer).statuses) == [""]
