"""The requests of a recording to its store, by etcd's API.

The API is called over a connection (`ClientSource`), or by an extension inside a member (child_process.py).
"""

from __future__ import annotations

import threading
from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Final, Protocol

from actcd.archive.format.layout import AuthVersion, Checkpoint, Lease
from actcd.client.blocking.caller import Caller, Login
from actcd.client.errors import Compacted, EtcdError, Unavailable, error_of
from actcd.client.methods import MEMBERS, METHODS, RANGE, TIME_TO_LIVE, WATCH, Method
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import BinaryIO

    from google.protobuf.message import Message

    from actcd.client.blocking.caller import Exchange, Line
    from actcd.client.settings import Settings

SNAPSHOT: Final = METHODS["Snapshot"]._replace(verb="snapshot")
HASH_KV: Final = METHODS["HashKV"]._replace(verb="hash", needs_leader=True)
AUTH_STATUS: Final = METHODS["AuthStatus"]._replace(verb="auth status")
STATUS: Final = METHODS["Status"]._replace(verb="status", needs_leader=True)
CALLS: Final = {
    method.path: (method.request, method.response)
    for method in (RANGE, TIME_TO_LIVE, HASH_KV, STATUS, MEMBERS, AUTH_STATUS)
}
"""The types of request and response of all methods with a single response."""
ALL_KEYS: Final = b"\0"
"""As the start and the end of a range."""
HASH_TIMEOUT_S: Final = 600.0
_LEASE_TIMEOUT_S: Final = 2.0
"""Short, because a segment waits for the response."""


class Stream(Protocol):
    """The responses of a call. One thread reads, and any thread may close it."""

    def __iter__(self) -> Iterator[bytes]:
        """Yield the responses. Raises EtcdError."""

    def close(self) -> None:
        """End the call. Its reader goes on without an error."""


class Source(Protocol):
    """Calls etcd's API. Used by several threads. All methods raise EtcdError."""

    def call(self, method: Method, request: Message, timeout_s: float | None = None) -> Any:
        """Return the response to *request*."""

    def call_all(self, method: Method, requests: Sequence[Message], timeout_s: float) -> Iterator[Any]:
        """Send all *requests* at once, and yield their responses in order."""

    def stream(self, method: Method, request: Message, *, last: bool) -> Stream:
        """Begin a call with several responses. *last*: no further requests will follow."""

    def close(self) -> None:
        """End all calls."""


class ClientSource:
    """A cluster that is reached as by any client, at the first endpoint that serves."""

    def __init__(self, settings: Settings) -> None:
        login = Login()
        self._calls = Caller(settings, login)
        self._streams = Caller(settings, login, self._calls.candidates)  # in the same cluster

    def call(self, method: Method, request: Message, timeout_s: float | None = None) -> Any:
        """Return the response to *request*."""
        return self._calls.call(method, request, timeout_s=timeout_s)

    def call_all(self, method: Method, requests: Sequence[Message], timeout_s: float) -> Iterator[Any]:
        """Send all *requests* at once, and yield their responses in order."""
        caller, deadline_s = self._calls, self._calls.deadline(timeout_s)
        with ExitStack() as cleanup:
            exchanges = []
            for request in requests:
                exchanges.append(caller.open(method, request, deadline_s, method.verb, last=True)[1])
                cleanup.callback(exchanges[-1].cancel)
            for request, exchange in zip(requests, exchanges, strict=True):
                answer = None
                with suppress(TimeoutError):
                    answer = exchange.receive(deadline_s)
                    exchange.receive(deadline_s)  # its end, because a cancelled call counts as failed
                # a single call finds another member, or logs in again
                yield self.call(method, request, timeout_s) if answer is None else method.response.FromString(answer)

    def stream(self, method: Method, request: Message, *, last: bool) -> Stream:
        """Begin a call with several responses."""
        caller = self._streams
        line, exchange = caller.open(method, request, caller.deadline(None), method.verb, last=last)
        return _ClientStream(caller, line, exchange, method.verb)

    def close(self) -> None:
        """End all calls."""
        self._calls.close()
        self._streams.close()


class _ClientStream:
    def __init__(self, caller: Caller, line: Line, exchange: Exchange, verb: str) -> None:
        self._caller = caller
        self._line = line
        self._exchange = exchange
        self._about = f"{verb} at {line.channel.endpoint}"
        self._closed = False

    def __iter__(self) -> Iterator[bytes]:
        while (answer := self._exchange.receive()) is not None:
            yield answer
        outcome = self._exchange.outcome
        if outcome.code and not self._closed:
            # the next call goes to another endpoint, or is made with a new token
            self._caller.recover(outcome, self._line, 1, self._caller.deadline(None), self._about, repeatable=True)
            raise error_of(outcome, self._about, repeatable=True)

    def close(self) -> None:
        self._closed = True
        self._exchange.cancel()


class Borrowed:
    """A source whose streams can be closed together, which wakes the threads that read them. The source stays open."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._lock = threading.Lock()
        self._streams: set[_BorrowedStream] = set()
        self.is_closed = False

    def call(self, method: Method, request: Message, timeout_s: float | None = None) -> Any:
        """Return the response to *request*."""
        return self._source.call(method, request, timeout_s)

    def call_all(self, method: Method, requests: Sequence[Message], timeout_s: float) -> Iterator[Any]:
        """Send all *requests* at once, and yield their responses in order."""
        return self._source.call_all(method, requests, timeout_s)

    def stream(self, method: Method, request: Message, *, last: bool) -> Stream:
        """Begin a call with several responses. Its reader gets Unavailable after `close`."""
        stream = _BorrowedStream(self, self._source.stream(method, request, last=last))
        with self._lock:
            self._streams = {stream, *(each for each in self._streams if each.is_open)}
        if self.is_closed:
            self.close()
        return stream

    def close(self) -> None:
        """End all streams, also later ones."""
        with self._lock:
            self.is_closed = True
            streams, self._streams = self._streams, set()  # a reference cycle would keep their unread responses
        for stream in streams:
            stream.close()


class _BorrowedStream:
    def __init__(self, owner: Borrowed, stream: Stream) -> None:
        self._owner = owner
        self._stream = stream
        self.is_open = True

    def __iter__(self) -> Iterator[bytes]:
        yield from self._stream
        if self._owner.is_closed:
            raise Unavailable("the recording has ended")

    def close(self) -> None:
        if self.is_open:
            self.is_open = False
            self._stream.close()


# -- requests ----------------------------------------------------------------------------------------------------------


def cluster_and_revision(source: Source, timeout_s: float | None = None) -> tuple[int, int]:
    """Return the id of the cluster, and its current revision."""
    header = source.call(RANGE, rpc.RangeRequest(key=ALL_KEYS, limit=1, keys_only=True), timeout_s).header
    return header.cluster_id, header.revision


def log_index(source: Source) -> int:
    """Return the index of the last entry that the member knows to be committed."""
    found = source.call(STATUS, rpc.StatusRequest())
    return int(max(found.raftIndex, found.raftAppliedIndex))


def peer_urls(source: Source) -> tuple[str, ...]:
    """Return those of all members, sorted."""
    return tuple(sorted(url for each in source.call(MEMBERS, rpc.MemberListRequest()).members for url in each.peerURLs))


def watch(source: Source, revision: int) -> Stream:
    """Return the changes of all keys from *revision* on, as WatchResponses."""
    create = rpc.WatchCreateRequest(
        key=ALL_KEYS, range_end=ALL_KEYS, start_revision=revision, progress_notify=True, fragment=True
    )
    return source.stream(WATCH, rpc.WatchRequest(create_request=create), last=False)


def save_snapshot(stream: Stream, file: BinaryIO) -> None:
    """Write a snapshot to *file*."""
    file.writelines(rpc.SnapshotResponse.FromString(answer).blob for answer in stream)


def checkpoint(source: Source, revision: int) -> Checkpoint | None:
    """Return the hash at *revision*; None if the request fails, for example after a compaction."""
    try:
        found = source.call(HASH_KV, rpc.HashKVRequest(revision=revision), HASH_TIMEOUT_S)
    except EtcdError:
        return None
    return Checkpoint(revision, found.compact_revision, found.hash)


def granted(source: Source, leases: Sequence[int]) -> Iterator[Lease | None]:
    """Yield *leases* with the TTLs that they were granted; None for one that has ended."""
    requests = [rpc.LeaseTimeToLiveRequest(ID=lease) for lease in leases]
    for found in source.call_all(TIME_TO_LIVE, requests, _LEASE_TIMEOUT_S):
        yield Lease(found.ID, found.grantedTTL) if found.grantedTTL > 0 else None


def revision_unless_compacted(source: Source, revision: int) -> int:
    """Return the current revision, or 0 if *revision* is compacted. The read is linearizable: it needs a quorum."""
    try:
        return int(
            source.call(RANGE, rpc.RangeRequest(key=ALL_KEYS, revision=revision, count_only=True)).header.revision
        )
    except Compacted:
        return 0


def auth_version(source: Source) -> AuthVersion:
    """Return the current version of users and roles."""
    found = source.call(AUTH_STATUS, rpc.AuthStatusRequest())
    return AuthVersion(max(found.authRevision, 1), found.enabled)
