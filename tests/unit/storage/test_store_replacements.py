"""Operations that create or replace a store are atomic, even if the process is killed or loses power at any step."""

from __future__ import annotations

from contextlib import closing
from functools import partial
from random import Random
from typing import TYPE_CHECKING, NamedTuple, cast

import pytest
import structlog

from actcd.actors.messages.apply import InstallSnapshot
from actcd.actors.messages.common import Reply
from actcd.actors.messages.wal import Append, SaveSnapshot
from actcd.actors.runtime.address import Delivery
from actcd.actors.wal.actor import WalActor
from actcd.cli.tools.defrag import DEFRAG
from actcd.cli.tools.migrate import MIGRATE
from actcd.cli.tools.programs import run
from actcd.cli.tools.snapshot import SNAPSHOT
from actcd.config.schema import Config
from actcd.config.urls import parse_initial_cluster, parse_urls
from actcd.core.mvcc.index.saving import REBUILD_MARK
from actcd.core.mvcc.record import decode_kv, untagged
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.raft.messages import HardState
from actcd.core.steps import finish
from actcd.core.types import MemberId, Term
from actcd.daemon.bootstrap.datadir import DataDirectoryError, take
from actcd.daemon.bootstrap.storage import BootstrapEnv, BootstrappedServer, bootstrap_storage
from actcd.daemon.wiring.storage import take_snapshot
from actcd.files.filesystem import PosixFileSystem
from actcd.proto.rpc_pb2 import DeleteRangeRequest
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import SnapshotFile
from tests.actors.dispatcher import TestDispatcher
from tests.support.crash_points import Moments
from tests.support.entries import Log, make_applier
from tests.support.fakes import FakeMailbox
from tests.support.linux import needs_linux

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.actors.messages.worker import Work
    from actcd.core.apply.applier import Applier
    from actcd.core.raft.messages import Entry, Snapshot

pytestmark = pytest.mark.long

KEY_COUNT = 20
URLS = "http://m1:1"
CLUSTER = f"a={URLS},b=http://m2:1,c=http://m3:1"


class Found(NamedTuple):
    """The contents after a start."""

    keys: dict[bytes, bytes]
    members: tuple[str, ...]


EMPTY = Found({}, ("a", "b", "c"))


def configured(*, force: bool = False) -> Config:
    """Return the configuration of member a in the cluster of a, b and c."""
    config = Config()
    urls = parse_urls(URLS)
    cluster = config.clustering._replace(
        initial_cluster=parse_initial_cluster(CLUSTER), initial_advertise_peer_urls=urls
    )
    unsafe = config.unsafe._replace(force_new_cluster=force)
    return config._replace(member=config.member._replace(name="a"), clustering=cluster, unsafe=unsafe)


def started(root: Path, *, force: bool = False) -> BootstrappedServer:
    """Start member a in *root*, with a log of small segments."""
    logger = structlog.stdlib.BoundLogger(None, [structlog.testing.LogCapture()], {})
    with closing(take(root, root / "member" / "wal", logger)) as directory:
        env = BootstrapEnv(PosixFileSystem(), open_leveldb, Random(1), segment_size_bytes=1 << 16)
        return bootstrap_storage(configured(force=force), directory, env, logger)


def stop(node: BootstrappedServer) -> None:
    node.wal.close()
    node.applier.store.backend.close()


def write(applier: Applier, entries: list[Entry]) -> None:
    applier.apply(entries, Term(1))
    applier.store.flush()


def found(root: Path, *, force: bool = False) -> Found:
    """Start in *root*, apply the entries of the log that the store lacks, and return the contents."""
    node = started(root, force=force)
    applier, raft = node.applier, node.raft
    if applier.store.applied_index < raft.commit:
        write(applier, list(raft.log.entries(applier.store.applied_index + 1, raft.commit + 1)))
    view = applier.store.view()
    assert finish(check_integrity_steps(view)) == ""
    assert not list((root / "member" / "snap").glob("*.snap.db")), "a received snapshot was not removed"
    kvs = [decode_kv(untagged(record)) for record in view.range(b"\x00", b"\x00")]
    members = tuple(sorted(member.name for member in applier.cluster.members))
    stop(node)
    return Found({kv.key: kv.value for kv in kvs}, members)


@pytest.fixture(autouse=True)
def small_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Use many small batches and short files."""
    monkeypatch.setattr("actcd.files.filesystem.preallocate", lambda *_: False)
    monkeypatch.setattr("actcd.core.mvcc.backend.BATCH_SIZE_BYTES", 1000)
    monkeypatch.setattr("actcd.core.mvcc.index.saving.UNSAVED_BYTES_MIN", 1)


@pytest.fixture
def member(tmp_path: Path) -> Path:
    """Return the data directory of member a, which has stopped with KEY_COUNT keys and a saved index."""
    root = tmp_path / "member-a"
    node = started(root)
    first = list(node.raft.log.entries(1, 4))
    log = Log(first=4)
    entries = [log.put(b"old%02d" % number, b"old") for number in range(KEY_COUNT)]
    node.wal.append(entries, HardState(Term(1), MemberId(0), entries[-1].index))
    write(node.applier, [*first, *entries])
    node.applier.store.save_index()
    node.applier.store.flush(sync=True)
    stop(node)
    return root


OLD = Found({b"old%02d" % number: b"old" for number in range(KEY_COUNT)}, EMPTY.members)
NEW = Found({b"new%02d" % number: b"%d" % number for number in range(KEY_COUNT)}, EMPTY.members)


def leaders(root: Path, exported: Path) -> Snapshot:
    """Return a snapshot of a leader far ahead of the member in *root*, and write the leader's store to *exported*."""
    node = started(root)
    entries = [*node.raft.log.entries(1, 4)]
    stop(node)
    log = Log(first=4)
    entries += [log.put(b"old%02d" % number, b"old") for number in range(KEY_COUNT)]
    entries += [log.request(delete_range=DeleteRangeRequest(key=b"old", range_end=b"olf"))[0]]
    entries += [log.put(b"new%02d" % number, b"%d" % number) for number in range(KEY_COUNT)]
    leader = make_applier()
    write(leader, entries)
    export(leader.store.view(), exported)
    return leader.raft_snapshot()


def receive(folder: Path, index: int, exported: Path) -> None:
    """Receive the file of a snapshot as a running member does."""
    file = SnapshotFile(folder, index, 1)
    file.write(exported.read_bytes())
    file.finish()
    file.keep()


def note(node: BootstrappedServer, snapshot: Snapshot) -> None:
    """Record a leader's snapshot in the log, up to the point where the store may be replaced."""
    dispatcher, syncer, apply = TestDispatcher(), FakeMailbox(), FakeMailbox()
    wal = dispatcher.spawn(
        WalActor,
        log=node.wal,
        snapshots=node.snapshots,
        syncer=syncer,
        janitor=FakeMailbox(),
        background=None,
        stall_s=1.0,
        clock=dispatcher.clock,
        logger=dispatcher.logger,
    )
    installs = Delivery(apply, InstallSnapshot(snapshot, FakeMailbox()))
    state = HardState(Term(1), MemberId(0), snapshot.metadata.index)
    dispatcher.tell(wal, SaveSnapshot(snapshot, installs=True), Append((), state, (installs,)))
    while syncer.messages:
        for work in cast("list[Work]", syncer.take()):
            work.reply_to.tell(Reply(work.token, work.job()))
        dispatcher.run()
    assert apply.of(InstallSnapshot)
    dispatcher.stop(wal)


class Case(NamedTuple):
    """An operation that creates or replaces a store."""

    folder: Path
    """The folder that it writes to."""
    run: Callable[[], object]
    """A start returns its member, because a stop would sync what the start has not."""
    start: Callable[[Path], Found]
    """Start with the remains of the folder."""
    old: Found
    new: Found


def install(member: Path, scratch: Path) -> Case:
    """A running member falls behind and loads the leader's snapshot."""
    snapshot = leaders(member, scratch)

    def run() -> None:
        node = started(member)
        receive(member / "member" / "snap", snapshot.metadata.index, scratch)
        note(node, snapshot)
        take_snapshot(node.applier.store.backend, node.snap_folder, node.fs, snapshot)
        node.applier.store.backend.close()

    return Case(member, run, found, OLD, NEW)


def install_at_the_start(member: Path, scratch: Path) -> Case:
    """A start loads it. The member was killed when the log had recorded the snapshot, but the store did not have it."""
    snapshot = leaders(member, scratch)
    node = started(member)
    receive(member / "member" / "snap", snapshot.metadata.index, scratch)
    note(node, snapshot)
    node.applier.store.backend.close()
    return Case(member, partial(started, member), found, NEW, NEW)


def restore(member: Path, scratch: Path, bump: int = 0) -> Case:
    """`actcd snapshot restore`. The old state is a folder without data."""
    leaders(member, scratch)
    folder = member.with_name("restored")
    folder.mkdir()
    arguments = ["restore", str(scratch), "--skip-hash-check=true", f"--data-dir={folder / 'data'}", "--name=a"]
    arguments += [f"--bump-revision={bump}"]
    urls = [f"--initial-cluster={CLUSTER}", f"--initial-advertise-peer-urls={URLS}"]

    def start(left: Path) -> Found:
        if any(left.glob("data/*")) and not (left / "data/member/db").exists():
            with pytest.raises(DataDirectoryError, match="was interrupted"):
                found(left / "data")
            return EMPTY
        return found(left / "data")

    return Case(folder, lambda: run(SNAPSHOT, [*arguments, *urls]), start, EMPTY, NEW)


def restore_with_later_revisions(member: Path, scratch: Path) -> Case:
    """`actcd snapshot restore` with raised revisions, which takes more steps."""
    return restore(member, scratch, 1000)


def derive_the_index(member: Path, _scratch: Path) -> Case:
    """A start after a check has found the index wrong."""
    with closing(open_leveldb(member / "member" / "db")) as backend:
        backend.write([(REBUILD_MARK, b"")], sync=True)
    return Case(member, partial(started, member), found, OLD, OLD)


def migrate(member: Path, _scratch: Path) -> Case:
    """`actcd migrate` from etcd's data directory, into a folder that does not exist."""
    folder, source = member.with_name("converted"), member.with_name("etcd")
    assert run(MIGRATE, [f"--data-dir={member}", "--to=etcd", f"--output-dir={source}"]) == 0
    folder.mkdir()
    arguments = [f"--data-dir={source}", "--to=actcd", f"--output-dir={folder / 'new/data'}"]

    def start(left: Path) -> Found:
        return found(left / "new/data") if (left / "new/data").exists() else EMPTY

    return Case(folder, lambda: run(MIGRATE, arguments), start, EMPTY, OLD)


def change_storage_version(member: Path, _scratch: Path) -> Case:
    """`actcd migrate` to another storage version."""
    return Case(member, lambda: run(MIGRATE, [f"--data-dir={member}", "--target-version=3.6"]), found, OLD, OLD)


def defragment(member: Path, _scratch: Path) -> Case:
    """`actcd defrag`."""
    return Case(member, lambda: run(DEFRAG, [f"--data-dir={member}"]), found, OLD, OLD)


def force_new_cluster(member: Path, _scratch: Path) -> Case:
    """A start with --force-new-cluster. After an interruption, the next start continues."""
    alone = Found(OLD.keys, ("a",))
    return Case(member, partial(started, member, force=True), partial(found, force=True), alone, alone)


def force_new_cluster_once(member: Path, _scratch: Path) -> Case:
    """The next start is without the setting."""
    return force_new_cluster(member, _scratch)._replace(start=found, old=OLD)


@pytest.mark.parametrize(
    "case",
    [
        install,
        install_at_the_start,
        restore,
        restore_with_later_revisions,
        derive_the_index,
        migrate,
        change_storage_version,
        defragment,
        force_new_cluster,
        force_new_cluster_once,
    ],
)
@needs_linux
def test_the_state_is_either_old_or_new(
    case: Callable[[Path, Path], Case], member: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next start finds either the complete old state or the complete new one, with a matching log.

    Once the operation has returned, it finds the new one.
    """
    folder, run, start, old, new = case(member, tmp_path / "scratch")
    seen: list[Found] = []

    def look(moment: str, left: Path) -> None:
        seen.append(start(left))
        assert seen[-1] in (old, new), moment

    moments = Moments(folder, look, monkeypatch)
    result = run()
    unfinished_count = len(seen)
    moments.end()
    if isinstance(result, BootstrappedServer):
        stop(result)
    assert (seen[0], start(folder)) == (old, new)
    assert all(each == new for each in seen[unfinished_count:])


@needs_linux
def test_a_received_snapshot_is_complete_or_absent_and_durable_once_it_is_kept(member, tmp_path, monkeypatch):
    folder, exported, seen = member / "member" / "snap", tmp_path / "scratch", set()
    index = leaders(member, exported).metadata.index

    def look(_moment, left):
        seen.add(tuple(path.read_bytes() for path in left.glob("*.snap.db")))

    moments = Moments(folder, look, monkeypatch)
    receive(folder, index, exported)
    [kept] = folder.glob("*.snap.db")
    whole = kept.read_bytes()
    assert whole.startswith(exported.read_bytes())
    assert seen <= {(), (whole,)}
    seen.clear()
    moments.end()
    assert seen == {(whole,)}
