"""A node of go.etcd.io/raft with the methods of RaftNode.  As in etcd, it has one Ready at a time."""

import json
from base64 import b64decode, b64encode
from random import Random

from actcd.core.raft.entry_codec import decode_entry
from actcd.core.raft.messages import EntryType, HardState, Message, MessageType, Snapshot, SnapshotMetadata
from actcd.core.raft.ready import ReadState, Ready
from actcd.core.raft.role import bare_entry
from actcd.net.rafthttp.messages import EntryEncoder, decode_message, encode_message
from tests.raft_scripts.cluster import encode_change

EMPTY = Ready((), None, None, (), (), (), (), (), must_sync=False, stable=None)


class GoNode:
    def __init__(self, process, config, disk):
        """*process* runs nodes.go."""
        self.id = config.member_id
        self._process = process
        self._election_ticks = config.election_ticks
        self._random = Random(self.id)
        self._stage = "idle"
        term, vote, commit = disk.hard_state
        start = Snapshot(SnapshotMetadata(disk.store.conf_state, *disk.compacted))
        commit = max(commit, disk.store.applied)
        stored = Message(MessageType.SNAPSHOT, 0, vote, term, entries=disk.entries, commit=commit, snapshot=start)
        settings = {
            "ID": self.id,
            "Applied": disk.store.applied,
            "ElectionTick": config.election_ticks,
            "HeartbeatTick": config.heartbeat_ticks,
            "PreVote": config.pre_vote,
            "CheckQuorum": config.check_quorum,
            "MaxSizePerMsg": config.message_bytes_max,
            "MaxInflightMsgs": config.inflight_messages_max,
        }
        self._call("start", data=encode_message(stored, EntryEncoder()), config=settings)

    def _call(self, method, number=0, data=b"", config=None):
        request = {"Method": method, "ID": self.id, "Number": number, "Data": b64encode(data).decode()}
        print(json.dumps({**request, "Config": config}), file=self._process.stdin, flush=True)
        response = self._process.stdout.readline()
        assert response, "Go's raft has panicked"
        result, self.term, self.leader_id, self._has_ready = json.loads(response)
        return result

    def step(self, message):
        self._call("step", data=encode_message(message, EntryEncoder()))

    def tick(self):
        self._call("tick", self._random.randrange(self._election_ticks, 2 * self._election_ticks))

    def propose(self, datas, entry_type=EntryType.NORMAL):
        self.step(Message(MessageType.PROPOSE, 0, self.id, entries=[bare_entry(data, entry_type) for data in datas]))

    def propose_conf_change(self, data):
        self.propose([data], EntryType.CONF_CHANGE)

    def read_index(self, context):
        self._call("read", data=context.to_bytes(8))

    def transfer_leader(self, to):
        self._call("transfer", to)

    def report_snapshot(self, peer, ok):
        self._call("snapshot arrived" if ok else "snapshot lost", peer)

    def compact(self, index):
        self._call("compact", index)

    def has_ready(self):
        return self._stage == "synced" or (self._stage == "idle" and self._has_ready)

    def take_ready(self):
        """Return Go's Ready in two parts: the write, and after its sync the committed entries."""
        if self._stage == "synced":
            self._stage = "applying"
            return EMPTY._replace(committed=self._committed)
        self._stage = "writing"
        write, messages, committed, reads = self._call("ready")
        write = decode_message(b64decode(write))
        messages = [decode_message(b64decode(each)) for each in messages]
        self._committed = [decode_entry(b64decode(each)) for each in committed]
        ready = EMPTY._replace(
            entries=write.entries,
            hard_state=HardState(write.term, write.sender, write.commit),
            snapshot=write.snapshot,
            reads=[ReadState(each["Index"], int.from_bytes(b64decode(each["RequestCtx"]))) for each in reads or ()],
            stable=(),
        )
        return ready._replace(messages=messages) if self.leader_id == self.id else ready._replace(after_sync=messages)

    def stable(self):
        self._stage = "synced"
        if not self._committed:
            self._advance()

    def stable_snapshot(self, index):
        self._call("applied", index)

    def apply_conf_change(self, change):
        self._call("change", data=encode_change(change))

    def applied_to(self, index):
        self._call("applied", index)
        self._advance()

    def _advance(self):
        self._stage = "idle"
        self._call("advance")
