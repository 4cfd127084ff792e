"""CorruptionActor: when members are compared, and the reactions to differences and to missing responses."""

from __future__ import annotations

import json
from concurrent.futures import Future
from typing import Any

import google_crc32c
import pytest

from actcd.actors.corruption.actor import OWN, OWN_S, CheckSchedule, CorruptionActor, CorruptionError
from actcd.actors.messages.apply import ConfirmCopy, MarkForRebuild, ReportApplied
from actcd.actors.messages.common import MembershipUpdate, Reply, SoftState, Tick
from actcd.actors.messages.lease import AppliedIndex
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.peer_transport import PeerRequest, PeerResponse
from actcd.actors.messages.raft import Propose, ReadIndex
from actcd.actors.messages.serve import ReadIndexResult
from actcd.core.alarms.alarm_store import Alarm
from actcd.core.alarms.copy_mark import COPY_MARK
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.member import Member
from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import VERSION
from actcd.core.mvcc.index.saving import REBUILD_MARK
from actcd.core.mvcc.upkeep.hashing import HashKv, hash_kv
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.types import Index, MemberId, Term
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import AlarmRequest, AlarmType
from actcd.services.http.peer_requests import HASH_PATH, MEMBERS_PATH
from tests.actors.dispatcher import TestDispatcher, answer_query
from tests.support.entries import Log, make_applier
from tests.support.fakes import FakeMailbox
from tests.support.large_revisions import make_steps_small

LOCAL, B, C = MemberId(1), MemberId(2), MemberId(3)
LEADS = SoftState(Term(3), LOCAL, is_leader=True)
FOLLOWS = SoftState(Term(3), B, is_leader=False)
HOUR_S = 3600.0
CLUSTER = MembershipUpdate(tuple(Member(each, ("http://x",), name=f"m{each}") for each in (LOCAL, B, C)), (), "3.5.0")


class Member1:
    """A CorruptionActor on a small store. Tests provide the other members' responses."""

    def __init__(self, *, initial=False, periodic_s=0.0, compaction_s=0.0, cluster=CLUSTER, **checks) -> None:
        self.dispatcher = TestDispatcher()
        self.apply, self.raft, self.peers = FakeMailbox(), FakeMailbox(), FakeMailbox()
        self.may_serve: Future[None] = Future()
        self.revisions_agree: Future[None] = Future()
        self.applier = make_applier()
        self.log = Log()
        self.confirmed: list[bytes] = []
        self.put(3)
        self.actor = self.dispatcher.spawn(
            CorruptionActor,
            local=LOCAL,
            checks=CheckSchedule(initial, periodic_s, compaction_s, **checks),
            cluster_id=0xC1,
            revisions_agree=self.revisions_agree,
            first_timeout_s=7.0,
            may_serve=self.may_serve,
            clock=self.dispatcher.clock,
            apply=self.apply,
            raft=self.raft,
            peers=self.peers,
            logger=self.dispatcher.logger,
        )
        self.apply.take()
        self.raft.take()
        self.tell(cluster)

    def put(self, count: int) -> None:
        self.applier.apply([self.log.put(b"k%d" % number) for number in range(count)], Term(1))
        self.applier.store.flush()

    def tell(self, *messages: object) -> None:
        self.dispatcher.tell(self.actor, *messages)
        while self.apply.messages:
            for asked in self.apply.take():
                if isinstance(asked, ReportApplied):
                    asked.reply_to.tell(AppliedIndex(Index(self.applier.store.applied_index)))
                elif isinstance(asked, MarkForRebuild):
                    self.applier.store.backend.write([(REBUILD_MARK, b"")], sync=True)
                    asked.reply_to.tell(Reply(asked.token, None))
                elif isinstance(asked, ConfirmCopy):
                    self.confirmed.append(asked.mark)
                else:
                    answer_query(asked, self.applier)
            self.dispatcher.run()

    def pass_time(self, by_s: float) -> None:
        self.dispatcher.clock.now_s += by_s
        self.tell(Tick(self.dispatcher.clock.now_s))

    def asked(self) -> dict[MemberId, PeerRequest]:
        """Return the requests since the last call, by member. Each member has listed this one before."""
        for asked in [each for each in self.peers.messages if each.path == MEMBERS_PATH]:
            self.peers.messages.remove(asked)
            self.tell(Reply(asked.token, members_page(CLUSTER.members)))
        return {asked.member: asked for asked in self.peers.take()}

    def answer(self, asked: PeerRequest, made: HashKv | None, current: int = 4) -> None:
        body = b"" if made is None else hash_page(made, current)
        self.tell(Reply(asked.token, None if made is None else PeerResponse(200, body)))

    def confirm_reads(self) -> None:
        for read in self.raft.take():
            assert isinstance(read, ReadIndex), read
            self.tell(ReadIndexResult(read.context, Index(self.applier.store.applied_index)))

    def alarms(self) -> list[int]:
        """Return the members for which a CORRUPT alarm was proposed since the last call."""
        found = []
        for propose in self.raft.take():
            assert isinstance(propose, Propose), propose
            for _, data in propose.proposals:
                request = InternalRaftRequest.FromString(data)
                assert request.HasField("header"), "an etcd that applies an entry without a header panics"
                alarm = request.alarm
                assert (alarm.action, alarm.alarm) == (AlarmRequest.ACTIVATE, AlarmType.CORRUPT)
                found.append(alarm.memberID)
        return found

    def counts(self) -> dict[tuple[str, ...], Any]:
        told = FakeMailbox()
        self.tell(Collect(1, told))
        return {sample.labels: sample.value for sample in told.last(Collected).samples if sample.labels[0] != OWN}

    @property
    def own(self) -> HashKv:
        return hash_kv(self.applier.store.view(), 0, google_crc32c.extend)


def members_page(members):
    return PeerResponse(200, json.dumps([each.fields() for each in members]).encode())


def hash_page(made: HashKv, current: int) -> bytes:
    return b'{"header":{"revision":%d},"hash":%d,"compact_revision":%d}' % (current, made.hash, made.compact_revision)


# -- before serving ---------------------------------------------------------------------------------------------------


def test_a_peer_that_has_become_a_cluster_of_its_own_is_not_compared():
    member = Member1(initial=True)
    for asked, peer in zip(member.peers.take(), CLUSTER.members[1:], strict=True):
        member.tell(Reply(asked.token, members_page([peer])))
    assert (member.asked(), member.may_serve.result(0)) == ({}, None)


def test_clients_wait_for_the_comparison() -> None:
    """The request has this member's revision. When all hashes are equal, clients are served."""
    member = Member1(initial=True)
    asked = member.asked()
    assert sorted(asked) == [B, C]
    assert (asked[B].method, asked[B].path, asked[B].body) == ("GET", HASH_PATH, b'{"revision": 4}')
    assert asked[B].timeout_s == 7.0
    member.answer(asked[B], member.own)
    assert not member.may_serve.done()
    member.answer(asked[C], member.own)
    assert member.may_serve.result(0) is None
    member.pass_time(HOUR_S)
    assert member.asked() == {}
    assert member.counts() == {("initial", "passed"): 1}


def test_a_member_whose_data_differs_does_not_serve() -> None:
    """Its clients would read data that the cluster never committed. The error says what to do."""
    member = Member1(initial=True)
    asked = member.asked()
    member.answer(asked[B], member.own._replace(hash=1))
    member.answer(asked[C], None)
    with pytest.raises(CorruptionError, match="found data inconsistency with peers"):
        member.may_serve.result(0)
    assert member.alarms() == []


def test_without_responses_clients_are_served_but_the_check_has_not_passed() -> None:
    """One unavailable member must not keep the others from serving. It is compared as soon as it responds."""
    member = Member1(initial=True)
    asked = member.asked()
    member.answer(asked[B], member.own)
    member.answer(asked[C], None)
    assert member.may_serve.result(0) is None
    assert member.counts() == {("initial", "incomplete"): 1}
    assert member.dispatcher.logged("could not compare this member with another; the comparison will be repeated")
    member.pass_time(1.0)
    assert member.asked() == {}
    member.pass_time(5.0)
    again = member.asked()
    assert list(again) == [C]
    member.answer(again[C], None)
    member.pass_time(6.0)  # with increasing intervals
    assert member.asked() == {}
    member.pass_time(5.0)
    member.answer(member.asked()[C], member.own)
    assert member.counts() == {("initial", "incomplete"): 2, ("initial", "passed"): 1}


def test_a_difference_found_later_raises_the_alarm() -> None:
    """Clients are already being served, so all members must know."""
    member = Member1(initial=True)
    asked = member.asked()
    member.answer(asked[B], member.own)
    member.answer(asked[C], None)
    member.pass_time(5.0)
    member.answer(member.asked()[C], member.own._replace(hash=1))
    assert member.alarms() == [LOCAL]


def test_an_alarm_is_proposed_until_it_is_active() -> None:
    """A proposal may be lost with its leader, and the check before serving finds each difference only once."""
    member = Member1(initial=True)
    asked = member.asked()
    member.answer(asked[B], None)
    member.answer(asked[C], None)
    member.pass_time(5.0)
    for each in member.asked().values():
        member.answer(each, member.own._replace(hash=1))
    assert member.alarms() == [LOCAL]
    member.pass_time(4.9)
    assert member.alarms() == []
    member.pass_time(0.2)
    assert member.alarms() == [LOCAL]
    entry, _ = member.log.request(
        alarm=AlarmRequest(action=AlarmRequest.ACTIVATE, memberID=LOCAL, alarm=AlarmType.CORRUPT)
    )
    member.applier.apply([entry], Term(1))
    for _ in range(3):
        member.pass_time(5.0)
    assert member.alarms() == []


def test_incomparable_revisions_are_not_hashed_repeatedly() -> None:
    """The other member has compacted. Only a later revision can be compared, which an idle store does not have."""
    member = Member1(initial=True)
    asked = member.asked()
    for each in asked.values():
        member.answer(each, member.own._replace(compact_revision=2))
    assert member.may_serve.result(0) is None
    member.pass_time(HOUR_S)
    assert member.asked() == {}
    member.put(1)
    member.pass_time(HOUR_S)
    assert {each.body for each in member.asked().values()} == {b'{"revision": 5}'}


def test_a_single_member_serves_immediately() -> None:
    alone = Member1()
    assert alone.may_serve.result(0) is None
    assert alone.asked() == {}


# -- by majority ------------------------------------------------------------------------------------------------------


def with_learner(learner):
    return CLUSTER._replace(members=tuple(each._replace(is_learner=each.id == learner) for each in CLUSTER.members))


@pytest.mark.parametrize(
    ("learner", "hashes", "outcome", "blamed"),
    [
        (None, {B: 1, C: 1}, "stops", []),
        (None, {B: 1}, "serves", [B]),
        (None, {B: 1, C: 2}, "waits", []),
        (C, {B: 1, C: 1}, "waits", []),
        (C, {B: 1}, "waits", []),
        (LOCAL, {B: 1}, "waits", []),
        (LOCAL, {B: 1, C: 1}, "stops", []),
    ],
)
def test_only_a_majority_of_voters_decides_who_is_corrupt(learner, hashes, outcome, blamed):
    """*hashes* has those that differ from this member's."""
    member = Member1(initial=True, by_majority=True, cluster=with_learner(learner))
    for other, asked in member.asked().items():
        member.answer(asked, member.own._replace(hash=hashes.get(other, member.own.hash)))
    serving = member.may_serve
    assert outcome == ("waits" if not serving.done() else "stops" if serving.exception() else "serves")
    assert member.alarms() == blamed


def test_a_received_snapshot_is_confirmed_once_all_voters_have_its_hash():
    member = Member1(by_majority=True)
    member.applier.store.backend.write([(COPY_MARK, b"snapshot")])
    member.applier.restart()
    for _ in ("hash", "compare"):
        member.pass_time(HOUR_S)
    asked = member.asked()
    member.answer(asked[B], member.own)
    member.answer(asked[C], member.own._replace(hash=1))
    assert (member.confirmed, member.alarms()) == ([], [])
    member.pass_time(HOUR_S)
    member.answer(member.asked()[C], member.own)
    assert member.confirmed == [b"snapshot"]


# -- revisions in a new cluster ---------------------------------------------------------------------------------------

STARTED = CLUSTER._replace(members=tuple(each._replace(client_urls=("http://x",)) for each in CLUSTER.members))


def compare_revisions(member, *of_b, status=200, cluster_id="c1", writes_count=0):
    """Let B report these revisions in turn, while C is silent. Return the proposed alarms. The member has 4."""
    revisions, proposals = iter(of_b), []
    while member.raft.messages or member.peers.messages:
        for message in member.raft.take():
            if isinstance(message, ReadIndex):
                member.tell(ReadIndexResult(message.context, Index(member.applier.store.applied_index)))
            else:
                proposals.append(message)
        for asked in member.peers.take():
            if asked.member == C or not of_b:
                member.answer(asked, None)
            elif asked.path == HASH_PATH:
                member.put(writes_count)
                member.tell(Reply(asked.token, PeerResponse(200, hash_page(member.own, next(revisions)), cluster_id)))
            else:
                member.tell(Reply(asked.token, PeerResponse(status, b"", cluster_id)))
    member.raft.messages.extend(proposals)
    return set(member.alarms())


@pytest.mark.parametrize(("revision", "status"), [(3, 200), (5, 200), (5, 404)], ids=["lower", "higher", "higher-etcd"])
def test_clients_wait_until_a_member_with_another_revision_is_removed(revision, status):
    member = Member1(revisions=True)
    assert compare_revisions(member, revision, revision, status=status) == {0}
    member.tell(STARTED)
    member.pass_time(HOUR_S)
    compare_revisions(member)
    assert not member.revisions_agree.done(), "silence does not end the difference"
    member.tell(CLUSTER._replace(members=CLUSTER.members[::2]))
    member.pass_time(1.0)
    assert member.revisions_agree.done()


@pytest.mark.parametrize(
    ("revisions", "peer"),
    [((4,), {}), ((), {}), ((3,), {"status": 404}), ((2, 4), {}), ((9,), {"cluster_id": "c2"})],
    ids=["equal", "silent", "lagging-etcd", "crashed-between-the-requests", "of-another-cluster"],
)
def test_clients_are_served_unless_a_difference_is_proven(revisions, peer):
    member = Member1(revisions=True)
    assert not member.revisions_agree.done()
    assert compare_revisions(member, *revisions, **peer) == set()
    assert member.revisions_agree.done()


def test_a_silent_member_is_compared_once_it_has_started_in_this_cluster():
    """Until then, a member with the data from before the restore may answer at its address."""
    member = Member1(revisions=True)
    compare_revisions(member)
    member.pass_time(HOUR_S)
    assert compare_revisions(member, 9, 9) == set()
    member.tell(STARTED)
    member.pass_time(0.1)
    assert compare_revisions(member, 9, 9) == {0}


def test_hashes_are_compared_if_writes_may_have_hidden_a_difference():
    member = Member1(revisions=True)
    assert compare_revisions(member, 5, writes_count=2) == set()
    member.pass_time(0.1)
    member.answer(member.asked()[B], member.own._replace(hash=1))
    assert member.alarms() == [0]


def test_the_leader_blames_no_member_whose_revision_was_not_compared():
    member = Member1(revisions=True, periodic_s=60.0)
    compare_revisions(member)
    member.tell(LEADS)
    member.pass_time(60.0)
    assert compare_revisions(member, 9) == {0}


# -- while leading ----------------------------------------------------------------------------------------------------


def test_a_leader_compares_all_members_periodically() -> None:
    """The leader hashes its data, gets the others' hashes, confirms its leadership and hashes again.

    A difference raises an alarm.
    """
    member = Member1(periodic_s=HOUR_S)
    member.tell(FOLLOWS)
    member.pass_time(2 * HOUR_S)
    assert member.asked() == {}
    member.tell(LEADS)
    member.pass_time(HOUR_S)
    asked = member.asked()
    member.answer(asked[B], member.own)
    member.answer(asked[C], member.own._replace(hash=1))
    assert member.counts() == {}
    member.confirm_reads()
    assert member.alarms() == [C]
    assert member.counts() == {("periodic", "failed"): 1}


def test_a_deposed_leader_raises_no_alarm() -> None:
    """Other members may rightly be ahead of it."""
    member = Member1(periodic_s=HOUR_S)
    member.tell(LEADS)
    member.pass_time(HOUR_S)
    asked = member.asked()
    member.tell(FOLLOWS)
    for each in asked.values():
        member.answer(each, member.own, current=99)
    member.confirm_reads()
    assert member.alarms() == []
    assert member.counts() == {}


def test_a_periodic_check_without_responses_is_repeated_soon() -> None:
    """It does not wait for the whole interval, which may be hours."""
    member = Member1(periodic_s=HOUR_S)
    member.tell(LEADS)
    member.pass_time(HOUR_S)
    asked = member.asked()
    member.answer(asked[B], member.own)
    member.answer(asked[C], None)
    member.confirm_reads()
    assert member.counts() == {("periodic", "incomplete"): 1}
    member.pass_time(6.0)
    assert sorted(member.asked()) == [B, C]


def compacted(made: int, revision: int) -> HashKv:
    return HashKv(made, revision, revision - 1)


def test_a_leader_compares_compaction_hashes() -> None:
    """The latest compaction comes first. If all members agree on it, earlier ones need no comparison."""
    member = Member1(compaction_s=60.0)
    for made in (compacted(10, 2), compacted(20, 3)):
        member.applier.compaction_hashes.add(made)
    member.tell(LEADS)
    member.pass_time(60.0)
    asked = member.asked()
    assert {each.body for each in asked.values()} == {b'{"revision": 3}'}
    for each in asked.values():
        member.answer(each, compacted(20, 3))
    assert member.counts() == {("compaction", "passed"): 1}
    member.pass_time(60.0)
    assert member.asked() == {}


def test_an_incomplete_comparison_continues_with_an_older_compaction() -> None:
    """A follower that is behind knows only the older one, and is asked again for the later one."""
    member = Member1(compaction_s=60.0)
    for made in (compacted(10, 2), compacted(20, 3)):
        member.applier.compaction_hashes.add(made)
    member.tell(LEADS)
    member.pass_time(60.0)
    asked = member.asked()
    member.answer(asked[B], compacted(20, 3))
    member.answer(asked[C], None)
    older = member.asked()
    assert {each.body for each in older.values()} == {b'{"revision": 2}'}
    for each in older.values():
        member.answer(each, compacted(10, 2))
    member.pass_time(60.0)
    assert {each.body for each in member.asked().values()} == {b'{"revision": 3}'}


def test_a_compaction_unknown_to_a_member_is_not_requested_again() -> None:
    """Each request costs that member a hash of all its data. The next compaction is compared instead."""
    member = Member1(compaction_s=60.0)
    member.applier.compaction_hashes.add(compacted(20, 3))
    member.tell(LEADS)
    member.pass_time(60.0)
    for each in member.asked().values():
        member.answer(each, HashKv(77, 3, 3))
    member.pass_time(60.0)
    assert member.asked() == {}
    assert member.counts() == {("compaction", "incomplete"): 1}


def test_a_different_compaction_raises_the_alarm_for_the_minority() -> None:
    """The minority may be the leader itself."""
    member = Member1(compaction_s=60.0)
    member.applier.compaction_hashes.add(compacted(20, 3))
    member.tell(LEADS)
    member.pass_time(60.0)
    for each in member.asked().values():
        member.answer(each, compacted(21, 3))
    assert member.alarms() == [LOCAL]


# -- this member alone ------------------------------------------------------------------------------------------------


def needs_rebuild(backend) -> bool:
    return backend.get(REBUILD_MARK) is not None


@pytest.mark.parametrize(
    ("checks", "after_s"),
    [({"initial": True}, 0.1), ({"periodic_s": 60.0}, 60.0), ({"compaction_s": 60.0}, OWN_S)],
)
def test_a_member_with_a_wrong_key_index_raises_the_alarm(checks: dict[str, Any], after_s: float) -> None:
    """Its hashes equal the others', so only the member itself can detect this. The next start derives it again."""
    member = Member1(**checks)
    hashed = member.own
    rows, row = row_of(member.applier.store.key_index.locate(b"k1"))
    rows[row + VERSION] += 1
    assert member.own == hashed
    member.pass_time(after_s / 2)
    assert (member.alarms(), needs_rebuild(member.applier.store.backend)) == ([], False) or checks.get("initial")
    member.pass_time(after_s)
    assert needs_rebuild(member.applier.store.backend)
    [told] = member.dispatcher.logged("corruption was found")
    assert (told["corrupt_id"], told["check"]) == ("1", "own")
    assert "does not serve the change" in told["reason"]


def test_the_check_of_a_large_store_has_pauses(monkeypatch) -> None:
    """A check takes many seconds, in which requests also need the loop."""
    make_steps_small(monkeypatch, 1)
    view = Member1().applier.store.view()
    assert len(list(check_integrity_steps(view))) >= 2 * view.count(b"\0", b"\0") > 0


def test_a_member_checks_its_own_data_periodically() -> None:
    """The check reads the whole store, so it is less frequent than compactions.

    If no check is enabled, it never runs.
    """
    member = Member1(compaction_s=60.0)
    for _ in range(6):
        member.pass_time(OWN_S / 2)
    assert len(member.dispatcher.logged("corruption check passed")) == 3
    assert not needs_rebuild(member.applier.store.backend)
    idle = Member1()
    idle.pass_time(10 * OWN_S)
    assert idle.dispatcher.logged("corruption check passed") == []


def test_only_the_corrupt_alarm_of_a_removed_member_is_disarmed() -> None:
    member = Member1()
    member.applier.cluster = Cluster(CLUSTER.members[:2], [C])
    for holder, alarm in ((B, Alarm.CORRUPT), (C, Alarm.CORRUPT), (C, Alarm.NOSPACE), (0, Alarm.CORRUPT)):
        member.applier.alarms.activate(holder, alarm)
    member.tell(CLUSTER._replace(removed=(C,)), FOLLOWS)
    for _ in range(2):  # the first proposal is lost
        member.pass_time(2.0)
    proposed = [InternalRaftRequest.FromString(each.proposals[0][1]).alarm for each in member.raft.of(Propose)]
    assert proposed == [AlarmRequest(action=AlarmRequest.DEACTIVATE, memberID=C, alarm=AlarmType.CORRUPT)] * 2
