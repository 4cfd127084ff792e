"""Requests between members at their peer URLs, answered by the real pages.  Only wires.py uses HTTP for that."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from actcd.actors.messages.apply import LocalQuery, ObserveCluster, ReportApplied
from actcd.actors.messages.common import MembershipUpdate, Reply
from actcd.actors.messages.lease import AppliedIndex, KeepAlive, TimeToLive
from actcd.actors.messages.membership import PromoteMember
from actcd.actors.messages.peer_transport import PeerResponse, SetPeerClient
from actcd.actors.messages.serve import KeepAliveResults, ReadIndexResult
from actcd.actors.messages.state_questions import CurrentCluster, HashSource, LeaseKeys
from actcd.actors.peer_transport.actor import hash_at_revision
from actcd.actors.read_index import ReadIndexQueue
from actcd.actors.runtime.address import Delivery
from actcd.actors.runtime.scheduler import READING, UPKEEP
from actcd.core.alarms.copy_mark import peer_hash
from actcd.core.errors import EtcdError, NotLeader
from actcd.net.rpc import HttpRequest
from actcd.services.http.peer import PeerHandler

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.common import Question
    from actcd.actors.messages.lease import LeaseMessage
    from actcd.actors.messages.peer_transport import PeerRequest
    from actcd.actors.runtime.address import Address
    from actcd.core.alarms.corruption import PeerHash
    from actcd.core.apply.applier import Applier
    from actcd.core.mvcc.upkeep.hashing import HashKv
    from actcd.core.mvcc.view import View
    from actcd.core.types import LeaseId, MemberId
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

    def follow(self, on_drained: Callable[[], None], on_closed: Callable[[], None]) -> None:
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
    """The pages of one member, and the PeerNode that they use.  It is also the address for replies."""

    def __init__(self, peers: SimPeers, given: dict[str, Any], scheduler) -> None:
        """*given* contains the arguments of PeerTransportActor."""
        self.cluster_id: int = given["identity"].cluster_id
        self.server_version: str = given["identity"].server_version
        self.judge: Address[PromoteMember] | None = None
        """The actor that promotes learners; None until it has registered."""
        self._peers = peers
        self._apply: Address[ApplyMessage] = given["apply"]
        self._lease: Address[LeaseMessage] = given["lease"]
        self._scheduler = scheduler
        self._answers: dict[int, Callable[..., None]] = {}
        self._last_token = 0
        self._clock = given["clock"]
        query = Delivery(self._apply, ReportApplied(self))
        self._reads = ReadIndexQueue(given["raft"], self, query)
        self.handler = PeerHandler(self)
        self._lease.tell(SetPeerClient(peers, given["timeout_s"]))
        self._apply.tell(ObserveCluster(self))

    def handle(self, asked: PeerRequest, answered: Callable[[PeerResponse], None]) -> None:
        """Answer another member's request, immediately or later."""
        request = HttpRequest(asked.method, asked.path, "", {}, asked.body, "peer", secure=False, common_name=None)
        self.handler.handle(request, Responder(answered))

    def tell(self, message: Any) -> None:
        """Pass a reply to the page that waits for it."""
        match message:
            case Reply():
                self._answers.pop(message.token)(message.outcome)
            case KeepAliveResults():
                for token, ttl_s in message.answers:
                    self._answers.pop(token)(ttl_s)
            case ReadIndexResult():
                self._reads.confirm(message, self._clock.monotonic_s())
            case AppliedIndex():
                for then in self._reads.take_applied(message.index):
                    then()
            case MembershipUpdate():
                self._peers.follow(message)
            case _:
                raise AssertionError(message)

    @property
    def storage_version(self) -> str:
        return self._peers.cluster.storage_version

    @property
    def cluster_version(self) -> str:
        return self._peers.cluster.version

    @property
    def is_downgrading(self) -> bool:
        return self._peers.cluster.downgrade.enabled

    def members_json(self, then: Callable[[bytes], None]) -> None:
        self._inspect(lambda cluster: then(cluster.to_json()), CurrentCluster())

    def catch_up(self, then: Callable[[], None]) -> None:
        self._reads.add(then, self._clock.monotonic_s())
        self._reads.tick(self._clock.monotonic_s())

    def promote(self, member: MemberId, then: Callable[[EtcdError | None], None]) -> None:
        if self.judge is None:
            then(NotLeader())
            return
        token = self._token(lambda outcome: then(outcome if isinstance(outcome, EtcdError) else None))
        self.judge.tell(PromoteMember(token, member, self, may_forward=False))

    def renew(self, lease: LeaseId, ticket, then) -> None:
        self._lease.tell(KeepAlive(((self._token(then), lease),), self, may_forward=False, ticket=ticket))

    def lease_times(self, lease: LeaseId, ticket, then) -> None:
        self._lease.tell(TimeToLive(self._token(then), lease, self, may_forward=False, ticket=ticket))

    def lease_keys(self, lease: LeaseId, then: Callable[..., None]) -> None:
        self._inspect(then, LeaseKeys(lease))

    def run(self, steps, then):
        self._scheduler.run(steps, then, READING)

    def hash_kv(self, revision: int, then: Callable[[PeerHash | EtcdError], None]) -> None:

        def with_view(found: tuple[View, HashKv | None]) -> None:
            view, made = found
            if made is not None:
                then(peer_hash(made, view))
            else:
                self._scheduler.run(hash_at_revision(view, revision), then, UPKEEP)

        self._inspect(with_view, HashSource(revision))

    def _inspect(self, then: Callable[..., None], question: Question[Applier, object]) -> None:
        self._apply.tell(LocalQuery(self._token(then), question, self))

    def _token(self, then: Callable[..., None]) -> int:
        self._last_token += 1
        self._answers[self._last_token] = then
        return self._last_token
