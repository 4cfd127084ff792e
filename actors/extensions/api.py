"""ExtensionActor, the base class of extensions, and NodeApi, their interface to the member.

An extension has a thread of its own, so it may block; its queue of messages is bounded. The response to each request
arrives as a message (actors/messages/extension.py). If the extension crashes, it is restarted later as a new object,
and the member is not affected. The tutorial is docs/adding-an-extension.md.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar

from actcd.actors.extensions.options import NoOptions
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension import (
    Actors,
    CallResult,
    CloseStream,
    ExtensionMessage,
    GatherMetrics,
    MakeCall,
    Metrics,
    OpenStream,
    Outcome,
    PageResponse,
    PublishMetrics,
    ReportActors,
    SendResponse,
    SendStreamMessage,
    SendToStream,
    StreamEnded,
    StreamMessage,
    WatchUpdate,
)
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.core.errors import Compacted, TooManyRequests
from actcd.core.types import MemberId, Term
from actcd.net.rpc import OK, Code, Status
from actcd.override import override
from actcd.proto.rpc_pb2 import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    SnapshotRequest,
    TxnRequest,
    TxnResponse,
    WatchCreateRequest,
    WatchRequest,
    WatchResponse,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog
    from google.protobuf.message import Message

    from actcd.actors.extensions.founding import Founding
    from actcd.actors.messages.extension import Caller, PageRequest, RpcRequest, StreamOpened, SupervisorMessage
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.clock import Clock
    from actcd.core.metrics import Sample
    from actcd.core.seats.recovery import Predecessor

M = TypeVar("M", bound="Message")

CALLS_MAX = 1000
"""Maximum number of an extension's calls that are pending or have a response that it has not processed yet."""
STREAMS_MAX = 100
WATCH = "/etcdserverpb.Watch/Watch"

_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE = re.compile(r"[\t\x20-\x7e\x80-\xff]*")


@dataclass(frozen=True, slots=True)
class ExtensionInfo:
    """The constant properties of an extension, which stay the same when it is restarted."""

    name: str
    """Its name in the log and in metrics."""
    options: Any
    """An instance of the extension's Options."""
    member_id: MemberId
    member_name: str
    logger: structlog.stdlib.BoundLogger
    clock: Clock
    later: Callable[[float, AnyDelivery], None]


class NodeApi:
    """The member's interface for one life of an extension, from a start to its end.

    Use it only on the extension's thread.

    Calls are made by the member itself, with the rights of root if auth is enabled. `call`, `watch` and `open_stream`
    can also be made on behalf of a *caller* with fewer rights. Methods return a token, and the result arrives as a
    message with this token. They raise TooManyRequests if too many requests are pending.
    """

    def __init__(self, info: ExtensionInfo, life: int, supervisor: Address[SupervisorMessage]) -> None:
        self._info = info
        self._life = life
        self._supervisor = supervisor
        self._last_token = 0
        self._calls = 0
        self._streams: set[int] = set()
        self._decoders: dict[int, Callable[[bytes | Status], object]] = {}
        """For the token of each pending call and open stream, the function that turns an Outcome into a message."""
        self._role = SoftState(Term(0), MemberId(0), is_leader=False)
        self._self: Address[object] | None = None

    # -- constant properties -----------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        """The name of this extension."""
        return self._info.name

    @property
    def options(self) -> Any:  # the extension's own type
        """The extension's options, an instance of its Options."""
        return self._info.options

    @property
    def member_id(self) -> MemberId:
        """This member's id."""
        return self._info.member_id

    @property
    def member_name(self) -> str:
        """This member's name, from the configuration."""
        return self._info.member_name

    @property
    def logger(self) -> structlog.stdlib.BoundLogger:
        """The member's log. The lines contain the extension's name."""
        return self._info.logger

    @property
    def clock(self) -> Clock:
        """The member's clock."""
        return self._info.clock

    # -- the leader: each change arrives as SoftState, the first one soon after the start ----------------------------

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader, as of the last processed message."""
        return self._role.is_leader

    @property
    def leader(self) -> MemberId:
        """The leader's id, or 0 if there is none."""
        return self._role.leader

    # -- calls: the result of each is a CallResult -------------------------------------------------------------------

    def call(self, method: str, request: Message, response: type[Message], *, caller: Caller | None = None) -> int:
        """Call a unary method of the API, given its full path, such as ``/etcdserverpb.Cluster/MemberList``."""
        _check_method(method)
        token = self._question()
        self._decoders[token] = partial(_answer, token, response)
        self._supervisor.tell(MakeCall(self._life, token, method, request.SerializeToString(), caller))
        return token

    def metrics(self) -> int:
        """Request the member's metrics. The response is Metrics."""
        token = self._question()
        self._supervisor.tell(GatherMetrics(self._life, token))
        return token

    def actors(self) -> int:
        """Request a report of the member's actors. The response is Actors.

        The first request starts to trace the messages between actors. Tracing ends ten seconds after the last request.
        """
        token = self._question()
        self._supervisor.tell(ReportActors(self._life, token))
        return token

    def publish(self, samples: Sequence[Sample]) -> None:
        """Show *samples* on /metrics, instead of those published before.

        services/http/metric_families.py has to define their families.
        """
        self._supervisor.tell(PublishMetrics(self._life, samples))

    def put(self, key: bytes, value: bytes, *, lease: int = 0, prev_kv: bool = False) -> int:
        """Put one key. The response is a PutResponse."""
        return self.call(
            "/etcdserverpb.KV/Put", PutRequest(key=key, value=value, lease=lease, prev_kv=prev_kv), PutResponse
        )

    def delete(self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False) -> int:
        """Delete a key or a range. The response is a DeleteRangeResponse."""
        request = DeleteRangeRequest(key=key, range_end=range_end, prev_kv=prev_kv)
        return self.call("/etcdserverpb.KV/DeleteRange", request, DeleteRangeResponse)

    def txn(self, request: TxnRequest) -> int:
        """Run a transaction. The response is a TxnResponse."""
        return self.call("/etcdserverpb.KV/Txn", request, TxnResponse)

    def range(
        self, key: bytes, range_end: bytes = b"", *, revision: int = 0, limit: int = 0, serializable: bool = False
    ) -> int:
        """Read keys, including all writes acknowledged before.

        *serializable*: read this member's current state without waiting, which may be outdated.
        """
        request = RangeRequest(key=key, range_end=range_end, revision=revision, limit=limit, serializable=serializable)
        return self.call("/etcdserverpb.KV/Range", request, RangeResponse)

    def grant(self, ttl_s: int, lease: int = 0) -> int:
        """Grant a lease. The response is a LeaseGrantResponse with its ID."""
        return self.call("/etcdserverpb.Lease/LeaseGrant", LeaseGrantRequest(TTL=ttl_s, ID=lease), LeaseGrantResponse)

    def revoke(self, lease: int) -> int:
        """Revoke a lease, and delete its keys. The response is a LeaseRevokeResponse."""
        return self.call("/etcdserverpb.Lease/LeaseRevoke", LeaseRevokeRequest(ID=lease), LeaseRevokeResponse)

    def time_to_live(self, lease: int, *, keys: bool = False) -> int:
        """Request the remaining time of a lease. The response is a LeaseTimeToLiveResponse."""
        request = LeaseTimeToLiveRequest(ID=lease, keys=keys)
        return self.call("/etcdserverpb.Lease/LeaseTimeToLive", request, LeaseTimeToLiveResponse)

    def keep_alive(self, lease: int) -> int:
        """Renew a lease once. The response is a LeaseKeepAliveResponse, whose TTL is 0 if the lease does not exist."""
        token = self._open("/etcdserverpb.Lease/LeaseKeepAlive", _kept_alive)
        self.send(token, LeaseKeepAliveRequest(ID=lease).SerializeToString(), last=True)
        return token

    # -- streams -----------------------------------------------------------------------------------------------------

    def watch(
        self,
        key: bytes,
        range_end: bytes = b"",
        *,
        start_revision: int = 0,
        prev_kv: bool = False,
        progress_notify: bool = False,
        filters: Sequence[WatchCreateRequest.FilterType] = (),
        caller: Caller | None = None,
    ) -> int:
        """Watch a key or range, from now on or from *start_revision*.

        Events arrive as WatchUpdate messages, until StreamEnded or `close`. A slow extension falls behind, and receives
        the missed events from the history. If they have been compacted by then, the watch ends with a compact_revision.
        """
        create = WatchCreateRequest(
            key=key,
            range_end=range_end,
            start_revision=start_revision,
            prev_kv=prev_kv,
            progress_notify=progress_notify,
            filters=filters,
        )
        token = self._open(WATCH, _watched, caller)
        self.send(token, WatchRequest(create_request=create).SerializeToString())
        return token

    def snapshot(self) -> int:
        """Request the store as a file. StreamMessages with a SnapshotResponse each arrive until StreamEnded."""
        token = self.open_stream("/etcdserverpb.Maintenance/Snapshot")
        self.send(token, SnapshotRequest().SerializeToString(), last=True)
        return token

    def open_stream(self, method: str, *, caller: Caller | None = None, batched: bool = False) -> int:
        """Call a streaming method of the API. StreamMessages arrive until StreamEnded or `close`.

        The events of a *batched* Watch accumulate for up to 50 ms, which costs a busy member much less.
        """
        _check_method(method)
        return self._open(method, _said, caller, batched=batched)

    def send(self, token: int, message: bytes, *, last: bool = False) -> None:
        """Send a message on a stream. *last*: no more will follow. Messages on a stream that has ended are dropped."""
        _check_bytes(message)
        if token not in self._streams:
            return
        self._supervisor.tell(SendToStream(self._life, token, message, last))

    def close(self, token: int) -> None:
        """Close a watch or stream. Messages in flight may still arrive; StreamEnded does not."""
        if token in self._streams:
            self._streams.discard(token)
            del self._decoders[token]
            self._supervisor.tell(CloseStream(self._life, token))

    # -- responses to requests of clients ----------------------------------------------------------------------------

    def answer_http(
        self,
        asked: PageRequest,
        status: int,
        body: bytes,
        content_type: str = "text/plain; charset=utf-8",
        headers: Sequence[tuple[str, str]] = (),
    ) -> None:
        """Respond to a request for a page. Raises ValueError if the response is not valid in HTTP."""
        all_headers = [("content-type", content_type), *headers]
        if not 200 <= status <= 599 or not isinstance(body, bytes):
            raise ValueError(f"invalid response: status {status!r}, body of {type(body).__name__}")
        for name, value in all_headers:
            if not _HEADER_NAME.fullmatch(name) or not _HEADER_VALUE.fullmatch(value):
                raise ValueError(f"invalid header: {name!r}: {value!r}")
        self._answer(asked.ticket, PageResponse(status, all_headers, body))

    def answer(self, called: RpcRequest, response: bytes) -> None:
        """Respond to a call with OK and an encoded response."""
        _check_bytes(response)
        self._answer(called.ticket, response)

    def refuse(self, called: RpcRequest, status: Status) -> None:
        """Respond to a call with an error status."""
        assert status.code, "OK is no refusal"
        self._answer(called.ticket, status)

    def send_to_client(self, opened: StreamOpened, message: bytes) -> None:
        """Send a message on a client's stream. The stream is closed if the client does not read for too long."""
        _check_bytes(message)
        self._supervisor.tell(SendStreamMessage(self._life, opened.ticket, message))

    def finish(self, opened: StreamOpened, status: Status = OK) -> None:
        """Close a client's stream."""
        self._supervisor.tell(SendStreamMessage(self._life, opened.ticket, status))

    # -- time --------------------------------------------------------------------------------------------------------

    def later(self, delay_s: float, message: object) -> None:
        """Send *message* to this extension after *delay_s* seconds, unless this life has ended by then."""
        assert self._self is not None, "for use from setup on"
        if not 0 <= delay_s < float("inf"):
            raise ValueError(f"a delay must be a number of seconds, not {delay_s!r}")
        self._info.later(delay_s, Delivery(self._self, message))

    # -- called by the dispatcher ------------------------------------------------------------------------------------

    def set_address(self, address: Address[object]) -> None:
        """Set the extension's own address."""
        self._self = address

    def decode(self, message: object) -> object:
        """Return the message that the extension receives for one from the member, or None."""
        if not isinstance(message, Outcome):
            return message
        token = message.token
        decoder = self._decoders.get(token) if token in self._streams else self._decoders.pop(token, None)
        return None if decoder is None else decoder(message.content)

    def note(self, message: object) -> None:
        """Update the counters and the leader before *message* is handled."""
        match message:
            case CallResult():
                if message.token in self._streams:
                    self.close(message.token)
                else:
                    self._calls -= 1
            case Metrics() | Actors():
                self._calls -= 1
            case StreamEnded():
                self.close(message.token)
            case SoftState():
                self._role = message

    def _question(self) -> int:
        if self._calls >= CALLS_MAX:
            raise TooManyRequests
        self._calls += 1
        return self._token()

    def _open(
        self,
        method: str,
        wrap: Callable[[int, bytes | Status], object],
        caller: Caller | None = None,
        *,
        batched: bool = False,
    ) -> int:
        if len(self._streams) >= STREAMS_MAX:
            raise TooManyRequests
        token = self._token()
        self._streams.add(token)
        self._decoders[token] = partial(wrap, token)
        self._supervisor.tell(OpenStream(self._life, token, method, caller, batched))
        return token

    def _answer(self, ticket: int, answer: bytes | Status | PageResponse) -> None:
        self._supervisor.tell(SendResponse(self._life, ticket, answer))

    def _token(self) -> int:
        self._last_token += 1
        return self._last_token


class ExtensionActor(NodeActor[Any]):
    """Base class of extensions. Implement setup, handle and teardown.

    Owns: its own state. Tells: the member, through *node*. Fails when: any exception escapes. Then a new object is
    created after a back-off, and its setup runs again.
    """

    Options: ClassVar[type[Any]] = NoOptions
    """A frozen dataclass of the settings below ``options``. Its __post_init__ may raise ValueError."""
    pages: ClassVar[Sequence[str]] = ()
    """Paths that it serves over HTTP. A path that ends with a slash includes everything below it."""
    methods: ClassVar[Sequence[str]] = ()
    """Full paths of the unary gRPC methods that it serves, such as ``/shop.Orders/Cancel``."""
    streams: ClassVar[Sequence[str]] = ()
    """Full paths of the streaming gRPC methods that it serves."""
    observes_calls: ClassVar[bool] = False
    """Whether it receives ObservedCalls."""

    def __init__(self, dispatcher: Dispatcher, node: NodeApi, /) -> None:
        super().__init__(dispatcher)
        self.node = node
        node.set_address(self.actor_ref)

    @classmethod
    def before_founding(cls, options: Any, founding: Founding) -> None:
        """Refuse an empty start by FoundingRefused, or restore data. Called before a member founds a cluster."""

    @classmethod
    def predecessor(cls, options: Any, cluster_ids: Sequence[int], given_up: Callable[[], bool]) -> Predecessor | None:
        """Return the cluster that a new one on the seats of *cluster_ids* succeeds, if any. Raises FoundingRefused."""

    @override
    def handle(self, message: ExtensionMessage | Any) -> None:
        """Process *message* on the extension's own thread. An exception ends this life of the extension."""
        raise NotImplementedError


def _check_bytes(message: object) -> None:
    if not isinstance(message, bytes):
        raise TypeError(f"a message must be bytes, not {type(message).__name__}")


def _check_method(method: object) -> None:
    if not isinstance(method, str):
        raise TypeError(f"a method must be given by its path, not {method!r}")


def _answer(token: int, kind: type[Message], outcome: bytes | Status) -> CallResult:
    if isinstance(outcome, Status):
        return CallResult(token, None, outcome)
    return CallResult(token, kind.FromString(outcome), OK)


def _kept_alive(token: int, outcome: bytes | Status) -> CallResult | None:
    if isinstance(outcome, Status):
        return None if outcome == OK else CallResult(token, None, outcome)
    return CallResult(token, LeaseKeepAliveResponse.FromString(outcome), OK)


def _watched(token: int, outcome: bytes | Status) -> WatchUpdate | StreamEnded:
    if isinstance(outcome, Status):
        return StreamEnded(token, outcome)
    response = WatchResponse.FromString(outcome)
    if response.canceled:
        compacted = response.compact_revision > 0
        status = Status(Code.OUT_OF_RANGE if compacted else Code.CANCELLED, response.cancel_reason or Compacted.text)
        return StreamEnded(token, status, response.compact_revision)
    return WatchUpdate(token, response)


def _said(token: int, outcome: bytes | Status) -> StreamMessage | StreamEnded:
    return StreamEnded(token, outcome) if isinstance(outcome, Status) else StreamMessage(token, outcome)
