"""A server of grpcio with its bound port.  Clients that connect wait until a GrpcioListener serves them."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio import internals
from actcd.net.keep_alive import keep_port_alive

if TYPE_CHECKING:
    import grpc

    from actcd.net.rpc import Limits

PING_STRIKES_MAX: Final = 2
UNACCEPTED_MAX: Final = 50_000
UNACCEPTED_S_MAX: Final = 3600
"""How many calls may wait in grpcio to be accepted, and how long.  Its defaults are 1,000 calls and 30 s."""
OVERSIZE_FACTOR: Final = 4
"""grpcio passes on messages up to this multiple of the limit, so that they are rejected with etcd's text."""

# grpcio would log a header that is not UTF-8, whose value may be a token.
logging.getLogger(internals.LOGGER).addFilter(lambda record: record.msg != "Invalid encoding on %s")


class GrpcioPort:
    """Listens on *address*, HOST:PORT (0: any) or unix:PATH.  Raises OSError; grpcio does not give the reason."""

    def __init__(
        self,
        address: str,
        limits: Limits,
        credentials: grpc.ServerCredentials | None = None,
        *,
        reuse_port: bool = False,
    ) -> None:
        self.is_secure: Final = credentials is not None
        self.is_started = False
        self.message_bytes_max: Final = limits.receive_message_bytes_max
        self.queue = internals.new_queue()
        options = [("grpc.so_reuseport", int(reuse_port)), *_options(limits, is_secure=self.is_secure)]
        self.server = internals.new_server(options, False)
        self.server.register_completion_queue(self.queue)
        self.number: Final = self.server.add_http2_port(address.encode(), internals.unwrapped(credentials))
        if not self.number:
            self.close_if_unused()
            other_cause = ", or does not accept the certificate's kind of key or its key usage" * self.is_secure
            raise OSError(f"grpcio cannot bind this address{other_cause}")
        keep_port_alive(self.number)

    def start(self) -> None:
        """Accept connections.  The caller must later shut the server down, and destroy it."""
        self.is_started = True
        self.server.start(backup_queue=False)

    def close_if_unused(self) -> None:
        if not self.is_started:
            self.start()  # grpcio releases a port only by a shutdown, which needs a start
            self.server.shutdown(self.queue, None)
            self.server.cancel_all_calls()
            self.queue.poll()
            self.destroy()

    def destroy(self) -> None:
        """Free the server after its shutdown.  grpcio ends its threads with the last server, queue or channel."""
        self.server.destroy()
        del self.server, self.queue


def _options(limits: Limits, *, is_secure: bool) -> list[tuple[str, int]]:
    options = [
        ("grpc.enable_channelz", 0),
        ("grpc.server_handshake_timeout_ms", int(limits.header_timeout_s * 1000)),
        ("grpc.max_allowed_incoming_connections", limits.connections_max),
        ("grpc.server.max_pending_requests", UNACCEPTED_MAX),
        ("grpc.server.max_pending_requests_hard_limit", UNACCEPTED_MAX),
        ("grpc.server_max_unrequested_time_in_server", UNACCEPTED_S_MAX),
        ("grpc.max_receive_message_length", OVERSIZE_FACTOR * limits.receive_message_bytes_max),
        ("grpc.max_send_message_length", -1),
        ("grpc.max_metadata_size", limits.header_list_bytes_max),
        ("grpc.http2.min_ping_interval_without_data_ms", int(limits.keepalive_min_time_s * 1000)),
        ("grpc.http2.max_ping_strikes", 0 if is_secure else PING_STRIKES_MAX),  # 0: no limit
    ]
    if limits.concurrent_streams_max < 0x7FFFFFFF:
        options.append(("grpc.max_concurrent_streams", limits.concurrent_streams_max))
        # grpcio would also count ended calls that are not freed yet, and so refuse clients that keep to the limit.
        options.append(("grpc.http.overload_protection", 0))
    if limits.keepalive_interval_s:
        timeout_ms = int((limits.keepalive_timeout_s or 20.0) * 1000)
        # By default grpcio pings only clients with open calls, at most twice without data, and waits a minute for
        # the acknowledgement.
        options += [
            ("grpc.keepalive_time_ms", int(limits.keepalive_interval_s * 1000)),
            ("grpc.keepalive_timeout_ms", timeout_ms),
            ("grpc.http2.ping_timeout_ms", timeout_ms),
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
        ]
    return [(name, min(value, 0x7FFFFFFF)) for name, value in options]
