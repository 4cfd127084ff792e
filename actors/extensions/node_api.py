"""NodeApi, the interface of an extension to its member.

The response to each request arrives as a message (actors/messages/extension.py). All arguments are checked here, on the
extension's thread, because an exception in an actor of the member would end the process.
"""

from __future__ import annotations

from functools import partial
from math import inf
from threading import Event
from typing import TYPE_CHECKING, Any, cast

from actcd.actors.extensions.checks import (
    check_blocking,
    checked,
    checked_caller,
    checked_enum,
    checked_page,
    checked_sample,
    checked_status,
    ticket_of,
)
from actcd.actors.extensions.health import Health
from actcd.actors.extensions.jobs import Job, Timers, attempt, name_of, report_failure
from actcd.actors.extensions.links import Links
from actcd.actors.extensions.log import ExtensionLogger
from actcd.actors.extensions.options import copy_of
from actcd.actors.extensions.own_metrics import OwnMetrics
from actcd.actors.extensions.periods import Period
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension import (
    Actors,
    CallResult,
    Metrics,
    Outcome,
    PageRequest,
    PeerStatus,
    RpcRequest,
    StreamEnded,
    StreamMessage,
    StreamOpened,
    WatchUpdate,
)
from actcd.actors.messages.extension_listener import CloseStream, MakeCall, OpenStream, SendToStream
from actcd.actors.messages.extension_supervisor import (
    AskPeerStatus,
    GatherMetrics,
    PageResponse,
    PublishMetrics,
    ReportActors,
    SendResponse,
    SendStreamMessage,
)
from actcd.actors.runtime.address import Delivery
from actcd.core.errors import Compacted, TooManyRequests
from actcd.core.types import MemberId, Term
from actcd.net.rpc import OK, Code, Status
from actcd.proto.paths import PATHS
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
    from collections.abc import Callable, Mapping, Sequence

    import pykka
    from google.protobuf.message import Message
    from prometheus_client import CollectorRegistry

    from actcd.actors.extensions.following import Follower
    from actcd.actors.extensions.info import ExtensionInfo
    from actcd.actors.extensions.values import Changes
    from actcd.actors.messages.extension import Caller
    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.runtime.address import Address
    from actcd.core.clock import Clock
    from actcd.core.metrics import Sample

CALLS_MAX = 1000
"""Maximum number of an extension's calls that are pending or have a response that it has not processed yet."""
STREAMS_MAX = 100
WATCH = PATHS["Watch"]


class NodeApi[O = Any]:
    """The member's interface for one instance of an extension, from a start to its end.

    Use its methods only on the extension's thread.

    Calls are made by the member itself, with the rights of root if auth is enabled. `call`, `watch` and `open_stream`
    can also be made on behalf of a *caller* with fewer rights. Methods return a token, and the result arrives as a
    message with this token. They raise TooManyRequests if too many requests are pending.
    """

    def __init__(
        self,
        info: ExtensionInfo,
        instance: int,
        supervisor: Address[SupervisorMessage],
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        self.stopping = Event()
        """Set when this instance is about to stop. Threads and long loops of the extension should end then."""
        self.is_write_pending: Callable[[], bool] = lambda: True
        """For a slow guard: returns whether the client of the write that it checks still waits for the verdict."""
        self.links = Links(instance, supervisor, metadata or {})
        self.own_metrics = OwnMetrics(info, instance, supervisor)
        self.timers = Timers(info)
        self.health = Health(info.clock, instance, supervisor)
        self._logger = ExtensionLogger(info.logger)
        self._info = info
        self._options = copy_of(info.options)  # a restart must not inherit the changes of a crashed instance
        self._instance = instance
        self._supervisor = supervisor
        self.followers: list[Follower] = []
        self._last_token = 0
        self._calls = 0
        self._streams: set[int] = set()
        self._decoders: dict[int, Callable[[bytes | Status], object]] = {}
        """For the token of each pending call and open stream, the function that turns an Outcome into a message."""
        self._role = SoftState(Term(0), MemberId(0), is_leader=False)
        self._has_newest_role = False
        self._self: Address[object] | None = None

    # -- constant properties -----------------------------------------------------------------------------------------

    @property
    def name(self) -> str:
        """The name of this extension."""
        return self._info.name

    @property
    def options(self) -> O:
        """The extension's options, an instance of its Options."""
        return cast("O", self._options)

    @property
    def member_id(self) -> MemberId:
        """This member's id."""
        return self._info.member_id

    @property
    def member_name(self) -> str:
        """This member's name, from the configuration."""
        return self._info.member_name

    @property
    def is_restored(self) -> bool:
        """Whether this member has started from a restored backup, and not from a later raft snapshot."""
        return self._info.is_restored

    def history_id(self) -> int:
        """Return an id of the store's history, which changes after a restore or an empty start. Raises OSError.

        Without the list `members`, each member has its own.
        """
        return self._info.history_id()

    @property
    def logger(self) -> ExtensionLogger:
        """The member's log. The lines contain the extension's name, and can have an ``event`` of their own."""
        return self._logger

    @property
    def registry(self) -> CollectorRegistry:
        """The registry for prometheus-client's metrics, which /metrics shows with the label ``extension``."""
        return self.own_metrics.registry

    @property
    def clock(self) -> Clock:
        """The member's clock."""
        return self._info.clock

    def extension(self, name: str) -> pykka.ActorRef[Any]:
        """Return a reference to the extension *name* of this member. For any thread.

        It stays valid across restarts, and its calls raise ActorDeadError while the extension does not run.
        Raises LookupError if no such extension is configured.
        """
        return self._info.directory.find(name)

    # -- the leader: each change arrives as SoftState, the first one soon after the start ----------------------------

    @property
    def is_leader(self) -> bool:
        """Whether this member is the leader now, whatever waits in the mailbox. False once this instance stops."""
        return self._role.is_leader and not self.links.is_cut_off

    @property
    def term(self) -> int:
        """Raft's current term. With `leader_only` it is constant for an instance, and a later leader's is higher."""
        return self._role.term

    @property
    def leader(self) -> MemberId:
        """The leader's id, or 0 if there is none."""
        return self._role.leader

    # -- calls: the result of each is a CallResult -------------------------------------------------------------------

    def call(self, method: str, request: Message, response: type[Message], *, caller: Caller | None = None) -> int:
        """Call a unary method of the API, given its full path, such as ``/etcdserverpb.Cluster/MemberList``."""
        payload, caller = checked(request.SerializeToString(), bytes), checked_caller(caller)
        checked(method, str)
        check_blocking(response.FromString)
        token = self._question()
        self._decoders[token] = partial(_answer, token, response)
        self._supervisor.tell(MakeCall(self._instance, token, method, payload, caller))
        return token

    def metrics(self) -> int:
        """Request the member's metrics. The response is Metrics."""
        token = self._question()
        self._supervisor.tell(GatherMetrics(self._instance, token))
        return token

    def actors(self) -> int:
        """Request a report of the member's actors. The response is Actors.

        The first request starts to trace the messages between actors. Tracing ends ten seconds after the last request.
        """
        token = self._question()
        self._supervisor.tell(ReportActors(self._instance, token))
        return token

    def publish(self, samples: Sequence[Sample]) -> None:
        """Show *samples* on /metrics, instead of those published before.

        Only the families of services/http/metric_families.py can have labels; `registry` has no such limit.
        """
        self._supervisor.tell(PublishMetrics(self._instance, [checked_sample(each, self.name) for each in samples]))

    def put(self, key: bytes, value: bytes, *, lease: int = 0, prev_kv: bool = False) -> int:
        """Put one key. The response is a PutResponse."""
        return self.call(PATHS["Put"], PutRequest(key=key, value=value, lease=lease, prev_kv=prev_kv), PutResponse)

    def delete(self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False) -> int:
        """Delete a key or a range. The response is a DeleteRangeResponse."""
        request = DeleteRangeRequest(key=key, range_end=range_end, prev_kv=prev_kv)
        return self.call(PATHS["DeleteRange"], request, DeleteRangeResponse)

    def txn(self, request: TxnRequest) -> int:
        """Run a transaction. The response is a TxnResponse."""
        return self.call(PATHS["Txn"], request, TxnResponse)

    def range(
        self, key: bytes, range_end: bytes = b"", *, revision: int = 0, limit: int = 0, serializable: bool = False
    ) -> int:
        """Read keys, including all writes acknowledged before.

        *serializable*: read this member's current state without waiting, which may be outdated.
        """
        request = RangeRequest(key=key, range_end=range_end, revision=revision, limit=limit, serializable=serializable)
        return self.call(PATHS["Range"], request, RangeResponse)

    def grant(self, ttl_s: int, lease: int = 0) -> int:
        """Grant a lease. The response is a LeaseGrantResponse with its ID."""
        return self.call(PATHS["LeaseGrant"], LeaseGrantRequest(TTL=ttl_s, ID=lease), LeaseGrantResponse)

    def revoke(self, lease: int) -> int:
        """Revoke a lease, and delete its keys. The response is a LeaseRevokeResponse."""
        return self.call(PATHS["LeaseRevoke"], LeaseRevokeRequest(ID=lease), LeaseRevokeResponse)

    def time_to_live(self, lease: int, *, keys: bool = False) -> int:
        """Request the remaining time of a lease. The response is a LeaseTimeToLiveResponse."""
        request = LeaseTimeToLiveRequest(ID=lease, keys=keys)
        return self.call(PATHS["LeaseTimeToLive"], request, LeaseTimeToLiveResponse)

    def keep_alive(self, lease: int) -> int:
        """Renew a lease once. The response is a LeaseKeepAliveResponse, whose TTL is 0 if the lease does not exist."""
        token = self._open(PATHS["LeaseKeepAlive"], _kept_alive)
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
            filters=[checked_enum(each) for each in filters],
        )
        token = self._open(WATCH, _watched, caller)
        self.send(token, WatchRequest(create_request=create).SerializeToString())
        return token

    def follow(
        self,
        prefix: str | bytes,
        handler: Callable[[Changes], object],
        *,
        cursor: str | None = "",
        reload_keys: bool = True,
        previous: bool = True,
    ) -> Follower:
        """Call *handler* with the changes of each revision below *prefix*: in order, and at least once.

        The position is kept in the store, for this class of extension, the prefix and the name *cursor*; unless the
        extension is `leader_only`, for each member. Without a position, and after a compaction has passed it, *handler*
        gets a reload with all keys. With ``cursor=None`` no position is kept, so each start begins with a reload.
        A restore causes one, too. With ``reload_keys=False`` a reload has no events, and *handler* can read the keys of
        a large prefix gradually, by ``keys_at(changes.revision)`` of the result.

        The event of a changed or deleted key has its `previous` item. If that is compacted, a reload takes its place.
        ``previous=False`` saves the cost of reading it.

        After an exception, *handler* gets the same changes again, with growing pauses. With ``cursor=None`` it gets a
        reload instead, unless the exception is an OSError, an error of the client or a missing reply of an actor.
        """
        from actcd.actors.extensions.following import Follower  # imports the client

        check_blocking(handler)
        return Follower(
            self, self._info, prefix, handler, cursor, reload_keys=bool(reload_keys), previous=bool(previous)
        )

    def snapshot(self) -> int:
        """Request the store as a file. StreamMessages with a SnapshotResponse each arrive until StreamEnded."""
        token = self.open_stream(PATHS["Snapshot"])
        self.send(token, SnapshotRequest().SerializeToString(), last=True)
        return token

    def open_stream(self, method: str, *, caller: Caller | None = None, batched: bool = False) -> int:
        """Call a streaming method of the API. StreamMessages arrive until StreamEnded or `close`.

        The events of a *batched* Watch accumulate for up to 50 ms, which costs a busy member much less.
        """
        return self._open(checked(method, str), _stream_event, caller, batched=bool(batched))

    def send(self, token: int, message: bytes, *, last: bool = False) -> None:
        """Send a message on a stream. *last*: no more will follow. Messages on a stream that has ended are dropped."""
        checked(message, bytes)
        if token not in self._streams:
            return
        self._supervisor.tell(SendToStream(self._instance, token, message, bool(last)))

    def close(self, token: int) -> None:
        """Close a watch or stream. Messages in flight may still arrive; StreamEnded does not."""
        if token in self._streams:
            self._streams.discard(token)
            del self._decoders[token]
            self._supervisor.tell(CloseStream(self._instance, token))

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
        self._answer(
            ticket_of(asked, PageRequest), checked_page(status, [("content-type", content_type), *headers], body)
        )

    def answer(self, called: RpcRequest, response: bytes) -> None:
        """Respond to a call with OK and an encoded response."""
        self._answer(ticket_of(called, RpcRequest), checked(response, bytes))

    def refuse(self, called: RpcRequest, status: Status) -> None:
        """Respond to a call with an error status."""
        if not status.code:
            raise ValueError("OK is no refusal")
        self._answer(ticket_of(called, RpcRequest), checked_status(status))

    def send_to_client(self, opened: StreamOpened, message: bytes) -> None:
        """Send a message on a client's stream. The stream is closed if the client does not read for too long."""
        self._supervisor.tell(
            SendStreamMessage(self._instance, ticket_of(opened, StreamOpened), checked(message, bytes))
        )

    def finish(self, opened: StreamOpened, status: Status = OK) -> None:
        """Close a client's stream."""
        self._supervisor.tell(
            SendStreamMessage(self._instance, ticket_of(opened, StreamOpened), checked_status(status))
        )

    # -- time --------------------------------------------------------------------------------------------------------

    def later(self, delay_s: float, message: object) -> None:
        """Send *message* to this extension after *delay_s* seconds, unless this instance has ended by then."""
        assert self._self is not None, "for use from setup on"
        self.timers.start(delay_s, Delivery(self._self, message))

    def every(self, interval_s: float, job: Callable[[], object]) -> None:
        """Call *job* on the extension's thread, with a pause of *interval_s* seconds before each call.

        A pause of more than a minute goes on across restarts, and with `leader_only` at the next leader. Its beginning
        is kept in the store, under the names of the extension and of *job*.

        An exception is logged, and the calls go on.
        """
        if not (isinstance(interval_s, int | float) and 0 < interval_s < inf):
            raise ValueError(f"an interval must be a positive number of seconds, not {interval_s!r}")
        check_blocking(job)
        name = self.health.unused_name(name_of(job))
        period = Period(self._info, self.links, name, interval_s)

        def run() -> None:
            if self.stopping.is_set():
                return
            is_done = False
            try:
                is_done = attempt(self, name, partial(report_failure, self, name, job), interval_s) is None
            finally:
                if not is_done and not self.stopping.is_set():
                    period.note_failure()
            if is_done:
                self.health.note_success(name)
                # An interrupted run stays due. Without a leader, the write would hold up the extension's other work.
                if self.leader and not self.stopping.is_set():
                    attempt(self, name, period.begin, interval_s)
            self.later(interval_s, Job(run))

        attempt(self, name, period.resume, interval_s)
        self.later(period.first_wait_s, Job(run))

    def allow_time(self, duration_s: float) -> None:
        """Let the current method go on for *duration_s* seconds from now before it counts as hanging. For any thread.

        Without this, a method has a minute, and `setup` ten seconds.
        """
        if not (isinstance(duration_s, int | float) and duration_s >= 0):
            raise ValueError(f"a duration must be a number of seconds, not {duration_s!r}")
        self.health.allow(duration_s)

    # -- called by the dispatcher ------------------------------------------------------------------------------------

    def peer_status(self, member: MemberId) -> int:
        """Request the status of another member for the console. The response is PeerStatus."""
        checked(member, int)
        token = self._question()
        self._supervisor.tell(AskPeerStatus(self._instance, token, member))
        return token

    def set_role(self, role: SoftState) -> None:
        """Set the leader, on the supervisor's thread."""
        self._role, self._has_newest_role = role, True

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
        """Update the counters before *message* is handled."""
        match message:
            case CallResult():
                if message.token in self._streams:
                    self.close(message.token)
                else:
                    self._calls -= 1
            case Metrics() | Actors() | PeerStatus():
                self._calls -= 1
            case StreamEnded():
                self.close(message.token)
            case SoftState() if not self._has_newest_role:  # without a supervisor, as in an extension's unit tests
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
        caller = checked_caller(caller)
        if len(self._streams) >= STREAMS_MAX:
            raise TooManyRequests
        token = self._token()
        self._streams.add(token)
        self._decoders[token] = partial(wrap, token)
        self._supervisor.tell(OpenStream(self._instance, token, method, caller, batched))
        return token

    def _answer(self, ticket: int, answer: bytes | Status | PageResponse) -> None:
        self._supervisor.tell(SendResponse(self._instance, ticket, answer))

    def _token(self) -> int:
        self._last_token += 1
        return self._last_token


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


def _stream_event(token: int, outcome: bytes | Status) -> StreamMessage | StreamEnded:
    return StreamEnded(token, outcome) if isinstance(outcome, Status) else StreamMessage(token, outcome)
