"""Machines with seats, the network between them, a client, and the checks.

No id starts twice. Only one cluster ever acknowledges writes. No acknowledged write is lost. Data is moved aside only
after the removal of its member was committed. Each cluster also has the checks of raft and of the stores.
"""

from dataclasses import replace
from random import Random
from types import SimpleNamespace
from urllib.parse import urlsplit

from actcd.actors.messages.common import Reply
from actcd.actors.messages.seat import Describe, FollowSeats
from actcd.actors.seat.wire import ASK_TIMEOUT_S
from actcd.core.raft.role import Role
from actcd.core.seats.report import NoReport, decode_answer, encode_report
from actcd.net.rpc import Code
from actcd.proto.rpc_pb2 import CompactionRequest, PutRequest
from actcd.testing.history.revisions import Failure
from tests.sim.checker import Checks
from tests.sim.connections import Call
from tests.sim.leases import Leases
from tests.sim.model import Model
from tests.sim.mutants import NONE
from tests.sim.network import Link, Network
from tests.sim.schedule import Schedule, Trace
from tests.sim.seats.machine import Machine
from tests.sim.settings import from_seed

MACHINES = range(1, 7)


class SeatNetwork(Network):
    """Links connect machines. As on real connections, members of different clusters refuse each other."""

    def __init__(self, world):
        super().__init__(world.schedule, Random(f"network {world.seed}"), world.settings)
        self.cuts = set()
        """Pairs of names between which nothing arrives, in this direction."""
        self._world = world

    def link(self, sender, to):
        link, places = super().link(sender, to), self._world.places
        if sender not in places or to not in places:
            return Link()
        (one, own_cluster), (other, other_cluster) = places[sender], places[to]
        link.cut = (one, other) in self.cuts or own_cluster != other_cluster
        link.cut |= not (self._dials(one, other) or self._dials(other, one))
        return link

    def _dials(self, one, other):
        world = self._world
        return f"http://{other}{world.domain}:2380" in world.machine_named(one).allowed_urls

    def take(self, sender, message):
        """Handle a message of SeatActor to the actor with the peer connections."""
        world = self._world
        if isinstance(message, FollowSeats):
            machine = world.machine_named(sender)
            machine.reporter, machine.allowed_urls = message.reporter, message.allowed_urls
            if foreign := [url for url in message.allowed_urls if world.domain not in url]:
                raise Failure(f"the copy of {sender} dials the original's {min(foreign)}")
            return
        host = urlsplit(message.url).hostname
        owner = world if host.endswith(world.domain) else world.original
        to, answers = owner.machine_named(host.partition(".")[0]), []

        def answer(outcome):
            if not answers:
                answers.append(outcome)
                message.reply_to.tell(Reply(message.token, outcome))

        def returns(reply):
            if (to.name, sender) not in self.cuts and not self.loses(self._settings.drop_rate):
                self.schedule.after(self._slow_s(), lambda: answer(decode_answer(200, encode_report(reply.outcome))))

        def arrive():
            if (sender, to.name) in self.cuts:
                return
            if to.reporter is None:
                answer(NoReport("connection refused"))
            elif owner is not world and not owner.shows_list:
                answer(decode_answer(404, b""))
            else:
                to.reporter.tell(Describe(0, SimpleNamespace(tell=returns)))

        self.schedule.after(self._slow_s(), arrive)
        self.schedule.after(ASK_TIMEOUT_S, lambda: answer(NoReport("no response in time")))

    def _slow_s(self):
        """Return a delay. Some are long, so that a round has answers from different times."""
        return self._random.uniform(0.0, 1.0) if self.loses(0.1) else self.delay_s()


class World:
    def __init__(self, seed, listed=(1, 2, 3), *, voters_min=3, lines_max=200, original=None):
        """With an *original*, this world has other addresses in the same network."""
        self.original, self.domain = original, ".staging" if original else ""
        self.seed, self.voters_min, self.listed = seed, voters_min, set(listed)
        self.settings = replace(from_seed(seed), authenticates=False, changes_strictly=True, check_s=0.1)
        self.trace = Trace(lines_max)
        self.schedule = original.schedule if original else Schedule(Random(f"schedule {seed}"), self.trace)
        self.network = SeatNetwork(self)
        self.has_faults = self.is_idle = False
        self.shows_list = True
        """If not, its members answer a copy as those with `initial-cluster` do."""
        self.network.calm = True
        self.machines = {number: Machine(number, self, listed) for number in MACHINES}
        self.places = {}
        """For each id that has ever started, its machine's name and its cluster."""
        self.acknowledged = []
        self.serving = None
        """The cluster that has acknowledged writes."""
        self._histories = {}
        self._allows_fork = False
        self._removed = set()
        self._random = Random(f"client {seed}")
        self._write()

    def history_of(self, cluster_id):
        """Return what a SimMember needs of its cluster. A founding that fails has a history of its own."""
        if cluster_id not in self._histories:
            self._histories[cluster_id] = SimpleNamespace(
                seed=self.seed,
                settings=self.settings,
                schedule=self.schedule,
                network=self.network,
                planted=NONE,
                checks=Checks(Model(), Leases(self.schedule, 2.0), allow_fork=self._allows_fork),
                faults=SimpleNamespace(installs=lambda _member: None),
                found_by=lambda _member: None,
                plant=lambda actor: actor.actor_ref,
            )
        return self._histories[cluster_id]

    def allow_fork(self):
        """End the checks that need one history. Only then may a member find that its log contradicts the leader's."""
        self._allows_fork = True
        for history in self._histories.values():
            history.checks.allow_fork = True

    def machine_named(self, name):
        return self.machines[int(name.removeprefix("m"))]

    @property
    def members(self):
        return [machine.disk for machine in self.machines.values() if machine.is_member]

    @property
    def leader(self):
        leaders = [disk for disk in self.members if disk.raft.role is Role.LEADER]
        return max(leaders, key=lambda disk: disk.raft.term, default=None)

    def ids(self):
        return {disk.number: disk.id for disk in self.members}

    def start(self, numbers=None):
        for number in sorted(self.listed if numbers is None else numbers):
            self.machines[number].start()

    def edit(self, listed, spread_s=0.0):
        """Change the list. Each machine gets the new file within *spread_s*."""
        self.listed = set(listed)
        self.schedule.note("", f"the list is {sorted(listed)}")
        for machine in self.machines.values():
            self.schedule.after(self._random.uniform(0.0, spread_s), lambda it=machine: it.edit(self.listed))
        self.schedule.after(spread_s + 0.01, self.start)

    def wipe(self, number):
        """Take the disk of a machine, which then starts again. Return that disk."""
        machine = self.machines[number]
        self.schedule.note(machine.name, "loses its disk")
        machine.fall(power=True)
        disk, machine.disk = machine.disk, None
        return disk

    def compact(self):
        """Compact at the latest revision."""
        if (leader := self.leader) is not None:
            request = CompactionRequest(revision=leader.booted.applier.store.revision).SerializeToString()
            Call(self, leader, "/etcdserverpb.KV/Compact", "client", request, lambda _status, _response: None)

    def run(self, length_s, until=lambda: False):
        def done():
            for disk in self.members:
                self._removed.update(disk.booted.applier.cluster.removed)
            return until()

        return self.schedule.run_until(self.schedule.now_s + length_s, done)

    def is_complete(self):
        """Whether exactly the listed machines are voters, and all of them know that."""
        ids = self.ids()
        return (
            self.leader is not None
            and ids.keys() == self.listed
            and all(
                {member.id: member.is_learner for member in disk.booted.applier.cluster.members}
                == dict.fromkeys(ids.values(), False)
                for disk in self.members
            )
        )

    def settle(self, within_s=120.0):
        """Run until the cluster is complete and serves, and check its data. Raises Failure."""
        count = len(self.acknowledged)
        if not self.run(within_s, lambda: self.is_complete() and len(self.acknowledged) > count + 1):
            raise Failure(f"not complete after {within_s} s: {self.waiting()}")
        self.check_data(self.leader)

    def waiting(self):
        """Return the state of each running machine, and what it waits for."""
        found = {}
        for machine in self.machines.values():
            if machine.reporter is not None:
                keep = SimpleNamespace(tell=lambda reply: found.update({reply.outcome.name: reply.outcome}))
                machine.reporter.tell(Describe(0, keep))
        self.run(0.5)
        return {name: (report.state.value, report.waiting) for name, report in sorted(found.items())}

    # -- the checks --------------------------------------------------------------------------------------------------

    def check_first_start(self, disk):
        if disk.id in self.places:
            raise Failure(f"{disk.name} starts the id {disk.id:x} a second time")
        self.places[disk.id] = (disk.name, disk.cluster_id)

    def check_moved_aside(self, disk):
        for each in self.members:
            self._removed.update(each.booted.applier.cluster.removed)
        if (
            disk.cluster_id == self.serving
            and disk.id not in self._removed
            and disk.has_log
            and disk.raft.log.last_term > 1
        ):
            raise Failure(f"{disk.name} moves its data aside, but {disk.id:x} was not removed")

    def check_data(self, disk):
        keys = list(self.acknowledged)
        self.run(10.0, lambda: all(disk.booted.applier.store.view().get(key) is not None for key in keys[-3:]))
        view = disk.booted.applier.store.view()
        if lost := [key for key in keys if view.get(key) is None]:
            raise Failure(f"{disk.name} lacks the acknowledged writes {lost[:5]}")

    def _write(self):
        self.schedule.after(self._random.uniform(0.1, 0.5), self._write)
        if not self.members or self.is_idle:
            return
        disk, key = self._random.choice(self.members), b"%.6f" % self.schedule.now_s

        def answered(status, _response):
            if status.code is Code.OK:
                if self.serving not in {None, disk.cluster_id}:
                    raise Failure(f"two clusters have served: {self.serving:x} and {disk.cluster_id:x}")
                self.serving = disk.cluster_id
                self.acknowledged.append(key)

        request = PutRequest(key=key, value=key).SerializeToString()
        Call(self, disk, "/etcdserverpb.KV/Put", "client", request, answered)
