"""Messages from the ExtensionSupervisor to a listener, inside FromExtensions."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    import socket
    from collections.abc import Mapping

    from actcd.actors.messages.extension import Caller, TrackedMessage
    from actcd.actors.runtime.address import Address
    from actcd.net.rpc import Status


# -- from an extension, passed on by the supervisor ----------------------------------------------------------------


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


# -- from the supervisor itself ------------------------------------------------------------------------------------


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
