"""Records the requests and responses of clients, and the changes of the keys.

The nodes append to the recording on the threads of their loops, while the checks read it on another thread.  Entries
are only added, never removed.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Any, override

from actcd.actors.messages.watch import Restored, RevisionsApplied
from actcd.proto.paths import PATHS
from actcd.services.interceptors.auth import CallWrapper
from actcd.testing.history.calls import READABLE, THE_TEST, RecordedCall
from actcd.testing.store import USER_AGENT

if TYPE_CHECKING:
    from actcd.core.clock import Clock
    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.net.rpc import Call as ServerCall
    from actcd.net.rpc import Context, Status, Stream, StreamHandler, StreamMethod

READS = frozenset((PATHS["Range"], PATHS["Watch"]))


class Note:
    """One call, or one message of a stream, still encoded."""

    __slots__ = ("answer", "began_s", "client", "ended_s", "method", "node", "request")

    def __init__(self, client: str, node: str, method: str, request: bytes | None, began_s: float) -> None:
        self.client = client
        self.node = node
        self.method = method
        self.request = request
        self.began_s = began_s
        self.ended_s = inf
        self.answer: bytes | None = None

    def read(self, since_s: float) -> RecordedCall:
        """Return it with decoded messages, and with times relative to *since_s*."""
        asks, answers = READABLE[self.method]
        return RecordedCall(
            self.client,
            self.node,
            self.method,
            self.began_s - since_s,
            self.ended_s - since_s,
            None if self.request is None else asks.FromString(self.request),
            None if self.answer is None else answers.FromString(self.answer),
        )


class Recorder:
    """The data of one recording."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        """The clock of the nodes, which tests may advance."""
        self.notes: list[Note] = []
        self.applied: dict[int, tuple[float, RevisionEvents]] = {}
        """The changes of each revision, and the time at which the first node applied it."""
        self.names: dict[str, str] = {}
        """Names of clients, by the address that the nodes see."""

    def name_of(self, context: Context) -> str:
        """Return the client's name; without one, a number for each connection."""
        if any(agent.startswith(USER_AGENT) for agent in context.metadata.get("user-agent", ())):
            return THE_TEST
        return self.names.setdefault(context.peer, f"client {len(self.names) + 1}")


class NodeRecorder:
    """Records one node."""

    def __init__(self, recorder: Recorder, node: str) -> None:
        self._recorder = recorder
        self._node = node

    def tell(self, message: RevisionsApplied | Restored) -> None:
        """Record applied changes.  The changes in a snapshot were applied by other nodes before."""
        if isinstance(message, RevisionsApplied):
            now_s = self._recorder.clock.monotonic_s()
            for changes in message.revisions:
                self._recorder.applied.setdefault(changes.revision, (now_s, changes))

    def call(self, path: str, call: ServerCall, request: bytes) -> ServerCall:
        """Return *call*, wrapped to record its response if the method is in READABLE."""
        if path not in READABLE:
            return call
        client = self._recorder.name_of(call)
        return (
            call if client == THE_TEST and path in READS else _NotedCall(call, self, self.note(client, path, request))
        )

    def open(self, path: str, method: StreamMethod, stream: Stream) -> StreamHandler:
        """Open *stream* by *method*, and record its messages."""
        client = self._recorder.name_of(stream)
        if path not in READABLE or client == THE_TEST:
            return method(stream)
        noted: Any = _NotedStream(stream, self, client, path)
        return method(noted)

    def note(self, client: str, method: str, request: bytes | None) -> Note:
        """Record a request, or a message that a stream sends; return the entry for its response."""
        note = Note(client, self._node, method, request, self._recorder.clock.monotonic_s())
        self._recorder.notes.append(note)
        return note

    def end(self, note: Note, answer: bytes | None) -> None:
        """Record the response.  Further ones are ignored."""
        if note.ended_s == inf:
            note.ended_s, note.answer = self._recorder.clock.monotonic_s(), answer


class _NotedCall(CallWrapper):
    def __init__(self, call: ServerCall, recorder: NodeRecorder, note: Note) -> None:
        super().__init__(call)
        self._recorder = recorder
        self._note = note

    @override
    def reply(self, message: bytes) -> None:
        self._recorder.end(self._note, message)
        self._call.reply(message)

    @override
    def fail(self, status: Status) -> None:
        self._recorder.end(self._note, None)
        self._call.fail(status)


class _NotedStream:
    def __init__(self, stream: Stream, recorder: NodeRecorder, client: str, method: str) -> None:
        self._stream = stream
        self._recorder = recorder
        self._client = client
        self._method = method

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def send(self, message: bytes) -> None:
        """Record *message*, and send it."""
        self._recorder.end(self._recorder.note(self._client, self._method, None), message)
        self._stream.send(message)
