"""LeaseProxyActor: combines clients' keep-alive streams, so that each group uses one stream to a member."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, assert_never, final, override

from google.protobuf.message import DecodeError

from actcd.actors.messages.common import Tick
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import LeaseKeepAliveRequest, LeaseKeepAliveResponse
from actcd.proxy.grpcproxy.errors import NO_LEADER, is_members_fault, malformed
from actcd.proxy.grpcproxy.lease.keepalives import KeepAlives
from actcd.proxy.grpcproxy.messages import (
    ClientBlocked,
    ClientClosed,
    ClientHalfClosed,
    ClientMessage,
    ClientOpened,
    Finish,
    Frames,
    LeasesMessage,
    MessageReceived,
    StreamEnded,
    StreamOpened,
)
from actcd.proxy.grpcproxy.methods import KEEP_ALIVE
from actcd.proxy.grpcproxy.upstream.shared_streams import Groups, GroupStream
from actcd.services.errors import undecodable

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address
    from actcd.proxy.grpcproxy.messages import FrontMessage, Group, UpstreamMessage


class Upstream(GroupStream):
    """The renewals of one group, and the stream to a member that they share."""

    def __init__(self, group: Group, number: int) -> None:
        super().__init__(group, number)
        self.renewals: Final = KeepAlives()
        self.failed_count = 0
        """Consecutive streams that ended without a response."""


class KeepAliveStream:
    """One client's keep-alive stream."""

    def __init__(self, upstream: Upstream) -> None:
        self.upstream: Final = upstream
        self.waits = 0
        """Requests without a response so far."""
        self.half_closed = False


FAILED_MAX: Final = 3
"""After this many consecutive failed streams, the waiting clients get an error."""


@final
class LeaseProxyActor(NodeActor[LeasesMessage]):
    """Renews leases for all clients.

    Owns: clients' keep-alive streams, groups.  Tells: UpstreamActor, ProxyServerActor.  Fails when: never by itself.
    """

    def __init__(self, dispatcher: Dispatcher, *, upstream: Address[UpstreamMessage]) -> None:
        super().__init__(dispatcher)
        self._front: Address[FrontMessage] | None = None
        self._clients: dict[int, KeepAliveStream] = {}
        self._groups = Groups(upstream, KEEP_ALIVE, Upstream, self.actor_ref)

    @override
    def handle(self, message: LeasesMessage) -> None:
        match message:
            case ClientOpened():
                self._open(message)
            case ClientMessage():
                self._ask(message)
            case ClientBlocked():
                pass  # its stream is paused, so it sends no requests
            case ClientHalfClosed():
                client = self._clients.get(message.number)
                if client is not None:
                    client.half_closed = True
                    self._finish_when_done(message.number, client)
            case ClientClosed():
                self._close(message.number)
            case StreamOpened():
                self._connected(message.number)
            case MessageReceived():
                self._receive(message)
            case StreamEnded():
                self._lost(message)
            case Tick():
                for upstream in self._groups:
                    self._connect(upstream)
            case _:
                assert_never(message)

    def _open(self, message: ClientOpened) -> None:
        self._front = message.front
        self._clients[message.number] = KeepAliveStream(self._groups.join(message.group, message.number))

    def _ask(self, message: ClientMessage) -> None:
        client = self._clients.get(message.number)
        if client is None:
            return
        try:
            lease = LeaseKeepAliveRequest.FromString(message.body).ID
        except DecodeError as error:
            self._finish([message.number], undecodable(error))
            return
        client.waits += 1
        client.upstream.renewals.ask(message.number, lease)
        self._connect(client.upstream)
        self._pump(client.upstream)

    def _close(self, number: int) -> None:
        client = self._clients.pop(number, None)
        if client is None:
            return
        client.upstream.renewals.forget(number)
        self._groups.leave(client.upstream, number)

    # -- upstream ----------------------------------------------------------------------------------------------------

    def _connect(self, upstream: Upstream) -> None:
        if not upstream.renewals.idle:
            self._groups.open(upstream)

    def _connected(self, number: int) -> None:
        upstream = self._groups.get(number)
        if upstream is not None:
            upstream.connected = True
            self._pump(upstream)

    def _pump(self, upstream: Upstream) -> None:
        if upstream.connected:
            for lease in upstream.renewals.to_send():
                self._groups.send(upstream, LeaseKeepAliveRequest(ID=lease).SerializeToString())

    def _receive(self, message: MessageReceived) -> None:
        upstream = self._groups.get(message.number)
        if upstream is None:
            return
        upstream.failed_count = 0
        try:
            lease = LeaseKeepAliveResponse.FromString(message.body).ID
        except DecodeError as error:
            self._groups.close(upstream)
            self._lost(StreamEnded(message.number, malformed(error)))
            return
        streams = [number for number in upstream.renewals.answered(lease) if number in self._clients]
        if streams:
            assert self._front is not None, streams
            self._front.tell(Frames([(number, message.body) for number in streams]))
        for number in streams:
            client = self._clients[number]
            client.waits -= 1
            self._finish_when_done(number, client)
        self._pump(upstream)

    def _lost(self, message: StreamEnded) -> None:
        upstream = self._groups.ended(message.number)
        if upstream is None:
            return
        status = message.status
        if not is_members_fault(status):
            self._finish(upstream.renewals.refused(), status)
            return
        upstream.failed_count += 1
        if upstream.group.wants_leader and status.message == NO_LEADER.message:
            self._finish(sorted(upstream.clients), status)
        elif upstream.failed_count >= FAILED_MAX:
            self._finish(upstream.renewals.fail_all(), Status(Code.UNAVAILABLE, status.message))
        else:
            upstream.renewals.lost()

    # -- ends --------------------------------------------------------------------------------------------------------

    def _finish_when_done(self, number: int, client: KeepAliveStream) -> None:
        if client.half_closed and not client.waits:
            self._finish([number], OK)

    def _finish(self, numbers: list[int], status: Status) -> None:
        if not numbers:
            return
        assert self._front is not None, numbers
        self._front.tell(Finish(tuple(dict.fromkeys(numbers)), status))
        for number in numbers:
            self._close(number)
