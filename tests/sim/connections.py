"""Connections of clients to members: calls and streams, with delays, which end with the member's process."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import CompactionResponse
from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.rpc import StreamHandler
    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

LOST = Status(Code.UNAVAILABLE, "connection lost")
REFUSED = Status(Code.UNAVAILABLE, "connection refused")
"""The member has not received any part of the request."""


class Caller:
    """The context of a request."""

    metadata: Mapping[str, Sequence[str]] = {}
    deadline_s: float | None = None
    """See net.rpc.Context."""

    def __init__(self, cluster: Cluster, member: SimMember, method: str, who: str) -> None:
        self.method = method
        self.peer = who
        self.common_name = "root" if cluster.settings.authenticates else None
        """Common name in the client's certificate."""
        self._cluster = cluster
        self._member = member
        self._life = member.life
        self._engine = member.engine
        self._term_min = member.engine.term if member.engine else 0

    def _check_term(self, message: bytes) -> None:
        """A response has no lower raft term than one that its member has sent before the call began."""
        if not message:  # MoveLeader's; every other response begins with a header
            return
        term = CompactionResponse.FromString(message).header.raft_term
        if term < self._term_min:
            raise Failure(f"{self._member.name} went back from term {self._term_min} to {term} in {self.method}")
        self._engine.term = max(self._engine.term, term)

    def _arrives(self, then: Callable[[], None]) -> None:
        """Call *then* on the member's loop after a delay, unless the member crashes before."""
        member, life = self._member, self._life

        def arrive() -> None:
            if member.running and member.life == life and member.host is not None:
                member.host.loop("Core").call(then)
            else:
                self._lost()

        self._cluster.schedule.after(self._cluster.network.delay_s(), arrive)

    def _returns(self, then: Callable[[], None]) -> None:
        """Call *then* at the client after a delay."""
        self._cluster.schedule.after(self._cluster.network.delay_s(), then)

    def _lost(self) -> None:
        raise NotImplementedError


class Call(Caller):
    """A unary call, with one response: a status, and a message if that is OK.

    With *timeout_s*, the member knows the client's deadline, and ends the call by itself at that time.
    """

    def __init__(
        self,
        cluster: Cluster,
        member: SimMember,
        method: str,
        who: str,
        payload: bytes,
        answered: Callable[[Status, bytes], None],
        timeout_s: float | None = None,
        token: str = "",
    ) -> None:
        super().__init__(cluster, member, method, who)
        if token:
            self.metadata = {"token": [token]}
        self.deadline_s = None if timeout_s is None else member.clock.monotonic_s() + timeout_s
        self._answered = answered
        self._done = False
        self._left = False
        self._abandoned: Callable[[], None] = _nothing
        engine = member.engine
        if not member.running or engine is None or not engine.open:
            self._returns(lambda: self._end(REFUSED, b""))
            return
        member.connections.append(self)
        self._arrives(lambda: None if self._done else engine.routes.unary[method](self, payload))
        if timeout_s is not None:
            cluster.schedule.after(timeout_s, lambda: self._arrives(self._abandon))

    @property
    def done(self) -> bool:
        return self._done

    def reply(self, message: bytes) -> None:
        self._check_term(message)
        self._finish(OK, message)

    def fail(self, status: Status) -> None:
        self._finish(status, b"")

    def when_cancelled(self, then: Callable[[], None]) -> None:
        self._abandoned = then

    def leave(self) -> None:
        """Cancel the call.  The member is notified after a delay."""
        self._left = True
        self._arrives(self._abandon)

    def expire(self, status: Status) -> None:
        """Cancel the call at the member, unless it has responded.  The client then gets *status*."""

        def cancel() -> None:
            if not self._done:
                self._finish(status, b"")
                self._abandoned()

        self._arrives(cancel)

    def _abandon(self) -> None:
        if not self._done:
            self._done = True
            self._forget()
            self._abandoned()

    def break_off(self) -> None:
        """End the call with the member's process."""
        self._lost()

    def _lost(self) -> None:
        self._finish(LOST, b"")

    def _finish(self, status: Status, message: bytes) -> None:
        if not self._done:
            self._done = True
            self._forget()
            self._returns(lambda: self._end(status, message))

    def _forget(self) -> None:
        if self in self._member.connections:
            self._member.connections.remove(self)

    def _end(self, status: Status, message: bytes) -> None:
        if not self._left:
            self._left = True
            self._answered(status, message)


class Stream(Caller):
    """A streaming call.  Its messages arrive in their order."""

    def __init__(
        self,
        cluster: Cluster,
        member: SimMember,
        method: str,
        who: str,
        received: Callable[[bytes], None],
        closed: Callable[[Status], None],
    ) -> None:
        super().__init__(cluster, member, method, who)
        self.unsent_bytes = 0
        self._received = received
        self._closed = closed
        self._ended = False
        self._closed_at_client = False
        self._handler: StreamHandler | None = None
        self._early: list[bytes] = []
        self._last_s = 0.0
        engine = member.engine
        if not member.running or engine is None or not engine.open:
            self._ended = True
            self._returns(lambda: self._close(REFUSED))
            return
        member.connections.append(self)

        def open_it() -> None:
            self._handler = engine.routes.streams[method](self)
            early, self._early = self._early, []
            for message in early:
                if not self._ended:
                    self._handler.on_message(message)

        self._arrives(open_it)

    def write(self, message: bytes) -> None:
        """Send a message to the member."""

        def take() -> None:
            if self._ended:
                return
            if self._handler is None:
                self._early.append(message)  # it has arrived before the opening of the stream
            else:
                self._handler.on_message(message)

        if not self._ended:
            self._arrives(take)

    def leave(self) -> None:
        """Cancel the stream."""
        if not self._ended:
            self._ended = True
            self._arrives(lambda: self._tell_closed(Status(Code.CANCELLED)))

    def send(self, message: bytes) -> None:
        if self._ended:
            return
        self._check_term(message)
        self.unsent_bytes += len(message)
        schedule = self._cluster.schedule
        sent_s = schedule.now_s + schedule.spent_s
        self._last_s = max(self._last_s, sent_s + self._cluster.network.delay_s())
        schedule.after(self._last_s - sent_s, lambda: self._deliver(message))

    def finish(self, status: Status = OK) -> None:
        if not self._ended:
            self._ended = True
            self._tell_closed(status)
            schedule = self._cluster.schedule
            delay_s = max(0.0, self._last_s - schedule.now_s - schedule.spent_s)
            schedule.after(delay_s + self._cluster.network.delay_s(), lambda: self._close(status))

    def pause_reading(self) -> None:
        """Do nothing: messages in flight arrive in any case."""

    def resume_reading(self) -> None:
        pass

    def break_off(self) -> None:
        """End the stream with the member's process."""
        self._lost()

    def _lost(self) -> None:
        if not self._ended:
            self._ended = True
            self._returns(lambda: self._close(LOST))

    def _deliver(self, message: bytes) -> None:
        self.unsent_bytes -= len(message)
        if self._closed_at_client:
            return
        if not self.unsent_bytes and not self._ended:
            self._arrives(self._tell_drained)
        self._received(message)

    def _tell_drained(self) -> None:
        if self._handler is not None and not self._ended:
            self._handler.on_drained()

    def _tell_closed(self, status: Status) -> None:
        if self in self._member.connections:
            self._member.connections.remove(self)
        if self._handler is not None:
            self._handler.on_closed(status)
            self._handler = None

    def _close(self, status: Status) -> None:
        if not self._closed_at_client:
            self._closed_at_client = True
            self._closed(status)


def _nothing() -> None:
    """Do nothing: no callback for a cancellation is registered."""
