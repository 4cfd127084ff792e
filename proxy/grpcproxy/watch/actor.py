"""WatchProxyActor: combines clients' watch streams, so that each group uses one stream to a member."""

from __future__ import annotations

from collections import deque
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Final, assert_never, final

from google.protobuf.message import DecodeError

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.errors import Compacted, NoLeader
from actcd.core.metrics import Sample
from actcd.core.mvcc.key_encoding import FROM_KEY
from actcd.net.rpc import Code, Status
from actcd.override import override
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse, WatchRequest, WatchResponse
from actcd.proxy.grpcproxy.errors import NO_CONNECTION
from actcd.proxy.grpcproxy.messages import (
    ClientBlocked,
    ClientClosed,
    ClientHalfClosed,
    ClientMessage,
    ClientOpened,
    Finish,
    Forward,
    Frames,
    MessageReceived,
    StreamEnded,
    StreamOpened,
    WatchesMessage,
)
from actcd.proxy.grpcproxy.methods import RANGE, WATCH
from actcd.proxy.grpcproxy.upstream.shared_streams import Groups, GroupStream
from actcd.proxy.grpcproxy.watch.broadcasts import WatchBroadcasts, coalesced
from actcd.proxy.grpcproxy.watch.watcher import Watcher
from actcd.services.errors import status_of, undecodable

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from actcd.actors.runtime.address import Address
    from actcd.proto.rpc_pb2 import WatchCreateRequest
    from actcd.proxy.grpcproxy.messages import FrontMessage, Group, UpstreamMessage
    from actcd.proxy.grpcproxy.namespace import Namespace

CHECK_TIMEOUT_S: Final = 5.0
INVALID_ID: Final = -1
EMPTY_RANGE: Final = "mvcc: watcher range is empty"
DUPLICATE_ID: Final = "mvcc: duplicate watch ID provided on the WatchStream"
AGAIN: Final = frozenset({Code.OK, Code.UNAVAILABLE, Code.CANCELLED, Code.INTERNAL, Code.UNKNOWN})
"""Codes after which the stream is opened again at another member, without an error for the clients."""

NO_LEADER: Final = status_of(NoLeader())


class Upstream(GroupStream):
    """The watchers of one group, and the stream to a member that they share."""

    def __init__(self, prefix: bytes, group: Group, number: int) -> None:
        super().__init__(group, number)
        self.coalescer: Final = WatchBroadcasts(prefix)
        self.creating: Final[set[int]] = set()
        """Clients whose newest watcher has not been confirmed yet."""


class ClientWatchStream:
    """One client's watch stream."""

    def __init__(self, upstream: Upstream) -> None:
        self.upstream: Final = upstream
        self.watchers: Final[dict[int, Watcher]] = {}
        self.later: Final[deque[WatchRequest]] = deque()
        self.judging = False
        """Whether the permission check for its next watcher is in progress."""
        self.creating: Watcher | None = None
        """Its newest watcher, until the client gets the confirmation.  Later requests wait, because responses keep the
        order of requests."""
        self.blocked = False
        self.next_id = 0


@final
class WatchProxyActor(NodeActor[WatchesMessage]):
    """Feeds the watchers of all clients.

    Owns: clients' watch streams, groups.  Tells: UpstreamActor, ProxyServerActor.  Fails when: never by itself.
    """

    def __init__(
        self, dispatcher: Dispatcher, *, upstream: Address[UpstreamMessage], namespace: Namespace | None
    ) -> None:
        super().__init__(dispatcher)
        self._upstream = upstream
        self._namespace = namespace
        self._front: Address[FrontMessage] | None = None
        self._tokens = count(1)
        self._clients: dict[int, ClientWatchStream] = {}
        make = partial(Upstream, b"" if namespace is None else namespace.prefix)
        self._groups = Groups(upstream, WATCH, make, self.actor_ref)
        self._checks: dict[int, Callable[[object], None]] = {}
        self._saved = 0
        """Events that groups had saved which have ended since."""

    @override
    def handle(self, message: WatchesMessage) -> None:
        match message:
            case ClientOpened():
                self._open(message)
            case ClientMessage():
                self._ask(message)
            case ClientBlocked():
                self._block(message)
            case ClientHalfClosed():
                pass  # the client still wants events after its last request
            case ClientClosed():
                self._close(message.number)
            case Reply():
                judge = self._checks.pop(message.token, None)
                if judge is not None:
                    judge(message.outcome)
            case StreamOpened():
                self._connected(message.number)
            case MessageReceived():
                self._receive(message)
            case StreamEnded():
                self._lost(message)
            case Tick():
                for upstream in self._groups:
                    self._connect(upstream)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))
            case _:
                assert_never(message)

    # -- clients -----------------------------------------------------------------------------------------------------

    def _open(self, message: ClientOpened) -> None:
        self._front = message.front
        self._clients[message.number] = ClientWatchStream(self._groups.join(message.group, message.number))

    def _ask(self, message: ClientMessage) -> None:
        client = self._clients.get(message.number)
        if client is None:
            return
        try:
            request = WatchRequest.FromString(message.body)
        except DecodeError as error:
            self._finish([message.number], undecodable(error))
            return
        client.later.append(request)
        self._go_on(message.number, client)

    def _go_on(self, number: int, client: ClientWatchStream) -> None:
        """Handle requests in their order.  A request after a create waits until that has been checked and confirmed."""
        coalescer = client.upstream.coalescer
        while client.later and not client.judging and client.creating is None:
            request = client.later.popleft()
            match request.WhichOneof("request_union"):
                case "create_request":
                    self._create(number, client, request.create_request)
                case "cancel_request":
                    watcher = client.watchers.pop(request.cancel_request.watch_id, None)
                    if watcher is not None:
                        coalescer.remove(watcher)
                        coalescer.frames.append((number, watcher.canceled(coalescer.header)))
                case "progress_request":
                    if not client.blocked:
                        coalescer.want_progress(number)
        self._flush(client.upstream)

    def _create(self, number: int, client: ClientWatchStream, create: WatchCreateRequest) -> None:
        create.key = create.key or b"\x00"
        end = create.range_end
        if create.start_revision < 0:
            self._refuse_watcher(number, client, Compacted.text)
        elif end not in {b"", FROM_KEY} and end <= create.key:
            self._refuse_watcher(number, client, EMPTY_RANGE)
        elif create.watch_id in client.watchers and create.watch_id:
            self._refuse_watcher(number, client, DUPLICATE_ID)
        else:
            if self._namespace is not None:
                create.key, create.range_end = self._namespace.interval(create.key, end)
            client.judging = True
            self._judge(number, create, client.upstream.group)

    def _judge(self, number: int, create: WatchCreateRequest, group: Group) -> None:
        """Check whether a client may read the range that it wants to watch.

        The member itself would not check it if the new watcher shares one that exists already.
        """
        token = next(self._tokens)
        self._checks[token] = partial(self._end_judging, number, create)
        check = RangeRequest(
            key=create.key, range_end=create.range_end, serializable=True, count_only=True, limit=1
        ).SerializeToString()
        self._upstream.tell(Forward(token, RANGE, check, group.metadata, CHECK_TIMEOUT_S, self.actor_ref))

    def _end_judging(self, number: int, create: WatchCreateRequest, outcome: object) -> None:
        client = self._clients.get(number)
        if client is None:
            return
        client.judging = False
        if isinstance(outcome, Status):
            if outcome.code in {Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED}:
                # The permission is unknown.  Clients reconnect after this status, but not after a canceled watcher.
                self._finish([number], Status(Code.UNAVAILABLE, outcome.message))
                return
            self._refuse_watcher(number, client, outcome.message)
        else:
            assert isinstance(outcome, bytes), outcome
            now = RangeResponse.FromString(outcome).header.revision + 1
            watcher = Watcher(number, self._new_id(client, create.watch_id), create, create.start_revision, now)
            client.watchers[watcher.id] = watcher
            client.creating = watcher
            client.upstream.creating.add(number)
            if not client.blocked:
                client.upstream.coalescer.add(watcher)
            self._connect(client.upstream)
        self._go_on(number, client)

    def _new_id(self, client: ClientWatchStream, wanted: int) -> int:
        if wanted:
            return wanted
        while client.next_id in client.watchers:
            client.next_id += 1
        client.next_id += 1
        return client.next_id - 1

    def _refuse_watcher(self, number: int, client: ClientWatchStream, reason: str) -> None:
        coalescer = client.upstream.coalescer
        answer = WatchResponse(
            header=coalescer.header,
            watch_id=INVALID_ID,
            created=True,
            canceled=True,
            cancel_reason=reason,
        )
        coalescer.frames.append((number, answer.SerializeToString()))

    def _block(self, message: ClientBlocked) -> None:
        """Detach the watchers of a client that does not read.  Afterwards they catch up from history."""
        client = self._clients.get(message.number)
        if client is None or client.blocked == message.blocked:
            return
        client.blocked = message.blocked
        for watcher in client.watchers.values():
            if message.blocked:
                client.upstream.coalescer.remove(watcher)
            else:
                client.upstream.coalescer.add(watcher)
        self._flush(client.upstream)

    def _close(self, number: int) -> None:
        client = self._clients.pop(number, None)
        if client is None:
            return
        upstream = client.upstream
        for watcher in client.watchers.values():
            upstream.coalescer.remove(watcher)
        upstream.coalescer.forget(number)
        upstream.creating.discard(number)
        if self._groups.leave(upstream, number):
            self._saved += upstream.coalescer.events_saved
        else:
            self._flush(upstream)

    # -- members -----------------------------------------------------------------------------------------------------

    def _connect(self, upstream: Upstream) -> None:
        if upstream.coalescer.watcher_count:
            self._groups.open(upstream)

    def _connected(self, number: int) -> None:
        upstream = self._groups.get(number)
        if upstream is not None:
            upstream.connected = True
            upstream.coalescer.connected()
            self._flush(upstream)

    def _receive(self, message: MessageReceived) -> None:
        upstream = self._groups.get(message.number)
        if upstream is None:
            return
        try:
            upstream.coalescer.receive(message.body)
        except DecodeError:
            # The sender does not behave as a member.
            self._lost(self._groups.give_up(message.number))
            return
        self._flush(upstream)

    def _lost(self, message: StreamEnded) -> None:
        # Messages that were sent in the meantime do no harm: their stream no longer exists.
        upstream = self._groups.ended(message.number)
        if upstream is None:
            return
        upstream.coalescer.lost()
        status = message.status
        tells_clients = upstream.group.wants_leader and status.message in {NO_LEADER.message, NO_CONNECTION.message}
        if tells_clients or status.code not in AGAIN:
            self._finish(sorted(upstream.clients), status)

    def _finish(self, numbers: Iterable[int], status: Status) -> None:
        numbers = list(numbers)
        assert self._front is not None, numbers
        self._front.tell(Finish(numbers, status))
        for number in numbers:
            self._close(number)

    def _flush(self, upstream: Upstream) -> None:
        """Send the requests and frames that the coalescer has produced."""
        coalescer = upstream.coalescer
        if coalescer.requests:
            requests, coalescer.requests = coalescer.requests, []
            for request in requests:
                self._groups.send(upstream, request)
        if coalescer.frames:
            frames, coalescer.frames = coalescer.frames, []
            assert self._front is not None, frames
            self._front.tell(Frames(frames))
        for number in [number for number in upstream.creating if self._is_created(number)]:
            upstream.creating.discard(number)
            client = self._clients[number]
            client.creating = None
            self._go_on(number, client)

    def _is_created(self, number: int) -> bool:
        watcher = self._clients[number].creating
        return watcher is None or watcher.announced

    def _samples(self) -> tuple[Sample, ...]:
        coalescers = [upstream.coalescer for upstream in self._groups]
        saved = self._saved + sum(each.events_saved for each in coalescers)
        return (
            Sample("etcd_grpc_proxy_watchers_coalescing_total", coalesced(coalescers)),
            Sample("etcd_grpc_proxy_events_coalescing_total", saved),
        )
