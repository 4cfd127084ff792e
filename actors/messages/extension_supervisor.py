"""Messages to the ExtensionSupervisor: from the member, from listeners, from extensions, and from its own timers."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Reply, SoftState
from actcd.actors.messages.extension_listener import (
    Ack,
    CloseStream,
    Connect,
    MakeCall,
    OpenStream,
    PauseClient,
    Respond,
    SendToClient,
    SendToStream,
)
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import FromExtensions
from actcd.core.auth.rules import NO_RULES
from actcd.core.types import MemberId

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.extension import WriteRequest
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.auth.rules import AuthInfo, AuthRules
    from actcd.core.extension_faults import Fault
    from actcd.core.metrics import Sample
    from actcd.net.rpc import HttpRequest, Status
    from actcd.services.interceptors.audit import AuditEvent
    from actcd.services.interceptors.slow_requests import SlowRequest


class StartExtensions(NamedTuple):
    """The member is ready: start the extensions in order."""


class StopExtensions(NamedTuple):
    """Stop the extensions in reverse order, then send *after*."""

    after: AnyDelivery


class SetListener(NamedTuple):
    """From the listener that serves the calls of extensions: it is ready, or the member's state has changed."""

    listener: Address[FromExtensions]
    is_learner: bool = False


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


class WorkFailed(NamedTuple):
    """An attempt of an extension at its work has failed. *is_request*: only a client causes the next attempt."""

    instance: int
    fault: Fault
    is_request: bool


class WorkSucceeded(NamedTuple):
    instance: int
    work: str


class ReviewFaults(NamedTuple):
    """From a timer: check which extensions are failing."""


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
    | ReviewFaults
)
InstanceMessage = (
    SoftState
    | SetListener
    | StartExtensions
    | RestartExtension
    | WorkFailed
    | WorkSucceeded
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
