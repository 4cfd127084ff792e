"""What the engine relies on in grpcio's private layer. tests/e2e/installation/test_library_versions.py varies it."""

import time

import grpc
import pytest

from actcd.net.grpcio import internals
from actcd.net.grpcio.port import GrpcioPort
from actcd.net.rpc import Code, Limits
from tests.support.linux import needs_linux

WAIT_S = 60


@pytest.fixture
def port(tmp_path):
    port = GrpcioPort(Limits(), tmp_path)
    port.number = port.server.add_http2_port(b"127.0.0.1:0")  # for grpcio's own client
    port.start()
    yield port
    assert port.queue.poll(0).tag is None
    port.server.request_call(port.queue, port.queue, "unused")
    port.server.shutdown(port.queue, "ended")
    port.server.cancel_all_calls()
    assert [(each.tag, each.success) for each in (event(port), event(port))] == [("unused", False), ("ended", True)]
    port.destroy()


@pytest.fixture
def channel(port):
    with grpc.insecure_channel(f"127.0.0.1:{port.number}", [("grpc.enable_http_proxy", 0)]) as channel:
        yield channel


def event(port):
    return port.queue.poll(time.time() + WAIT_S)


def accept(port):
    assert port.server.request_call(port.queue, port.queue, "call") == 0
    accepted = event(port)
    assert (accepted.tag, accepted.success) == ("call", True)
    return accepted


def run(port, call, *operations):
    assert call.start_server_batch(operations, "batch") == 0
    ended = event(port)
    assert ended.tag == "batch"
    return ended


def test_a_call_has_its_context_and_one_batch_answers_and_closes_it(port, channel):
    response = channel.unary_unary("/a/b").future(b"ping")
    accepted = accept(port)
    call = accepted.call
    assert accepted.call_details.host == b"127.0.0.1:%d" % port.number
    for message in (b"ping", None):
        assert run(port, call, internals.receive_message(0)).batch_operations[0].message() == message
    headers, status = internals.send_headers(None, 0), internals.send_status(None, Code.OK, b"", 0)
    assert run(port, call, headers, internals.send_message(b"pong", 0), status, internals.receive_close(0)).success
    assert response.result() == b"pong"


def test_a_cancellation_is_reported_when_asked_for_later_and_a_late_response_fails(port, channel):
    response = channel.unary_unary("/a/b").future(b"")
    accepted = accept(port)
    response.cancel()
    run(port, accepted.call, internals.receive_close(0))
    assert not run(port, accepted.call, internals.send_headers(None, 0), internals.send_message(b"", 0)).success


@needs_linux
def test_the_socket_needs_no_temporary_folder_and_has_no_name_that_others_could_use(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.net.grpcio.port.TEMPORARY_FOLDERS", [tmp_path / "missing"])
    (folder := tmp_path / ("a long name? " * 15)).mkdir()
    port = GrpcioPort(Limits(), folder)
    with port.address.connect():
        assert not list(folder.iterdir())
    port.close_if_unused()
    with pytest.raises(FileNotFoundError, match="missing"):
        GrpcioPort(Limits(), tmp_path / "missing")
