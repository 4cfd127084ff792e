"""Calls on one connection to a member.  Belongs to UpstreamActor."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from actcd.client.errors import is_interrupted
from actcd.client.methods import WAITING
from actcd.client.outcome import CANCELLED, Outcome, WireError
from actcd.net.event_loop import drop_tracebacks
from actcd.net.rpc import Code
from actcd.proto.rpc_pb2 import StatusResponse, WatchCreateRequest, WatchRequest, WatchResponse
from actcd.proxy.grpcproxy.methods import REPEATABLE, STATUS, WATCH
from actcd.proxy.grpcproxy.upstream.connections import block_of

if TYPE_CHECKING:
    from collections.abc import Container

    from actcd.client.call import Call
    from actcd.client.drivers.aio import Channel
    from actcd.proxy.grpcproxy.messages import Metadata

DEADLINE_EXCEEDED: Final = Outcome(Code.DEADLINE_EXCEEDED, "Deadline Exceeded")
LOST: Final = Outcome(Code.UNAVAILABLE, "the connection was lost", lost=True)
LEFT: Final = Outcome(Code.UNAVAILABLE, "the proxy has left this member")
EMPTY_WATCH: Final = WatchRequest(create_request=WatchCreateRequest(key=b"health", range_end=b"a")).SerializeToString()
"""Members reject it with a response that has their cluster's id.  Other calls would need a user for that."""


class Link:
    def __init__(self, channel: Channel) -> None:
        self.channel: Final = channel
        self._methods: dict[Call, str] = {}
        """The calls that `leave` may end."""
        self.staying: Final[set[Call]] = set()
        """Running watches with a token.  `leave` skips them, because another member would reject an expired token."""
        self._version: str | None = None
        self.cluster_id: int | None = None
        """Set by identify(); 0 if the member does not tell it."""

    @property
    def is_receiving(self) -> bool:
        """Whether a message has partly arrived."""
        return any(call.is_partial for call in self.channel.http2.calls.values())

    async def start(self, method: str, body: bytes | None, metadata: Metadata, *, may_leave: bool) -> Call:
        """Begin a call, or a stream if there is no *body*.  `end` must follow.  Raises WireError."""
        call = await self.channel.start(block_of(method, self.channel.endpoint, metadata), body, last=body is not None)
        if may_leave:
            self._methods[call] = method
        return call

    async def end(self, call: Call, *, is_answered: bool = False) -> None:
        """Forget *call*, and cancel it unless it is answered."""
        self._methods.pop(call, None)
        self.staying.discard(call)
        if not is_answered:
            await self.channel.cancel(call)

    def leave(self, methods: Container[str]) -> None:
        """End the calls of *methods* with LEFT.

        Calls that are receiving a message stay: on a slow link, that message may be what delays the health check.
        """
        for call, method in list(self._methods.items()):
            if method in methods and not call.is_partial and call not in self.staying:
                self.channel.apply(partial(self.channel.http2.cancel, call))

    async def ask(
        self, method: str, body: bytes, metadata: Metadata, until_s: float | None, *, may_leave: bool = False
    ) -> bytes | Outcome:
        """Return the member's response, or how the call has ended without one."""
        try:
            call = await self.start(method, body, metadata, may_leave=may_leave)
        except WireError as error:
            return Outcome(Code.UNAVAILABLE, str(error), refused=True)
        answer = None
        try:
            answer = await self.channel.receive(call, until_s)
        except TimeoutError as error:
            drop_tracebacks(error)
            return DEADLINE_EXCEEDED
        finally:
            await self.end(call, is_answered=answer is not None)
            if answer is None and call.outcome is CANCELLED and method not in REPEATABLE and method not in WAITING:
                self.channel.drop_cancelled_write()
        if answer is not None:
            return answer
        outcome = outcome_of(call)
        return outcome if outcome.code else LOST

    async def version(self, until_s: float) -> str | Outcome:
        """Return the member's release, which is empty if it denies the request, or how that has failed."""
        if self._version is None:
            outcome = await self.ask(STATUS, b"", (), until_s, may_leave=True)
            if isinstance(outcome, Outcome) and is_interrupted(outcome):
                return outcome
            try:
                self._version = StatusResponse.FromString(outcome).version if isinstance(outcome, bytes) else ""
            except DecodeError as error:
                return Outcome(Code.INTERNAL, str(error))
        return self._version

    async def identify(self, until_s: float) -> None:
        """Find the member's cluster id, unless it is known.  Raises WireError and TimeoutError."""
        if self.cluster_id is not None:
            return
        call = await self.start(WATCH, EMPTY_WATCH, (), may_leave=False)
        try:
            answer = await self.channel.receive(call, until_s)
        finally:
            await self.end(call)
        self.cluster_id = 0
        with suppress(DecodeError):
            self.cluster_id = WatchResponse.FromString(answer or b"").header.cluster_id


def outcome_of(call: Call) -> Outcome:
    """Return how *call* has ended."""
    return LEFT if call.outcome is CANCELLED else call.outcome or LOST
