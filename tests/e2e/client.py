"""grpcio clients for the end-to-end tests: one channel, and one stub for each service.

The generated stubs have no types. Only this module uses them directly; tests see messages.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from threading import Lock
from typing import Any, Final, NamedTuple

import grpc
import grpc.aio

from actcd.proto import election_pb2_grpc, lock_pb2_grpc, rpc_pb2_grpc

CALL_TIMEOUT_S: Final = 20.0
_READ_ATTEMPTS: Final = 5

# Reconnect at once after a restart, accept responses of any size, and never share a connection between two clients.
CHANNEL_OPTIONS: Final = (
    ("grpc.max_receive_message_length", -1),
    ("grpc.max_send_message_length", -1),
    ("grpc.initial_reconnect_backoff_ms", 20),
    # Despite its name, this also limits the duration of one attempt. A busy machine needs more than a few milliseconds.
    ("grpc.min_reconnect_backoff_ms", 5000),
    ("grpc.max_reconnect_backoff_ms", 100),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_http_proxy", 0),
)


class Stubs(NamedTuple):
    """The services of one server. Each attribute has the service's methods under their names in rpc.proto."""

    kv: Any
    lease: Any
    watch: Any
    maintenance: Any
    cluster: Any
    auth: Any
    election: Any
    lock: Any


def stubs(channel: grpc.Channel | grpc.aio.Channel) -> Stubs:
    """Return stubs on *channel*, blocking or asyncio as the channel is."""
    return Stubs(
        kv=rpc_pb2_grpc.KVStub(channel),
        lease=rpc_pb2_grpc.LeaseStub(channel),
        watch=rpc_pb2_grpc.WatchStub(channel),
        maintenance=rpc_pb2_grpc.MaintenanceStub(channel),
        cluster=rpc_pb2_grpc.ClusterStub(channel),
        auth=rpc_pb2_grpc.AuthStub(channel),
        election=election_pb2_grpc.ElectionStub(channel),
        lock=lock_pb2_grpc.LockStub(channel),
    )


_open: dict[ExitStack, tuple[str, Stubs]] = {}
"""The endpoint and stubs of each open `connect`, by the stack that closes its channels."""
_open_lock: Final = Lock()


@contextmanager
def connect(endpoint: str) -> Iterator[Stubs]:
    """Return blocking stubs on a new connection, which is closed at the end. They survive restarts of the server."""
    with ExitStack() as channels:
        client = _dial(endpoint, channels)
        with _open_lock:
            _open[channels] = (endpoint, client)
        try:
            yield client
        finally:
            with _open_lock:
                del _open[channels]


def renew_channels(endpoint: str) -> None:
    """Give all stubs of *endpoint* new channels. The harness calls this when it starts a server.

    An idle channel notices the end of its server only by a failed call, and one that has noticed it rejects calls until
    its next attempt to connect.
    """
    with _open_lock:
        for channels, (target, client) in _open.items():
            if target == endpoint:
                for stub, new in zip(client, _dial(endpoint, channels), strict=True):
                    vars(stub).update(vars(new))


def _dial(endpoint: str, channels: ExitStack) -> Stubs:
    client = stubs(channels.enter_context(grpc.insecure_channel(endpoint, options=CHANNEL_OPTIONS)))
    client.kv.Range = _RepeatedRead(client.kv.Range)
    client.cluster.MemberList = _RepeatedRead(client.cluster.MemberList)
    return client


class _RepeatedRead:
    """A read that is repeated after a change of the leader, as by etcd's client: a busy machine causes elections."""

    def __init__(self, method: Any) -> None:
        self._method = method
        self.future = method.future
        self.with_call = method.with_call

    def __call__(self, request: Any, **options: Any) -> Any:
        for _ in range(_READ_ATTEMPTS - 1):
            try:
                return self._method(request, **options)
            except grpc.RpcError as error:
                if error.details() != "etcdserver: leader changed":
                    raise
        return self._method(request, **options)


def aio_channel(endpoint: str) -> grpc.aio.Channel:
    """Return a new asyncio channel. The caller closes it."""
    return grpc.aio.insecure_channel(endpoint, options=CHANNEL_OPTIONS)
