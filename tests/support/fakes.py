"""Dependencies of actors under test: mailboxes that record messages, a clock, calls and streams."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.net.rpc import OK

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from actcd.net.rpc import Status


class FakeClock:
    """A clock that only tests advance."""

    def __init__(self, now_s: float = 1000.0) -> None:
        self.now_s = now_s
        self.date_error_s = 0.0
        """Set it to let the date step, as an administrator or a time server does."""

    def monotonic_s(self) -> float:
        return self.now_s

    def wall_s(self) -> float:
        return 1_700_000_000.0 + self.now_s + self.date_error_s

    def pass_s(self, seconds: float) -> None:
        """Advance the clock."""
        self.now_s += seconds


class FakeMailbox:
    """A mailbox that records its messages in order."""

    told_count = 0
    """The number of messages to all of these mailboxes."""

    def __init__(self, journal: list[Any] | None = None) -> None:
        """Several mailboxes may share a *journal* if the order among them matters."""
        self.messages: list[Any] = [] if journal is None else journal

    def tell(self, message: Any) -> None:
        """Record *message*."""
        self.messages.append(message)
        FakeMailbox.told_count += 1

    def take(self) -> list[Any]:
        """Return and remove all messages."""
        taken = list(self.messages)
        self.messages.clear()
        return taken

    def of[K](self, kind: type[K]) -> list[K]:
        """Return the messages of one kind, oldest first."""
        return [message for message in self.messages if type(message) is kind]

    def last[K](self, kind: type[K]) -> K:
        """Return the latest message of one kind."""
        return self.of(kind)[-1]


class FakeContext:
    """The caller of a call or stream."""

    method = "/etcdserverpb.KV/Put"
    metadata: Mapping[str, Sequence[str]] = {}
    peer = "192.0.2.1:1234"
    common_name: str | None = None
    deadline_s: float | None = None


class FakeCall(FakeContext):
    """A unary call. It records its response, and counts further ones, which are errors."""

    def __init__(self) -> None:
        self.answer: bytes | None = None
        self.status: Status | None = None
        self.ends = 0
        self.abandoned: Callable[[], None] | None = None

    @property
    def done(self) -> bool:
        return self.ends > 0

    def reply(self, message: bytes) -> None:
        self.ends += 1
        if self.ends == 1:
            self.answer, self.status = message, OK

    def fail(self, status: Status) -> None:
        assert status.code, "OK is no failure"
        self.ends += 1
        if self.ends == 1:
            self.status = status

    def when_cancelled(self, then: Callable[[], None]) -> None:
        self.abandoned = then

    def leave(self) -> None:
        """Let the client cancel the call."""
        self.ends += 1
        if self.abandoned is not None:
            self.abandoned()


class FakeStream(FakeContext):
    """The server's side of a stream: it records its messages and its end."""

    def __init__(self) -> None:
        self.sent: list[bytes] = []
        self.unsent_bytes = 0
        self.status: Status | None = None
        self.reading = True

    def send(self, message: bytes) -> None:
        if self.status is None:
            self.sent.append(message)

    def finish(self, status: Status = OK) -> None:
        if self.status is None:
            self.status = status

    def pause_reading(self) -> None:
        self.reading = False

    def resume_reading(self) -> None:
        self.reading = True


class FakeResponder:
    """An HttpResponder that records its response."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.body = b""
        self.done = False
        self.unsent_bytes = 0

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        assert not self.done, "answered twice"
        self.status, self.headers, self.body, self.done = status, dict(headers), body, True

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        raise AssertionError((status, headers))

    def write(self, chunk: bytes) -> None:
        raise AssertionError(chunk)

    def upgrade(self, *_anything: object) -> None:
        """Not supported."""

    def end(self) -> None:
        raise AssertionError

    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        raise AssertionError((on_drained, on_closed))
