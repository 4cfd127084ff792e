"""Forwards the messages of one stream to and from a member.  Belongs to UpstreamActor."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, assert_never

from actcd.client.drivers.aio import now
from actcd.client.outcome import Outcome, WireError
from actcd.net.rpc import OK, Code, Status
from actcd.net.supervision import drop_tracebacks
from actcd.proxy.grpcproxy.errors import NO_CONNECTION, may_ask_another
from actcd.proxy.grpcproxy.messages import (
    HalfClose,
    MessageReceived,
    OpenStream,
    PauseReading,
    SendMessage,
    StreamOpened,
)
from actcd.proxy.grpcproxy.metadata import TOKENS
from actcd.proxy.grpcproxy.methods import RESUMABLE, WATCH
from actcd.proxy.grpcproxy.upstream.link import DEADLINE_EXCEEDED, LEFT, outcome_of, status_of
from actcd.proxy.grpcproxy.upstream.members import CONNECT_WAIT_S

if TYPE_CHECKING:
    from actcd.client.call import Call
    from actcd.client.drivers.aio import Channel
    from actcd.proxy.grpcproxy.upstream.members import Members


class Relay:
    """One open stream."""

    __slots__ = ("_begun", "_half_closed", "_is_closed", "_may_read", "_queue", "task")

    def __init__(self) -> None:
        self.task: asyncio.Task[None] | None = None
        """The task that runs carry()."""
        self._begun: tuple[Channel, Call] | None = None
        self._queue: list[bytes] = []
        """Messages from the time before it has begun."""
        self._half_closed = False
        self._is_closed = False
        self._may_read = asyncio.Event()
        self._may_read.set()

    def steer(self, message: SendMessage | HalfClose | PauseReading) -> None:
        """Follow a message of the stream's owner."""
        match message:
            case SendMessage() if self._begun is not None:
                channel, call = self._begun
                channel.write(call, message.body)
            case SendMessage():
                self._queue.append(message.body)
            case HalfClose() if self._begun is not None:
                channel, call = self._begun
                channel.finish(call)
            case HalfClose():
                self._half_closed = True
            case PauseReading():
                if message.hold:
                    self._may_read.clear()
                else:
                    self._may_read.set()
            case _:
                assert_never(message)

    def close(self) -> None:
        """Cancel the stream.  Its owner gets no further message of the member."""
        self._is_closed = True
        if self.task is not None:
            self.task.cancel()
            self.task = None  # its exception keeps the frames that refer to the stream

    async def carry(self, members: Members, opening: OpenStream) -> Status:
        """Forward messages in both directions; return the status with which the stream ended."""
        target = await members.take((), CONNECT_WAIT_S)
        if target is None:
            return NO_CONNECTION
        link = members.link_to(target)
        channel = link.channel
        version = await link.version(now() + CONNECT_WAIT_S) if opening.method == WATCH else ""
        if isinstance(version, Outcome):
            return status_of(version)
        try:
            call = await link.start(opening.method, None, opening.metadata, may_leave=True)
        except WireError as error:
            return Status(Code.UNAVAILABLE, str(error))
        until_s = None if opening.timeout_s is None else now() + opening.timeout_s
        stays = opening.method == WATCH and any(name in TOKENS for name, _ in opening.metadata)
        try:
            self._begun = (channel, call)
            for body in self._queue:
                channel.write(call, body)
            self._queue.clear()
            if self._half_closed:
                channel.finish(call)
            opening.tell.tell(StreamOpened(opening.number, version))
            while True:
                await self._may_read.wait()
                message = await channel.receive(call, until_s)
                if message is None:
                    break
                if stays:
                    link.staying.add(call)
                if not self._is_closed:
                    opening.tell.tell(MessageReceived(opening.number, message))
            outcome = outcome_of(call)
        except TimeoutError as error:
            drop_tracebacks(error)
            outcome = DEADLINE_EXCEEDED
        finally:
            await link.end(call)
        if opening.method in RESUMABLE and may_ask_another(outcome, repeatable=False):
            members.picker.failed(target)
            if members.picker.has_healthy:  # clients that require a leader still have one
                outcome = LEFT
        return status_of(outcome) if outcome.code else OK
