"""An actor of the gRPC proxy, whose clients and members are played by a test."""

from __future__ import annotations

from typing import Any

from actcd.net.rpc import Code, Status
from actcd.proxy.grpcproxy.messages import (
    ClientOpened,
    Finish,
    Frames,
    Group,
    OpenStream,
    StreamOpened,
)
from tests.actors.dispatcher import TestDispatcher
from tests.support.fakes import FakeMailbox

LOST = Status(Code.UNAVAILABLE, "connection lost")
ANYBODY = Group("", wants_leader=False, metadata=())
SOMEBODY = Group("token", wants_leader=True, metadata=(("token", "token"),))


class Middle:
    """An actor between clients and members, both played by the test."""

    def __init__(self, make: Any, **more: Any) -> None:
        self.dispatcher = TestDispatcher()
        self.upstream, self.front = FakeMailbox(), FakeMailbox()
        self.actor = self.dispatcher.spawn(make, upstream=self.upstream, **more)

    def tell(self, *messages: Any) -> None:
        self.dispatcher.tell(self.actor, *messages)

    def open(self, *clients: int, group: Group = ANYBODY) -> None:
        """Open the streams of these clients."""
        self.tell(*(ClientOpened(client, group, self.front) for client in clients))

    def asked(self, kind: type[Any]) -> list[Any]:
        """Return and remove the messages of one kind to the member, oldest first."""
        found = [message for message in self.upstream.messages if type(message) is kind]
        self.upstream.messages[:] = [message for message in self.upstream.messages if type(message) is not kind]
        return found

    def stream(self) -> int:
        """Connect the only open stream to the member, and return its number."""
        [opened] = self.asked(OpenStream)
        self.tell(StreamOpened(opened.number))
        return int(opened.number)

    def received(self) -> dict[int, list[bytes]]:
        """Return the frames sent to clients since the last call."""
        found: dict[int, list[bytes]] = {}
        for message in self.front.messages:
            if isinstance(message, Frames):
                for number, frame in message.frames:
                    found.setdefault(number, []).append(frame)
        self.front.messages[:] = [message for message in self.front.messages if not isinstance(message, Frames)]
        return found

    def ended(self) -> list[tuple[tuple[int, ...], Status]]:
        """Return the ends of clients' streams."""
        return [(tuple(each.numbers), each.status) for each in self.front.messages if isinstance(each, Finish)]
