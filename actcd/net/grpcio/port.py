"""A server of grpcio with its private socket, to which only our links connect."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.net.grpcio import internals
from actcd.net.grpcio.address import PrivateAddress
from actcd.net.grpcio.link import WINDOW_BYTES

if TYPE_CHECKING:
    from actcd.net.rpc import Limits

TEMPORARY_FOLDERS = (Path("/dev/shm"), Path("/tmp"))  # noqa: S108 - the socket gets a private folder in one of them
UNLIMITED: Final = 0x7FFFFFFF
OVERSIZE_FACTOR: Final = 4
"""grpcio passes on messages up to this multiple of the limit, so that they are rejected with etcd's text."""


class GrpcioPort:
    """Listens below a temporary folder, or else below *folder*.  Raises OSError."""

    def __init__(self, limits: Limits, folder: Path) -> None:
        self.is_started = False
        self.queue = internals.new_queue()
        self.server = internals.new_server(_options(limits), False)
        self.server.register_completion_queue(self.queue)
        self.address = self._listen(folder)

    def _listen(self, folder: Path) -> PrivateAddress:
        for parent in TEMPORARY_FOLDERS:
            with suppress(OSError):  # missing, read-only or full
                return PrivateAddress(parent, self.server.add_http2_port)
        return PrivateAddress(folder, self.server.add_http2_port)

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
        self.address.close()


def _options(limits: Limits) -> list[tuple[str, int]]:
    return [
        ("grpc.enable_channelz", 0),
        ("grpc.max_receive_message_length", min(OVERSIZE_FACTOR * limits.receive_message_bytes_max, UNLIMITED)),
        ("grpc.max_send_message_length", -1),
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", WINDOW_BYTES),
        # Admission limits the queue, and a member that was suspended must keep its link.
        ("grpc.server.max_pending_requests", UNLIMITED),
        ("grpc.server.max_pending_requests_hard_limit", UNLIMITED),
        ("grpc.server_max_unrequested_time_in_server", UNLIMITED),
        ("grpc.keepalive_time_ms", UNLIMITED),
        ("grpc.http2.ping_timeout_ms", UNLIMITED),
    ]
