"""Messages of the proxy's actors.

The sender chooses tokens and stream numbers; each reply contains them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import Drain, StartServing

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Status

Metadata = tuple[tuple[str, str | bytes], ...]


class Group(NamedTuple):
    """Clients that can share a stream to a member."""

    token: str
    wants_leader: bool
    """Whether the stream ends when the member has no leader."""
    metadata: Metadata


# -- to UpstreamActor ------------------------------------------------------------------------------------------------


class Forward(NamedTuple):
    """Send a unary call to a member.  The Reply contains the response or a Status."""

    token: int
    method: str
    body: bytes
    metadata: Metadata
    timeout_s: float | None
    reply_to: Address[Reply]


class ListEndpoints(NamedTuple):
    """The Reply contains the present endpoints, the healthy ones first."""

    token: int
    reply_to: Address[Reply]


class FollowConnections(NamedTuple):
    """Send Connected to *tell* from now on."""

    tell: Address[Connected]


class CancelCall(NamedTuple):
    """Cancel the call of a Forward."""

    token: int
    reply_to: Address[Reply]


class OpenStream(NamedTuple):
    """Open a stream to a member.  *tell* receives its StreamEvents."""

    number: int
    method: str
    metadata: Metadata
    timeout_s: float | None
    tell: Address[StreamEvent]


class SendMessage(NamedTuple):
    number: int
    tell: Address[StreamEvent]
    body: bytes


class HalfClose(NamedTuple):
    """Send nothing more on a stream."""

    number: int
    tell: Address[StreamEvent]


class PauseReading(NamedTuple):
    """Stop reading from a stream; with *hold* false, continue."""

    number: int
    tell: Address[StreamEvent]
    hold: bool


class CloseStream(NamedTuple):
    """End a stream.  No more StreamEvents follow."""

    number: int
    tell: Address[StreamEvent]


UpstreamMessage = (
    Forward
    | ListEndpoints
    | FollowConnections
    | CancelCall
    | OpenStream
    | SendMessage
    | HalfClose
    | PauseReading
    | CloseStream
    | Reply
    | Tick
    | Collect
)

# -- from UpstreamActor ----------------------------------------------------------------------------------------------


class Connected(NamedTuple):
    """There is a new connection to a member. No response has come from it yet."""


class StreamOpened(NamedTuple):
    """The stream is connected to a member."""

    number: int
    version: str = ""
    """The member's release, for watch streams.  Empty if it requires a login for that, as only newer ones do."""


class MessageReceived(NamedTuple):
    """A message from a member."""

    number: int
    body: bytes


class StreamEnded(NamedTuple):
    """The stream has ended."""

    number: int
    status: Status


StreamEvent = StreamOpened | MessageReceived | StreamEnded

# -- from ProxyServerActor to WatchProxyActor and LeaseProxyActor -----------------------------------------------------


class ClientOpened(NamedTuple):
    """A client has opened a stream."""

    number: int
    group: Group
    front: Address[FrontMessage]
    """Receiver of the messages to the client."""


class ClientMessage(NamedTuple):
    """A client has sent a message on its stream."""

    number: int
    body: bytes


class ClientHalfClosed(NamedTuple):
    """A client has closed its side of the stream."""

    number: int


class ClientBlocked(NamedTuple):
    """A client does not read its messages, or (if not *blocked*) has read all of them."""

    number: int
    blocked: bool


class ClientClosed(NamedTuple):
    """A client's stream has ended."""

    number: int


ClientEvent = ClientOpened | ClientMessage | ClientHalfClosed | ClientBlocked | ClientClosed
WatchesMessage = ClientEvent | StreamEvent | Reply | Tick | Collect
LeasesMessage = ClientEvent | StreamEvent | Tick
RegistryMessage = StreamEvent | Reply | Tick | Drain

# -- to ProxyServerActor ----------------------------------------------------------------------------------------------


class Frames(NamedTuple):
    """Messages for clients' streams, in the order of sending."""

    frames: Sequence[tuple[int, bytes]]


class Finish(NamedTuple):
    numbers: Sequence[int]
    status: Status


class ProxyMembersUpdate(NamedTuple):
    """Name and address of all registered proxies."""

    proxies: tuple[tuple[str, str], ...]


FrontMessage = (
    Reply | Connected | Frames | Finish | ProxyMembersUpdate | StreamEvent | Tick | Collect | StartServing | Drain
)
