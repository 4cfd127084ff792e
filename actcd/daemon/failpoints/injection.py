"""The places of the failpoints: around the interfaces through which a member writes, and in front of three actors.

Every durable write goes through FileSystem or Backend.  So there is a failpoint before and after each write, whichever
code makes it, also during the start and the installation of a snapshot.  The member's own code contains none.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Concatenate, Final

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.messages.apply import ApplyEntries
from actcd.actors.messages.peer_transport import Send
from actcd.actors.messages.raft import SetTransport
from actcd.actors.messages.wal import Append, ObserveStalls, SaveSnapshot
from actcd.actors.raft.actor import RaftActor
from actcd.actors.wal.actor import WalActor
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, RECORDS
from actcd.core.mvcc.record_parts import keys_of
from actcd.core.mvcc.upkeep.compaction import FINISHED, SCHEDULED
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.core.raft.messages import EntryType, MessageType

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from pathlib import Path

    from librt.vecs import vec
    from mypy_extensions import i64

    from actcd.actors.runtime.actor import Dispatcher, NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.core.mvcc.backend import Backend, Batch
    from actcd.daemon.bootstrap.storage import BootstrapEnv
    from actcd.daemon.failpoints.registry import Failpoints
    from actcd.daemon.process.actor_system import ActorSystem
    from actcd.files.filesystem import File, FileSystem

    Names = tuple[str, ...]
    Changes = list[tuple[bytes, bytes | None]]


SNAP_FOLDER: Final = "snap"
LOG_SUFFIXES: Final = frozenset((".wal", ".tmp"))
"""Suffixes of log segments, and of the prepared next one."""

LEADERS_MESSAGES: Final = frozenset((MessageType.APPEND, MessageType.SNAPSHOT, MessageType.HEARTBEAT))
CONF_CHANGES: Final = frozenset((EntryType.CONF_CHANGE, EntryType.CONF_CHANGE_V2))


class FailpointInjector:
    """Wraps the resources of a member with *points*."""

    def __init__(self, points: Failpoints) -> None:
        self._points = points

    def bootstrap_env(self, env: BootstrapEnv) -> BootstrapEnv:
        """Return *env* with failpoints in its interfaces."""
        points, opened = self._points, env.open_backend
        files: Any = FailpointFileSystem(env.fs, points)
        return env._replace(fs=files, open_backend=lambda *given: with_failpoints(opened(*given), points))

    def host(self, host: ActorSystem) -> ActorSystem:
        """Return *host* with failpoints in front of actors."""
        return FailpointActorSystem(host, self._points)


class ObjectProxy:
    """Delegates to another object, except for the methods that subclasses define."""

    def __init__(self, inner: Any, points: Failpoints) -> None:
        self._inner = inner
        self._points = points

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)


class FailpointFileSystem(ObjectProxy):
    """A FileSystem with failpoints."""

    _inner: FileSystem

    def create(self, path: Path) -> File:
        """Create a file, after the failpoint for a snapshot if it will contain one."""
        if path.parent.name == SNAP_FOLDER:
            self._points.hit("raftBeforeSaveSnap" if self._points.receives_snapshot else "snapshotBeforeSave")
        return self._pointed(path, self._inner.create(path))

    def open(self, path: Path) -> File:
        """Open a file.  Files of the log are wrapped with their own failpoints."""
        return self._pointed(path, self._inner.open(path))

    def fsync_folder(self, folder: Path) -> None:
        """Make the names in *folder* durable.  In the folder of snapshots, the failpoint after saving one follows."""
        self._inner.fsync_folder(folder)
        if folder.name == SNAP_FOLDER:
            received, self._points.receives_snapshot = self._points.receives_snapshot, False
            self._points.hit("raftAfterSaveSnap" if received else "snapshotAfterSave")

    def _pointed(self, path: Path, file: File) -> File:
        made: Any = FailpointFile(file, self._points) if path.suffix in LOG_SUFFIXES else file
        found: File = made
        return found


class FailpointFile(ObjectProxy):
    """A File of the write-ahead log, with failpoints."""

    _inner: File
    descriptor = -1
    """Invalid, so that no other code syncs the file directly."""

    def write_at(self, offset: int, data: bytes) -> None:
        """Write after raftBeforeSave."""
        self._points.hit("raftBeforeSave")
        self._inner.write_at(offset, data)

    def fdatasync(self) -> None:
        """Sync after walBeforeSync.  walAfterSync and raftAfterSave follow."""
        self._points.hit("walBeforeSync")
        self._inner.fdatasync()
        self._points.hit("walAfterSync", "raftAfterSave")


def with_failpoints(backend: Backend, points: Failpoints) -> Backend:
    """Return *backend* with failpoints around its writes."""
    made: Any = FailpointBackend(backend, points)
    found: Backend = made
    return found


class FailpointBackend(ObjectProxy):
    """A Backend with failpoints.  The written keys determine which ones apply."""

    _inner: Backend
    _installing = False
    """Whether a snapshot is being installed: from the removal of the applied index until the new store is opened, which
    begins with a batch."""

    def batch(self) -> Batch:
        """Return an empty batch.  After the installation of a snapshot, raftAfterApplySnap comes first."""
        if self._installing:
            self._installing = False
            self._points.hit("raftAfterApplySnap")
        made: Any = FailpointBatch(self._inner.batch(), self._points, self.write_around)
        found: Batch = made
        return found

    def clear(self, progress: ReportProgress = ignore_progress) -> None:
        """Remove all data, between the failpoints of the installation."""
        self._points.hit("installBeforeWrite")
        self._inner.clear(progress)
        self._points.hit("installAfterWrite")

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        """Write *changes*, between the failpoints for their purpose."""
        listed = list(changes)
        self.write_around(partial(self._inner.write, listed), listed, sync)

    def write_around(self, write: Callable[[], None], changes: Changes, sync: bool) -> None:
        """Call *write*, which writes *changes*, between the failpoints for their purpose."""
        before, after = self._names(changes)
        self._points.hit(*before)
        write()
        self._points.hit(*after)
        if sync:
            self.sync()

    def sync(self) -> None:
        """Sync between storeBeforeSync and storeAfterSync."""
        self._points.hit("storeBeforeSync")
        self._inner.sync()
        self._points.hit("storeAfterSync")

    def compact(self, progress: ReportProgress = ignore_progress) -> None:
        """Compact between defragBeforeCopy and defragBeforeRename."""
        self._points.hit("defragBeforeCopy")
        self._inner.compact(progress)
        self._points.hit("defragBeforeRename")

    def _names(self, changes: Changes) -> tuple[Names, Names]:
        """Return the failpoints before and after a write of *changes*."""
        by_key = dict(changes)
        if by_key.get(APPLIED_INDEX, b"") is None:
            self._installing = True
            return ("raftBeforeApplySnap", "installBeforeWrite"), ("installAfterWrite", "applyBeforeOpenSnapshot")
        if self._installing:
            return ("installBeforeWrite",), ("installAfterWrite",)
        purposes = [
            (SCHEDULED in by_key, "compact{}CommitScheduledCompact"),
            (FINISHED in by_key, "compact{}SetFinishedCompact"),
            (any(value is None and key.startswith(RECORDS) for key, value in changes), "compact{}CommitBatch"),
        ]
        names = [name for applies, name in purposes if applies] or ["{}Commit"]
        before, after = (
            tuple(name.format(when if "compact" in name else when.lower()) for name in names)
            for when in ("Before", "After")
        )
        return before, after


class FailpointBatch(ObjectProxy):
    """A Batch that lists its changes, which determine the failpoints around its write."""

    _inner: Batch

    def __init__(
        self, inner: Batch, points: Failpoints, around: Callable[[Callable[[], None], Changes, bool], None]
    ) -> None:
        super().__init__(inner, points)
        self._around = around
        self._changes: Changes = []

    def put(self, key: bytes, value: bytes) -> None:
        self._changes.append((key, value))
        self._inner.put(key, value)

    def remove_records(self, changes: vec[i64]) -> None:
        self._changes += [(key, None) for key in keys_of(changes)]
        self._inner.remove_records(changes)

    def delete(self, key: bytes) -> None:
        self._changes.append((key, None))
        self._inner.delete(key)

    def write(self, *, sync: bool = False) -> None:
        self._around(self._inner.write, self._changes, sync)


class FailpointActorSystem:
    """An ActorSystem that wraps the addresses of RaftActor, WalActor and ApplyActor with failpoints."""

    def __init__(self, host: ActorSystem, points: Failpoints) -> None:
        self._host = host
        self._points = points
        self.own_thread = host.own_thread
        self.loop = host.loop
        self.crashed = host.crashed
        self.retire = host.retire

    def spawn[**P, M](
        self,
        dispatcher: Dispatcher,
        make: Callable[Concatenate[Dispatcher, P], NodeActor[M]],
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Address[M]:
        """Spawn an actor.  Return its address, which has failpoints if it is one of the three."""
        actor: Any = self._host.spawn(dispatcher, make, *args, **kwargs)
        if make is RaftActor:
            actor = InterceptingRef(actor, partial(intercept_transport, self._points))
        elif make is WalActor:
            actor = InterceptingRef(actor, LogWatcher(self._points))
        elif make is ApplyActor:
            actor = InterceptingRef(actor, partial(intercept_conf_changes, self._points))
        found: Address[M] = actor
        return found


class InterceptingRef:
    """An address that passes each message through a function first."""

    def __init__(self, to: Address[Any], look: Callable[[Any], Any]) -> None:
        self._to = to
        self._look = look

    def tell(self, message: Any) -> None:
        """Send the result of *look* for *message*."""
        self._to.tell(self._look(message))


class LogWatcher:
    """Observes the messages to the log: whether a leader's snapshot comes next, and whether this member is alone."""

    def __init__(self, points: Failpoints) -> None:
        self._points = points
        self._alone = False

    def __call__(self, message: object) -> object:
        """Return *message*.

        A single member sends nothing, but passes raftBeforeLeaderSend before it writes, as in etcd.
        """
        if isinstance(message, ObserveStalls):
            self._alone = message.alone
        elif isinstance(message, SaveSnapshot) and message.installs:
            self._points.receives_snapshot = True
        elif isinstance(message, Append) and message.must_sync and self._alone:
            self._points.hit("raftBeforeLeaderSend")
        return message


def intercept_transport(points: Failpoints, message: object) -> object:
    """Wrap the connection from raft to the other members with failpoints."""
    if isinstance(message, SetTransport):
        return SetTransport(InterceptingRef(message.transport, partial(intercept_send, points)))
    return message


def intercept_send(points: Failpoints, send: object) -> object:
    """Pass the failpoint of a leader or of a follower, depending on the messages."""
    if isinstance(send, Send):
        leads = any(message.type in LEADERS_MESSAGES for message in send.messages)
        points.hit("raftBeforeLeaderSend" if leads else "raftBeforeFollowerSend")
    return send


def intercept_conf_changes(points: Failpoints, message: object) -> object:
    """Pass a failpoint for each membership change that is about to be applied."""
    if isinstance(message, ApplyEntries):
        for entry in message.entries:
            if entry.type in CONF_CHANGES:
                points.hit("beforeApplyOneConfChange")
    return message
