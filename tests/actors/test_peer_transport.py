"""PeerTransportActor between fake connections and raft: forwarding, flow control, requests and responses."""

from __future__ import annotations

import asyncio
import json
from typing import TYPE_CHECKING, Any, cast

import pytest

from actcd.actors.messages.apply import LocalQuery, ObserveCluster
from actcd.actors.messages.common import MembershipUpdate, PeerActivityUpdate, Reply, Tick
from actcd.actors.messages.lease import KeepAlive
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.peer_transport import ObserveActivity, PeerRequest, Send, StepAck
from actcd.actors.messages.raft import QueryRaft, SetTransport, SnapshotStatus, Step, Unreachable
from actcd.actors.messages.serve import Drain, KeepAliveResults, StartServing
from actcd.actors.peer_transport.actor import BATCHES_PER_ACK, UNTAKEN_BATCHES_MAX, PeerTransportActor
from actcd.actors.runtime.address import Delivery
from actcd.core.membership import v2store
from actcd.core.membership.member import Member
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.raft.messages import ConfState, Message, MessageType, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.files.filesystem import DISK
from actcd.net.rafthttp.headers import Identity
from actcd.net.rpc import HttpRequest
from actcd.storage.bbolt.export import Export, export
from tests.actors.dispatcher import TestDispatcher, answer_query
from tests.support.entries import CLUSTER, MEMBER, make_applier
from tests.support.fakes import FakeMailbox, FakeResponder
from tests.unit.core.raft.nodes import make_node

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from actcd.core.raft.node import RaftNode
    from actcd.net.rafthttp.snapshot_handler import SnapshotHandler

OTHER = MemberId(0xB2)
HEARTBEAT = Message(MessageType.HEARTBEAT, MEMBER, OTHER, term=Term(2))


class FakePeer:
    """A connection to one peer."""

    def __init__(self) -> None:
        self.reading = True
        self.active_since_s: float | None = None

    async def ask(self, _method, _path, headers, _body, _timeout_s) -> None:
        self.headers = dict(headers)

    def pause(self) -> None:
        self.reading = False

    def resume(self) -> None:
        self.reading = True


class FakeLinks:
    """Records what the actor sends."""

    def __init__(self) -> None:
        self.peers = {OTHER: FakePeer()}
        self.sent: list[Message] = []
        self.members: list[tuple[dict[MemberId, Any], Any]] = []
        self.closed = False

    def peer(self, member):
        return self.peers.get(member)

    def send(self, messages: list[Message]) -> None:
        self.sent += messages

    def set_members(self, members: dict[MemberId, Any], removed: Any) -> None:
        self.members.append((members, removed))

    def handle(self, _request: HttpRequest, _responder: FakeResponder) -> bool:
        return False

    def close(self) -> None:
        self.closed = True


class FakeEngine:
    """Records its calls."""

    delivering = False

    def __init__(self, journal: list[str]) -> None:
        self._journal = journal

    async def start(self) -> None:
        self._journal.append("start")

    def flush(self) -> None:
        self._journal.append("flush")

    async def drain(self, timeout_s: float) -> None:
        self._journal.append(f"drain {timeout_s}")

    async def close(self) -> None:
        self._journal.append("close")


class Transport:
    """A PeerTransportActor, with mailboxes for everything that it sends."""

    def __init__(self, folder: Path) -> None:
        """*folder* is for received snapshots."""
        self.folder = folder
        folder.mkdir()
        self.dispatcher = TestDispatcher()
        self.loop = asyncio.new_event_loop()
        self.raft, self.apply, self.lease, self.worker = FakeMailbox(), FakeMailbox(), FakeMailbox(), FakeMailbox()
        self.links = FakeLinks()
        self.engine: list[str] = []
        self.removed: list[bool] = []

        def spawn() -> None:
            self.actor = self.dispatcher.spawn(
                PeerTransportActor,
                identity=Identity(CLUSTER, MEMBER, (), "3.6.0", "3.0.0"),
                known={},
                make_client=lambda: None,  # these links never dial
                make_engine=lambda _http, _upgrade: FakeEngine(self.engine),
                apply=self.apply,
                raft=self.raft,
                lease=self.lease,
                worker=self.worker,
                make_export=Export,
                fs=DISK,
                snap_folder=folder,
                timeout_s=7.0,
                clock=self.dispatcher.clock,
                removed=lambda: self.removed.append(True),
                logger=self.dispatcher.logger,
            )
            self.actor._links = self.links  # a fake

        self.turn(spawn)

    def turn(self, action: Callable[[], object]) -> None:
        """Call *action* on the loop, then run the loop until no work is left."""

        async def run() -> None:
            action()
            for _ in range(4):
                self.dispatcher.run()
                await asyncio.sleep(0)
            self.dispatcher.run()

        self.loop.run_until_complete(run())

    def tell(self, *messages: object) -> None:
        self.turn(lambda: self.dispatcher.tell(self.actor, *messages))

    def get(self, path: str, method: str = "GET") -> FakeResponder:
        """Request a page."""
        responder = FakeResponder()
        request = HttpRequest(method, path, "", {}, b"", "192.0.2.1:1", secure=False, common_name=None)
        self.actor._handle_http(request, responder)
        return responder

    def answer(self) -> None:
        """Answer the queries as the state machine."""
        applier = make_applier()
        for inspect in self.apply.of(LocalQuery):
            answer_query(inspect, applier)
        self.turn(lambda: None)


@pytest.fixture
def transport(tmp_path: Path) -> Iterator[Transport]:
    made = Transport(tmp_path / "snap")
    yield made
    made.loop.close()


def test_it_registers_as_transport_and_observes_the_members(transport: Transport) -> None:
    """Without a transport, raft cannot send. Without members, the transport has no peers."""
    assert [type(message) for message in transport.raft.messages] == [SetTransport]
    assert ObserveCluster in [type(message) for message in transport.apply.messages]


def test_messages_of_raft_go_to_the_links(transport: Transport) -> None:
    transport.tell(Send([HEARTBEAT]))
    assert transport.links.sent == [HEARTBEAT]


def test_messages_of_others_go_to_raft(transport: Transport) -> None:
    """Raft acknowledges several batches at once."""
    for _ in range(BATCHES_PER_ACK - 1):
        transport.actor.receive(OTHER, [HEARTBEAT])
        assert transport.raft.last(Step) == Step([HEARTBEAT], None)
    transport.actor.receive(OTHER, [HEARTBEAT])
    step = transport.raft.last(Step)
    assert (list(step.messages), step.after) == ([HEARTBEAT], Delivery(transport.actor.actor_ref, StepAck()))


def test_peers_are_paused_while_raft_is_behind(transport: Transport) -> None:
    """Above a limit of unhandled messages, peers are not read. Reading continues when half of them are handled."""
    peer = transport.links.peers[OTHER]
    reading = []
    for _ in range(UNTAKEN_BATCHES_MAX):
        transport.actor.receive(OTHER, [HEARTBEAT])
    reading.append(peer.reading)
    transport.actor.receive(OTHER, [HEARTBEAT])
    reading.append(peer.reading)
    transport.tell(*[StepAck()] * (UNTAKEN_BATCHES_MAX // 2 // BATCHES_PER_ACK))
    reading.append(peer.reading)
    transport.tell(StepAck())
    reading.append(peer.reading)
    assert reading == [True, False, False, True]


def test_lost_messages_are_reported_to_raft(transport: Transport) -> None:
    """Raft then probes the follower before it sends more."""
    transport.actor.unreachable(OTHER)
    assert transport.raft.last(Unreachable) == Unreachable(OTHER)


class Upload:
    """The upload of a snapshot, reduced to its responses."""

    def __init__(self) -> None:
        self.answers: list[int] = []

    def answer(self, status: int, _text: str) -> None:
        self.answers.append(status)


def receive_snapshot(transport: Transport, store: bytes, term: int = 1, tree: bytes = b"") -> Upload:
    """Receive a snapshot at index 9 from the leader of *term*, with the file *store*."""
    voters = (MemberId(1), MemberId(2))
    snapshot = Snapshot(
        SnapshotMetadata(ConfState(voters), Index(9), Term(1)), tree or v2store.dump((), (), "3.6.0", 9)
    )
    message = Message(MessageType.SNAPSHOT, voters[0], voters[1], Term(term), snapshot=snapshot)
    sink, upload = transport.actor.open_sink(message), Upload()
    sink.write(store)
    sink.finish()
    transport.actor.snapshot_arrived(message, sink, cast("SnapshotHandler", upload))
    return upload


def names(folder: Path) -> list[str]:
    """Return the names of the files in *folder*."""
    return [path.name for path in folder.iterdir()]


def work_off(transport: Transport) -> None:
    """Run the worker's jobs."""
    for work in transport.worker.take():
        transport.tell(Reply(work.token, work.job()))


def let_raft_work(transport: Transport, node: RaftNode) -> None:
    """Let *node* handle RaftActor's messages."""
    for message in transport.raft.take():
        if isinstance(message, Step):
            for each in message.messages:
                node.step(each)
        elif isinstance(message, QueryRaft):
            answer_query(message, node)
    transport.turn(lambda: None)


@pytest.fixture(scope="module")
def exported(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """Return a store as members send it."""
    path = tmp_path_factory.mktemp("exported") / "db"
    export(make_applier().store.view(), path)
    return path.read_bytes()


@pytest.mark.parametrize("taken", [True, False])
def test_a_snapshots_file_stays_only_if_raft_accepts_it(transport: Transport, exported: bytes, taken: bool) -> None:
    """If the member already has the entries or a newer snapshot, the file would occupy space for nothing."""
    upload = receive_snapshot(transport, exported)
    work_off(transport)
    assert (upload.answers, names(transport.folder)) == ([204], ["0000000000000009.snap.db"])
    let_raft_work(transport, make_node() if taken else make_node([1] * 10, commit=10, applied=10))
    work_off(transport)
    assert len(names(transport.folder)) == taken


def test_a_rejected_snapshot_does_not_remove_another(transport: Transport, exported: bytes) -> None:
    """A new leader may send the same index again while the first file is checked, so the name is then the second one's.

    Without that file, the member could never start again, because its log knows the snapshot.
    """
    node = make_node(term=6)
    for term in (5, 6):
        receive_snapshot(transport, exported, term)
    first, second = transport.worker.take()
    for work in (first, second):
        transport.tell(Reply(work.token, work.job()))
    let_raft_work(transport, node)
    work_off(transport)
    assert node.awaits_snapshot(Index(9))
    assert names(transport.folder) == ["0000000000000009.snap.db"]


@pytest.mark.parametrize("invalid", ["store", "tree"])
def test_an_invalid_snapshot_leaves_nothing(transport, exported, invalid):
    """The sender starts again with another file."""
    upload = receive_snapshot(transport, **{"store": exported, invalid: b"{"})
    work_off(transport)
    assert (upload.answers, names(transport.folder)) == ([500], [])


@pytest.mark.parametrize("free_bytes", [[0], [1 << 40, 0]], ids=["at the start", "later"])
def test_a_snapshot_without_space_is_rejected_with_a_line_in_the_log(transport, exported, monkeypatch, free_bytes):
    answers = iter(free_bytes)
    monkeypatch.setattr(DISK, "free_bytes", lambda _: next(answers))
    monkeypatch.setattr("actcd.storage.received_snapshot.LOOK_EVERY_BYTES", 1)
    with pytest.raises(OSError, match="No space"):
        receive_snapshot(transport, exported)
    [line] = transport.dispatcher.logged("rejected a snapshot")
    assert "No space" in line["reason"]


def test_a_store_that_cannot_be_exported_fails_only_its_transfer(transport, monkeypatch):
    monkeypatch.setattr("actcd.actors.peer_transport.outgoing_snapshots.SNAPSHOT_RETRY_S", 0)
    transport.actor._outgoing._links, applier = transport.links, make_applier()
    applier.store.bucket_put(Bucket.AUTH_ROLES, b"x" * 40_000, b"")
    applier.store.flush()
    transport.tell(Send([Message(MessageType.SNAPSHOT, OTHER, MEMBER, Term(1), snapshot=applier.raft_snapshot())]))
    transport.turn(lambda: answer_query(transport.apply.last(LocalQuery), applier))
    while transport.worker.messages:
        work_off(transport)
    [line] = transport.dispatcher.logged("could not send a snapshot")
    assert "a key of 40000" in line["reason"]
    assert transport.raft.last(SnapshotStatus) == SnapshotStatus(OTHER, ok=False)


def test_connections_follow_applied_changes(transport: Transport) -> None:
    """Proposed changes do not count. A member that applies its own removal reports it."""
    me, other = Member(MEMBER, ("http://127.0.0.1:1",)), Member(OTHER, ("http://127.0.0.1:2",))
    transport.tell(MembershipUpdate((me, other), (), "3.6.0"))
    assert transport.links.members[-1] == ({MEMBER: me.peer_urls, OTHER: other.peer_urls}, ())
    assert transport.removed == []
    transport.tell(MembershipUpdate((other,), (MEMBER,), "3.6.0"))
    assert transport.removed == [True]


def test_members_are_counted_as_known_and_removed_ones_as_not(transport: Transport) -> None:
    """As in etcd, a single member knows itself, so dashboards always find the metric."""
    transport.links.peers.clear()
    transport.tell(MembershipUpdate((Member(MEMBER, ("http://a:1",)),), (OTHER,), "3.6.0"))
    asked = FakeMailbox()
    transport.tell(Collect(1, asked))
    (measured,) = asked.messages
    known = {sample.labels: sample.value for sample in measured.samples if sample.family == "etcd_network_known_peers"}
    assert known == {(f"{MEMBER:x}", f"{MEMBER:x}"): 1, (f"{MEMBER:x}", f"{OTHER:x}"): 0}


def test_connected_peers_are_reported_immediately_and_at_each_change(transport: Transport) -> None:
    """Membership changes and transfers of leadership depend on it."""
    observer = FakeMailbox()
    transport.tell(ObserveActivity(observer))
    transport.links.peers[OTHER].active_since_s = 5.0
    transport.actor.activity_changed()
    assert observer.messages == [PeerActivityUpdate({}), PeerActivityUpdate({OTHER: 5.0})]


def test_pages_are_answered_by_the_state_machine(transport: Transport) -> None:
    """Joining members read them here, so a leader first applies the change that has added them."""
    page = transport.get("/members")
    for has_old_members in (True, False):
        assert not page.done
        transport.tell(Reply(transport.raft.of(QueryRaft)[-1].token, has_old_members), Tick(0.0))
        transport.answer()
    assert (page.status, json.loads(page.body)) == (200, [])
    assert page.headers["x-etcd-cluster-id"] == f"{CLUSTER:x}"


@pytest.mark.parametrize("member", ["x", "", "-1", "9" * 5000, str(1 << 64)])
def test_an_invalid_member_id_is_not_found(transport: Transport, member: str) -> None:
    """The path may contain anything, even a number with thousands of digits, which int() rejects."""
    assert transport.get(f"/members/promote/{member}", "POST").status == 404


def test_renewals_are_answered_by_token(transport: Transport) -> None:
    """Other members forward their clients' renewals to this one."""
    answers: list[object] = []
    transport.actor._page_node.renew(5, None, answers.append)
    renew = transport.lease.last(KeepAlive)
    transport.tell(KeepAliveResults([(token, 10) for token, _ in renew.asks]))
    assert answers == [10]


def test_listeners_open_and_drain(transport: Transport) -> None:
    """The end of the drain is reported."""
    drained = FakeMailbox()
    transport.tell(StartServing())
    transport.tell(Drain(5.0, Delivery(drained, "drained")))
    assert transport.engine == ["start", "drain 5.0", "close"]
    assert drained.messages == ["drained"]


def test_a_stop_closes_the_connections(transport: Transport) -> None:
    """Peers notice immediately that this member is gone."""
    transport.turn(lambda: transport.dispatcher.stop(transport.actor))
    assert transport.links.closed


def test_one_peer_of_two_cannot_declare_this_member_removed(transport: Transport) -> None:
    """It may have been started with force-new-cluster."""
    members = tuple(Member(MemberId(each), ("http://x:1",)) for each in (MEMBER, 2, 3))
    transport.tell(MembershipUpdate(members, (), ""))
    transport.actor.report_removal({2})
    assert transport.removed == []
    transport.actor.report_removal({2, 3})
    assert transport.removed == [True]


@pytest.mark.parametrize(("body", "content_type"), [(b"{}", "application/json"), (b"", None)])
def test_a_request_names_the_type_of_its_body(transport, body, content_type):
    transport.tell(
        PeerRequest(1, OTHER, "GET", "/members/hashkv", body, FakeMailbox(), 1.0, content_type="application/json")
    )
    assert transport.links.peers[OTHER].headers.get("Content-Type") == content_type
