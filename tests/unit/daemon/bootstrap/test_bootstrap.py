"""Starting a member from its configuration and its data."""

from __future__ import annotations

import errno
import os
from random import Random
from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.core.apply.conf_state import encode_conf_state
from actcd.core.membership.change import add_member_change
from actcd.core.membership.member import Member
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, Bucket, record_key
from actcd.core.mvcc.record import tagged
from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState
from actcd.core.types import Index, MemberId, Term
from actcd.daemon.bootstrap.datadir import DataDirectory, take
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.existing_cluster import RemoteCluster
from actcd.daemon.bootstrap.storage import BootstrapEnv, BootstrappedServer, bootstrap_storage
from actcd.daemon.seats.damage import damage_in
from actcd.files.filesystem import PosixFileSystem
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import snapshot_path
from actcd.wal.codec import encode_conf_change
from tests.unit.daemon.bootstrap.data import FORCED, MEMBERS, A, B, configured

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.config.schema import Config

TWO_LEARNERS = configured(features={"max_learners": 2})


def booted(root: Path, config: Config, found: RemoteCluster | None = None) -> tuple[BootstrappedServer, DataDirectory]:
    logger = structlog.get_logger()
    directory = take(root, root / "member" / "wal", logger)
    try:
        return bootstrap_storage(
            config, directory, BootstrapEnv(PosixFileSystem(), open_leveldb, Random(1), found=found), logger
        ), directory
    except BaseException:
        directory.close()
        raise


def stopped(start: tuple[BootstrappedServer, DataDirectory]) -> None:
    node, directory = start
    node.wal.close()
    node.applier.store.backend.close()
    directory.close()


def test_a_forced_member_starts_alone_and_its_log_says_so(tmp_path: Path) -> None:
    """The log records the decision, so the next start has the same result with the setting and without it."""
    start = booted(tmp_path, configured())
    start[0].wal.append([Entry(Term(1), Index(4), EntryType.NORMAL, b"")], HardState(Term(1), MemberId(0), Index(3)))
    stopped(start)
    for config in (FORCED, FORCED, configured()):
        start = booted(tmp_path, config)
        raft, applier = start[0].raft, start[0].applier
        assert (raft.commit, raft.log.last) == (6, 6)  # three additions, the entry, and two removals
        applier.apply(raft.log.entries(1, 7), Term(1))
        assert applier.conf_state == ConfState((A.id,))
        assert [member.name for member in applier.cluster.members] == ["a"]
        stopped(start)


def test_without_data_nothing_is_forced(tmp_path: Path) -> None:
    """In an empty directory the setting has no effect: the member starts a new cluster, as in etcd."""
    start = booted(tmp_path, FORCED)
    assert (start[0].raft.commit, start[0].raft.log.last) == (3, 3)
    stopped(start)


def test_a_removed_member_cannot_be_forced(tmp_path: Path) -> None:
    """The error says what to do instead."""
    own, other = A.id, B.id
    start = booted(tmp_path, configured())
    store = start[0].applier.store
    store.bucket_put(Bucket.MEMBERS_REMOVED, f"{own:x}".encode(), b"removed")
    store.bucket_put(Bucket.META, b"confState", encode_conf_state(ConfState((other,))))
    for entry in start[0].raft.log.entries(1, 4):
        store.advance(entry.index, entry.term)
    store.flush(sync=True)
    stopped(start)
    with pytest.raises(BootstrapError, match=f"cannot force a new cluster: member {own:x} was removed"):
        booted(tmp_path, FORCED)


def test_more_learners_than_are_allowed(tmp_path: Path) -> None:
    """Each member decides about a new learner when it applies the change, so all must have the same limit."""
    learners = [
        add_member_change(Member(MemberId(number), (f"http://m{number}:1",), is_learner=True)) for number in (4, 5)
    ]
    start = booted(tmp_path, TWO_LEARNERS)
    applier = start[0].applier
    applier.apply(start[0].raft.log.entries(1, 4), Term(1))
    changes = [
        Entry(Term(1), Index(index), EntryType.CONF_CHANGE, encode_conf_change(change))
        for index, change in enumerate(learners, 4)
    ]
    applier.apply(changes, Term(1))
    assert len(applier.cluster.members) == 5
    applier.store.flush(sync=True)
    start[0].wal.append(changes, HardState(Term(1), MemberId(0), Index(5)))
    stopped(start)
    with pytest.raises(BootstrapError, match="membership: too many learner members in cluster"):
        booted(tmp_path, configured())
    stopped(booted(tmp_path, TWO_LEARNERS))


def test_joining_a_cluster_with_more_learners_than_are_allowed(tmp_path: Path) -> None:
    """The error comes before anything is written."""
    own = Member(MemberId(7), ("http://m1:1",))
    others = [Member(MemberId(number), (f"http://m{number}:1",), is_learner=True, name="n") for number in (2, 3)]
    config = configured(clustering={"initial_cluster_state": "existing"})
    found = RemoteCluster(9, (own, *others))
    with pytest.raises(BootstrapError, match="too many learner members"):
        booted(tmp_path, config, found)


def test_a_partly_replaced_store_is_rejected(tmp_path: Path) -> None:
    """The snapshot's file is missing, so the replacement cannot continue. The partial store would look complete."""
    start = booted(tmp_path, configured())
    start[0].applier.store.backend.write([(record_key(2, 0), tagged(b"a"))])
    stopped(start)
    with pytest.raises(BootstrapError, match="is incomplete: the process ended while it installed a snapshot"):
        booted(tmp_path, configured())


@pytest.mark.parametrize(
    ("bucket", "key", "value", "text"),
    [
        (Bucket.CLUSTER, b"clusterVersion", b"99.0.0", "invalid downgrade; server version is lower than determined"),
        (Bucket.CLUSTER, b"clusterVersion", b"new", "the store contains an invalid cluster version: new"),
        (Bucket.MEMBERS, b"1", b"{", "is inconsistent: .*Restore it from a backup"),
        (Bucket.LEASE, b"lease", b"\xff", "is inconsistent"),
        (Bucket.META, b"confState", b"{}}", "is inconsistent"),
    ],
)
def test_unusable_data_has_a_clear_error(tmp_path: Path, bucket: Bucket, key: bytes, value: bytes, text: str) -> None:
    """The data may be of a newer version, or damaged. No file stays open, so that it can be repaired."""
    start = booted(tmp_path, configured())
    start[0].applier.store.bucket_put(bucket, key, value)
    start[0].applier.store.advance(1, 1)
    start[0].applier.store.flush(sync=True)
    stopped(start)
    for _ in range(2):
        with pytest.raises(BootstrapError, match=text):
            booted(tmp_path, configured())


def interrupt_an_installation(root, *, missing=(), tree=None):
    """Leave a received snapshot that the store lacks, and return its path. Its file lacks the rows *missing*."""
    node, directory = start = booted(root, configured())
    node.applier.apply(node.raft.log.entries(1, 4), Term(1))
    node.applier.store.flush(sync=True)
    snapshot, backend = node.applier.raft_snapshot(), node.applier.store.backend
    snapshot = snapshot._replace(data=tree or snapshot.data)
    backend.write([(key, None) for key in missing])
    export(node.applier.store.view(), received := snapshot_path(directory.snap, 3), with_hash=True)
    node.snapshots.save(snapshot)
    node.wal.append((), None, snapshot)
    backend.write([(APPLIED_INDEX, None)], sync=True)
    stopped(start)
    return received


def test_an_installation_takes_the_members_that_its_file_lacks_from_the_snapshot(tmp_path):
    """An older etcd may have them only there."""
    rows = [Bucket.META.prefix + b"confState", *(Bucket.MEMBERS.prefix + each.hex_id.encode() for each in MEMBERS)]
    interrupt_an_installation(tmp_path, missing=rows)
    stopped(start := booted(tmp_path, configured()))
    applier = start[0].applier
    assert set(applier.cluster.members) == set(MEMBERS)
    assert set(applier.conf_state.voters) == {each.id for each in MEMBERS}


@pytest.mark.parametrize(
    ("number", "is_bad_block", "advice"),
    [
        (errno.ENOSPC, False, "Free some space, and start the member again. Do not delete that file"),
        (errno.EIO, False, "Input/output error. Correct that, and start the member again. Do not delete the snapshot"),
        (errno.EIO, True, "cannot be read: .* Restore the data directory"),
    ],
)
def test_an_installation_that_the_disk_fails_is_repeated(tmp_path, monkeypatch, number, is_bad_block, advice):
    """A seat keeps its data in place, unless it finds the bad block again."""
    received = interrupt_an_installation(tmp_path)

    def fail(*_, **__):
        raise OSError(number, os.strerror(number), str(received))

    monkeypatch.setattr("actcd.storage.received_snapshot.import_into", fail)
    monkeypatch.setattr("actcd.daemon.bootstrap.storage.is_bad_block", lambda _: is_bad_block)
    with pytest.raises(BootstrapError, match=advice) as refused:
        booted(tmp_path, configured())
    assert not damage_in(refused.value, [tmp_path])
    monkeypatch.undo()
    stopped(start := booted(tmp_path, configured()))
    assert len(start[0].applier.cluster.members) == 3


@pytest.mark.parametrize("tree", [None, b"{"], ids=["its file", "its members"])
def test_a_snapshot_that_cannot_be_read_is_damage(tmp_path, tree):
    received = interrupt_an_installation(tmp_path, tree=tree)
    if tree is None:
        os.truncate(received, 100)
    with pytest.raises(BootstrapError, match=r"cannot be read: .* Restore the data directory") as refused:
        booted(tmp_path, configured())
    assert damage_in(refused.value, [tmp_path])


def test_a_first_start_that_cannot_create_its_store_can_be_repeated(tmp_path, monkeypatch):
    """A seat does that in the same process, so the new log must not stay locked."""

    def fail(*_):
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))

    with monkeypatch.context() as patch:
        patch.setattr(f"{__name__}.open_leveldb", fail)
        with pytest.raises(OSError, match=os.strerror(errno.EMFILE)):
            booted(tmp_path, configured())
    stopped(start := booted(tmp_path, configured()))
    assert start[0].last_index == 3
