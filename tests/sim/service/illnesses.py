"""Illnesses that leave a healthy majority, each with the service that clients may expect during it."""

from __future__ import annotations

ILLNESSES = {}
SILENT_LEADER_S = 1.4
"""The time in which a leader is replaced that only stops sending."""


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
    run.wait(4.0)


@illness()
def partial_partition(run):
    run.cut(run.follower, [run.leader])
    run.wait(6.0)


@illness(0.1)
def follower_mistakes_the_leader_for_gone(run):
    run.follower.peers.notice_gone(run.leader.id)
    run.wait(1.0)
