"""One random schedule.  Each member runs either core, and perhaps the other one after a restart."""

from itertools import count
from random import Random

from actcd.core.raft import confchange
from actcd.core.raft.events import CommitBeyondLog
from actcd.core.raft.messages import ConfChange, ConfChangeType, ConfState, EntryType, HardState, MessageType
from actcd.core.raft.node import RaftConfig, RaftNode
from tests.mixed_raft.go_node import GoNode
from tests.raft_scripts.cluster import Cluster, Disk, Listener, ScenarioMember, Store, encode_change

IDS = (1, 2, 3, 4, 5)
CHANGING_IDS = (3, 4, 5)
"""Two voters always stay, because Go's shortcut for a single voter can give stale reads."""
CHANGES = (ConfChangeType.ADD_NODE, ConfChangeType.ADD_LEARNER_NODE, ConfChangeType.REMOVE_NODE)
WORK = {"deliver": 300, "take": 300, "sync": 200, "apply": 150, "tick": 30, "propose": 10, "read": 15, "heal": 1}
"""Weights of the ordinary steps.  Each seed adds half of the faults, with one of FAULT_WEIGHTS."""
FAULTS = ("lose", "delay", "isolate", "restart", "compact", "transfer", "change", "gone", "stall", "fill", "hand over")
FAULT_WEIGHTS = (1, 2, 4)
STEPS_COUNT = 10_000
RECOVERY_TICKS = 300


class Member(ScenarioMember):
    """Applies entries later than it commits them."""

    def start(self):
        super().start()
        self.unapplied = []
        if self._listener.random.choice((True, False)):
            self.node = GoNode(self._listener.go, self.config, self.disk)

    def hand_out(self, committed):
        self.unapplied.append(committed)

    def apply_next(self):
        if self.unapplied:
            super().hand_out(self.unapplied.pop(0))


class Schedule(Listener):
    def __init__(self, seed, go):
        self.random = random = Random(seed)
        self.go = go
        self._cluster = Cluster(self)
        self._members = self._cluster.members
        self._network = self._cluster.network
        self._numbers = count(1)
        self._delayed = []
        self._leaders = {}
        self._applied = {}
        self._written_at = {}
        self._proposed_in = {}
        self._applied_before_read = {}
        options = {
            "election_ticks": 5,
            "pre_vote": random.choice((True, True, False)),
            "message_bytes_max": random.choice((1, 60, 1 << 20)),
            "inflight_messages_max": random.choice((1, 3, 512)),
        }
        voters = IDS[: random.choice((2, 3, 3, 4, 5))]
        for id_ in IDS:
            founded = Disk(Store(ConfState(voters), applied=1), compacted=(1, 1), hard_state=HardState(1, 0, 1))
            disk = founded if id_ in voters else Disk(Store(ConfState()))
            self._members[id_] = Member(RaftConfig(id_, **options), disk, seed + id_, self, self._network)

    def on_event(self, member, event):
        assert not isinstance(event, CommitBeyondLog), f"member {member.id} would stop as rolled back"

    def on_applied(self, _member, entry):
        assert self._applied.setdefault(entry.index, entry) == entry, "members apply different entries"
        if entry.type is EntryType.NORMAL and entry.data:
            assert self._written_at.setdefault(entry.data, entry.index) == entry.index, "a write takes effect twice"
        if entry.data in self._proposed_in:
            assert self._proposed_in[entry.data] == entry.term, "a proposal that may be repeated outlives its term"

    def on_restored(self, member, _index):
        member.unapplied.clear()

    def on_read(self, _member, state):
        assert state.index >= self._applied_before_read[state.context], "a read is stale"

    def run(self):
        faults = self.random.sample(FAULTS, len(FAULTS) // 2)
        weights = WORK | {fault: self.random.choice(FAULT_WEIGHTS) for fault in faults}
        for step in self.random.choices(list(weights), list(weights.values()), k=STEPS_COUNT):
            self._act(step, self._members[self.random.choice(IDS)])
            for leader, term in self._cluster.leaders().items():
                assert self._leaders.setdefault(term, leader) == leader, "a term has two leaders"
        self._recover()

    def _act(self, step, member):
        node, random = member.node, self.random
        is_ours = isinstance(node, RaftNode)
        links = self._network.under_way()
        match step:
            case "deliver":
                for link in random.sample(links, (len(links) + 1) // 2):
                    self._cluster.deliver(*link)
            case "take":
                member.take()
            case "sync" if not (is_ours and node.disk_stalled):
                member.sync()
            case "apply":
                member.apply_next()
            case "tick":
                node.tick()
            case "propose":
                data = b"%d" % next(self._numbers)
                if is_ours:
                    self._proposed_in[data] = node.term
                node.propose([data])
            case "read":
                context = next(self._numbers)
                self._applied_before_read[context] = max(self._applied, default=0)
                node.read_index(context)
            case "heal":
                self._heal()
            case "lose" if links:
                self._cluster.lose(*random.choice(links))
            case "delay":
                for source, target in links:
                    message = self._cluster.lose(source, target)
                    self._delayed.append((source, message))
                    if message.type is not MessageType.PROPOSE:  # no transport duplicates these
                        self._network.send(source, message)
            case "isolate":
                self._network.cuts = {frozenset({member.id, other}) for other in IDS}
            case "restart":
                member.crash(written=random.randint(0, len(member.in_flight)))
                member.start()
            case "compact":
                member.compact(member.store.applied)
            case "transfer" if node.leader_id == node.id:
                node.transfer_leader(random.choice(IDS))
            case "change":
                node.propose_conf_change(encode_change(ConfChange(random.choice(CHANGES), random.choice(CHANGING_IDS))))
            case "gone" if is_ours and node.leader_id:
                node.report_gone(node.leader_id)
            case "stall" if is_ours:
                node.report_disk_stall(stalled=True)
            case "fill" if is_ours:
                node.report_disk_space(0)
            case "hand over" if is_ours:
                node.hand_over("it stops")

    def _heal(self):
        self._network.cuts.clear()
        while self._delayed:
            self._network.send(*self._delayed.pop())
        for member in self._members.values():
            if isinstance(member.node, RaftNode):
                member.node.report_disk_stall(stalled=False)
                member.node.report_disk_space(1 << 40)

    def _recover(self):
        """Without faults, all current members must apply a new write."""
        self._heal()
        first_new = next(self._numbers)
        for _ in range(RECOVERY_TICKS):
            for member in self._members.values():
                if member.node.leader_id == member.id and member.id not in member.store.conf_state.voters:
                    member.start()  # a server stops when it has removed itself
                member.node.tick()
            self._act("propose", self._members[IDS[0]])
            self._cluster.settle()
            while lagging := [member for member in self._members.values() if member.unapplied]:
                lagging[0].apply_next()
                self._cluster.settle()
            current = confchange.members(self._members[IDS[0]].store.conf_state)
            stores = [self._members[id_].store for id_ in current]
            if all(store.entries and int(store.entries[-1][1]) > first_new for store in stores):
                return
        raise AssertionError("the cluster does not recover")
