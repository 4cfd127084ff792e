"""RaftActor: proposals, reads and leadership between the raft core and the other actors."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from actcd.actors.messages.apply import ApplyEntries
from actcd.actors.messages.common import SoftState, Tick
from actcd.actors.messages.disk_space import UnappliedEntries
from actcd.actors.messages.peer_transport import Send
from actcd.actors.messages.raft import (
    Applied,
    ConfChangeApplied,
    DiskStallUpdate,
    LogSpaceUpdate,
    ObserveLag,
    ObserveRole,
    PeerGone,
    Propose,
    ProposeConfChange,
    QueryRaft,
    ReadIndex,
    ReportUnapplied,
    SnapshotStatus,
    Stable,
    Step,
    TransferLeader,
    Unreachable,
)
from actcd.actors.messages.raft_questions import RaftStatus
from actcd.actors.messages.serve import ProposalsDropped, ReadIndexResult
from actcd.actors.messages.wal import Append
from actcd.actors.raft import actor as raft_module
from actcd.actors.raft import proposals
from actcd.actors.raft.actor import only_last_acknowledgement
from actcd.actors.raft.events import shown
from actcd.actors.runtime.address import Delivery
from actcd.core.errors import LeaderChanged, NoSpace, ProposalDropped, TimeoutDueToConnectionLost
from actcd.core.raft import growth
from actcd.core.raft.lag import LagLevel
from actcd.core.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Entry,
    EntryType,
    Message,
    MessageType,
    Snapshot,
    SnapshotMetadata,
)
from actcd.core.raft.role import Role
from actcd.core.types import Index, MemberId, RequestId, Term
from tests.actors.raft_rig import FIRST_READ, Raft, leading_three, led_by_two, of_three
from tests.support.fakes import FakeMailbox
from tests.unit.core.raft.nodes import make_leader, make_node, message

if TYPE_CHECKING:
    import pytest


ME = MemberId(1)


def alone() -> Raft:
    """Return the only member of a cluster, as its leader."""
    raft = Raft(make_node([1], commit=1, applied=1, voters=(1,)))
    raft.settle()
    assert raft.node.role is Role.LEADER
    return raft


def test_a_single_member_leads_immediately() -> None:
    """It has no one to wait for, so it serves milliseconds after its start."""
    raft = Raft(make_node([1], commit=1, applied=1, voters=(1,)))
    raft.settle()
    assert raft.node.role is Role.LEADER


def test_a_single_member_applies_its_configuration_before_it_campaigns() -> None:
    """The initial entries are committed from the start, and must first be in the store."""
    raft = Raft(make_node([1, 1], commit=2, applied=0, voters=(1,)))
    assert not raft.node.leader_id
    assert raft.apply_all() == [b"1@1", b"2@1"]
    raft.settle()
    assert raft.node.leader_id == ME


def test_a_proposal_is_applied_after_it_is_durable() -> None:
    """The steps are propose, append, stable, apply.

    A response exists only after the entry is safe from a power failure.
    """
    raft = alone()
    raft.propose(1)
    [append] = raft.wal.messages
    assert [entry.data for entry in append.entries] == [b"1"]
    assert raft.apply.messages == []
    raft.sync()
    assert raft.apply_all() == [b"1"]


def test_queued_proposals_share_one_append() -> None:
    """All waiting proposals are one Ready, and so one write and one sync."""
    raft = alone()
    for number in range(1, 4):
        raft.actor.actor_ref.tell(Propose([(RequestId(number), b"%d" % number)], raft.asker))
    raft.dispatcher.run()
    [append] = raft.wal.messages
    assert [entry.data for entry in append.entries] == [b"1", b"2", b"3"]


def appended_to(raft: Raft, member: int) -> list[list[bytes]]:
    """Return the data in each message with entries sent to *member* since the last call."""
    sent = [each for send in raft.carrier.take() if isinstance(send, Send) for each in send.messages]
    return [[entry.data for entry in each.entries] for each in sent if each.to == member and each.entries]


def test_proposals_during_a_write_are_sent_together_after_it() -> None:
    """The next write must wait for this one anyway. Other members then get one message instead of many."""
    raft = leading_three()
    raft.tell(Step([message(MessageType.APPEND_RESPONSE, 2, term=raft.node.term, index=raft.node.log.last)]))
    raft.propose(1)
    assert appended_to(raft, 2) == [[b"1"]]
    raft.propose(2)
    raft.propose(3)
    assert appended_to(raft, 2) == []
    raft.sync()
    assert appended_to(raft, 2) == [[b"2", b"3"]]


def test_a_proposal_directly_behind_the_end_of_a_sync_follows_the_gathered_ones():
    raft = leading_three()
    raft.propose(1)
    raft.propose(2)
    raft.actor.actor_ref.tell(Stable(raft.node.term, raft.node.log.last))
    raft.propose(3)
    assert appended_to(raft, 2) == [[b"1"], [b"2", b"3"]]


def test_a_proposal_directly_behind_the_end_of_a_transfer_follows_the_held_ones():
    raft = leading_three()
    raft.tell(TransferLeader(3))
    raft.propose(1)
    for _ in range(raft.node.config.election_ticks):
        raft.actor.actor_ref.tell(Tick(0.0))
    raft.propose(2)
    assert appended_to(raft, 2) == [[b"1", b"2"]]


def test_a_held_proposal_is_forwarded_if_the_leader_returns_before_the_next_ready():
    raft = of_three()
    led_by_two(raft)
    raft.actor.actor_ref.tell(PeerGone(2))
    raft.actor.actor_ref.tell(Propose([(RequestId(1), b"1")], raft.asker))
    led_by_two(raft)
    assert appended_to(raft, 2) == [[b"1"]]


def test_at_most_one_message_is_gathered() -> None:
    """While a disk is stalled, proposals must not pile up here without a limit."""
    raft = leading_three()
    raft.propose(1)
    appended_to(raft, 2)
    large = bytes(raft.node.config.message_bytes_max)
    raft.tell(Propose([(RequestId(2), large)], raft.asker))
    raft.propose(3)
    assert appended_to(raft, 2)[0] == [large]


def test_gathered_proposals_are_forwarded_to_the_next_leader() -> None:
    """A leader that is deposed in the meantime forwards them, as it would without gathering."""
    raft = leading_three()
    raft.propose(1)
    raft.propose(2)
    term = Term(raft.node.term + 1)
    raft.tell(Step([message(MessageType.HEARTBEAT, 3, term=term)]))
    sent = [each for send in raft.carrier.of(Send) for each in send.messages if each.type is MessageType.PROPOSE]
    assert [(each.to, [entry.data for entry in each.entries]) for each in sent] == [(3, [b"2"])]


def test_a_member_that_has_caught_up_says_so_before_the_next_tick() -> None:
    """A starting member begins to serve at that moment, and would reject all calls that have waited for it."""
    raft, listener = Raft(make_node([1], commit=1, applied=1)), FakeMailbox()
    raft.tell(ObserveLag(listener))
    for index in range(2, 101):
        entries = (Entry(1, index, EntryType.NORMAL, b""),)
        append = message(MessageType.APPEND, term=1, index=index - 1, log_term=1, entries=entries, commit=index)
        raft.tell(Step([append]))
        raft.tell(Tick(index / 10))
    raft.sync()
    raft.tell(Applied(10))
    assert listener.messages[-1].level is LagLevel.FAR_BEHIND
    raft.tell(Applied(100))
    assert listener.messages[-1].level is LagLevel.CURRENT


def test_an_outdated_stable_is_ignored() -> None:
    """The report of a write from an earlier term must not commit entries that replaced it."""
    raft = alone()
    raft.propose(1)
    raft.tell(Stable(Term(1), Index(3)))
    assert raft.apply.messages == []
    assert raft.settle() == [b"1"]


def test_batches_have_term_and_commit_index() -> None:
    """Responses include the term, and readers need the commit index."""
    raft = alone()
    raft.propose(1, 2)
    raft.sync()
    [batch] = raft.apply.messages
    assert (batch.term, batch.commit, len(batch.entries)) == (raft.node.term, raft.node.commit, 2)


def test_proposals_wait_for_a_leader() -> None:
    """An election takes about a second. Clients get a response after it instead of an error."""
    raft = of_three()
    raft.propose(1, 2)
    assert raft.asker.messages == []
    led_by_two(raft)
    forwarded = [each for send in raft.carrier.of(Send) for each in send.messages if each.type is MessageType.PROPOSE]
    assert [entry.data for each in forwarded for entry in each.entries] == [b"1", b"2"]
    assert [each.to for each in forwarded] == [2]


def test_a_proposal_waits_for_a_leader_only_as_long_as_its_client() -> None:
    """Otherwise proposals would fill a member without a majority.

    They would also be executed minutes after their clients gave up.
    """
    raft = of_three()
    raft.propose(1)
    ticks = math.ceil(raft_module.HELD_S_MAX / raft_module.TICK_S)
    for number in range(ticks):
        raft.tell(Tick(number * raft_module.TICK_S))
    raft.propose(2)
    assert raft.asker.messages == []
    raft.tell(Tick(raft_module.HELD_S_MAX))
    assert [list(refused.request_ids) for refused in raft.asker.of(ProposalsDropped)] == [[1]]
    led_by_two(raft)
    forwarded = [each for send in raft.carrier.of(Send) for each in send.messages if each.type is MessageType.PROPOSE]
    assert [entry.data for each in forwarded for entry in each.entries] == [b"2"]


def test_proposals_of_a_former_term_are_dropped() -> None:
    """A disconnected leader may expire leases that the next one renews, so its revokes must end with its term."""
    raft = of_three()
    raft.tell(Propose([(RequestId(1), b"1")], raft.asker, Term(1)))
    led_by_two(raft)
    raft.tell(Propose([(RequestId(2), b"2")], raft.asker, Term(2)))
    assert [list(refused.request_ids) for refused in raft.asker.of(ProposalsDropped)] == [[1], [2]]
    assert not [each for send in raft.carrier.of(Send) for each in send.messages if each.type is MessageType.PROPOSE]


def test_proposals_of_the_current_term_are_accepted() -> None:
    """They are ordinary proposals. Those for an earlier term are rejected."""
    raft = alone()
    term = raft.node.term
    raft.tell(Propose([(RequestId(1), b"1")], raft.asker, term))
    raft.tell(Propose([(RequestId(2), b"2")], raft.asker, Term(term - 1)))
    assert raft.settle() == [b"1"]
    [refused] = raft.asker.of(ProposalsDropped)
    assert list(refused.request_ids) == [2]


def test_too_many_waiting_proposals_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """Waiting proposals occupy memory."""
    monkeypatch.setattr(proposals, "HELD_PROPOSALS_MAX", 2)
    raft = of_three()
    raft.propose(1, 2)
    raft.propose(3)
    [refused] = raft.asker.of(ProposalsDropped)
    assert list(refused.request_ids) == [3]
    assert isinstance(refused.error, ProposalDropped)


def test_large_waiting_proposals_are_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    """Ten thousand requests of a megabyte would fill the memory. With a new leader, the limit starts again."""
    monkeypatch.setattr(proposals, "HELD_BYTES_MAX", 10)
    raft = of_three()
    raft.tell(Propose([(RequestId(1), b"x" * 10)], raft.asker))
    raft.tell(Propose([(RequestId(2), b"x")], raft.asker))
    assert [list(refused.request_ids) for refused in raft.asker.of(ProposalsDropped)] == [[2]]
    led_by_two(raft)
    raft.tell(Step([message(MessageType.VOTE, 3, term=Term(3), context=b"CampaignTransfer")]))
    assert not raft.node.leader_id, "the test needs another time without a leader"
    raft.tell(Propose([(RequestId(3), b"x" * 10)], raft.asker))
    assert len(raft.asker.of(ProposalsDropped)) == 1


def test_a_proposal_that_raft_drops_is_refused() -> None:
    """Beyond the limit of uncommitted bytes nothing is accepted, and the client must get an error."""
    raft = alone()
    raft.node.config = raft.node.config.__class__(member_id=ME, uncommitted_bytes_max=1)
    raft.propose(1)
    raft.propose(2)
    refused = [request_id for each in raft.asker.of(ProposalsDropped) for request_id in each.request_ids]
    assert refused == [2]


def test_a_proposal_without_space_gets_the_error_of_a_full_disk() -> None:
    """The listener has accepted it just before the disk filled up."""
    raft = alone()
    raft.tell(LogSpaceUpdate(0))
    raft.propose(1)
    [refused] = raft.asker.of(ProposalsDropped)
    assert isinstance(refused.error, NoSpace)


def test_a_read_round_is_answered_with_the_commit_index() -> None:
    """The read can be served as soon as that index is applied."""
    raft = alone()
    raft.propose(1)
    raft.settle()
    raft.tell(ReadIndex(7, raft.asker))
    assert raft.asker.messages == [ReadIndexResult(7, raft.node.commit)]


def test_two_listeners_may_use_the_same_number() -> None:
    """Each listener numbers its own rounds."""
    raft, other = alone(), FakeMailbox()
    raft.tell(ReadIndex(7, raft.asker), ReadIndex(7, other))
    assert len(raft.asker.of(ReadIndexResult)) == len(other.of(ReadIndexResult)) == 1


def test_a_round_without_a_leader_is_not_answered() -> None:
    """The listener repeats its request."""
    raft = of_three()
    raft.tell(ReadIndex(7, raft.asker))
    led_by_two(raft)
    assert raft.asker.messages == []


def test_the_response_of_a_former_leader_is_dropped() -> None:
    """A round ends with the leader that it was sent to. A later response with its id must not confirm a read."""
    raft = of_three()
    led_by_two(raft)
    raft.tell(ReadIndex(7, raft.asker))
    raft.tell(Step([message(MessageType.HEARTBEAT, 3, term=Term(3))]))
    name = Entry(Term(0), Index(0), EntryType.NORMAL, (FIRST_READ + 1).to_bytes(8, "big"))
    raft.tell(Step([message(MessageType.READ_INDEX_RESPONSE, 3, term=Term(3), index=Index(2), entries=(name,))]))
    assert raft.asker.messages == []


def test_reads_are_numbered_from_the_given_number_on() -> None:
    """After a restart, a late response must not match a new read."""
    raft = of_three()
    led_by_two(raft)
    raft.tell(ReadIndex(7, raft.asker))
    [asked] = [each for send in raft.carrier.of(Send) for each in send.messages if each.type is MessageType.READ_INDEX]
    assert int.from_bytes(asked.entries[0].data, "big") > FIRST_READ


def test_observers_get_the_leader_immediately_and_at_each_change() -> None:
    """Listeners reject requests depending on it, and leases run depending on it."""
    raft, observer = of_three(), FakeMailbox()
    raft.tell(ObserveRole(observer))
    led_by_two(raft)
    led_by_two(raft)
    assert observer.messages == [
        SoftState(Term(1), MemberId(0), is_leader=False),
        SoftState(Term(2), MemberId(2), is_leader=False),
    ]


def test_observers_are_notified_of_leadership_before_its_first_entry() -> None:
    """LeaseActor becomes primary when it has received both."""
    raft = Raft(make_node([1], commit=1, applied=1, voters=(1,)))
    journal: list[Any] = []
    raft.tell(ObserveRole(FakeMailbox(journal)))
    raft.actor._apply = FakeMailbox(journal)
    raft.sync()
    raft.sync()
    kinds = [type(each) for each in journal if type(each) is ApplyEntries or getattr(each, "is_leader", False)]
    assert kinds == [SoftState, ApplyEntries]


def test_applied_entries_are_dropped_except_those_for_followers() -> None:
    """Memory for the log is bounded, and a follower slightly behind needs no snapshot."""
    raft = Raft(make_node([1] * 3000, commit=3000, applied=0, voters=(1,)), catch_up_entries=500)
    raft.settle()
    assert raft.node.log.first == 3000 - 500 + 1


def test_entries_after_a_snapshot_are_kept_for_its_receiver() -> None:
    """Otherwise a member that loads a snapshot slowly would always need the next one."""
    raft = leading_three(catch_up_entries=10)

    def goes_on() -> None:
        raft.propose(*range(100))
        raft.sync()
        raft.tell(Step([message(MessageType.APPEND_RESPONSE, 2, term=raft.node.term, index=raft.node.log.last)]))
        raft.settle()

    goes_on()
    raft.tell(Step([message(MessageType.HEARTBEAT_RESPONSE, 3, term=raft.node.term)]))
    needed_from = raft.node.progress[MemberId(3)].snapshot_index + 1
    assert needed_from > 90
    goes_on()
    raft.tell(SnapshotStatus(MemberId(3), ok=True, took_s=60.0))
    goes_on()
    assert raft.node.log.first <= needed_from
    for number in range(600):
        raft.tell(Tick(0.1 * number), Step([message(MessageType.HEARTBEAT_RESPONSE, 2, term=raft.node.term)]))
    goes_on()
    assert raft.node.log.first > needed_from


def test_ticks_reach_the_core() -> None:
    """Without ticks there would be no elections."""
    raft = of_three()
    raft.tell(*[Tick(float(number)) for number in range(30)])
    assert raft.node.role is Role.PRE_CANDIDATE


def test_messages_that_depend_on_the_disk_are_sent_after_the_sync() -> None:
    """If a power failure could revoke a vote, the member could vote twice."""
    raft = of_three()
    asked = message(MessageType.VOTE, 2, term=Term(2), log_term=Term(1), index=Index(1))
    raft.tell(Step([asked]))
    assert raft.carrier.messages == []
    raft.sync()
    [send] = raft.carrier.of(Send)
    assert [(each.type, each.to, each.reject) for each in send.messages] == [(MessageType.VOTE_RESPONSE, 2, False)]


def test_the_sender_is_notified_when_its_messages_are_handled() -> None:
    """The sender reads further messages only then, so that a fast peer cannot fill the mailbox."""
    raft, taken = of_three(), FakeMailbox()
    raft.tell(Step([message(MessageType.HEARTBEAT, 2, term=Term(2))], Delivery(taken, "go on")))
    assert taken.messages == ["go on"]
    assert raft.node.leader_id == 2


def test_a_follower_ignores_a_lost_message() -> None:
    """Only a leader tracks it. Other members ignore it."""
    raft = of_three()
    raft.tell(Unreachable(MemberId(2)))
    assert raft.dispatcher.crashes == []


def test_questions_are_answered_on_the_actors_own_thread() -> None:
    """No other thread may access the raft core."""
    raft, answer = alone(), FakeMailbox()
    raft.tell(QueryRaft(7, RaftStatus(), answer), ReportUnapplied(answer, 5))
    status, unapplied = answer.messages
    assert (status.token, status.outcome["commit"]) == (7, raft.node.commit)
    assert unapplied == UnappliedEntries(raft.node.log.bytes_after(raft.node.applied), alone=True)
    assert raft.node.growth_room == 5


def test_the_end_of_a_boundless_room_is_reported_once_without_a_question() -> None:
    raft, answer = alone(), FakeMailbox()
    raft.tell(ReportUnapplied(answer, growth.BOUNDLESS), Tick(0.0))
    raft.node.growth_room = 5
    raft.tell(Tick(0.0), Tick(0.0), ReportUnapplied(answer, 5), Tick(0.0))
    assert [each.majority_growth_room for each in answer.messages] == [growth.BOUNDLESS, 5, 5]


def test_an_applied_change_changes_the_configuration() -> None:
    """Proposed changes do not count."""
    raft = alone()
    raft.tell(ConfChangeApplied(None))
    assert not raft.node.conf_state.learners
    raft.tell(ConfChangeApplied(ConfChange(ConfChangeType.ADD_LEARNER_NODE, MemberId(4))))
    assert raft.node.conf_state.learners == (4,)


def test_a_change_from_before_a_snapshot_is_ignored() -> None:
    """ApplyActor may report an older change after the leader's snapshot has arrived with a newer configuration."""
    raft = of_three()
    conf_state = ConfState((MemberId(1), MemberId(2), MemberId(4)))
    snapshot = Snapshot(SnapshotMetadata(conf_state, Index(50), Term(1)))
    raft.tell(Step([message(MessageType.SNAPSHOT, term=Term(1), snapshot=snapshot)]))
    raft.tell(ConfChangeApplied(ConfChange(ConfChangeType.ADD_LEARNER_NODE, MemberId(4))))
    assert raft.node.conf_state == conf_state


def test_a_second_change_in_flight_is_rejected() -> None:
    """Changes are made one at a time. The client must get an error instead of waiting forever."""
    raft = alone()
    raft.tell(ProposeConfChange(RequestId(1), b"one", raft.asker), ProposeConfChange(RequestId(2), b"two", raft.asker))
    assert [list(each.request_ids) for each in raft.asker.of(ProposalsDropped)] == [[2]]


def test_a_commit_index_alone_is_written_without_a_sync() -> None:
    """The hard state is synced with the next entries."""
    raft = alone()
    raft.propose(1)
    raft.sync()
    [append] = [each for each in raft.wal.of(Append) if not each.entries]
    assert (append.must_sync, append.after) == (False, ())


def acknowledgement(to: int, index: int, *, reject: bool = False) -> Message:
    return Message(MessageType.APPEND_RESPONSE, MemberId(to), ME, term=Term(1), index=Index(index), reject=reject)


def test_the_last_acknowledgement_replaces_earlier_ones() -> None:
    """It includes earlier ones. Rejections, and acknowledgements to other members, stay."""
    said = [
        acknowledgement(2, 1),
        acknowledgement(2, 2, reject=True),
        acknowledgement(3, 1),
        acknowledgement(2, 3),
        acknowledgement(2, 4),
    ]
    assert only_last_acknowledgement(said) == [said[1], said[2], said[4]]


def test_raft_events_are_logged() -> None:
    """Operators follow elections in the log. Ids are hexadecimal, as everywhere."""
    raft = of_three()
    led_by_two(raft)
    events = raft.dispatcher.logged("raft event")
    assert {"became follower", "leader changed"} <= {event["event_kind"] for event in events}
    [changed] = [event for event in events if event["event_kind"] == "leader changed"]
    assert (changed["leader_id"], changed["previous_id"]) == ("2", "0")


def test_numbers_are_logged_as_numbers() -> None:
    """Tools compare terms, and search for members by the ids that etcdctl shows."""
    state = ConfState((MemberId(0xA1), MemberId(0xB2)), learners=(MemberId(0xC3),))
    assert shown("conf_state", state) == {"voters": ["a1", "b2"], "learners": ["c3"]}
    assert [shown("term", Term(7)), shown("granted", True), shown("to", MemberId(0xA1))] == [7, True, "a1"]
    assert shown("type", MessageType.APPEND) == "append"


def test_the_wal_knows_whether_other_members_could_lead() -> None:
    """In a cluster of one, a short sync may block the loop. With other members it must not."""
    raft = Raft(make_node(voters=(1,)))
    assert [asked.alone for asked in raft.attended] == [True]
    raft.settle()
    raft.tell(ConfChangeApplied(ConfChange(ConfChangeType.ADD_NODE, MemberId(2))))
    raft.sync()
    assert [asked.alone for asked in raft.attended] == [True, False]


def test_a_leader_with_a_stalled_disk_transfers_leadership() -> None:
    """The actor that waits for the disk reports the stall."""
    raft = Raft(make_leader())
    for voter in (2, 3):
        raft.tell(Step((message(MessageType.APPEND_RESPONSE, voter, term=raft.node.term, index=raft.node.log.last),)))
    raft.carrier.take()
    raft.tell(DiskStallUpdate(stalled=True))
    for _ in range(7):
        raft.tell(Tick(0.0))
        for voter in (2, 3):
            raft.tell(
                Step((message(MessageType.APPEND_RESPONSE, voter, term=raft.node.term, index=raft.node.log.last),))
            )
    sent = [each for batch in raft.carrier.of(Send) for each in batch.messages]
    assert MessageType.TIMEOUT_NOW in {each.type for each in sent}
    assert raft.dispatcher.logged("raft event")[-1]["event_kind"] == "transfer started"
    raft.tell(DiskStallUpdate(stalled=False))
    assert not raft.node.disk_stalled


def test_a_forwarded_proposal_ends_the_gathering() -> None:
    """It starts the next sync without a pause, which the leader's own proposals must not miss."""
    raft = leading_three()
    raft.propose(1)
    raft.propose(2)
    raft.tell(Step([message(MessageType.PROPOSE, entries=(Entry(0, 0, EntryType.NORMAL, b"forwarded"),))]))
    raft.propose(3)
    assert appended_to(raft, 2) == [[b"1"], [b"forwarded"], [b"2"], [b"3"]]


def dropped(raft: Raft) -> list:
    return [(list(each.request_ids), type(each.error)) for each in raft.asker.of(ProposalsDropped)]


def test_only_a_commit_of_the_next_term_shows_that_a_proposal_is_lost() -> None:
    raft = of_three()
    led_by_two(raft)
    raft.propose(1, 2)
    log = (Entry(2, 2, EntryType.NORMAL, b"1"), Entry(3, 3, EntryType.NORMAL, b""))
    raft.tell(Step([message(MessageType.APPEND, 3, term=3, index=1, log_term=1, entries=log)]))
    raft.settle()
    assert not dropped(raft)
    raft.tell(Step([message(MessageType.HEARTBEAT, 3, term=3, commit=3)]))
    assert dropped(raft) == [([2], LeaderChanged)]


def test_a_proposal_whose_outcome_a_snapshot_hides_fails_at_once() -> None:
    raft = of_three()
    led_by_two(raft)
    raft.propose(1)
    snapshot = Snapshot(SnapshotMetadata(raft.node.conf_state, Index(50), Term(3)))
    raft.tell(Step([message(MessageType.SNAPSHOT, 3, term=3, snapshot=snapshot)]))
    assert dropped(raft) == [([1], TimeoutDueToConnectionLost)]


def test_a_proposal_on_a_broken_connection_fails_early_if_the_leader_stays() -> None:
    raft = of_three()
    led_by_two(raft)
    raft.propose(1)
    raft.tell(Unreachable(MemberId(2)), Tick(0.0))
    raft.propose(2)
    for _ in range(proposals.BREAK_WAIT_TIMEOUTS * raft.node.config.election_ticks):
        raft.tell(Tick(0.0))
        led_by_two(raft)
    assert dropped(raft) == [([1], TimeoutDueToConnectionLost)]
