"""Messages to extensions, to the ExtensionSupervisor, and from the supervisor to the listeners.

The response to each request of an extension is one of the messages in the first group, and arrives on its own thread.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.actors.messages.common import Reply, SoftState
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import FromExtensions
from actcd.core.auth.rules import NO_RULES
from actcd.core.types import MemberId
from actcd.services.http.access_control import host_in, is_cross_site

if TYPE_CHECKING:
    import socket
    from collections.abc import Mapping, Sequence

    from actcd.actors.runtime.actor_report import ActorReport
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.core.metrics import Sample
    from actcd.net.rpc import HttpRequest, Status
    from actcd.proto.rpc_pb2 import WatchResponse
    from actcd.services.interceptors.audit import AuditEvent
    from actcd.services.interceptors.slow_requests import SlowRequest


class Caller(NamedTuple):
    """The client on whose behalf an extension makes a call.

    The call has its permissions, and audits show it as the client's.
    """

    peer: str
    """The client's address, as in its request."""
    identity: AuthInfo


# -- to an extension -----------------------------------------------------------------------------------------------


class CallResult(NamedTuple):
    """The result of the extension's call *token*: a response, or the status with which it was rejected."""

    token: int
    response: Any
    """A message of the method's response type, or None if the call was rejected."""
    status: Status


class WatchUpdate(NamedTuple):
    """The watch *token* was created, has events, or reports its progress."""

    token: int
    response: WatchResponse


class StreamMessage(NamedTuple):
    """A message on the stream *token*."""

    token: int
    message: bytes


class StreamEnded(NamedTuple):
    """The stream or watch *token* has ended."""

    token: int
    status: Status
    compact_revision: int = 0
    """For a watch whose start revision was compacted: the oldest available revision."""


class Metrics(NamedTuple):
    """The metrics requested with *token*: those of /metrics, except for the ones of the Python process."""

    token: int
    samples: Sequence[Sample]
    slow_requests: Sequence[SlowRequest] = ()
    """The latest requests that took longer than ``warning-unary-request-duration``, oldest first."""


class PeerStatus(NamedTuple):
    """The response to AskPeerStatus."""

    token: int
    http_status: int
    """0 without a response; 404 from etcd, and from actcd up to 0.4.0."""
    body: bytes = b""


class Actors(NamedTuple):
    """A report of the member's actors and extensions, requested with *token*."""

    token: int
    actors: Sequence[ActorReport]
    extensions: Sequence[Mapping[str, object]]
    """As in /debug/vars."""


class ObservedCalls(NamedTuple):
    """Calls of clients that have ended since the previous message, oldest first."""

    calls: Sequence[AuditEvent]
    lost: int
    """Number of further calls that were dropped because the extension was too slow."""


class PageRequest(NamedTuple):
    """A client requests one of the extension's pages. Respond with ``node.answer_http``."""

    ticket: int
    request: HttpRequest
    identity: AuthInfo
    """The client's user; ANONYMOUS while auth is disabled."""
    rules: AuthRules = NO_RULES
    """The permissions of all users, and whether auth is enabled."""
    is_local: bool = False
    """Whether the listener is reachable only from this machine."""

    @property
    def host(self) -> str:
        """The host name in the client's request, without the port."""
        return host_in(self.request)

    @property
    def is_cross_site(self) -> bool:
        """Whether a page of another site caused the request in a browser, without an action of the user."""
        return is_cross_site(self.request)


class RpcRequest(NamedTuple):
    """A client calls one of the extension's gRPC methods. Respond with ``node.answer`` or ``node.refuse``."""

    ticket: int
    method: str
    payload: bytes
    peer: str
    identity: AuthInfo


class StreamOpened(NamedTuple):
    """A client opens one of the extension's streams. Use ``node.send_to_client`` and ``node.finish``."""

    ticket: int
    method: str
    peer: str
    identity: AuthInfo


class RequestMessage(NamedTuple):
    """A client sends a message on an open stream."""

    ticket: int
    payload: bytes


class RequestsEnded(NamedTuple):
    """The client will send no more messages on the stream, but still receives them."""

    ticket: int


class ClientStreamClosed(NamedTuple):
    """A client's stream has ended, closed by either side."""

    ticket: int
    status: Status


ExtensionMessage = (
    CallResult
    | WatchUpdate
    | StreamMessage
    | StreamEnded
    | Metrics
    | Actors
    | PeerStatus
    | ObservedCalls
    | PageRequest
    | RpcRequest
    | StreamOpened
    | RequestMessage
    | RequestsEnded
    | ClientStreamClosed
    | SoftState
)


class Outcome(NamedTuple):
    """From a listener: a response or the status of the call or stream *token*. The extension's thread decodes it."""

    token: int
    content: bytes | Status


class WriteRequest(NamedTuple):
    """A request that the extension's guards have to check: the field *tag* of an entry. The response is a Status."""

    ticket: int
    tag: bytes
    body: bytes
    caller: Caller

    @property
    def sender(self) -> str:
        """The user, or without one the connection. Senders share a guard equally."""
        return self.caller.identity.user or self.caller.peer


class TrackedMessage(NamedTuple):
    """Carries a message from the member to an extension, whose thread sends an Ack when it has handled the message."""

    message: ExtensionMessage | Outcome | WriteRequest
    token: int = 0
    size_bytes: int = 0


# -- to the ExtensionSupervisor ------------------------------------------------------------------------------------


class StartExtensions(NamedTuple):
    """The member is ready: start the extensions in order."""


class StopExtensions(NamedTuple):
    """Stop the extensions in reverse order, then send *after*."""

    after: AnyDelivery


class SetListener(NamedTuple):
    """From the listener that serves the calls of extensions: it is ready, or the member's state has changed."""

    listener: Address[FromExtensions]
    is_learner: bool = False
    has_auth: bool = False


class Connect(NamedTuple):
    """An extension's client opens a connection. The receiver owns *socket*, which is one end of a pair."""

    instance: int
    socket: socket.socket


class MakeCall(NamedTuple):
    """An extension calls a unary method. *instance* identifies the extension and its restart."""

    instance: int
    token: int
    method: str
    payload: bytes
    caller: Caller | None = None
    """None: the extension itself."""


class OpenStream(NamedTuple):
    """An extension opens a stream."""

    instance: int
    token: int
    method: str
    caller: Caller | None = None
    is_batched: bool = False


class AskPeerStatus(NamedTuple):
    """Ask another member for its status, at its peer port. The response is PeerStatus."""

    instance: int
    token: int
    member: MemberId


class GatherMetrics(NamedTuple):
    """An extension requests the member's metrics."""

    instance: int
    token: int


class ReportActors(NamedTuple):
    """An extension requests a report of the actors."""

    instance: int
    token: int


class SendToStream(NamedTuple):
    """An extension sends a message on one of its streams. *last*: no more will follow."""

    instance: int
    token: int
    payload: bytes
    last: bool = False


class CloseStream(NamedTuple):
    """An extension closes a stream or watch."""

    instance: int
    token: int


class Ack(NamedTuple):
    """An extension has handled a message of *size_bytes* on the stream *token*.

    *token* is 0 for a message without a stream. For a client's stream, it is the negated ticket.
    """

    instance: int
    token: int
    size_bytes: int
    kind: type


class PageResponse(NamedTuple):
    status: int
    headers: Sequence[tuple[str, str]]
    body: bytes


class SendResponse(NamedTuple):
    """An extension responds to a request."""

    instance: int
    ticket: int
    outcome: bytes | Status | PageResponse


class ExtensionStarted(NamedTuple):
    """The extension's setup has finished."""

    instance: int


class ExtensionCrashed(NamedTuple):
    """An exception ends this instance; its teardown follows.

    The fields are texts, because formatting the exception runs the extension's code.
    """

    instance: int
    kind: str
    error: str
    stacktrace: str


class ExtensionQuits(NamedTuple):
    """Pykka's `stop` ends this instance; its on_stop follows. The extension is not restarted."""

    instance: int


class ExtensionEnded(NamedTuple):
    """The extension's thread has ended."""

    instance: int


class RestartExtension(NamedTuple):
    """The back-off of the extension *number*, after its crash number *restarts*, is over."""

    number: int
    restarts: int


class StillStopping(NamedTuple):
    """The time limit for stopping this instance is over."""

    instance: int


class StillStarting(NamedTuple):
    """The time in which this instance should have finished its setup is over."""

    instance: int


class StopNext(NamedTuple):
    """This instance has used its share of the time for stopping, so the next extension is stopped now."""

    instance: int


class StopTimeout(NamedTuple):
    """The total time for stopping is over."""


class Requester(NamedTuple):
    """Identifies a client's request or stream: its listener, and its token there."""

    listener: Address[FromExtensions]
    token: int

    def respond(self, outcome: object) -> None:
        self.listener.tell(FromExtensions(Respond(self.token, outcome)))

    def send(self, content: bytes | Status) -> None:
        self.listener.tell(FromExtensions(SendToClient(self.token, content)))

    def pause(self, *, is_paused: bool) -> None:
        self.listener.tell(FromExtensions(PauseClient(self.token, is_paused)))


class HttpRequestReceived(NamedTuple):
    """A listener has received a request for a page of the extension *number*."""

    number: int
    request: HttpRequest
    identity: AuthInfo
    requester: Requester
    rules: AuthRules = NO_RULES
    is_local: bool = False


class CallReceived(NamedTuple):
    """A listener has received a call to a method of the extension *number*."""

    number: int
    requester: Requester
    method: str
    peer: str
    payload: bytes
    identity: AuthInfo


class WriteReceived(NamedTuple):
    """A listener has received a write below a prefix that the extension *number* guards."""

    number: int
    requester: Requester
    request: WriteRequest


class RequestWithdrawn(NamedTuple):
    """The listener no longer waits for the response of the extension *number*."""

    number: int
    requester: Requester


class StreamReceived(NamedTuple):
    """A client has opened a stream of the extension *number* at a listener."""

    number: int
    requester: Requester
    method: str
    peer: str
    identity: AuthInfo


class ClientMessage(NamedTuple):
    """The client of a stream has sent a message. None: it will send no more."""

    requester: Requester
    message: bytes | None


class ClientLeft(NamedTuple):
    """A stream that a client has opened has ended."""

    requester: Requester
    status: Status


class SendStreamMessage(NamedTuple):
    """An extension sends a message on a client's stream. A Status ends the stream."""

    instance: int
    ticket: int
    content: bytes | Status


class PublishMetrics(NamedTuple):
    """An extension's own metrics, which replace those that it published before."""

    instance: int
    samples: Sequence[Sample]


class RegistryRead(NamedTuple):
    """The metrics in an extension's registry, as of the scrape *number* or later."""

    instance: int
    number: int
    samples: Sequence[Sample]


class ScrapeTimeout(NamedTuple):
    """The scrape *number* has timed out: respond without the registries that are still missing."""

    number: int


class CallEnded(NamedTuple):
    """A client's call has ended."""

    call: AuditEvent


class SlowRequestEnded(NamedTuple):
    """A listener has answered a slow request."""

    request: SlowRequest


class Describe(NamedTuple):
    """Respond with the states of the extensions."""

    requester: Requester


FromInstance = MakeCall | OpenStream | SendToStream | CloseStream | Connect | SendResponse | SendStreamMessage | Ack
FromClient = (
    HttpRequestReceived | CallReceived | WriteReceived | RequestWithdrawn | StreamReceived | ClientMessage | ClientLeft
)
ReportMessage = (
    PublishMetrics
    | SlowRequestEnded
    | GatherMetrics
    | AskPeerStatus
    | Reply
    | ReportActors
    | Describe
    | Collect
    | RegistryRead
    | ScrapeTimeout
)
InstanceMessage = (
    SoftState
    | SetListener
    | StartExtensions
    | RestartExtension
    | StillStarting
    | ExtensionCrashed
    | ExtensionQuits
    | StillStopping
    | ExtensionEnded
    | StopExtensions
    | StopNext
    | StopTimeout
)
SupervisorMessage = CallEnded | FromInstance | FromClient | ReportMessage | ExtensionStarted | InstanceMessage
"""The supervisor also receives Configure, of extension_config.py."""

# -- to a listener, inside FromExtensions --------------------------------------------------------------------------


class Respond(NamedTuple):
    """The outcome of the listener's request *token*: a Status if it has failed."""

    token: int
    outcome: object


class SendToClient(NamedTuple):
    """Send a message on the client's stream *token*. A Status ends the stream."""

    token: int
    content: bytes | Status


class PauseClient(NamedTuple):
    """Stop reading from the client's stream *token*, or continue."""

    token: int
    is_paused: bool


class InstanceBegan(NamedTuple):
    """Send the outcomes of the calls and streams of *instance* to *extension*."""

    instance: int
    extension: Address[TrackedMessage]
    metadata: Mapping[str, str]
    """The gRPC metadata of each call and stream."""


class InstanceEnded(NamedTuple):
    """Cancel the calls and streams of *instance*. No message about it follows."""

    instance: int


ListenerMessage = (
    Respond
    | SendToClient
    | PauseClient
    | InstanceBegan
    | InstanceEnded
    | Connect
    | MakeCall
    | OpenStream
    | SendToStream
    | CloseStream
    | Ack
)
