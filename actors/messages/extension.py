"""Messages to an extension, which arrive on its own thread. Those that actcd.extension exports are public."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.actors.messages.common import SoftState
from actcd.core.auth.rules import NO_RULES
from actcd.services.http.access_control import host_in, is_cross_site

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.actors.runtime.actor_report import ActorReport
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


class FailedWork(NamedTuple):
    """A job of an extension whose last attempt has failed."""

    extension: str
    error: str
    """It may contain keys, paths and URLs, so no page without a login shows it."""
    samples: Sequence[Sample]
    """The metrics that the extension has published."""


class Metrics(NamedTuple):
    """The metrics requested with *token*: those of /metrics, except for the ones of the Python process."""

    token: int
    samples: Sequence[Sample]
    slow_requests: Sequence[SlowRequest] = ()
    """The latest requests that took longer than ``warning-unary-request-duration``, oldest first."""
    failed_work: Sequence[FailedWork] = ()


class PeerStatus(NamedTuple):
    """The response to AskPeerStatus."""

    token: int
    http_status: int
    """0 without a response; 404 from etcd."""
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
