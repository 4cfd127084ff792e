"""The applier, by kind of entry: its effect on the state, its response, and when the process must stop."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from google.protobuf.message import DecodeError

from actcd.core.apply.applier import Applier, UnknownEntry
from actcd.core.apply.cost import put_cost
from actcd.core.errors import EtcdError
from actcd.core.lease.lease_events import Checkpointed, Promote
from actcd.core.membership.change import (
    add_member_change,
    promote_member_change,
    remove_member_change,
    update_member_change,
)
from actcd.core.membership.member import Member
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.raft.messages import (
    ConfChange,
    ConfChangeSingle,
    ConfChangeTransition,
    ConfChangeType,
    ConfChangeV2,
    ConfState,
)
from actcd.core.types import LeaseId, MemberId, Term
from actcd.core.version import storage_version
from actcd.proto.membership_pb2 import Attributes, ClusterMemberAttrSetRequest, ClusterVersionSetRequest
from actcd.proto.raft_internal_pb2 import DowngradeVersionTestRequest, InternalRaftRequest
from actcd.proto.rpc_pb2 import (
    AlarmRequest,
    AlarmResponse,
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from actcd.proto.rpc_pb2 import Member as ClientMember
from tests.support.entries import CLUSTER, MEMBER, MINIMUM_TTL_S, Log, make_applier

if TYPE_CHECKING:
    from actcd.core.apply.effects import Effects
    from actcd.core.raft.messages import Entry

TERM = Term(3)
NOSPACE, CORRUPT, FUTURE_ALARM = 1, 2, 9


class Machine:
    """An applier and the log that feeds it."""

    def __init__(self, quota_bytes: int | None = None) -> None:
        self.backend = MemoryBackend()
        self.applier: Applier = make_applier(self.backend, quota_bytes)
        self.log = Log()

    def apply(self, *entries: Entry) -> Effects:
        """Apply *entries* as one batch."""
        self.applier.apply(entries, TERM)
        self.applier.store.flush()
        return self.applier.take_effects()

    def outcome(self, **fields: Any) -> bytes | EtcdError:
        """Apply one request and return its outcome."""
        entry, request_id = self.log.request(**fields)
        [(answered, outcome)] = self.apply(entry).outcomes
        assert answered == request_id
        return outcome

    def answer(self, **fields: Any) -> bytes:
        """Apply one request that works."""
        outcome = self.outcome(**fields)
        assert isinstance(outcome, bytes), outcome
        return outcome

    def refusal(self, **fields: Any) -> str:
        """Apply one request that is rejected, and return the error."""
        outcome = self.outcome(**fields)
        assert isinstance(outcome, EtcdError), outcome
        return str(outcome)

    def restarted(self) -> Applier:
        """Return another applier over the same store."""
        return make_applier(self.backend)


@pytest.fixture
def machine() -> Machine:
    return Machine()


def test_a_put_makes_a_revision(machine: Machine) -> None:
    """The response has the same header as every other response."""
    header = PutResponse.FromString(machine.answer(put=PutRequest(key=b"a"))).header
    assert (header.cluster_id, header.member_id, header.revision, header.raft_term) == (CLUSTER, MEMBER, 2, TERM)


def test_a_delete_says_how_many(machine: Machine) -> None:
    """The response to a range delete counts the deleted keys."""
    machine.apply(machine.log.put(b"a"), machine.log.put(b"b"))
    answer = machine.answer(delete_range=DeleteRangeRequest(key=b"a", range_end=b"z"))
    assert DeleteRangeResponse.FromString(answer).deleted == 2


def test_a_transaction_is_one_revision(machine: Machine) -> None:
    """A transaction applies all its operations in a single revision."""
    ops = [RequestOp(request_put=PutRequest(key=key)) for key in (b"a", b"b")]
    answer = TxnResponse.FromString(machine.answer(txn=TxnRequest(success=ops)))
    assert (answer.succeeded, answer.header.revision, len(answer.responses)) == (True, 2, 2)


def test_a_range_that_came_as_an_entry_is_answered(machine: Machine) -> None:
    """Some versions of etcd propose ranges as entries."""
    machine.apply(machine.log.put(b"a"))
    answer = RangeResponse.FromString(machine.answer(range=RangeRequest(key=b"a")))
    assert [kv.key for kv in answer.kvs] == [b"a"]


def test_a_physical_compaction_is_answered_later(machine: Machine) -> None:
    """A compaction with ``physical`` is answered only after its old records are deleted."""
    machine.apply(machine.log.put(b"a"), machine.log.put(b"a"))
    assert CompactionResponse.FromString(machine.answer(compaction=CompactionRequest(revision=2))).header.revision == 3
    entry, request_id = machine.log.request(compaction=CompactionRequest(revision=3, physical=True))
    effects = machine.apply(entry)
    assert effects.outcomes == []
    assert effects.compactions == [(3, 2, request_id)]


def test_a_refused_compaction_is_answered_even_if_physical(machine: Machine) -> None:
    """There is no deletion to wait for."""
    assert "future revision" in machine.refusal(compaction=CompactionRequest(revision=9, physical=True))


def test_a_refused_write_leaves_no_effect_but_the_index(machine: Machine) -> None:
    """The rejected request is still an applied entry: only the applied index advances."""
    assert "lease not found" in machine.refusal(put=PutRequest(key=b"a", lease=5))
    assert (machine.applier.store.revision, machine.applier.store.applied_index) == (1, 1)
    assert machine.applier.take_changes() == []


def test_a_leaders_empty_entry_is_noticed(machine: Machine) -> None:
    """The leader starts its leases with the first entry of its term."""
    effects = machine.apply(machine.log.entry(b"", term=2), machine.log.entry(b"", term=3))
    assert effects.leases == [Promote(Term(2)), Promote(Term(3))]
    assert effects.outcomes == []


@pytest.mark.parametrize(
    "data",
    [
        InternalRaftRequest(header={"ID": 7}).SerializeToString(),
        InternalRaftRequest(header={"ID": 7}).SerializeToString() + b"\xca\xf8\x01\x00",  # field 3977
    ],
    ids=["nothing asked", "a field of the future"],
)
def test_an_entry_that_asks_for_the_unknown_stops_the_process(machine: Machine, data: bytes) -> None:
    """A member that skipped an unknown request would diverge from members that know it."""
    with pytest.raises(UnknownEntry):
        machine.apply(machine.log.put(b"a"), machine.log.entry(data))
    assert machine.applier.store.applied_index == 1


def test_an_entry_that_cannot_be_read_stops_the_process(machine: Machine) -> None:
    """The entry is committed, so other members may apply it. This member must not skip it."""
    with pytest.raises(DecodeError):
        machine.apply(machine.log.entry(b"\x22\xff\xff\xff"))


def test_entries_applied_already_are_passed_over(machine: Machine) -> None:
    """After every restart the log begins before the store's applied index."""
    entries = [machine.log.put(b"a"), machine.log.put(b"b")]
    machine.apply(*entries)
    assert machine.apply(*entries).outcomes == []
    again = machine.restarted()
    again.apply([*entries, machine.log.put(b"c")], TERM)
    assert (again.store.revision, again.store.applied_index) == (4, 3)


def test_a_gap_in_the_log_is_never_applied(machine: Machine) -> None:
    """A missing entry would be a lost write."""
    machine.log.put(b"lost")
    with pytest.raises(AssertionError):
        machine.apply(machine.log.put(b"a"))


# Leases.


def grant(machine: Machine, lease: int = 5, ttl_s: int = 100) -> bytes:
    return machine.answer(lease_grant=LeaseGrantRequest(ID=lease, TTL=ttl_s))


def test_a_lease_lasts_at_least_an_election(machine: Machine) -> None:
    """A shorter lease would expire before a new leader could renew it."""
    answer = LeaseGrantResponse.FromString(grant(machine, ttl_s=1))
    assert (answer.ID, answer.TTL, answer.header.revision) == (5, MINIMUM_TTL_S, 1)


@pytest.mark.parametrize(
    ("lease", "ttl_s", "why"),
    [(5, 100, "already exists"), (0, 100, "not found"), (6, 9_000_000_001, "too large lease TTL")],
)
def test_a_grant_that_cannot_be_is_refused(machine: Machine, lease: int, ttl_s: int, why: str) -> None:
    """Every member rejects an invalid grant alike, whichever program proposed it."""
    grant(machine)
    assert why in machine.refusal(lease_grant=LeaseGrantRequest(ID=lease, TTL=ttl_s))


def test_the_end_of_a_lease_is_the_end_of_its_keys(machine: Machine) -> None:
    """All keys of a revoked lease are deleted in one revision."""
    grant(machine)
    machine.apply(machine.log.put(b"a", lease=5), machine.log.put(b"b", lease=5), machine.log.put(b"c"))
    machine.applier.take_changes()
    answer = machine.answer(lease_revoke=LeaseRevokeRequest(ID=5))
    [revised] = machine.applier.take_changes()
    assert [event.key for event in revised.events] == [b"a", b"b"]
    assert LeaseRevokeResponse.FromString(answer).header.revision == revised.revision == 5
    assert machine.restarted().stored_leases() == []


def test_a_negative_lease_id_is_an_id(machine: Machine) -> None:
    """Clients may choose any 64-bit lease id except 0."""
    grant(machine, lease=-5)
    machine.apply(machine.log.put(b"a", lease=-5))
    again = machine.restarted()
    assert again.leases.keys(next(iter(again.leases.ids))) == [b"a"]


def test_an_unknown_lease_cannot_be_revoked_and_has_no_keys(machine: Machine) -> None:
    """A revoke that was proposed twice is rejected the second time."""
    grant(machine)
    machine.answer(lease_revoke=LeaseRevokeRequest(ID=5))
    assert "lease not found" in machine.refusal(lease_revoke=LeaseRevokeRequest(ID=5))


@pytest.mark.parametrize(("version", "left_s"), [("3.5.0", 0), ("3.6.0", 7)])
def test_the_remaining_ttl_survives_a_restart_since_3_6(version: str, left_s: int) -> None:
    """Since 3.6 the remaining TTL survives a restart.

    In a 3.5 cluster the feature gate LeaseCheckpointPersist decides.
    """
    applier, log = make_applier(persist_checkpoints=False), Log()
    checkpoint = LeaseCheckpointRequest(checkpoints=[LeaseCheckpoint(ID=5, remaining_TTL=7)])
    entries = [
        log.request(cluster_version_set=ClusterVersionSetRequest(ver=version))[0],
        log.request(lease_grant=LeaseGrantRequest(ID=5, TTL=60))[0],
        log.request(lease_checkpoint=checkpoint)[0],
    ]
    applier.apply(entries, Term(1))
    assert applier.stored_leases() == [(5, 60, left_s)]


def test_a_checkpoint_is_kept_and_unknown_leases_in_it_are_passed_over(machine: Machine) -> None:
    """A lease may be revoked while its checkpoint is in flight."""
    grant(machine)
    checkpoints = [LeaseCheckpoint(ID=5, remaining_TTL=7), LeaseCheckpoint(ID=6, remaining_TTL=8)]
    entry, _ = machine.log.request(lease_checkpoint=LeaseCheckpointRequest(checkpoints=checkpoints))
    assert machine.apply(entry).leases == [Checkpointed([(LeaseId(5), 7)])]
    assert machine.restarted().stored_leases() == [(5, 100, 7)]


def test_leases_and_their_keys_survive_a_restart(machine: Machine) -> None:
    """A restart rebuilds the keys of each lease from the stored keys."""
    grant(machine)
    machine.apply(machine.log.put(b"a", lease=5), machine.log.put(b"b", lease=5), machine.log.put(b"b"))
    again = machine.restarted()
    assert [again.leases.keys(lease) for lease in again.leases.ids] == [[b"a"]]


# Alarms and the quota.


def alarm(machine: Machine, action: int, kind: int, member: int = MEMBER) -> list[tuple[int, int]]:
    asked = AlarmRequest(memberID=member)
    asked.MergeFromString(b"\x08%c\x18%c" % (action, kind))  # any number, known or not
    answer = AlarmResponse.FromString(machine.answer(alarm=asked))
    return [(each.memberID, each.alarm) for each in answer.alarms]


GET, ACTIVATE, DEACTIVATE = 0, 1, 2


@pytest.mark.parametrize("kind", [NOSPACE, CORRUPT, FUTURE_ALARM])
def test_alarms_are_raised_listed_and_cleared(machine: Machine, kind: int) -> None:
    """The response lists the alarms that changed. An alarm number of a later release is stored like any other."""
    assert alarm(machine, ACTIVATE, kind) == [(MEMBER, kind)]
    assert alarm(machine, ACTIVATE, kind) == []
    assert alarm(machine, GET, 0) == [(MEMBER, kind)]
    assert machine.restarted().active_alarms() == [(MEMBER, kind)]
    assert alarm(machine, DEACTIVATE, kind) == [(MEMBER, kind)]
    assert alarm(machine, DEACTIVATE, kind) == []
    assert machine.restarted().active_alarms() == []


def test_an_action_of_the_future_does_nothing(machine: Machine) -> None:
    """An alarm action of a later release is ignored."""
    assert alarm(machine, 7, NOSPACE) == []
    assert machine.applier.active_alarms() == []


def test_under_nospace_only_what_grows_is_refused(machine: Machine) -> None:
    """Deletes, compactions and revokes stay allowed, because they free space."""
    grant(machine)
    machine.apply(machine.log.put(b"a"))
    alarm(machine, ACTIVATE, NOSPACE)
    growing = [RequestOp(request_put=PutRequest(key=b"b"))]
    assert "space exceeded" in machine.refusal(put=PutRequest(key=b"b"))
    assert "space exceeded" in machine.refusal(txn=TxnRequest(success=growing))
    assert "space exceeded" in machine.refusal(lease_grant=LeaseGrantRequest(ID=6, TTL=9))
    machine.answer(txn=TxnRequest(success=[RequestOp(request_delete_range=DeleteRangeRequest(key=b"a"))]))
    machine.answer(delete_range=DeleteRangeRequest(key=b"a"))
    machine.answer(compaction=CompactionRequest(revision=3))
    machine.answer(lease_revoke=LeaseRevokeRequest(ID=5))


def test_under_corrupt_every_write_is_refused(machine: Machine) -> None:
    """Members with different data must not accept more writes."""
    grant(machine)
    alarm(machine, ACTIVATE, CORRUPT)
    asked: list[dict[str, object]] = [
        {"put": PutRequest(key=b"b")},
        {"delete_range": DeleteRangeRequest(key=b"b")},
        {"txn": TxnRequest(success=[RequestOp(request_delete_range=DeleteRangeRequest(key=b"a"))])},
        {"compaction": CompactionRequest(revision=1)},
        {"lease_grant": LeaseGrantRequest(ID=6, TTL=9)},
        {"lease_revoke": LeaseRevokeRequest(ID=5)},
    ]
    assert {machine.refusal(**fields) for fields in asked} == {"etcdserver: corrupt cluster"}


def test_over_the_quota_the_write_is_applied_and_the_answer_says_no() -> None:
    """Quotas may differ between members, so the write must be applied everywhere.

    Only its response reports the error.
    """
    machine = Machine(quota_bytes=100)
    entry, _ = machine.log.request(put=PutRequest(key=b"a"))
    effects = machine.apply(entry)
    assert effects.over_quota
    assert str(effects.outcomes[0][1]) == "etcdserver: mvcc: database space exceeded"
    assert machine.applier.store.revision == 2
    assert not machine.apply(machine.log.request(delete_range=DeleteRangeRequest(key=b"a"))[0]).over_quota


@pytest.mark.parametrize("kind", ["put", "txn"])
@pytest.mark.parametrize(("spare_bytes", "is_over"), [(1, False), (0, True)])
def test_the_cost_of_a_write_is_added_to_the_size_before_it(kind, spare_bytes, is_over) -> None:
    put = PutRequest(key=b"a", value=bytes(1000))
    machine = Machine(quota_bytes=put_cost(put) + spare_bytes)
    request = put if kind == "put" else TxnRequest(success=[{"request_put": put}])
    assert machine.apply(machine.log.request(**{kind: request})[0]).over_quota == is_over


# Members and versions.

LEARNER = Member.added(["http://127.0.0.1:2"], is_learner=True, now_s=1)
VOTER = Member.new("m", ["http://127.0.0.1:1"], "t")


def client_members(applier: Applier) -> list[tuple[int, str, bool]]:
    """Return id, first peer URL and learner flag of each member, as the client API has them."""
    # Each member is field 2 of a MemberListResponse: a tag byte, a length byte, and the message.
    members = [ClientMember.FromString(encoded[2:]) for encoded in applier.encoded_members()]
    return [(member.ID, member.peerURLs[0], member.isLearner) for member in members]


def test_members_come_change_and_go(machine: Machine) -> None:
    """Raft's configuration, the client API and the store change together."""
    changes = [
        add_member_change(VOTER),
        add_member_change(LEARNER),
        promote_member_change(LEARNER.id),
        update_member_change(VOTER.id, ("http://127.0.0.1:9",)),
    ]
    effects = machine.apply(*[machine.log.conf_change(change) for change in changes])
    assert effects.conf_changes == changes
    expected = sorted([(VOTER.id, "http://127.0.0.1:9", False), (LEARNER.id, "http://127.0.0.1:2", False)])
    assert client_members(machine.applier) == client_members(machine.restarted()) == expected
    assert set(machine.restarted().conf_state.voters) == {VOTER.id, LEARNER.id}
    machine.apply(machine.log.conf_change(remove_member_change(LEARNER.id)))
    again = machine.restarted()
    assert [member for member, _, _ in client_members(again)] == [VOTER.id]
    assert again.cluster.is_removed(LEARNER.id)
    assert again.conf_state.voters == (VOTER.id,)


def joint_change(text: str, transition: ConfChangeTransition = ConfChangeTransition.AUTO) -> ConfChangeV2:
    """Return several changes as one entry. ``+1 -2 ~3`` adds a voter, removes a member and adds a learner."""
    kinds = {"+": ConfChangeType.ADD_NODE, "-": ConfChangeType.REMOVE_NODE, "~": ConfChangeType.ADD_LEARNER_NODE}
    singles = tuple(ConfChangeSingle(kinds[each[0]], MemberId(int(each[1:]))) for each in text.split())
    return ConfChangeV2(transition, singles)


def add_members(machine: Machine) -> None:
    """Add members 1, 2 and 3 as voters, and 4 as a learner."""
    for number in (1, 2, 3, 4):
        member = Member(MemberId(number), (f"http://127.0.0.1:{number}",), is_learner=number == 4)
        machine.apply(machine.log.conf_change(add_member_change(member)))


def learner_flags(applier: Applier) -> dict[int, bool]:
    """Return the learner flag of each member."""
    return {member.id: member.is_learner for member in applier.cluster.members}


def test_several_members_change_at_once(machine: Machine) -> None:
    """The change goes through a joint configuration. Removed voters stay reachable until it is left."""
    add_members(machine)
    change = joint_change("-1 +4 ~3", ConfChangeTransition.JOINT_EXPLICIT)
    effects = machine.apply(machine.log.conf_change(change))
    assert (effects.conf_changes, effects.outcomes, effects.cluster_changed) == ([change], [], True)
    two, three, four = MemberId(2), MemberId(3), MemberId(4)
    for applier in (machine.applier, machine.restarted()):
        assert applier.conf_state == ConfState((two, four), (), (MemberId(1), two, three), (three,))
        assert learner_flags(applier) == {1: False, 2: False, 3: False, 4: False}
        assert applier.cluster.removed == []
    assert machine.apply(machine.log.conf_change(add_member_change(VOTER))).conf_changes == [None]
    effects = machine.apply(machine.log.conf_change(ConfChangeV2()))
    assert (effects.conf_changes, effects.cluster_changed) == ([ConfChangeV2()], True)
    for applier in (machine.applier, machine.restarted()):
        assert applier.conf_state == ConfState((two, four), (three,))
        assert learner_flags(applier) == {2: False, 3: True, 4: False}
        assert applier.cluster.removed == [1]


def test_the_newer_form_of_one_change_is_as_the_older(machine: Machine) -> None:
    """A ConfChangeV2 with a single change is not joint. Its context describes the member."""
    old = add_member_change(VOTER)
    change = ConfChangeV2(changes=(ConfChangeSingle(old.type, old.node_id),), context=old.context)
    assert machine.apply(machine.log.conf_change(change)).conf_changes == [old._replace(id=0)]
    assert client_members(machine.restarted()) == [(VOTER.id, "http://127.0.0.1:1", False)]


@pytest.mark.parametrize(
    "change",
    [
        joint_change("+9 -2"),
        joint_change("-1 -2 -3"),
        joint_change(""),
        joint_change("-9"),
        joint_change("+9"),
        joint_change("~9 ~8"),
    ],
    ids=["one unknown", "no voter left", "nothing to leave", "none such", "without its context", "unknown learners"],
)
def test_several_changes_that_do_not_fit_change_nothing(machine: Machine, change: ConfChangeV2) -> None:
    """An invalid joint change is ignored by every member, for example a new member without an address."""
    add_members(machine)
    before = (machine.applier.cluster.members, machine.applier.conf_state)
    effects = machine.apply(machine.log.conf_change(change))
    assert (effects.conf_changes, effects.cluster_changed) == ([None], False)
    for applier in (machine.applier, machine.restarted()):
        assert (applier.cluster.members, applier.conf_state, applier.cluster.removed) == (*before, [])


@pytest.mark.parametrize(
    "change",
    [
        add_member_change(VOTER),
        remove_member_change(MemberId(99)),
        update_member_change(MemberId(99), ("http://127.0.0.1:9",)),
        promote_member_change(VOTER.id),
        remove_member_change(VOTER.id),
        ConfChange(ConfChangeType.ADD_NODE, MemberId(98), context=b"no JSON"),
    ],
    ids=["there already", "unknown", "update of an unknown", "no learner", "the last voter", "unreadable"],
)
def test_a_change_that_no_longer_fits_changes_nothing(machine: Machine, change: ConfChange) -> None:
    """A change that was valid when proposed may be invalid when applied. Every member ignores it."""
    machine.apply(machine.log.conf_change(add_member_change(VOTER)))
    before = (client_members(machine.applier), machine.applier.conf_state, machine.applier.cluster.removed)
    assert machine.apply(machine.log.conf_change(change)).conf_changes == [None]
    for applier in (machine.applier, machine.restarted()):
        assert (client_members(applier), applier.conf_state, applier.cluster.removed) == before


def test_a_member_publishes_its_name_and_addresses(machine: Machine) -> None:
    """Clients connect to these addresses. Attributes of a removed member are ignored."""
    machine.apply(machine.log.conf_change(add_member_change(VOTER)))
    for member_id in (VOTER.id, 99):
        attributes = Attributes(name="new name", client_urls=["http://127.0.0.1:3"])
        machine.answer(
            cluster_member_attr_set=ClusterMemberAttrSetRequest(member_ID=member_id, member_attributes=attributes)
        )
    [member] = machine.restarted().cluster.members
    assert (member.name, member.client_urls) == ("new name", ("http://127.0.0.1:3",))


def test_the_clusters_version_is_kept(machine: Machine) -> None:
    """A restarted member must not propose another cluster version."""
    machine.answer(cluster_version_set=ClusterVersionSetRequest(ver="3.6.0"))
    assert machine.restarted().cluster.version == "3.6.0"
    assert dict(machine.applier.store.bucket_items(Bucket.CLUSTER)) == {b"clusterVersion": b"3.6.0"}


@pytest.mark.parametrize(
    ("version", "noted"), [("3.7.0", b"3.7.0"), ("3.5.0", None), ("3.4.0", b"3.6.0"), ("?", b"3.6.0")]
)
def test_the_layouts_version_follows_the_clusters(machine: Machine, version: str, noted: bytes | None) -> None:
    """A release refuses a store with a newer layout version, so that version follows the cluster's.

    Layout 3.5 has none.
    """
    machine.answer(cluster_version_set=ClusterVersionSetRequest(ver="3.6.0"))
    assert machine.applier.storage_version == "3.6.0"
    machine.answer(cluster_version_set=ClusterVersionSetRequest(ver=version))
    assert machine.applier.store.bucket_get(Bucket.META, b"storageVersion") == noted
    assert machine.applier.storage_version == (noted or b"3.5.0").decode()


def test_a_snapshots_layout_is_named_as_this_cluster_does(machine: Machine) -> None:
    """The layout version is stored some time after the cluster version.

    A snapshot from in between shows the cluster's.
    """
    machine.answer(cluster_version_set=ClusterVersionSetRequest(ver="3.7.0"))
    machine.applier.store.bucket_put(Bucket.META, b"storageVersion", b"3.6.0")
    machine.applier.store.flush()
    restarted = machine.restarted()
    assert restarted.storage_version == "3.7.0"
    assert storage_version(restarted.store.view()) == "3.7.0", (
        "written at once, because views need all changes to be written"
    )


def test_an_entry_of_etcds_own_tests_changes_nothing(machine: Machine) -> None:
    """Etcd 3.6 and later have a request for their own tests alone.

    A member that stopped at it would leave the cluster.
    """
    before = machine.applier.store.revision
    machine.answer(downgrade_version_test=DowngradeVersionTestRequest(ver="3.7.0"))
    assert machine.applier.store.revision == before


def test_a_snapshot_stands_for_the_applied_state(machine: Machine) -> None:
    """A member that starts from the snapshot continues with the next entry, in the snapshot's configuration."""
    machine.apply(machine.log.conf_change(add_member_change(VOTER)), machine.log.put(b"a"))
    snapshot = machine.applier.raft_snapshot()
    assert (snapshot.metadata.index, snapshot.metadata.term) == (2, 1)
    assert snapshot.metadata.conf_state.voters == (VOTER.id,)
    assert VOTER.hex_id.encode() in snapshot.data
