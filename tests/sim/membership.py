"""Changes the members of the cluster while everything else continues.

The operator knows what any member knows, and requests one change at a time, as a client.  It starts members that were
added, and stops those that were removed.  A member that has lost its disk is removed, and replaced by a new one.
"""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING

from actcd.net.rpc import Code
from actcd.proto.rpc_pb2 import MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest
from actcd.testing.history.revisions import Failure
from tests.sim.connections import Call
from tests.sim.member import number_of, peer_urls

if TYPE_CHECKING:
    from actcd.core.membership.cluster import Cluster as Membership
    from actcd.core.membership.member import Member as Listed
    from actcd.net.rpc import Status
    from tests.sim.cluster import Cluster
    from tests.sim.member import SimMember

LOOKS_S = (0.2, 1.5)
"""Interval between two looks at the cluster."""
PATIENCE_S = 8.0
"""Time limit of one change.  The server's own limit is slightly lower."""
MEMBERS_MAX = 6
VOTERS_MIN = 3
"""Voters that remain after every removal, so that the cluster survives further crashes."""
SHRUNK_VOTERS_MIN = 2
"""The same in seeds that shrink.  They lose no disk, because two voters cannot replace one."""
REMOVAL_ATTEMPTS_MAX = 5
PROMOTIONS = 0.5
"""Probability that the operator tries to promote an existing learner."""
CHANGES = 0.3
"""Probability that the operator changes a complete cluster."""


class MembershipNemesis:
    """The operator, who changes the members of one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        self.changed = 0
        """Number of successful changes."""
        self.removing: set[int] = set()
        """Ids of the members whose removal was requested."""
        self._cluster = cluster
        self._random = Random(f"operator {cluster.seed}")
        self._look_later()

    @property
    def unfinished(self) -> str:
        """What remains to be done before the cluster is complete; empty if nothing does."""
        known = self._known()
        if known is None:
            return "no process knows the members"
        listed = {member.id for member in known.members}
        present = {member.id for member in self._cluster.members}
        if listed != present:
            return f"members {listed} are listed, but {present} exist"
        learners = [member.hex_id for member in known.members if member.is_learner]
        return f"{learners} are learners" if learners else ""

    def shrink_to_one(self) -> None:
        """Remove all members but one, which loses power as soon as it has acknowledged a removal.  Raises Failure."""
        cluster = self._cluster
        last, *others = self._random.sample(cluster.members, len(cluster.members))
        for member in others:
            self.removing.add(member.id)
            if not any(self._is_removed_at(last, member.id) for _ in range(REMOVAL_ATTEMPTS_MAX)):
                raise Failure(f"{last.name} does not remove {member.name}")
            cluster.retired(member)
            cluster.faults.fell(last, power=True)

    def _is_removed_at(self, asked: SimMember, member: int) -> bool:
        """Let the connections become steady, request a removal, and wait for the response."""
        schedule = self._cluster.schedule
        schedule.run_until(schedule.now_s + PATIENCE_S)
        codes = []
        payload = MemberRemoveRequest(ID=member).SerializeToString()
        method = "/etcdserverpb.Cluster/MemberRemove"
        Call(self._cluster, asked, method, "operator", payload, lambda status, _: codes.append(status.code))
        schedule.run_until(schedule.now_s + PATIENCE_S, lambda: bool(codes))
        return Code.OK in codes or Code.NOT_FOUND in codes

    def _known(self) -> Membership | None:
        """Return the latest membership that any running process knows."""
        running = [member for member in self._cluster.members if member.running]
        if not running:
            return None
        return max(running, key=lambda each: each.booted.applier.store.applied_index).booted.applier.cluster

    def _look_later(self) -> None:
        self._cluster.schedule.after(self._random.uniform(*LOOKS_S), self._look)

    def _look(self) -> None:
        known = self._known()
        if known is None or not self._mend(known):
            self._look_later()

    def _mend(self, known: Membership) -> bool:
        """Take the next necessary action; return whether a response is pending."""
        cluster = self._cluster
        lost = [member for member in cluster.members if member.lost]
        for member in [*lost, *(member for member in cluster.members if member.host is None)]:
            if member.id in known.removed:  # the others notice it themselves
                cluster.retired(member)
        present = {member.id for member in cluster.members}
        for listed in known.members:
            if listed.id not in present | cluster.gone:  # the known membership may be outdated
                cluster.add(number_of(listed), listed.id)
        learners = [listed for listed in known.members if listed.is_learner]
        if lost:
            self._remove(lost[0].id)
        elif learners and (cluster.faults.over or self._random.random() < PROMOTIONS):
            self._promote(learners[0])
        elif cluster.faults.over or self._random.random() > CHANGES:
            return False
        else:
            return self._change(known)
        return True

    def _change(self, known: Membership) -> bool:
        """Start a new change, if the number of members permits one."""
        members, random = self._cluster.members, self._random
        voting = {each.id for each in known.members if not each.is_learner}
        voters = [member for member in members if member.id in voting]
        removals = ("shrink", "shrink", "shrink") if self._cluster.settings.shrinks else ("remove", "lose")
        match random.choice(("add", "learn", *removals)):
            case "add" | "learn" as how if len(known.members) < MEMBERS_MAX:
                self._add(known, learns=how == "learn")
            case "remove" if len(voters) > VOTERS_MIN:
                self._remove(random.choice(members).id)
            case "shrink" if len(voters) > SHRUNK_VOTERS_MIN:
                undecided = [member for member in members if member.id in self.removing]  # may still take effect
                self._remove(random.choice(undecided or members).id)
            case "lose" if len(voters) >= VOTERS_MIN and all(member.running for member in members):
                # Every majority has at least one member more than necessary, so no committed entry is lost.
                random.choice(voters).lose_disk()
                return False
            case _:
                return False
        return True

    def _add(self, known: Membership, *, learns: bool) -> None:
        taken = {member.number for member in self._cluster.members} | {number_of(each) for each in known.members}
        number = min(set(range(1, len(taken) + 2)) - taken)
        request = MemberAddRequest(peerURLs=[str(url) for url in peer_urls(number)], isLearner=learns)
        self._ask("MemberAdd", request.SerializeToString(), f"add m{number}{' as a learner' * learns}")

    def _remove(self, member: int) -> None:
        self.removing.add(member)
        self._ask("MemberRemove", MemberRemoveRequest(ID=member).SerializeToString(), f"remove {member:x}")

    def _promote(self, learner: Listed) -> None:
        request = MemberPromoteRequest(ID=learner.id)
        self._ask("MemberPromote", request.SerializeToString(), f"promote {learner.hex_id}")

    def _ask(self, method: str, payload: bytes, text: str) -> None:
        cluster = self._cluster
        member = self._random.choice(cluster.members)
        cluster.schedule.note("op", f"{member.name}? {text}")
        over = False

        def end(said: str) -> None:
            nonlocal over
            if not over:
                over = True
                cluster.schedule.note("op", said)
                self._look_later()

        def answered(status: Status, _message: bytes) -> None:
            self.changed += not status.code
            end(f"{status.code.name} {status.message}")

        call = Call(cluster, member, f"/etcdserverpb.Cluster/{method}", "operator", payload, answered)

        def give_up() -> None:
            if not over:
                call.leave()
                end("gives up")

        cluster.schedule.after(PATIENCE_S, give_up)
