"""Planted bugs, which prove that the checks work.  They exist only here.

Most of them were real bugs.  Each is implemented with little dependence on the current code: in the messages of an
actor, or in the behaviour of a disk.  So it still works when the modules that had the bug change.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.messages.common import Tick
from actcd.actors.messages.raft import ObserveRevocations, Propose, ReadIndex
from actcd.actors.messages.serve import ReadIndexResult
from actcd.actors.messages.wal import Append, SaveSnapshot
from actcd.actors.raft.actor import RaftActor
from actcd.actors.serve.actor import ServeActor
from actcd.actors.wal.actor import WalActor
from actcd.core.apply.overload import Hold
from actcd.core.lease.lease_events import Checkpointed
from actcd.core.mvcc.index.saving import SAVED_INDEX
from actcd.core.mvcc.key_encoding import RECORDS
from actcd.core.raft.role import Role
from actcd.core.types import LeaseId
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from tests.sim.disk import SimFile, SimFileSystem
from tests.sim.host import SimInbox
from tests.sim.store import APPLIED_INDEX, SimBackend

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from actcd.actors.runtime.actor import NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.header import ResponseHeaders
    from actcd.core.auth.rules import AuthInfo
    from actcd.core.errors import EtcdError
    from actcd.core.mvcc.backend import Reader
    from actcd.net.rpc import Context
    from tests.sim.store import Changes


class AcknowledgeBeforeSync:
    """A WalActor that sends the messages of an Append before it has written or synced the entries."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        self._wal = actor.actor_ref

    def tell(self, message: Any) -> None:
        """Send the messages that should wait for the sync, then forward the rest."""
        if isinstance(message, Append):
            for delivery in message.after:
                delivery.send()
            message = message._replace(after=())
        self._wal.tell(message)


class ReadWithoutQuorum:
    """A RaftActor whose leader answers reads without asking the other members."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        assert isinstance(actor, RaftActor), actor
        self._raft = actor.actor_ref
        self._node = actor._node

    def tell(self, message: Any) -> None:
        """Answer a read immediately if this member believes that it is the leader."""
        node = self._node
        if isinstance(message, ReadIndex) and node.role is Role.LEADER and node.log.matches(node.commit, node.term):
            message.reply_to.tell(ReadIndexResult(message.context, node.commit))
        else:
            self._raft.tell(message)


class CheckpointBeforeCommit:
    """A RaftActor that reports lease checkpoints as applied when they are proposed."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        self._raft = actor.actor_ref

    def tell(self, message: Any) -> None:
        """Forward all messages, and report proposed checkpoints as applied."""
        self._raft.tell(message)
        if isinstance(message, Propose):
            requests = [InternalRaftRequest.FromString(data) for _, data in message.proposals]
            told = [
                (LeaseId(each.ID), each.remaining_TTL)
                for request in requests
                for each in request.lease_checkpoint.checkpoints
                if each.remaining_TTL
            ]
            if told:
                proposer: Address[Any] = message.refuse_to
                proposer.tell(Checkpointed(told))


class HideRevocations:
    """A RaftActor that does not report the revocations in its log."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        self._raft = actor.actor_ref

    def tell(self, message: Any) -> None:
        if not isinstance(message, ObserveRevocations):
            self._raft.tell(message)


def overtake_gathered(actor: Any) -> Address[Any]:
    """Let a RaftActor pass a proposal to raft ahead of the gathered ones, if their sync has just ended."""
    proposals = actor._proposals
    gather = proposals.add
    proposals.add = lambda message: gather(message) if proposals._may_gather() else proposals._propose_or_hold(message)
    return actor.actor_ref


def leave_members_unsynced(actor: Any) -> Address[Any]:
    """Let an ApplyActor treat a change of members like any other entry."""
    actor._sync_members = lambda effects: effects.outcomes
    return actor.actor_ref


class EntriesBehindSnapshot:
    """A WalActor that writes older entries again after a leader's snapshot."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        self._wal = actor.actor_ref
        self._waiting: Append | None = None

    def tell(self, message: Any) -> None:
        """Forward all messages, and repeat an earlier Append after a snapshot."""
        self._wal.tell(message)
        if isinstance(message, Append) and message.entries:
            self._waiting = message._replace(after=())
        elif isinstance(message, SaveSnapshot) and message.installs and self._waiting is not None:
            self._wal.tell(self._waiting)
            self._waiting = None


class HangAtSecondSnapshot:
    """A WalActor that hangs if a leader's snapshot arrives while the file of the previous one is being written."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        assert isinstance(actor, WalActor), actor
        self._wal = actor.actor_ref
        self._order = actor._order
        self._last: SaveSnapshot | None = None
        self._hangs = False

    def tell(self, message: Any) -> None:
        """Forward messages until that happens."""
        if isinstance(message, SaveSnapshot) and message.installs:
            self._hangs |= self._last is not None and self._last.snapshot in self._order._files
            self._last = message
        if not self._hangs:
            self._wal.tell(message)


class NewestHeaders:
    """Response headers whose revision is at least *revision*."""

    def __init__(self, headers: ResponseHeaders, revision: int) -> None:
        self.member_id = headers.member_id
        self._headers = headers
        self._revision = revision

    def encode(self, revision: int, term: int) -> bytes:
        return self._headers.encode(max(revision, self._revision), term)


class HeaderOfTheNewest:
    """A ServeActor that answers a read which waited for its token with old data and a new header."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        assert isinstance(actor, ServeActor), actor
        self._listener: Any = actor
        self._identify = actor.identify
        self._listener.identify = self.identify

    def identify(self, context: Context, then: Callable[[AuthInfo], None], refuse: Callable[[EtcdError], None]) -> None:
        """Let *then* see the store as of the arrival of the request, with the latest revision in the header."""
        listener = self._listener
        reads = listener.reads
        asked = reads.view

        def judge(identity: AuthInfo) -> None:
            newest, headers = reads.view, listener.headers
            reads.view, listener.headers = asked, NewestHeaders(headers, newest.revision)
            try:
                then(identity)
            finally:
                reads.view, listener.headers = newest, headers

        self._identify(context, judge, refuse)

    def tell(self, message: Any) -> None:
        """Forward all messages."""
        self._listener.actor_ref.tell(message)


class KeepWrites:
    """A ServeActor that drops abandoned writes only while there is a leader."""

    def __init__(self, actor: NodeActor[Any]) -> None:
        assert isinstance(actor, ServeActor), actor
        self._listener = actor

    def tell(self, message: Any) -> None:
        """Forward all messages, and hide the queued writes from the actor during its ticks."""
        listener, inbox = self._listener, self._listener.actor_inbox
        if listener.leader or not isinstance(message, Tick):
            listener.actor_ref.tell(message)
            return
        assert isinstance(inbox, SimInbox), inbox
        queued = listener._proposals._queued
        kept = queued.take_all()
        inbox.dispatcher.run(lambda: inbox.hand_over(message))
        for write in kept:
            queued.add(write, Hold.HOPELESS)  # elsewhere, the next request would drop it


class KeepView(SimBackend):
    """A store whose first view is never released."""

    _first: Reader | None = None

    def snapshot(self) -> Reader:
        made = super().snapshot()
        self._first = self._first or made
        return made

    def end_process(self) -> None:
        self._first = None
        super().end_process()


class SnapshotViews(SimBackend):
    """A store whose views are snapshots of LevelDB, so that deleted rows can return."""

    views_hold_snapshots = True


class RecordsLast(SimBackend):
    """A store that, while it is filled from a snapshot, is marked as complete before it contains its records."""

    _late: Changes = []  # noqa: RUF012 - replaced, never modified

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        listed = list(changes)
        if self.watcher is None and self.get(APPLIED_INDEX) is None:
            self._late = [*self._late, *(item for item in listed if item[0].startswith(RECORDS) and item[1])]
            listed = [item for item in listed if not (item[0].startswith(RECORDS) and item[1])]
        super().write(listed, sync=sync)
        if self._late and self.get(APPLIED_INDEX) is not None:
            late, self._late = self._late, []
            self._fuse.light(0)  # random crashes rarely hit this moment
            super().write(late, sync=sync)


class IndexNamedEarly(SimBackend):
    """A store that names a saved index at once, before it contains the changes that the index describes."""

    def save_index(self, pieces: Iterable[bytes], size_bytes: int, *, in_background: bool = False) -> bytes:
        name = super().save_index(pieces, size_bytes, in_background=in_background)
        watcher, self.watcher = self.watcher, None
        self.write([(SAVED_INDEX, name)])
        self.watcher = watcher
        return name


class TrustingFile(SimFile):
    """A file that treats data in the machine's cache as durable, and does not write it again."""

    _changed = False

    def write_at(self, offset: int, data: bytes) -> None:
        if self.read_at(offset, len(data)) != data:
            self._changed = True
            super().write_at(offset, data)

    def fdatasync(self) -> None:
        if self._changed:
            super().fdatasync()


class TrustingFileSystem(SimFileSystem):
    """A file system whose existing files are opened as TrustingFile."""

    opened = TrustingFile


class HastyFileSystem(SimFileSystem):
    """A folder in which a new snapshot replaces the old ones before the log refers to it."""

    def rename(self, old: Path, new: Path) -> None:
        super().rename(old, new)
        if new.suffix == ".snap":
            for name in self.list(new.parent):
                if name.endswith(".snap") and name != new.name:
                    self.remove(new.parent / name)
                    self._fuse.light(0)  # random crashes rarely hit this moment


class SlowSnapshotFileSystem(SimFileSystem):
    """A correct disk on which a snapshot file takes so long that the leader's next snapshot can arrive first."""

    def rename(self, old: Path, new: Path) -> None:
        if new.suffix == ".snap":
            for _ in range(250):
                self._spend()
        super().rename(old, new)


class HoardingFileSystem(SimFileSystem):
    """A folder in which received snapshots remain unless the store installs them."""

    _read: frozenset[Path] = frozenset()

    def open_to_read(self, path: Path) -> SimFile:  # type: ignore[override]  # see SimFileSystem.open
        self._read |= {path}
        return self.open(path)

    def remove_in_pieces(self, path: Path) -> None:
        if path in self._read:
            super().remove_in_pieces(path)


class BoundlessFileSystem(SimFileSystem):
    """A disk that reports free space until a write fails, so that no request is rejected in advance."""

    def free_bytes(self, folder: Path) -> int:
        del folder
        return 1 << 40


class Mutant(NamedTuple):
    """A bug, and the settings and faults with which it can have an effect."""

    faults: tuple[tuple[str, float], ...]
    changes: dict[str, Any]
    """Changes to the settings of the seed."""
    kind: type[NodeActor[Any]] | None = None
    make: Callable[[NodeActor[Any]], Address[Any]] | None = None
    """Creates the address that other actors use for an actor of this *kind*."""
    store: type[SimBackend] = SimBackend
    files: type[SimFileSystem] = SimFileSystem


NONE = Mutant((), {})

SHORT_LOGS = {"members": 3, "clients": 6, "think_s": 0.02, "catch_up_entries": 5, "changes_members": False}
"""Members that are away for a moment get a snapshot."""

RESPONSIVE = {"authenticates": False, "drop_rate": 0.0, "latency_s": 0.003, "sync_s": 0.003, "check_s": 0.1}
"""Clients make progress whenever there is a leader, whatever the seed is."""

PLANTS = {
    "acknowledge-before-sync": Mutant((("power", 0.3), ("all_down", 0.2)), {}, WalActor, AcknowledgeBeforeSync),
    "read-without-quorum": Mutant(
        (("isolate_leader", 0.3),), {"members": 3, "clients": 6, "think_s": 0.02}, RaftActor, ReadWithoutQuorum
    ),
    "checkpoint-before-commit": Mutant(
        (("comeback", 0.12),),
        {"members": 3, "clients": 6, "think_s": 0.1, "lease_ttls_s": (8, 12), "lease_checkpoint_s": 6.0, "grants": 0.2},
        RaftActor,
        CheckpointBeforeCommit,
    ),
    "renew-revoked-leases": Mutant(
        (("slow_disk", 1.0),), {**RESPONSIVE, "members": 3, "clients": 2, "think_s": 0.2}, RaftActor, HideRevocations
    ),
    "overtake-checkpoints": Mutant(
        (),
        {
            **RESPONSIVE,
            "members": 3,
            "clients": 8,
            "think_s": 0.02,
            "sync_s": 0.02,
            "hop_s": 0.003,
            "lease_ttls_s": (8, 12),
            "lease_checkpoint_s": 1.0,
            "grants": 0.2,
        },
        RaftActor,
        overtake_gathered,
    ),
    "leave-members-unsynced": Mutant(
        (),
        {"members": 3, "clients": 2, "think_s": 0.5, "changes_members": True, "shrinks": True},
        ApplyActor,
        leave_members_unsynced,
    ),
    "entries-behind-snapshot": Mutant(
        (("isolate_leader", 0.4),),
        {**SHORT_LOGS, "clients": 16, "think_s": 0.01, "catch_up_entries": 1, "snapshot_count": 10_000},
        WalActor,
        EntriesBehindSnapshot,
    ),
    "index-named-early": Mutant(
        (("kill", 0.5), ("power", 0.5)),
        {**RESPONSIVE, "members": 1, "clients": 6, "think_s": 0.02, "changes_members": False, "unsaved_changes": 5},
        store=IndexNamedEarly,
    ),
    "records-last": Mutant((("kill", 0.3), ("isolate_leader", 0.3)), SHORT_LOGS, store=RecordsLast),
    "cache-is-durable": Mutant((("sync_error", 0.3), ("kill", 0.3), ("power", 0.1)), {}, files=TrustingFileSystem),
    "hang-at-second-snapshot": Mutant(
        (("kill", 0.15),),
        {
            **SHORT_LOGS,
            "clients": 12,
            "think_s": 0.01,
            "catch_up_entries": 1,
            "snapshot_count": 10,
            "sync_s": 0.02,
            "check_s": 0.0,
        },
        WalActor,
        HangAtSecondSnapshot,
        files=SlowSnapshotFileSystem,
    ),
    "keep-received-snapshots": Mutant((("isolate_leader", 0.4),), SHORT_LOGS, files=HoardingFileSystem),
    "keep-view": Mutant((), {"members": 1, "clients": 2, "think_s": 0.2}, store=KeepView),
    "revive-deleted-keys": Mutant(
        (), {"members": 3, "clients": 6, "think_s": 0.02, "check_s": 0.1, "hop_s": 0.003}, store=SnapshotViews
    ),
    "header-of-the-newest": Mutant(
        (),
        {"members": 3, "clients": 8, "think_s": 0.01, "changes_members": False, "authenticates": True},
        ServeActor,
        HeaderOfTheNewest,
    ),
    "keep-writes-without-leader": Mutant(
        (), {"members": 3, "clients": 2, "think_s": 0.5, "changes_members": False}, ServeActor, KeepWrites
    ),
    "refuse-nothing": Mutant(
        (("full_disk", 1.0),),
        {"members": 1, "clients": 12, "think_s": 0.01, "changes_members": False, "segment_size_bytes": 65536},
        files=BoundlessFileSystem,
    ),
    "old-snapshot-first": Mutant(
        (),
        {
            **SHORT_LOGS,
            **RESPONSIVE,
            "segment_size_bytes": 4096,
            "max_snapshots": 1,
            "max_wals": 1,
            "snapshot_count": 10,
        },
        files=HastyFileSystem,
    ),
}
