"""OwnProposals: each proposal of an actor is counted once, by its kind and its result."""

from actcd.actors.messages.raft import Propose
from actcd.actors.messages.serve import Completed, ProposalsDropped
from actcd.actors.own_proposals import FAILED_AFTER_S, OwnProposals
from actcd.core.errors import LeaseNotFound, ProposalDropped
from actcd.core.request_id import RequestIds
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.proto.rpc_pb2 import CompactionRequest, LeaseRevokeRequest
from tests.support.fakes import FakeClock, FakeMailbox


def counted(proposals):
    return {labels: (sum(times.counts), times.total) for _, times, labels in proposals.samples()}


def test_applied_dropped_and_lost_proposals_are_counted_once():
    clock, raft = FakeClock(), FakeMailbox()
    clock.now_s = 0.0
    proposals = OwnProposals(RequestIds(1, 1, 1), raft, FakeMailbox(), clock)
    last = proposals.propose(*(InternalRaftRequest(lease_revoke=LeaseRevokeRequest(ID=each)) for each in (1, 2, 3)))
    lost = proposals.propose(InternalRaftRequest(compaction=CompactionRequest()))
    ids = [InternalRaftRequest.FromString(data).header.ID for _, data in raft.of(Propose)[0].proposals]
    assert ids[2] == last

    clock.now_s = 0.5
    proposals.note(Completed([(ids[0], b""), (ids[1], LeaseNotFound())]))
    proposals.note(ProposalsDropped([last], ProposalDropped()))
    ended = {("LeaseRevoke", "true"): (2, 1.0), ("LeaseRevoke", "false"): (1, 0.5)}
    assert counted(proposals) == ended

    clock.now_s = 60.0
    assert counted(proposals) == ended | {("Compaction", "false"): (1, FAILED_AFTER_S)}
    proposals.note(Completed([(lost, b"")]))
    assert ("Compaction", "true") not in counted(proposals)
