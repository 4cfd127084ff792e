"""A gRPC server that rejects each request with its text, for fields that leave no trace in a member's response.

The exceptions: Top returns LOAD, Snapshot hangs, and a watch of `idle` ends after one progress notification.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from threading import Event

import grpc
from google.protobuf import message_factory, text_format

from actcd.proto.rpc_pb2 import WatchResponse
from actcd.proto.usage_pb2 import TopResponse

LOAD = (
    TopResponse.Row(table="methods", name=b"Slow", requests=10, processor_s=0.5),
    TopResponse.Row(table="methods", name=b"Frequent", requests=90),
)


class _Echo(grpc.GenericRpcHandler):
    def service(self, details):
        method = TopResponse.DESCRIPTOR.file.pool.FindMethodByName(details.method[1:].replace("/", "."))
        return grpc.stream_stream_rpc_method_handler(partial(_respond, method))


def _respond(method, requests, context):
    request = message_factory.GetMessageClass(method.input_type).FromString(next(requests))
    if method.name == "Top":
        yield TopResponse(duration_s=request.duration_s, rows=LOAD).SerializeToString()
    elif method.name == "Watch" and request.create_request.key == b"idle":
        watcher = {"header": {"revision": 9}, "watch_id": request.create_request.watch_id}
        for fields in ({"created": True}, {}, {"canceled": True, "compact_revision": 20}):
            yield WatchResponse(**watcher, **fields).SerializeToString()
        _hang(context)
    elif method.name == "Snapshot":
        _hang(context)
    else:
        text = text_format.MessageToString(request, as_one_line=True)
        token = dict(context.invocation_metadata()).get("token")
        context.abort(grpc.StatusCode.INVALID_ARGUMENT, f"{method.name}({text}) with token {token}")


def _hang(context):
    has_ended = Event()
    if context.add_callback(has_ended.set):
        has_ended.wait(30)


@contextmanager
def echo_server(authority, issued):
    """Yield a plain endpoint, and one with TLS that requires a certificate."""
    pair = issued.key.read_bytes(), issued.pem.read_bytes()
    credentials = grpc.ssl_server_credentials([pair], authority.pem.read_bytes(), require_client_auth=True)
    with ThreadPoolExecutor() as pool:
        server = grpc.server(pool, [_Echo()], options=[("grpc.so_reuseport", 0)])
        ports = server.add_insecure_port("127.0.0.1:0"), server.add_secure_port("127.0.0.1:0", credentials)
        server.start()
        try:
            yield [f"127.0.0.1:{port}" for port in ports]
        finally:
            server.stop(None).wait()
