"""Passes requests on, in both directions: those of clients to extensions, and those of extensions to their listener."""

from __future__ import annotations

from typing import TYPE_CHECKING, assert_never

from actcd.actors.extensions.incoming_requests import ASKED_MAX, unavailable
from actcd.actors.messages.common import SoftState
from actcd.actors.messages.extension import ObservedCalls
from actcd.actors.messages.extension_listener import Ack, CloseStream, Connect, MakeCall, OpenStream, SendToStream
from actcd.actors.messages.extension_supervisor import (
    CallReceived,
    ClientLeft,
    ClientMessage,
    HttpRequestReceived,
    RequestWithdrawn,
    SendResponse,
    SendStreamMessage,
    StreamReceived,
    WriteReceived,
)
from actcd.core.extension_life_cycle import State

if TYPE_CHECKING:
    from actcd.actors.extensions.incoming_requests import IncomingRequests
    from actcd.actors.extensions.instances import Extension, Instance
    from actcd.actors.extensions.keeper import InstanceKeeper
    from actcd.actors.messages.extension_supervisor import FromClient, FromInstance, Requester
    from actcd.net.rpc import Status


class Routing:
    """Belongs to ExtensionSupervisor."""

    def __init__(self, keeper: InstanceKeeper) -> None:
        self._keeper = keeper
        self._streams: dict[Requester, tuple[IncomingRequests, int]] = {}
        """For each client's stream: the requests of the extension that serves it, and its ticket."""

    def from_instance(self, message: FromInstance) -> None:
        """Pass on a message of an extension, unless its instance is cut off."""
        if (found := self._keeper.connected(message.instance)) is None:
            if isinstance(message, Connect):
                message.socket.close()
            return
        extension, instance = found
        match message:
            case SendResponse():
                instance.incoming.answer(message)
            case SendStreamMessage():
                instance.incoming.send(message)
            case Ack():
                self._acknowledge(message, extension, instance)
            case MakeCall() | OpenStream() | SendToStream() | CloseStream() | Connect():
                self._keeper.tell_listener(message)
            case _:
                assert_never(message)

    def from_client(self, message: FromClient) -> None:
        match message:
            case HttpRequestReceived() | CallReceived() | WriteReceived():
                self._ask(message)
            case RequestWithdrawn():
                extension = self._keeper.extensions[message.number]
                extension.held.pop(message.requester, None)
                if extension.instance is not None:
                    extension.instance.incoming.withdraw(message.requester)
            case StreamReceived():
                self._open(message)
            case ClientMessage():
                if message.requester in self._streams:
                    requests, ticket = self._streams[message.requester]
                    requests.forward(ticket, message)
            case ClientLeft():
                if message.requester in self._streams:
                    requests, ticket = self._streams.pop(message.requester)
                    requests.forget(ticket, message)
            case _:
                assert_never(message)

    def release_writes(self, extension: Extension) -> None:
        """Pass on the guarded writes that have waited for the start of *extension*."""
        held, extension.held = extension.held, {}
        for message in held.values():
            self._ask(message)

    def _acknowledge(self, message: Ack, extension: Extension, instance: Instance) -> None:
        if message.token < 0:
            instance.incoming.acknowledge(-message.token, message.size_bytes)
        elif message.token:
            self._keeper.tell_listener(message)
        elif message.kind is SoftState:
            instance.acknowledge_role()
        elif message.kind is ObservedCalls:
            extension.audit.acknowledge()
            extension.flush_audit()

    def _ask(self, message: HttpRequestReceived | CallReceived | WriteReceived) -> None:
        extension = self._keeper.extensions[message.number]
        instance = extension.serving
        if instance is None and isinstance(message, WriteReceived) and len(extension.held) < ASKED_MAX:
            extension.held[message.requester] = message
        elif instance is None or not instance.incoming.ask(message):
            message.requester.respond(_refusal(extension))

    def _open(self, message: StreamReceived) -> None:
        extension = self._keeper.extensions[message.number]
        instance = extension.serving
        if instance is not None and (ticket := instance.incoming.open(message)) is not None:
            self._streams[message.requester] = instance.incoming, ticket
        else:
            message.requester.send(_refusal(extension))


def _refusal(extension: Extension) -> Status:
    """Return the reason why *extension* has not taken a request."""
    if extension.cycle.state is State.RUNNING:
        reason = "has too many pending requests"
    elif extension.cycle.state is not State.STANDBY:
        reason = "is not running"
    else:
        reason = "runs only on the leader" if extension.kind.leader_only else "does not run on a learner"
    return unavailable(f"the extension {extension.name} {reason}")
