"""Calls and streams of extensions: they implement net.rpc's Call and Stream without a connection.

Services cannot distinguish them from a client's. They belong to the loop of a listener without a port, which serves
them. Messages that an extension has not processed yet count as unsent, so a stream waits for a slow extension.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, override
from urllib.parse import quote, unquote

from actcd.core.errors import AuthOldRevision, UserEmpty
from actcd.net.rpc import OK, Code, Status
from actcd.services.tokens.provider import StatelessTokenProvider

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.actors.messages.extension import Caller
    from actcd.core.auth.rules import AuthRules
    from actcd.net.rpc import StreamHandler, UnaryMethod

from actcd.core.auth.rules import ROOT_USER, AuthInfo

ATTEMPTS_MAX: Final = 5
"""Maximum number of attempts of a call that fails because the auth rules changed while it was pending."""

PEER: Final = "extension"
CANCELED: Final = Status(Code.CANCELLED, "context canceled")


class InternalTokenProvider(StatelessTokenProvider):
    """Identifies calls inside the member: as root, or as the user named by the token.

    Only for the listener without a port; see TokenProvider. The client's own token was checked when its request was
    admitted (services/extension_routes.py), so a change of other users' rules does not fail that request halfway.
    """

    @override
    def sign(self, user: str, revision: int) -> str:
        return PEER  # an extension that logs in gets a token that is valid only here

    @override
    def identify(self, token: str, rules: AuthRules, now_s: float) -> AuthInfo | None:
        return AuthInfo(unquote(token.removeprefix(PEER)) or ROOT_USER, rules.revision)

    @override
    def tick(self, now_s: float) -> None:
        pass


def token_of(caller: Caller | None) -> str:
    """Return the token for InternalTokenProvider; empty for an anonymous caller."""
    if caller is None:
        return PEER
    return caller.identity.user and PEER + quote(caller.identity.user)


class InProcessContext:
    """The caller: an extension, by itself or on behalf of a client."""

    common_name: str | None = None
    deadline_s: float | None = None

    def __init__(self, method: str, caller: Caller | None) -> None:
        self.method = method
        self.peer = PEER if caller is None else caller.peer
        token = token_of(caller)
        self.metadata: Mapping[str, Sequence[str]] = {"token": (token,)} if token else {}


class InProcessCall(InProcessContext):
    """A unary call of an extension."""

    def __init__(
        self,
        method: str,
        payload: bytes,
        unary: UnaryMethod,
        then: Callable[[bytes | Status], None],
        caller: Caller | None = None,
    ) -> None:
        super().__init__(method, caller)
        self._payload = payload
        self._unary = unary
        self._then = then
        self._attempts = 0
        self._abandoned: Callable[[], None] | None = None
        self.done = False

    def begin(self) -> None:
        """Pass the call to its service."""
        self._attempts += 1
        self._unary(self, self._payload)

    def reply(self, message: bytes) -> None:
        """Send *message* to the extension, unless the call has ended."""
        self._end(message)

    def fail(self, status: Status) -> None:
        """Send *status* to the extension. If only the auth rules have changed, repeat the call instead."""
        was_enabled_meanwhile = status.message == UserEmpty.text and "token" in self.metadata
        have_rules_changed = was_enabled_meanwhile or status.message == AuthOldRevision.text
        if have_rules_changed and self._attempts < ATTEMPTS_MAX and not self.done:
            self.begin()  # nothing was done yet, and the new rules permit the member's own calls, too
        else:
            self._end(status)

    def when_cancelled(self, then: Callable[[], None]) -> None:
        """Call *then* if the extension's instance ends before the call."""
        if not self.done:
            self._abandoned = then

    def drop(self) -> None:
        """End the call without a response, because the extension's instance has ended."""
        if not self.done:
            self.done = True
            abandoned, self._abandoned = self._abandoned, None
            if abandoned is not None:
                abandoned()

    def _end(self, outcome: bytes | Status) -> None:
        if not self.done:
            self.done = True
            self._abandoned = None  # it refers to this call
            self._then(outcome)


class InProcessStream(InProcessContext):
    """A stream of an extension. *then* is called with each message of the service, and finally with the status."""

    def __init__(self, method: str, then: Callable[[bytes | Status], None], caller: Caller | None = None) -> None:
        super().__init__(method, caller)
        self.unsent_bytes = 0
        self._then = then
        self._handler: StreamHandler | None = None
        self._waiting: deque[bytes] = deque()
        self._half_closed = False
        self._told_half_close = False
        self._paused = False
        self._ended: Status | None = None

    def open(self, handler: StreamHandler) -> None:
        """Let *handler* serve the stream."""
        self._handler = handler
        if self._ended is not None:
            self._end(self._ended)

    # -- used by the service -----------------------------------------------------------------------------------------

    def send(self, message: bytes) -> None:
        """Send *message* to the extension. It counts as unsent until the extension has processed it."""
        if self._ended is None:
            self.unsent_bytes += len(message)
            self._then(message)

    def finish(self, status: Status = OK) -> None:
        """Send *status* to the extension. Later messages are ignored."""
        if self._ended is None:
            self._then(status)
            self._end(status)

    def pause_reading(self) -> None:
        """Queue the extension's messages until resume_reading."""
        self._paused = True

    def resume_reading(self) -> None:
        """Deliver the queued messages and all later ones."""
        self._paused = False
        self._deliver()

    # -- used by the extension ---------------------------------------------------------------------------------------

    def receive(self, message: bytes, *, last: bool) -> None:
        """Receive a message from the extension."""
        self._waiting.append(message)
        self._half_closed |= last
        self._deliver()

    def taken(self, size_bytes: int) -> None:
        """Record that the extension has processed *size_bytes*."""
        self.unsent_bytes -= size_bytes
        if size_bytes and not self.unsent_bytes and self._ended is None and self._handler is not None:
            self._handler.on_drained()

    def cancel(self) -> None:
        """End the stream, which the extension has closed."""
        if self._ended is None:
            self._end(CANCELED)

    def _end(self, status: Status) -> None:
        self._ended = status
        self._waiting.clear()
        handler, self._handler = self._handler, None  # it refers to this stream
        if handler is not None:
            handler.on_closed(status)

    def _deliver(self) -> None:
        handler = self._handler
        if handler is None:
            return
        while self._waiting and not self._paused and self._ended is None:
            handler.on_message(self._waiting.popleft())
        if self._half_closed and not self._waiting and self._ended is None and not self._told_half_close:
            self._told_half_close = True
            handler.on_half_close()
