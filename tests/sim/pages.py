"""Requests between members at their peer URLs, answered by the real pages.  Only wires.py uses HTTP for that."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.messages.apply import ObserveCluster
from actcd.actors.messages.common import MembershipUpdate, Reply, Tick
from actcd.actors.messages.peer_transport import PeerResponse, SetPeerClient
from actcd.actors.peer_transport.page_node import PageNode
from actcd.actors.pending_replies import PendingReplies
from actcd.net.rpc import HttpRequest
from actcd.services.http.peer import PeerHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.peer_transport import PeerRequest
    from tests.sim.network import SimPeers


class Responder:
    """An HttpResponder for a response in a single part."""

    unsent_bytes = 0

    def __init__(self, answered: Callable[[PeerResponse], None]) -> None:
        self.done = False
        self._answered = answered

    def reply(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        self.done = True
        self._answered(PeerResponse(status, body, dict(headers).get("x-etcd-cluster-id", "")))

    def follow(
        self, on_drained: Callable[[], None], on_closed: Callable[[], None], *, allows_eof: bool = False
    ) -> None:
        """Do nothing: all data is sent immediately, and the caller stays."""

    def start(self, status: int, headers: Sequence[tuple[str, str]]) -> None:
        raise AssertionError(f"a page between members answers in one piece: {status} {headers}")

    def write(self, chunk: bytes) -> None:
        raise AssertionError(chunk)

    def upgrade(self, *_anything: object) -> None:
        """Do nothing: there are no upgrades between members."""

    def end(self) -> None:
        pass


class SimPages:
    """The pages of one member, and the address for the replies that they wait for."""

    def __init__(self, peers: SimPeers, given: dict[str, Any], scheduler) -> None:
        """*given* contains the arguments of PeerTransportActor."""
        self._peers = peers
        self._clock = given["clock"]
        self._replies = PendingReplies(self, given["apply"])
        shared = {name: given[name] for name in ("identity", "apply", "raft", "lease", "clock", "is_restored")}
        self._node = PageNode(self, self._replies, scheduler=scheduler, **shared)
        self.handler = PeerHandler(self._node)
        given["lease"].tell(SetPeerClient(peers, given["timeout_s"]))
        given["apply"].tell(ObserveCluster(self))

    def handle(self, asked: PeerRequest, answered: Callable[[PeerResponse], None]) -> None:
        """Answer another member's request, immediately or later."""
        request = HttpRequest(asked.method, asked.path, "", {}, asked.body, "peer", secure=False, common_name=None)
        self.handler.handle(request, Responder(answered))
        self.tick()

    def tick(self) -> None:
        """Continue the reads that pages wait for."""
        self._node.handle(Tick(self._clock.monotonic_s()))

    def tell(self, message: Any) -> None:
        """Pass a reply to the page that waits for it."""
        match message:
            case Reply():
                self._replies.take(message.token, message.outcome)
            case MembershipUpdate():
                self._node.cluster = message
                self._peers.follow(message)
            case _:
                self._node.handle(message)
