"""A recording in a process of its own beside a member, which it reaches through the member's extension.

The extension (extensions/archive.py) forwards calls and their responses, so the process needs no address, certificate
or password. Compression and merges take no time from the member, and changes that were received before the member was
killed still reach the archive.
"""

from __future__ import annotations

import gc
import os
import signal
import sys
import threading
import time
from collections import deque
from contextlib import suppress
from functools import partial
from itertools import count
from multiprocessing.connection import Connection
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import structlog

from actcd.archive.buckets.objects import open_objects
from actcd.archive.errors import ArchiveError
from actcd.archive.writing.messages import Answer, Call, Close, Ended, Failed, Log, Open, Start
from actcd.archive.writing.recording import Recording
from actcd.client.errors import Unavailable, error_of
from actcd.client.outcome import Outcome
from actcd.client.settings import TIMEOUT_S
from actcd.net.rpc import Code

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, MutableMapping, Sequence

    from google.protobuf.message import Message

    from actcd.archive.writing.source import Stream
    from actcd.client.methods import Method

STATUS_S: Final = 1.0
NICENESS: Final = 5
"""On a processor that both want, the member gets three quarters of the time."""
_STREAMED_MAX: Final = 64
"""Responses of a stream that wait for their reader. With more of them, the member waits."""
_TAKE_S_MAX: Final = 5.0
"""Longest wait for the reader of a stream to process its last responses, after the extension has ended."""
_LOST: Final = "the member's extension has ended"


class _Responses:
    """The responses to one call, on their way to the thread that waits for them."""

    def __init__(self) -> None:
        self._found: deque[Answer | Ended] = deque()
        self._changed = threading.Condition()
        self._closed = False
        self._in_use = False
        """Whether the reader has taken a response, and has not asked for the next one yet."""

    def put(self, message: Answer | Ended) -> None:
        """Add a response. If there are many, wait for their reader, and so let the member wait."""
        with self._changed:
            self._changed.wait_for(lambda: self._closed or len(self._found) < _STREAMED_MAX)
            self._found.append(message)
            self._changed.notify_all()

    def get(self, timeout_s: float | None = None) -> Answer | Ended | None:
        """Return the next response; None if there is none in time, or the call was closed."""
        with self._changed:
            self._in_use = False
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._closed or self._found, timeout_s)
            if self._closed or not self._found:
                return None
            self._in_use = True
            self._changed.notify_all()
            return self._found.popleft()

    def join(self, timeout_s: float) -> None:
        """Wait until the reader has processed all responses, or has closed the call."""
        with self._changed:
            self._changed.wait_for(lambda: self._closed or not (self._found or self._in_use), timeout_s)

    def close(self) -> None:
        """Wake the waiting threads, and discard further responses."""
        with self._changed:
            self._closed = True
            self._changed.notify_all()


class MemberSource:
    """The member, through its extension."""

    def __init__(self, line: Connection) -> None:
        self._line = line
        self._sending = threading.Lock()
        self._tokens = count(1)
        self._waiting: dict[int, _Responses] = {}
        self._lost = False

    def tell(self, message: NamedTuple) -> None:
        """Send a message to the extension. It is lost if the extension has ended."""
        with self._sending, suppress(OSError):
            self._line.send(message)

    def receive(self) -> None:
        """Dispatch the extension's messages. Return when it has ended, and all of them are processed."""
        with suppress(EOFError, OSError):
            while True:
                for message in self._line.recv():
                    waiting = self._waiting.get(message.token)
                    if waiting is not None:
                        waiting.put(message)
        for waiting in list(self._waiting.values()):
            waiting.join(_TAKE_S_MAX)

    def fail_calls(self) -> None:
        """Let pending and later calls fail, because the extension has ended."""
        self._lost = True
        for token, waiting in list(self._waiting.items()):
            waiting.put(Ended(token, Code.UNAVAILABLE, _LOST))

    def begin(self, make: Callable[[int], NamedTuple]) -> tuple[int, _Responses]:
        """Send the message that *make* returns for a new token."""
        token, waiting = next(self._tokens), _Responses()
        self._waiting[token] = waiting
        if self._lost:
            waiting.put(Ended(token, Code.UNAVAILABLE, _LOST))
        self.tell(make(token))
        return token, waiting

    def forget(self, token: int) -> None:
        """Ignore further responses."""
        waiting = self._waiting.pop(token, None)
        if waiting is not None:
            waiting.close()

    def call(self, method: Method, request: Message, timeout_s: float | None = None) -> Any:
        """Return the response to *request*."""
        (response,) = self.call_all(method, [request], timeout_s or TIMEOUT_S)
        return response

    def call_all(self, method: Method, requests: Sequence[Message], timeout_s: float) -> Iterator[Any]:
        """Send all *requests* at once, and yield their responses in order."""
        calls = [self.begin(partial(Call, method=method.path, request=each.SerializeToString())) for each in requests]
        try:
            for token, waiting in calls:
                answer = waiting.get(timeout_s)
                self.forget(token)
                if answer is None:
                    raise Unavailable(f"{method.verb}: the member does not respond")
                if isinstance(answer, Ended):
                    raise error_of(Outcome(answer.code, answer.text), method.verb, repeatable=True)
                yield method.response.FromString(answer.response)
        finally:
            for token, _ in calls:
                self.forget(token)

    def stream(self, method: Method, request: Message, *, last: bool) -> Stream:
        """Begin a call with several responses."""
        payload = request.SerializeToString()
        token, waiting = self.begin(lambda token: Open(token, method.path, payload, last))
        return _MemberStream(self, token, waiting, method.verb)

    def close(self) -> None:
        """End all calls. The line stays open, because the reason of a failure is sent afterwards."""
        for token in list(self._waiting):
            self.forget(token)


class _MemberStream:
    def __init__(self, source: MemberSource, token: int, waiting: _Responses, verb: str) -> None:
        self._source = source
        self._token = token
        self._waiting = waiting
        self._verb = verb

    def __iter__(self) -> Iterator[bytes]:
        while (answer := self._waiting.get()) is not None:
            if isinstance(answer, Ended):
                if answer.code:
                    raise error_of(Outcome(answer.code, answer.text), self._verb, repeatable=True)
                return
            yield answer.response

    def close(self) -> None:
        self._source.forget(self._token)
        self._source.tell(Close(self._token))


class _LogLine:
    """Sends log lines to the member's log, as the last of structlog's processors."""

    def __init__(self, source: MemberSource) -> None:
        self._source = source

    def __call__(self, _logger: object, level: str, fields: MutableMapping[str, Any]) -> str:
        self._source.tell(Log(level, dict(fields)))
        raise structlog.DropEvent


def record(line: Connection) -> None:
    """Record the member at the other end of *line*, until it ends."""
    start: Start = line.recv()
    source = MemberSource(line)
    logger: Any = structlog.stdlib.BoundLogger(None, [_LogLine(source)], {})
    try:
        recording = Recording(source, open_objects(start.url), start.options, logger)
    except ArchiveError as error:
        source.tell(Failed(str(error)))
        return

    def report() -> None:
        while True:
            time.sleep(STATUS_S)  # first, so that a refused archive reports no lag of 0
            source.tell(recording.status())

    def receive() -> None:
        source.receive()
        recording.stop()
        source.fail_calls()  # last, because a job's failure would discard the changes that are not written yet

    for work in (report, receive):
        threading.Thread(target=work, name=f"archive-{work.__name__}", daemon=True).start()
    try:
        recording.run()
    except ArchiveError as error:
        source.tell(Failed(str(error)))


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)  # Ctrl-C is also sent to this process, which ends with the member
    os.nice(NICENESS)
    gc.set_threshold(100_000)  # the rows of a segment have no cycles, and are freed before there are so many
    record(Connection(int(sys.argv[1])))
