"""The connections to one other member: streams in both directions, single POST requests, and probes.

The receiver of a stream dials it.  Two tasks here keep dialling the streams from the peer, and the peer dials the
streams to it.  While there is no stream, messages are sent as single POST requests.  Every queue is bounded; messages
that do not fit are dropped and reported, and raft sends them again.
"""

from __future__ import annotations

import asyncio
import json
from collections import defaultdict, deque
from datetime import datetime
from enum import StrEnum
from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

from actcd.core.raft.messages import Message, MessageType
from actcd.core.secret import shown_beginning
from actcd.net.rafthttp.client import TIMEOUT_S_MIN, PeerUnreachable, request_head
from actcd.net.rafthttp.headers import CLUSTER_ID_MISMATCH, SENDER_NOT_FOUND
from actcd.net.rafthttp.messages import encode_message
from actcd.net.rafthttp.pipelining import PipelinedConnection, PipelinedRequests
from actcd.net.rafthttp.stream_codec import MessageDecoder, MessageEncoder, MsgAppV2Decoder, MsgAppV2Encoder
from actcd.net.rafthttp.streams import IncomingStream, OutgoingStream

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine, Mapping, Sequence
    from typing import Any

    from actcd.core.types import MemberId
    from actcd.net.rafthttp.client import Answer
    from actcd.net.rafthttp.stream_codec import FrameDecoder, FrameEncoder
    from actcd.net.rafthttp.transport import RaftTransport

PIPELINE_MESSAGES_MAX: Final = 64
PIPELINE_POSTS_MAX: Final = 4
"""Concurrent POST requests."""

REDIAL_S: Final = 0.1
BEAT_S: Final = TIMEOUT_S_MIN / 3
"""Interval of heartbeats on a stream.  It does not depend on this member's timeouts, because peers may have shorter
ones."""

SILENT_CHECKS: Final = 10
"""The read timeout is counted in this many checks, so that a pause of this member is not blamed on the peer."""

PROBE_S: Final = 4.0
CLOCK_DRIFT_MAX_S: Final = 1.0

MISMATCH_ADVICE: Final = (
    "one of the two members belongs to another cluster: compare their peer URLs, initial-cluster and "
    "initial-cluster-token; if one was started as a cluster of its own by mistake, run 'actcd member add', remove its "
    "data directory (check first whether the data is needed), and start it with initial-cluster-state: existing"
)


class StreamKind(StrEnum):
    """Which messages a stream carries; the value is part of its URL."""

    APPENDS = "msgapp"
    MESSAGES = "message"


class Peer:
    """The connections to one member.  Used on the event loop of its RaftTransport."""

    def __init__(self, links: RaftTransport, member: MemberId, urls: Sequence[str], *, is_member: bool) -> None:
        """Connect to *member*.  Without *is_member* it is not known as a member yet, and only gets POST requests."""
        self.member = member
        self.is_member = is_member
        self.active_since_s: float | None = None
        """Start of the time with an unbroken stream from the peer, on the event loop's clock; None while there is
        none."""
        self.round_trip_s: float | None = None
        self.disconnect_count = 0
        self.failure_count = 0
        """How many times messages were dropped, or known to be lost on the way."""
        self._sent_bytes = 0
        self._received_bytes = 0
        self.received_failure_count = 0
        """How many times a stream from the peer broke."""
        self._links = links
        self._urls = tuple(urls)
        self._url_at = 0
        self._outgoing: dict[StreamKind, OutgoingStream] = {}
        self._incoming: dict[StreamKind, IncomingStream] = {}
        self._queue: deque[Message] = deque()
        self._posting = 0
        self._lanes: defaultdict[str, PipelinedRequests] = defaultdict(
            lambda: PipelinedRequests(lambda connection: self._run(self._connect(connection)))
        )
        self._is_present = False
        """Whether a stream from the peer was open since it was last reported as gone."""
        self._logged: set[str] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._loop = asyncio.get_running_loop()
        if is_member:
            for kind in StreamKind:
                self._run(self._dial_repeatedly(kind))
            self._run(self._send_heartbeats())
            self._run(self._probe_repeatedly())

    @property
    def url(self) -> str:
        """The URL for the next attempt."""
        return self._urls[self._url_at % len(self._urls)]

    @property
    def urls(self) -> tuple[str, ...]:
        """The member's peer URLs."""
        return self._urls

    @property
    def received_bytes(self) -> int:
        """Bytes of messages received from the peer."""
        return self._received_bytes + sum(stream.received_bytes for stream in self._incoming.values())

    def count_received(self, size_bytes: int) -> None:
        """Count a message that was received by POST."""
        self._received_bytes += size_bytes

    @property
    def sent_bytes(self) -> int:
        """Bytes sent to the peer on streams and by POST."""
        return self._sent_bytes + sum(stream.sent_bytes for stream in self._outgoing.values())

    def move_to(self, urls: Sequence[str]) -> None:
        """Use other URLs for new connections.  Existing ones stay open: a member that moves closes them itself."""
        if tuple(urls) != self._urls:
            self._urls = tuple(urls)
            self._url_at = 0

    def close(self) -> None:
        """Close all connections."""
        for task in self._tasks:
            task.cancel()
        for incoming in self._incoming.values():
            incoming.close("closed by this member")
        self._close_outgoing()
        self._outgoing.clear()
        self._queue.clear()

    def _close_outgoing(self) -> None:
        for outgoing in list(self._outgoing.values()):
            outgoing.close()
        for lane in list(self._lanes.values()):
            lane.close()
        for url in self._urls:
            self._links.client.close_idle(url)

    # -- sending -----------------------------------------------------------------------------------------------------

    def send(self, kind: StreamKind, messages: Sequence[Message]) -> None:
        """Send *messages* on the stream of their *kind*, else on the general one, or by POST while there is none.

        Messages that do not fit are dropped and reported.
        """
        stream = self._outgoing.get(kind) or self._outgoing.get(StreamKind.MESSAGES)
        if stream is not None:
            if not stream.send(messages):
                self._failed()
            return
        room = PIPELINE_MESSAGES_MAX - len(self._queue)
        self._queue.extend(messages[:room])
        if len(messages) > room:
            self._failed()
        while self._posting < PIPELINE_POSTS_MAX and self._posting < len(self._queue):
            self._posting += 1
            self._run(self._post_queued())

    async def _post_queued(self) -> None:
        try:
            while self._queue:
                await self._post(self._queue.popleft())
        finally:
            self._posting -= 1

    async def _post(self, message: Message) -> None:
        headers = [("Content-Type", "application/protobuf"), *self._links.identity.request_headers()]
        body = encode_message(message, self._links.entries)
        try:  # the leader would append a proposal twice
            answer = await self.ask("POST", "/raft", headers, body, may_repeat=message.type is not MessageType.PROPOSE)
        except PeerUnreachable as error:
            self._log_once("post", str(error))
            self._queue.clear()
            self._failed()
            return
        self._sent_bytes += len(body)
        if answer.status == HTTPStatus.NO_CONTENT:
            self._logged -= {"post", CLUSTER_ID_MISMATCH}
        elif answer.status == HTTPStatus.FORBIDDEN and b"removed" in answer.body:
            self._links.report_removal(self.member)
        else:
            text = shown_beginning(answer.body, 200).decode(errors="replace").strip()
            self._log_rejection("post", answer.status, text, answer.headers)
            self._failed()

    def _failed(self) -> None:
        self.failure_count += 1
        self._links.unreachable(self.member)

    async def ask(
        self,
        method: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        body: bytes = b"",
        timeout_s: float | None = None,
        *,
        may_repeat: bool = True,
    ) -> Answer:
        """Send one HTTP request to the member.

        Raises PeerUnreachable; the next request then goes to the member's next URL.  The default of *timeout_s* is the
        timeout for reads from peers.
        """
        client = self._links.client
        try:
            return await client.ask(
                self.url, method, path, headers, body, timeout_s or client.read_timeout_s, may_repeat=may_repeat
            )
        except PeerUnreachable:
            self._url_at += 1
            raise

    def ask_pipelined(
        self,
        lane: str,
        method: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        body: bytes,
        timeout_s: float,
        then: Callable[[Answer | None], None],
    ) -> None:
        """Send a request that is safe to repeat on a connection of *lane*.  Without a response, *then* gets None."""
        self._lanes[lane].ask(self._links.client.encode(self.url, method, path, headers, body), timeout_s, then)

    async def _connect(self, connection: PipelinedConnection) -> None:
        url = self.url
        try:
            await self._links.client.dial(url, lambda: connection)
        except PeerUnreachable:
            self._url_at += self.url == url  # once for all connections that fail together
            connection.close()

    # -- streams to the peer -------------------------------------------------------------------------------------------

    def accept(self, kind: StreamKind) -> OutgoingStream:
        """Return a new stream to the peer, which has requested it.  An older one of the same kind is closed."""
        make: Callable[..., FrameEncoder] = MsgAppV2Encoder if kind is StreamKind.APPENDS else MessageEncoder
        stream = OutgoingStream(
            self._links.identity.answer_headers(), make(self._links.entries), lambda lost: self._lost(kind, lost)
        )
        older = self._outgoing.pop(kind, None)
        self._outgoing[kind] = stream
        if older is not None:
            self._sent_bytes += older.sent_bytes
            older.close()
        return stream

    def _lost(self, kind: StreamKind, stream: OutgoingStream) -> None:
        if self._outgoing.get(kind) is stream:
            del self._outgoing[kind]
            self._sent_bytes += stream.sent_bytes
            self._failed()

    async def _send_heartbeats(self) -> None:
        while True:
            await asyncio.sleep(BEAT_S)
            for stream in list(self._outgoing.values()):
                stream.send_heartbeat(self._links.client.write_timeout_s)

    # -- streams from the peer -----------------------------------------------------------------------------------------

    async def _dial_repeatedly(self, kind: StreamKind) -> None:
        while True:
            started_s = self._loop.time()
            await self._read(kind)
            self._note_activity()
            await asyncio.sleep(max(0.0, started_s + REDIAL_S - self._loop.time()))

    async def _read(self, kind: StreamKind) -> None:
        """Dial the stream and return when it breaks."""
        links, url = self._links, self.url
        path = f"/raft/stream/{kind.value}/{links.identity.member_id:x}"
        headers = [*links.identity.request_headers(), ("X-Raft-To", f"{self.member:x}")]
        request = request_head("GET", path, url, headers, links.client.proxies)
        decoder: FrameDecoder = (
            MsgAppV2Decoder(links.local, self.member) if kind is StreamKind.APPENDS else MessageDecoder()
        )
        receive = partial(links.receive, self.member)
        try:
            stream = await links.client.dial(url, lambda: IncomingStream(request, decoder, receive))
        except PeerUnreachable as error:
            self._url_at += 1
            self._log_once(kind.value, str(error))
            if isinstance(error.__cause__, ConnectionError | FileNotFoundError):
                self._notice_refusal()
            return
        self._incoming[kind] = stream
        try:
            await self._follow_stream(kind, stream)
        finally:
            stream.close("closed by this member")
            self._received_bytes += stream.received_bytes
            del self._incoming[kind]

    async def _follow_stream(self, kind: StreamKind, stream: IncomingStream) -> None:
        opened, timeout_s = False, self._links.client.read_timeout_s
        silent_count = 0
        while not stream.closed.is_set():
            received_bytes = stream.received_bytes
            try:
                async with asyncio.timeout(timeout_s / SILENT_CHECKS):
                    await (stream.closed if opened else stream.opened).wait()
            except TimeoutError:
                silent_count = silent_count + 1 if stream.received_bytes == received_bytes else 0
                if silent_count >= SILENT_CHECKS:
                    stream.close(f"no data for {timeout_s:g} s")
                continue
            if stream.status != HTTPStatus.OK:
                break
            if not opened:
                opened = self._is_present = True
                self._logged -= {kind.value, CLUSTER_ID_MISMATCH}
                self._links.log.info(
                    "established TCP streaming connection with remote peer",
                    stream=kind.value,
                    remote_peer_id=f"{self.member:x}",
                )
                self._note_activity()
        if opened:
            self.received_failure_count += 1
            self._links.log.warning(
                "lost TCP streaming connection with remote peer",
                stream=kind.value,
                remote_peer_id=f"{self.member:x}",
                reason=stream.fault,
            )
            return
        self._url_at += 1
        if not stream.received_bytes and silent_count < SILENT_CHECKS:
            self._notice_refusal()  # by a proxy, or by a listener that was just closing
        if stream.status == HTTPStatus.GONE:
            self._links.report_removal(self.member)
        elif stream.status == HTTPStatus.NOT_FOUND and stream.refusal == SENDER_NOT_FOUND:
            self._log_once(kind.value, "the peer does not know this member yet")
        else:
            self._log_rejection(kind.value, stream.status, stream.refusal or stream.fault, stream.headers)

    def _notice_refusal(self) -> None:
        """Report a peer that has closed both streams and refuses a new one, once."""
        if self._is_present and self.active_since_s is None:
            self._is_present = False
            self._links.gone(self.member)

    def pause(self) -> None:
        """Stop reading messages until resume()."""
        for stream in self._incoming.values():
            stream.pause()

    def resume(self) -> None:
        for stream in self._incoming.values():
            stream.resume()

    def _note_activity(self) -> None:
        active = any(stream.status == HTTPStatus.OK for stream in self._incoming.values())
        if active == (self.active_since_s is not None):
            return
        self.active_since_s = self._loop.time() if active else None
        if active:
            self._links.log.info("peer became active", peer_id=f"{self.member:x}")
        else:
            self.disconnect_count += 1
            self._close_outgoing()  # they are probably broken, too, and would lose the first messages after a partition
            self._links.log.warning("peer became inactive (message send to peer failed)", peer_id=f"{self.member:x}")
        self._links.activity_changed()

    # -- probing -----------------------------------------------------------------------------------------------------

    async def _probe_repeatedly(self) -> None:
        while True:
            asked_s = self._loop.time()
            try:
                # Sent with the usual headers: the connection is reused for messages, and a proxy between members may
                # identify the sender by its first request.
                answer = await self.ask("GET", "/raft/probing", self._links.identity.request_headers())
            except PeerUnreachable:
                self.round_trip_s = None
            else:
                self.round_trip_s = self._loop.time() - asked_s
                self._links.measured(self.member, self.round_trip_s)
                self._compare_clocks(answer)
            await asyncio.sleep(PROBE_S)

    def _compare_clocks(self, answer: Answer) -> None:
        try:
            theirs = datetime.fromisoformat(json.loads(answer.body)["Now"]).timestamp()
        except ValueError, KeyError, TypeError:
            return  # not a response to a probe
        # The peer may have read its clock at any moment of the round trip.
        error_s = (self.round_trip_s or 0.0) / 2
        drift_s = self._links.wall_s() - theirs - error_s
        if abs(drift_s) > CLOCK_DRIFT_MAX_S + error_s:
            self._log_once("clock", f"clocks differ by {drift_s:.3f} s")
        else:
            self._logged.discard("clock")

    # -- logging and tasks ---------------------------------------------------------------------------------------------

    def _log_rejection(self, about: str, status: int, text: str, headers: Mapping[str, str]) -> None:
        """Log that the peer rejected a request.

        A cluster ID mismatch affects all requests, and is logged once for all.
        """
        if status != HTTPStatus.PRECONDITION_FAILED or text != CLUSTER_ID_MISMATCH:
            self._log_once(about, f"{status} {text}" if status else text)
        elif CLUSTER_ID_MISMATCH not in self._logged:
            self._logged.add(CLUSTER_ID_MISMATCH)
            self._links.log.warning(
                "request sent was ignored by remote peer due to cluster ID mismatch",
                peer_id=f"{self.member:x}",
                url=self.url,
                remote_cluster_id=headers.get("x-etcd-cluster-id", ""),
                local_cluster_id=f"{self._links.identity.cluster_id:x}",
                error=CLUSTER_ID_MISMATCH,  # start scripts look for this field
                advice=MISMATCH_ADVICE,
            )

    def _log_once(self, about: str, reason: str) -> None:
        """Log the first failure of its kind.  The next one is logged only after a success in between."""
        if about not in self._logged:
            self._logged.add(about)
            self._links.log.warning(
                "trouble with a peer", about=about, peer_id=f"{self.member:x}", url=self.url, reason=reason
            )

    def _run(self, work: Coroutine[Any, Any, None]) -> None:
        # The loop keeps only weak references to tasks.
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._ended)

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            self._links.fatal(error)
