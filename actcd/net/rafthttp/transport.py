"""The connections of this member to all others, and the responses to their requests.

Requests from another cluster, of an incompatible version or from a removed member are rejected before their bodies are
read.  Received messages go to a TransportHandler; this module is independent of raft's state.
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from actcd.core.raft.messages import MessageType
from actcd.core.types import MemberId
from actcd.net.rafthttp.headers import SENDER_NOT_FOUND, TO_FIELD_MISMATCH, Identity, member_id_in
from actcd.net.rafthttp.messages import EntryEncoder, decode_message_alone
from actcd.net.rafthttp.peer import Peer, StreamKind
from actcd.net.rafthttp.snapshot_handler import SnapshotHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from actcd.core.raft.messages import Message
    from actcd.net.http1.parser import Head
    from actcd.net.rafthttp.client import PeerClient
    from actcd.net.rafthttp.snapshot_handler import Sink
    from actcd.net.rpc import HttpRequest, HttpResponder
    from actcd.net.transport import Receiver

STREAM_PREFIX: Final = "/raft/stream/"
UNKNOWN_SENDERS_MAX: Final = 16
"""Most senders that are answered by POST although they are not known as members yet."""

REFUSALS_LOGGED_MAX: Final = 100

_PLAIN: Final = ("Content-Type", "text/plain; charset=utf-8")


class TransportHandler(Protocol):
    """Receives messages and events from the transport, on the event loop's thread."""

    def receive(self, sender: MemberId, messages: Sequence[Message]) -> None:
        """Handle raft messages, which are in the order of their sending."""

    def unreachable(self, member: MemberId) -> None:
        """Handle the loss of a message to *member*."""

    def gone(self, member: MemberId) -> None:
        """Handle the probable end of the process of *member*."""

    def report_removal(self, reporters: Collection[MemberId]) -> None:
        """Handle a peer's report that this member was removed. *reporters* are all peers that have reported it."""

    def activity_changed(self) -> None:
        """Handle a peer's change between active and inactive."""

    def measured(self, member: MemberId, round_trip_s: float) -> None:
        """Record the round-trip time of a probe."""

    def open_sink(self, message: Message) -> Sink:
        """Return the sink for the snapshot that belongs to *message*.  Raises OSError."""

    def snapshot_arrived(self, message: Message, sink: Sink, upload: SnapshotHandler) -> None:
        """Handle a complete snapshot, and send the response on *upload*."""


class TransportEnv(NamedTuple):
    """The environment of a RaftTransport."""

    client: PeerClient
    log: Any
    """A structlog logger."""
    wall_s: Callable[[], float]
    fatal: Callable[[BaseException], None]


class RaftTransport:
    """The connections to all peers.  Used on one event loop only."""

    def __init__(self, identity: Identity, env: TransportEnv, listener: TransportHandler) -> None:
        self.identity = identity
        self.local = MemberId(identity.member_id)
        self.client = env.client
        self.log = env.log
        self.wall_s = env.wall_s
        self.fatal = env.fatal
        self.entries = EntryEncoder()
        self.receive = listener.receive
        self._listener = listener
        self._peers: dict[MemberId, Peer] = {}
        self._unknown: dict[MemberId, Peer] = {}
        self._removed: frozenset[MemberId] = frozenset()
        self._reporters: set[MemberId] = set()
        self._refused: set[tuple[str, str]] = set()

    # -- members -------------------------------------------------------------------------------------------------------

    def set_members(self, members: Mapping[MemberId, Sequence[str]], removed: Collection[MemberId]) -> None:
        """Connect to exactly these *members* by their peer URLs; this member is skipped."""
        self._removed = frozenset(removed)
        others = {member: urls for member, urls in members.items() if member != self.local and urls}
        for member in self._peers.keys() - others.keys():
            self.log.info("stopped remote peer", remote_peer_id=f"{member:x}")
            self._peers.pop(member).close()
        for member, urls in others.items():
            peer = self._peers.get(member)
            if peer is not None:
                peer.move_to(urls)
                continue
            stranger = self._unknown.pop(member, None)
            if stranger is not None:
                stranger.close()
            self.log.info("started remote peer", remote_peer_id=f"{member:x}", remote_peer_urls=list(urls))
            self._peers[member] = Peer(self, member, urls, is_member=True)
        for member in [member for member in self._unknown if member in self._removed]:
            self._unknown.pop(member).close()

    def peer(self, member: MemberId) -> Peer | None:
        """Return the connections to *member*; None if it is unknown."""
        return self._peers.get(member) or self._unknown.get(member)

    @property
    def peers(self) -> Mapping[MemberId, Peer]:
        """The connections to every other member."""
        return self._peers

    def send(self, messages: Sequence[Message]) -> None:
        """Send each of *messages* to its receiver; those to unknown members are dropped."""
        by_stream: dict[tuple[MemberId, StreamKind], list[Message]] = {}
        for message in messages:
            kind = StreamKind.APPENDS if message.type is MessageType.APPEND else StreamKind.MESSAGES
            by_stream.setdefault((message.to, kind), []).append(message)
        for (member, kind), own in by_stream.items():
            peer = self.peer(member)
            if peer is not None:
                peer.send(kind, own)

    def close(self) -> None:
        for peer in (*self._peers.values(), *self._unknown.values()):
            peer.close()
        self._peers.clear()
        self._unknown.clear()
        self.client.close()

    # -- events, reported by peers' connections ------------------------------------------------------------------------

    def unreachable(self, member: MemberId) -> None:
        """Report the loss of a message."""
        self._listener.unreachable(member)

    def gone(self, member: MemberId) -> None:
        self._listener.gone(member)

    def report_removal(self, member: MemberId) -> None:
        """Report that *member* says that this member was removed from the cluster, once until it connects again."""
        if member not in self._reporters:
            self._reporters.add(member)
            self.log.warning("a peer says that this member was removed", peer_id=f"{member:x}")
            self._listener.report_removal(frozenset(self._reporters))

    def activity_changed(self) -> None:
        """Report that a peer became active or inactive."""
        self._reporters -= {member for member, peer in self._peers.items() if peer.active_since_s is not None}
        self._listener.activity_changed()

    def measured(self, member: MemberId, round_trip_s: float) -> None:
        self._listener.measured(member, round_trip_s)

    # -- requests from peers -------------------------------------------------------------------------------------------

    def take_over(self, head: Head) -> Receiver | None:
        """Return the protocol for a connection that requests a stream or uploads a snapshot (see TakeOver)."""
        if "origin" in head.headers:  # from a web page, which the listener's handler refuses
            return None
        if head.path.startswith(STREAM_PREFIX) and head.method == "GET":
            found = self._stream_of(head.path, head.headers)
            return None if isinstance(found, Refusal) else found[0].accept(found[1])
        if head.path == "/raft/snapshot" and head.method == "POST" and self._refusal(head.headers) is None:
            return SnapshotHandler(
                head,
                self.identity.answer_headers(),
                self._listener.open_sink,
                self._listener.snapshot_arrived,
                self.client.read_timeout_s,
            )
        return None

    def handle(self, request: HttpRequest, responder: HttpResponder) -> bool:
        """Answer a request of the peer protocol; return False for any other path."""
        if request.path == "/raft":
            self._only("POST", request, responder, self._take_message)
        elif request.path == "/raft/snapshot":
            self._only("POST", request, responder, self._refuse_snapshot)
        elif request.path.startswith(STREAM_PREFIX):
            self._only("GET", request, responder, self._refuse_stream)
        elif request.path == "/raft/probing":
            self._only("GET", request, responder, self._probe)
        else:
            return False
        return True

    def _only(
        self,
        method: str,
        request: HttpRequest,
        responder: HttpResponder,
        then: Callable[[HttpRequest, HttpResponder], None],
    ) -> None:
        if request.method == method:
            then(request, responder)
        else:
            responder.reply(405, [("Allow", method), _PLAIN], b"Method Not Allowed\n")

    def _take_message(self, request: HttpRequest, responder: HttpResponder) -> None:
        refusal = self._refusal(request.headers)
        if refusal is not None:
            self._refuse(responder, *refusal)
            return
        try:
            message = decode_message_alone(request.body)
        except ValueError as error:
            self.log.warning("refused a message", peer=request.peer, reason=str(error))
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "error unmarshalling raft message")
            return
        if message is None:
            responder.reply(204, self.identity.answer_headers(), b"")
            return
        if message.to != self.local:
            self._refuse(responder, HTTPStatus.FORBIDDEN, "cannot process message to mismatch member")
            return
        self._remember_sender(message.sender, request.headers)
        if message.sender in self._peers:
            self._peers[message.sender].count_received(len(request.body))
        self._listener.receive(message.sender, (message,))
        responder.reply(204, self.identity.answer_headers(), b"")

    def _remember_sender(self, sender: MemberId, headers: Mapping[str, str]) -> None:
        """Remember the URLs of a sender whose membership has not been applied here yet, so that it can be answered."""
        urls = [url.strip() for url in headers.get("x-peerurls", "").split(",") if url.strip()]
        if (
            sender
            and urls
            and sender not in self._peers
            and sender not in self._unknown
            and sender != self.local
            and len(self._unknown) < UNKNOWN_SENDERS_MAX
        ):
            self._unknown[sender] = Peer(self, sender, urls, is_member=False)

    def _refuse_stream(self, request: HttpRequest, responder: HttpResponder) -> None:
        found = self._stream_of(request.path, request.headers)
        if isinstance(found, Refusal):
            self._refuse(responder, found.status, found.text)
        else:
            # A valid request arrives here only on a connection that cannot be taken over.
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "streams are only supported over HTTP/1.1")

    def _refuse_snapshot(self, request: HttpRequest, responder: HttpResponder) -> None:
        refusal = self._refusal(request.headers)
        if refusal is None:
            # A valid request arrives here only on a connection that cannot be taken over: a snapshot needs HTTP/1.1.
            self._refuse(responder, HTTPStatus.BAD_REQUEST, "snapshots are only supported over HTTP/1.1")
        else:
            self._refuse(responder, *refusal)

    def _probe(self, _request: HttpRequest, responder: HttpResponder) -> None:
        now = datetime.fromtimestamp(self.wall_s(), UTC).isoformat()
        responder.reply(200, [_PLAIN], json.dumps({"OK": True, "Now": now}, separators=(",", ":")).encode() + b"\n")

    def _refusal(self, headers: Mapping[str, str]) -> tuple[HTTPStatus, str] | None:
        fault = self.identity.fault_of(headers)
        if fault is not None:
            self._log_refusal(headers, fault)
            return HTTPStatus.PRECONDITION_FAILED, fault
        sender = member_id_in(headers.get("x-server-from", ""))
        if sender is not None and sender in self._removed:
            return HTTPStatus.FORBIDDEN, "cannot process message from removed member"
        return None

    def _stream_of(self, path: str, headers: Mapping[str, str]) -> tuple[Peer, StreamKind] | Refusal:
        """Return the peer and the kind of the requested stream, or the reason to reject it."""
        # A site that points its name at this address sends a GET without Origin, but cannot remove this header.
        if "accept-language" in headers:
            return Refusal(HTTPStatus.FORBIDDEN, "streams are not for browsers")
        fault = self.identity.fault_of(headers)
        if fault is not None:
            self._log_refusal(headers, fault)
            return Refusal(HTTPStatus.PRECONDITION_FAILED, fault)
        name, _, sender_text = path.removeprefix(STREAM_PREFIX).partition("/")
        kind = next((kind for kind in StreamKind if kind.value == name), None)
        if kind is None:
            return Refusal(HTTPStatus.NOT_FOUND, "invalid path")
        sender = member_id_in(sender_text)
        if sender is None:
            return Refusal(HTTPStatus.NOT_FOUND, "invalid from")
        if sender in self._removed:
            return Refusal(HTTPStatus.GONE, "removed member")
        peer = self._peers.get(MemberId(sender))
        if peer is None:
            self._remember_sender(MemberId(sender), headers)
            return Refusal(HTTPStatus.NOT_FOUND, SENDER_NOT_FOUND)
        if (to := headers.get("x-raft-to", "")) != f"{self.local:x}":
            if self._is_new_refusal(sender_text, TO_FIELD_MISMATCH):
                self.log.warning(
                    "ignored streaming request; ID mismatch",  # start scripts wait for etcd's text
                    local_member_id=f"{self.local:x}",
                    remote_peer_id_header=to,
                    remote_peer_id_from=f"{sender:x}",
                )
            return Refusal(HTTPStatus.PRECONDITION_FAILED, TO_FIELD_MISMATCH)
        return peer, kind

    def _log_refusal(self, headers: Mapping[str, str], reason: str) -> None:
        sender = headers.get("x-server-from", "")
        if self._is_new_refusal(sender, reason):
            self.log.warning("refused a request of a peer", peer_id=sender, reason=reason)

    def _is_new_refusal(self, sender: str, reason: str) -> bool:
        """Record a refusal.  A rejected peer retries ten times a second, so each reason is logged once."""
        if (sender, reason) in self._refused or len(self._refused) >= REFUSALS_LOGGED_MAX:
            return False
        self._refused.add((sender, reason))
        return True

    def _refuse(self, responder: HttpResponder, status: HTTPStatus, text: str) -> None:
        responder.reply(status, [*self.identity.answer_headers(), _PLAIN], text.encode() + b"\n")


class Refusal(NamedTuple):
    """The response that rejects a stream."""

    status: HTTPStatus
    text: str
