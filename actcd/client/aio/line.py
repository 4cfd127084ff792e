"""Single attempts at calls on one connection: their headers, the user's token, and the program's hook."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.drivers.aio import Channel, complete, now
from actcd.client.errors import EtcdError, TooManyRequests, Unauthenticated, Unavailable, error_of
from actcd.client.headers import checked_fields, request_block
from actcd.client.methods import AUTHENTICATE, PROBE, WAITING
from actcd.client.outcome import DEADLINE_EXCEEDED, UNAVAILABLE, Outcome, WireError
from actcd.client.settings import CallInfo, checked_token
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from google.protobuf.message import Message

    from actcd.client.call import Call
    from actcd.client.methods import Method
    from actcd.client.settings import Secret, Settings

LOST: Final = Outcome(UNAVAILABLE, "the connection was lost", refused=True, lost=True)
"""The outcome of a call that could not begin."""
END_S: Final = 0.25
"""Seconds that a server gets to end a stream after its last request."""
LOGIN_S_MIN: Final = 1.0
LOGIN_S_MAX: Final = 30.0
"""One member gets half of a call's remaining time for a login, but at least LOGIN_S_MIN and at most LOGIN_S_MAX."""


class Exchange(NamedTuple):
    """A call with several requests and responses."""

    channel: Channel
    call: Call

    async def send(self, request: Message) -> None:
        """Send a further message."""
        await self.channel.send(self.call, request.SerializeToString())

    def send_all(self, requests: Iterable[Message]) -> None:
        """Send further messages with one write."""
        messages = [request.SerializeToString() for request in requests]

        def send() -> None:
            for message in messages:
                self.channel.http2.send(self.call, message)

        self.channel.apply(send)

    async def receive(self, deadline_s: float | None = None) -> bytes | None:
        """Return the next answer, or None when the call is over; raises TimeoutError."""
        return await self.channel.receive(self.call, deadline_s)

    async def end(self) -> None:
        """End the requests, and let the server end the call.  etcd's metrics count a cancelled call as failed."""
        self.channel.finish(self.call)
        with suppress(TimeoutError):
            await self.receive(now() + END_S)
        await self.cancel()

    async def cancel(self) -> None:
        """Cancel the call."""
        await self.channel.cancel(self.call)

    @property
    def outcome(self) -> Outcome:
        """The status of the ended call."""
        return self.call.outcome or Outcome(UNAVAILABLE, "the connection was lost", lost=True)


class Line:
    """A connection, and the token of its calls."""

    def __init__(self, channel: Channel, settings: Settings, token: str | None) -> None:
        """*token* is None before the login, and empty if none is needed."""
        self.channel = channel
        self.settings = settings
        self.token = token
        self.has_answered = False
        """Whether a call with this token has succeeded."""
        self.unanswered_since_s = math.inf
        """When the first call began that was cancelled since the last answer."""
        self._blocks: dict[tuple[str, bool], bytes] = {}

    async def ask(
        self, method: Method, payload: bytes, deadline_s: float, headers: Sequence[tuple[str, str]] = ()
    ) -> bytes | Outcome:
        """Make one attempt at a call, with further *headers*; return its answer, or why there is none."""
        trace = self.settings.trace
        if trace is None:
            block = self._encode(method, headers) if headers else self._block(method)
            return await self._ask(method, block, payload, deadline_s)
        info = CallInfo(method.path, str(self.channel.endpoint), dict(headers))
        failure = None
        try:
            with trace(info):
                block = self._encode(method, checked_fields(info.headers))
                answer = await self._ask(method, block, payload, deadline_s)
                if isinstance(answer, Outcome):
                    failure = error_of(answer, f"{method.verb} at {info.endpoint}", repeatable=method.repeatable)
                    raise failure  # shows it to the hook
        except EtcdError as error:
            if error is not failure:
                raise
        return answer

    async def open(self, method: Method, payload: bytes | None, *, last: bool) -> Exchange:
        """Begin a call with several answers; raises WireError if nothing was sent."""
        trace = self.settings.trace
        if trace is None:
            return Exchange(self.channel, await self.channel.start(self._block(method), payload, last=last))
        info = CallInfo(method.path, str(self.channel.endpoint), {})
        with trace(info):
            block = self._encode(method, checked_fields(info.headers))
            return Exchange(self.channel, await self.channel.start(block, payload, last=last))

    async def _ask(self, method: Method, block: bytes, payload: bytes, deadline_s: float) -> bytes | Outcome:
        if method.path in WAITING:
            probed = await self._ask(PROBE, self._block(PROBE), b"", deadline_s)
            if isinstance(probed, Outcome) and probed.code == DEADLINE_EXCEEDED:
                return probed
        channel = self.channel
        try:
            call = await channel.start(block, payload, last=not method.has_request_stream)
        except WireError:
            return LOST
        try:
            answer = await channel.receive(call, deadline_s)
            if method.has_request_stream:
                await Exchange(channel, call).end()
        except BaseException as error:
            await channel.cancel(call)
            if method.may_write and method.path not in WAITING:
                channel.drop_cancelled_write()
            if isinstance(error, TimeoutError):
                return Outcome(DEADLINE_EXCEEDED, "no answer within the time for the call", refused=not call.id)
            raise
        self.unanswered_since_s = math.inf
        if answer is None:
            return Exchange(channel, call).outcome
        if method is not PROBE:  # it succeeds with any token
            self.has_answered = True
        return answer

    def _block(self, method: Method) -> bytes:
        found = self._blocks.get((method.path, method.needs_leader))
        if found is None:
            found = self._blocks[method.path, method.needs_leader] = self._encode(method, ())
        return found

    def _encode(self, method: Method, further: Iterable[tuple[str, str]]) -> bytes:
        fields = {"hasleader": "true"} if method.needs_leader else {}
        if self.token:
            fields["token"] = self.token
        fields.update((*self.settings.headers, *further))
        endpoint, agent = self.channel.endpoint, self.settings.user_agent
        return request_block(method.path, endpoint.authority, agent, tls=endpoint.tls, fields=fields.items())


class Login:
    """The user's token, shared by all connections."""

    def __init__(self) -> None:
        self.token: str | None = None
        """None before the login; empty if none is needed."""
        self._previous_token: str | None = None

    def note_timeout(self, line: Line) -> None:
        """Log in again after a timeout on *line*: etcd never answers a token from before a restore.

        A token that has worked on this connection is kept, so that a slow disk does not make all clients log in.
        If the login cannot be served, the old token is used again, because local reads need no quorum.
        """
        if self.token and self.token == line.token and line.settings.logs_in and not line.has_answered:
            self._previous_token, self.token = self.token, None

    async def current(self, line: Line, deadline_s: float) -> str:
        """Return the token, after a login if need be.  Raises WireError if another member may serve, or EtcdError."""
        token, settings = self.token, line.settings
        if token is None:
            if settings.user:
                try:
                    token = await _log_in(Line(line.channel, settings, None), deadline_s)
                except WireError:
                    self.token, self._previous_token = self.token or self._previous_token, None
                    raise
                except TooManyRequests:
                    if (token := self._previous_token) is None:
                        raise
            else:
                token = checked_token(await _revealed(settings.token, "token"))
            self.token, self._previous_token = token, None
        return token


async def _log_in(line: Line, deadline_s: float) -> str:
    user = line.settings.user
    request = rpc.AuthenticateRequest(name=user, password=await _revealed(line.settings.password, "password"))
    # A member that has just lost its quorum neither answers nor refuses.
    share_s = min(max((deadline_s - now()) / 2, LOGIN_S_MIN), LOGIN_S_MAX)
    answer = await line.ask(AUTHENTICATE, request.SerializeToString(), min(deadline_s, now() + share_s))
    if isinstance(answer, bytes):
        return str(rpc.AuthenticateResponse.FromString(answer).token)
    if "authentication is not enabled" in answer.message:
        return ""
    error = error_of(answer, f"log in as {user} at {line.channel.endpoint}", repeatable=True)
    if isinstance(error, Unavailable):
        raise WireError("no answer to the login in time" if isinstance(error, TimeoutError) else answer.message)
    raise error


async def _revealed(secret: Secret, name: str) -> str:
    """Return a password or token; raises Unauthenticated if its function fails."""
    try:
        found = await complete(secret()) if callable(secret) else secret
        text = found.decode() if isinstance(found, bytes) else found
    except Exception as error:
        raise Unauthenticated(f"the function for the {name} has failed: {type(error).__name__}") from error
    if not isinstance(text, str):
        raise Unauthenticated(f"the {name} must be a text, not {type(text).__name__}")
    return text
