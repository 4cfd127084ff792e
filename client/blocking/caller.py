# Made by tools/genclient.py of client/aio/caller.py: change that one.
"""Calls to a cluster, with failover.

Owns one connection per used endpoint, and the user's token.  Reads are repeated at the next endpoint; a write is never
sent twice.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from actcd.client.drivers.blocking import Channel, Lock, Signal, now
from actcd.client.endpoints import Candidates, Endpoint
from actcd.client.errors import (
    Closed,
    Next,
    TimedOut,
    Unavailable,
    error_of,
    is_interrupted,
    pause_after,
    reason_of,
    what_next,
)
from actcd.client.forks import note_fork
from actcd.client.headers import request_block
from actcd.client.items import name_of
from actcd.client.methods import AUTHENTICATE, Method
from actcd.client.outcome import MismatchError, Outcome, WireError
from actcd.proto import rpc_pb2

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.client.errors import EtcdError
    from actcd.client.http2 import Call
    from actcd.client.settings import Settings

CONNECT_S_MIN: Final = 0.1
"""Seconds for a new connection, even if the call has less time left."""

_LOST: Final = Outcome(14, "the connection was lost", refused=True, lost=True)


class Line(NamedTuple):
    """A connection, and the header block of each method on it."""

    channel: Channel
    token: str
    user_agent: str
    blocks: dict[tuple[str, bool], bytes]

    def block(self, method: Method) -> bytes:
        """Return the header block of calls of *method*."""
        found = self.blocks.get((method.path, method.needs_leader))
        if found is None:
            fields = [("hasleader", "true")] if method.needs_leader else []
            if self.token:
                fields.append(("token", self.token))
            endpoint = self.channel.endpoint
            found = request_block(method.path, endpoint.authority, self.user_agent, tls=endpoint.tls, fields=fields)
            self.blocks[method.path, method.needs_leader] = found
        return found


class Exchange(NamedTuple):
    """A call with several requests and responses."""

    channel: Channel
    call: Call

    def send(self, request: Message) -> None:
        """Send a further message."""
        self.channel.send(self.call, request.SerializeToString())

    def receive(self, deadline_s: float | None = None) -> bytes | None:
        """Return the next answer, or None when the call is over; raises TimeoutError."""
        return self.channel.receive(self.call, deadline_s)

    def cancel(self) -> None:
        """Cancel the call."""
        self.channel.cancel(self.call)

    @property
    def outcome(self) -> Outcome:
        """The status of the ended call."""
        return self.call.outcome or _LOST


class Login:
    """The user's token, shared by all connections."""

    def __init__(self) -> None:
        self.token: str | None = None
        """None before the login; empty if authentication is off."""


class Caller:
    """Sends calls to the first endpoint that serves, and to the next one after a failure."""

    def __init__(self, settings: Settings, login: Login) -> None:
        self.settings = settings
        self.candidates = Candidates(settings.endpoints)
        self.closing = Signal()
        """Set once, by close()."""
        self._lines: dict[Endpoint, Line] = {}
        self._retired: list[Channel] = []
        """Connections that take no new calls, but may have unfinished ones."""
        self._present: Line | None = None
        """The connection for the next call."""
        self._login = login
        self._connecting = Lock()
        note_fork(self)

    def after_fork(self) -> None:
        """Start without connections: they belong to the parent process, as does the thread that may hold the lock."""
        self._lines, self._retired, self._present = {}, [], None
        self._connecting = Lock()
        if not self.closing.count:
            self.closing = Signal()

    def call(
        self, method: Method, request: Message, key: bytes = b"", end: bytes = b"", timeout_s: float | None = None
    ) -> Any:
        """Return the answer to *request*, which is about the keys from *key* to *end*; raises EtcdError."""
        deadline_s = self.deadline(timeout_s)
        payload = request.SerializeToString()
        failures_count = 0
        while True:
            line = self._present
            if line is None or not line.channel.is_usable:
                line = self.connect(deadline_s, describe(method, key, end))
            outcome: Outcome | None = None
            try:
                call = line.channel.start(line.block(method), payload)
                try:
                    answer = line.channel.receive(call, deadline_s)
                except BaseException:
                    line.channel.cancel(call)
                    raise
                if answer is not None:
                    return method.response.FromString(answer)
                outcome = call.outcome
            except WireError:
                outcome = _LOST
            except TimeoutError:
                outcome = Outcome(4, "no answer within the time for the call")
            failures_count += 1
            about = describe(method, key, end)
            self.recover(outcome or _LOST, line, failures_count, deadline_s, about, method.repeatable)

    def open(
        self, method: Method, request: Message, deadline_s: float, about: str, *, last: bool = False
    ) -> tuple[Line, Exchange]:
        """Begin a call with several answers; raises Unavailable, Unauthenticated and Closed.

        Unless *request* is the *last* one, further requests may follow.
        """
        payload = request.SerializeToString()
        failures_count = 0
        while True:
            line = self._present
            if line is None or not line.channel.is_usable:
                line = self.connect(deadline_s, about)
            try:
                call = line.channel.start(line.block(method), payload, last=last)
            except WireError:
                failures_count += 1
                self.recover(_LOST, line, failures_count, deadline_s, about, repeatable=True)
            else:
                return line, Exchange(line.channel, call)

    def deadline(self, timeout_s: float | None) -> float:
        """Return the deadline of a call that begins now; without *timeout_s*, by the client's timeout."""
        return now() + (self.settings.timeout_s if timeout_s is None else timeout_s)

    def recover(
        self, outcome: Outcome, line: Line, failures_count: int, deadline_s: float, about: str, repeatable: bool
    ) -> None:
        """Prepare the next attempt after *outcome*; raises EtcdError if there should be none."""
        step = what_next(outcome, repeatable=repeatable, has_user=bool(self.settings.user))
        endpoint = line.channel.endpoint
        # Also if this call fails: the next one must not meet the same token or the same member.
        if step is Next.LOG_IN:
            if self._login.token == line.token:
                self._login.token = None
            self._present = None
        elif step is Next.ASK_ANOTHER or is_interrupted(outcome):
            self.avoid(line)
        rounds_count = failures_count // len(self.candidates.all)
        if step is Next.PAUSE or (rounds_count and step is not Next.FAIL):
            self.pause(pause_after(rounds_count), deadline_s)
        if step is Next.FAIL or now() >= deadline_s:
            raise error_of(outcome, f"{about} at {endpoint}", repeatable=repeatable)

    def avoid(self, line: Line) -> None:
        """Send the next call to the endpoint after that of *line*."""
        self.candidates.skip(line.channel.endpoint)
        if self._present is line:
            self._present = None

    def pause(self, pause_s: float, deadline_s: float) -> None:
        """Wait, but not beyond the deadline; raises Closed as soon as the client is closed."""
        if self.closing.wait(0, max(min(pause_s, deadline_s - now()), 0.0)):
            raise Closed("the client is closed")

    def close(self) -> None:
        """End all connections."""
        self.closing.set()
        with self._connecting:
            channels = [*self._retired, *(line.channel for line in self._lines.values())]
            self._lines, self._retired, self._present = {}, [], None
        for channel in channels:
            channel.close()

    def connect(self, deadline_s: float, about: str) -> Line:
        """Return a connection to the first endpoint that serves; raises Unavailable, Unauthenticated and Closed."""
        rounds_count = 0
        reasons: dict[Endpoint, str] = {}
        while True:
            may_pass = False
            try:  # includes acquire(), because a KeyboardInterrupt can be raised as soon as it returns
                if not self._connecting.acquire(timeout=max(deadline_s - now(), CONNECT_S_MIN)):
                    raise TimedOut(f"{about}: no connection to {self.candidates.all[0]} within the time for the call")
                endpoints = self.candidates.in_order()
                for endpoint in endpoints:
                    if self.closing.count:
                        raise Closed("the client is closed")
                    left_s = deadline_s - now()
                    if reasons and left_s <= 0:
                        may_pass = True
                        break
                    share_s = left_s if endpoint is endpoints[-1] else left_s / 2  # leaves time for the others
                    try:
                        line = self._line_to(endpoint, share_s, deadline_s)
                    except (WireError, OSError, ValueError) as error:
                        self.candidates.skip(endpoint)
                        if endpoint not in reasons or not isinstance(error, TimeoutError):  # last attempts are short
                            reasons[endpoint] = reason_of(error)
                        may_pass |= not isinstance(error, MismatchError | ValueError)
                    else:
                        self.candidates.prefer(endpoint)
                        self._present = line
                        return line
            finally:
                try:  # noqa: SIM105 - suppress() could be interrupted before the release
                    self._connecting.release()
                except RuntimeError:  # not acquired
                    pass
            pause_s = pause_after(rounds_count)
            if not may_pass or now() + pause_s >= deadline_s:
                tried = "; ".join(f"{endpoint}: {reason}" for endpoint, reason in reasons.items())
                unavailable = Unavailable(f"{about}: no endpoint can be reached: {tried}")
                unavailable.may_pass = may_pass
                unavailable.reasons = {str(endpoint): reason for endpoint, reason in reasons.items()}
                raise unavailable
            self.pause(pause_s, deadline_s)
            rounds_count += 1

    def _line_to(self, endpoint: Endpoint, connect_s: float, deadline_s: float) -> Line:
        line = self._lines.get(endpoint)
        is_known = not self.settings.user or (line is not None and line.token == self._login.token)
        if line is not None and line.channel.is_usable and is_known:
            return line
        if line is None or not line.channel.is_usable:
            if line is not None:
                self._retired.append(self._lines.pop(endpoint).channel)
            for retired in [channel for channel in self._retired if channel.is_idle]:
                self._retired.remove(retired)
                retired.close()
            timeout_s = max(min(self.settings.connect_timeout_s, connect_s), CONNECT_S_MIN)
            context = self.settings.context(endpoint)
            channel = Channel.connect(endpoint, context, self.settings.limits, timeout_s)
        else:
            channel = line.channel
        self._lines[endpoint] = self._line(channel)  # so close() finds the connection even if the login fails
        if self.settings.user and self._login.token is None:
            self._login.token = self._log_in(channel, deadline_s)
        line = self._lines[endpoint] = self._line(channel, self._login.token or "")
        return line

    def _line(self, channel: Channel, token: str = "") -> Line:
        return Line(channel, token, self.settings.user_agent, {})

    def _log_in(self, channel: Channel, deadline_s: float) -> str:
        request = rpc_pb2.AuthenticateRequest(name=self.settings.user, password=self.settings.password)
        call = channel.start(self._line(channel).block(AUTHENTICATE), request.SerializeToString())
        try:
            answer = channel.receive(call, deadline_s)
        except TimeoutError:
            channel.cancel(call)
            raise WireError("no answer to the login within the time for the call") from None
        if answer is not None:
            return str(rpc_pb2.AuthenticateResponse.FromString(answer).token)
        outcome = call.outcome or _LOST
        if "authentication is not enabled" in outcome.message:
            return ""
        error: EtcdError = error_of(outcome, f"log in as {self.settings.user} at {channel.endpoint}", repeatable=True)
        if isinstance(error, Unavailable):  # another member may have a leader
            raise WireError(outcome.message)
        raise error


def describe(method: Method, key: bytes = b"", end: bytes = b"", endpoint: Endpoint | None = None) -> str:
    """Describe a request for error messages."""
    text = f"{method.verb} {name_of(key, end)}" if key else method.verb
    return text if endpoint is None else f"{text} at {endpoint}"
