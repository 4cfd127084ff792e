"""Illnesses that leave a healthy majority, each with the service that clients may expect during it."""

from __future__ import annotations

from itertools import permutations

from actcd.core.errors import LearnerNotReady
from actcd.core.membership.strict_reconfig import HEALTHY_AFTER_S, quorum
from actcd.proto import rpc_pb2 as pb
from actcd.testing.history.revisions import Failure
from tests.sim.service.clients import LateComers, expect_readiness

ILLNESSES = {}
SILENT_LEADER_S = 1.4
"""The time in which a leader is replaced that only stops sending."""
TERMS_MAX = {3: 1, 5: 3}
"""The terms that an election may take, by the number of members.  Four survivors can split their votes."""
REUSERS_COUNT = 12


def illness(delay_s=0.0, elections=(0,)):
    """*delay_s* is the time that a request may take in addition, *elections* the allowed numbers of new leaders."""

    def register(act):
        act.delay_s, act.elections = delay_s, elections
        ILLNESSES[act.__name__.replace("_", "-")] = act
        return act

    return register


# -- processes ---------------------------------------------------------------------------------------------------------


@illness(elections=(1,))
def leader_killed(run):
    run.sick = {run.leader}
    run.leader.end(power=False)
    run.wait(run.random.choice((0.05, 2.0)))


@illness()
def follower_killed(run):
    run.sick = {run.follower}
    run.follower.end(power=False)
    run.wait(2.0)


@illness(SILENT_LEADER_S, elections=(1,))
def leader_loses_power(run):
    run.sick = {run.leader}
    run.leader.end(power=True)
    run.wait(2.5)


@illness(SILENT_LEADER_S, elections=(1,))
def leader_paused(run):
    run.sick = run.frozen = {run.leader}
    run.pause([run.leader], run.random.uniform(2.0, 6.0))


@illness(SILENT_LEADER_S, elections=(1,))
def leader_wakes_cut_off(run):
    """It does not learn of its successor, and its clients go on renewing."""
    run.hold_lease(5.0)
    run.wait(0.3)
    run.cut(run.leader, run.followers)
    run.frozen = {run.leader}
    run.pause([run.leader], 3.0)
    run.wait(2.0)


@illness(6.0)
def all_paused(run):
    run.pause(run.cluster.members, 6.0)


@illness(0.6, elections=(1,))
def leader_throttled(run):
    run.sick = {run.leader}
    run.excuse_recent_transfer()
    for _ in range(100):
        run.pause([run.leader], 0.2)
        run.wait(0.05)


# -- transfers ---------------------------------------------------------------------------------------------------------


@illness(elections=(2,))
def leader_moved(run):
    for member, to in ((run.leader, run.follower), (run.follower, run.other)):
        run.move(member, to)
        run.wait(0.8)


@illness(1.0)
def leader_moved_to_a_dead_member(run):
    run.sick = {run.follower}
    run.follower.end(power=True)
    run.move(run.leader, run.follower)
    run.wait(1.5)


@illness(0.6, elections=(1,))
def leader_moved_past_late_proposals(run):
    """TCP delivers a follower's proposals to the former leader after they have been repeated."""
    run.cluster.network.link(run.follower.id, run.leader.id).last_s = run.now_s + 1.2
    run.wait(0.5)
    run.move(run.leader, run.other)
    run.wait(1.0)


@illness(elections=(1,))
def leader_steps_down_beside_a_hanging_disk(run):
    run.sick = {run.follower}
    run.disks[run.follower].hang(1.5)
    run.wait(run.random.uniform(0.0, 0.3))
    run.leader.step_down()
    run.wait(1.5)


# -- disks -------------------------------------------------------------------------------------------------------------


@illness(0.2)
def disks_busy(run):
    """Forwarded proposals keep the leader's disk from ever being idle."""
    for disk in run.disks.values():
        disk.sync_s = 0.05
    run.requests.send_steadily(run.follower, 50, run.now_s + 2.0, reads_share=0.0)
    run.wait(2.0)


@illness(3.1)
def shared_storage_stalls(run):
    length_s = run.random.uniform(1.2, 3.0)
    for disk in run.random.sample(list(run.disks.values()), len(run.disks)):
        disk.hang(length_s)
        run.wait(run.random.uniform(0.0, 0.02))
    run.wait(length_s)


@illness(4.5)
def shared_storage_is_slow(run):
    for disk in run.disks.values():
        disk.sync_s = 1.2
    run.wait(5.0)


@illness(elections=(1,))
def leader_disk_hangs(run):
    run.sick = {run.leader}
    run.disks[run.leader].hang(4.0)
    run.wait(4.0)


@illness()
def follower_disk_hangs(run):
    run.sick = {run.follower}
    run.disks[run.follower].hang(4.0)
    run.wait(4.0)


@illness(elections=(1,))
def leader_disk_is_slow(run):
    run.sick = {run.leader}
    run.excuse_recent_transfer()
    run.disks[run.leader].sync_s = 0.6
    run.wait(15.0)


@illness(20.0, elections=(1,))
def leader_dies_while_disks_are_slow(run):
    """Calls that require a leader fail at all members meanwhile."""
    run.sick = set(run.cluster.members)
    run.sick_silence_s = run.bound_s
    sync_s = run.random.choice((0.5, 0.8, 0.95, 1.4))
    for disk in run.disks.values():
        disk.sync_s = sync_s
    run.wait(run.random.uniform(0.0, sync_s))
    run.leader.end(power=run.random.choice((True, False)))
    _expect_successor(run, sync_s)
    run.wait(sync_s)


@illness(20.0, elections=(1, 2))
def leader_dies_beside_a_slow_voter_with_the_lowest_id(run):
    _lose_leader_beside_a_slow_voter(run, min)


@illness(20.0, elections=(1, 2))
def leader_dies_beside_a_slow_voter_with_the_highest_id(run):
    _lose_leader_beside_a_slow_voter(run, max)


def _lose_leader_beside_a_slow_voter(run, choose):
    """Only a bare majority survives, so each vote is needed.  If the slow member wins, it may hand over."""
    run.sick = set(run.cluster.members)
    run.sick_silence_s = run.bound_s
    survivors = run.random.sample(run.followers, quorum(len(run.cluster.members)))
    sync_s = run.random.choice((1.5, 2.2, 2.5))
    disk = run.disks[choose(survivors, key=lambda member: member.id)]
    disk.sync_s = sync_s
    run.wait(run.random.choice((0.0, run.random.uniform(0.0, sync_s))))
    loses_power = run.random.choice((True, False))
    for member in run.cluster.members:
        if member not in survivors:
            member.end(power=loses_power)
    _expect_successor(run, sync_s)
    disk.sync_s = run.cluster.settings.sync_s
    run.wait(sync_s)


def _expect_successor(run, sync_s):
    terms_count = run.await_successor() - run.leader.raft.term
    if terms_count > TERMS_MAX[len(run.cluster.members)]:
        raise Failure(f"with syncs of {sync_s} s, an election took {terms_count} terms")


# -- a leader that applies last ----------------------------------------------------------------------------------------


@illness()
def leases_are_reused_ahead_of_the_leader(run):
    run.sick = {run.leader}
    run.disks[run.leader].sync_s = run.random.choice((0.05, 0.4))
    reusers = [run.reuse_lease() for _ in range(REUSERS_COUNT)]
    run.wait(5.0)
    for reuser in reusers:
        reuser.stop()


@illness()
def members_change_ahead_of_the_leader(run):
    def expect(method, request, error=""):
        status, message = run.call(run.follower, f"Cluster/{method}", request)
        if status.message != error:
            raise Failure(f"{method} returned {status.message!r} instead of {error!r}")
        return message

    run.wait(HEALTHY_AFTER_S)
    run.sick = {run.leader}
    run.disks[run.leader].sync_s = 0.4
    for host in ("m8", "m9"):
        added = expect("MemberAdd", pb.MemberAddRequest(peerURLs=[f"http://{host}:2380"], isLearner=True))
        learner = pb.MemberAddResponse.FromString(added).member.ID
        expect("MemberPromote", pb.MemberPromoteRequest(ID=learner), LearnerNotReady.text)
        expect("MemberRemove", pb.MemberRemoveRequest(ID=learner))


# -- links -------------------------------------------------------------------------------------------------------------


@illness(SILENT_LEADER_S, elections=(1,))
def leader_cut_off(run):
    run.cut(run.leader, run.followers)
    run.wait(4.0)


@illness(elections=(1,))
def leader_behind_a_firewall(run):
    """Dials are refused, so the others elect at once, while the leader still believes in its term."""
    run.cut(run.leader, run.followers)
    run.cluster.network.refuse_dials(run.leader.id)
    run.wait(run.random.choice((3.6, 4.0)))  # before and after the end of a dead client's lease


@illness()
def partial_partition(run):
    run.cut(run.follower, [run.leader])
    run.wait(6.0)


@illness()
def follower_cut_off_for_long(run):
    """Its proposals time out, also those that clean up after a lock."""
    run.cut(run.follower, [member for member in run.cluster.members if member is not run.follower])
    run.wait(11.0)


@illness(0.1)
def follower_mistakes_the_leader_for_gone(run):
    run.follower.peers.notice_gone(run.leader.id)
    run.wait(1.0)


@illness(1.3, elections=(1,))
def leader_takes_no_dials(run):
    """Raft goes on, but no renewal of the followers' clients reaches the leader."""
    for follower in run.followers:
        run.cluster.network.link(follower.id, run.leader.id).refuses_dials = True
    run.wait(7.0)


# -- delays just below and above each threshold ------------------------------------------------------------------------


@illness()
def follower_sync_is_late(run):
    length_s = run.delay(run.follower, (0.9, 1.2, 1.8, 2.3, 3.0, 6.6), behind_s=2.0)
    run.disks[run.follower].hang(length_s)
    run.wait(length_s)


@illness()
def follower_sync_outlasts_requests(run):
    length_s = run.delay(run.follower, (7.4, 9.0), behind_s=2.0)
    run.disks[run.follower].hang(length_s)
    run.wait(3.0)
    expect_readiness(run, [run.follower], is_ready=False)
    run.wait(length_s - 3.5)


@illness(elections=(0, 1))
def leader_sync_is_late(run):
    length_s = run.delay(run.leader, (0.9, 1.2, 1.5, 1.8, 2.3, 6.6), behind_s=2.0)
    run.disks[run.leader].hang(length_s)
    run.wait(length_s)


@illness()
def follower_receives_late(run):
    length_s = run.delay(run.follower, (4.7, 5.4, 6.6, 7.6), behind_s=5.0)
    run.cluster.network.link(run.leader.id, run.follower.id).appends_from_s = run.now_s + length_s
    run.wait(length_s)


@illness()
def follower_applies_late(run):
    length_s = run.delay(run.follower, (9.4, 10.6, 12.0), behind_s=10.0)
    run.follower.host.hold_entries(length_s)
    run.wait(length_s)


@illness(13.0)
def all_apply_a_long_entry(run):
    length_s = run.random.choice((6.6, 9.4, 10.6, 12.0))
    run.await_equal_stores()  # a member that stops one entry earlier is not ready
    for member in run.cluster.members:
        member.host.hold_entries(length_s + run.random.uniform(0.0, 1.0))
    run.wait(length_s - 0.5)
    expect_readiness(run, run.cluster.members, is_ready=True)
    run.wait(1.0)


# -- clients -----------------------------------------------------------------------------------------------------------


@illness(0.2)
def clients_return_with_ended_leases(run):
    """The members are 30 ms apart."""
    for member, other in permutations(run.cluster.members, 2):
        run.cluster.network.link(member.id, other.id).extra_s = 0.015
    run.add(LateComers(run, run.follower, 300))
    run.wait(3.0)
