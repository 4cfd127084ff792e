"""A restored store gets its own ids before its first start on a seat."""

import itertools
import shutil
from contextlib import closing

import pytest

from actcd.core.membership.succession import are_related
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import Entry, EntryType, HardState
from actcd.daemon.bootstrap.errors import InconsistentData
from actcd.daemon.seats import folder as folder_module
from actcd.daemon.seats import new_ids
from actcd.daemon.seats.folder import Ids, SeatFolder
from actcd.daemon.seats.new_ids import draw_ids, provisional_cluster
from actcd.files import replace, streams
from actcd.files.filesystem import SECTOR_SIZE_BYTES, PosixFileSystem
from actcd.proto.rpc_pb2 import AlarmMember, AlarmType
from actcd.storage.leveldb import open_leveldb
from actcd.wal.errors import WalFailed
from actcd.wal.log import WriteAheadLog
from tests.support.entries import make_applier
from tests.unit.daemon.seats.restores import restored

OTHERS = ",b=http://localhost:2382,c=http://localhost:2384"


@pytest.mark.parametrize("others", ["", OTHERS])
def test_each_copy_gets_other_ids_after_a_crash_at_any_step(tmp_path, monkeypatch, others):
    original, seen = restored(tmp_path, f"--initial-cluster=default=http://localhost:2380{others}"), set()
    computed_id = provisional_cluster(original).cluster_id
    for step in itertools.count():
        folder, calls = SeatFolder(tmp_path / str(step)), itertools.count()
        shutil.copytree(original.path, folder.path)

        def crashing(work, calls=calls, step=step):
            return lambda *arguments: 1 / 0 if next(calls) == step else work(*arguments)

        with monkeypatch.context() as patches:
            syncs = (folder_module, "sync_path"), (streams, "full_sync"), (replace, "sync_folder_if_possible")
            for module, name in (*syncs, (new_ids, "write_log"), (new_ids, "_applier")):
                patches.setattr(module, name, crashing(getattr(module, name)))
            try:
                draw_ids(folder, computed_id, "default")
                break
            except ZeroDivisionError:
                if former := provisional_cluster(folder):
                    assert former.member_count == 1 or not folder.id(Ids.RESTORED), "it would wait for a vote"
                    draw_ids(folder, former.cluster_id, "default")
        assert not provisional_cluster(folder)
        log, replay = WriteAheadLog.open(folder.wal, PosixFileSystem(), (1, 1))
        with closing(log), closing(open_leveldb(folder.member / "db")) as backend:
            store = Store.open(backend)
            assert [int(key, 16) for key, _ in store.bucket_items(Bucket.MEMBERS)] == [replay.metadata.node_id]
            assert all(b'"default"' in member for _, member in store.bucket_items(Bucket.MEMBERS))
            assert store.revision == 2
        assert are_related(replay.metadata.cluster_id, computed_id)
        seen |= {*replay.metadata}
        shutil.rmtree(folder.path)
    assert len(seen - {computed_id}) == 2 * step > 10


@pytest.mark.parametrize(("name", "kept"), [("default", ["default"]), ("b", ["b"]), ("other", ["default", "b", "c"])])
def test_one_member_remains_and_only_alarms_of_corruption_end(tmp_path, name, kept):
    folder = restored(tmp_path, f"--initial-cluster=default=http://localhost:2380{OTHERS}")
    alarms = [AlarmMember(memberID=5, alarm=it).SerializeToString() for it in (AlarmType.NOSPACE, AlarmType.CORRUPT)]
    with closing(open_leveldb(folder.member / "db")) as backend:
        backend.write([(Bucket.ALARM.prefix + key, b"") for key in alarms])
    draw_ids(folder, 7, name)
    with closing(open_leveldb(folder.member / "db")) as backend:
        applier = make_applier(backend)
        [member] = applier.cluster.members
        assert member.name in kept
        assert [key for key, _ in applier.store.bucket_items(Bucket.ALARM)] == alarms[:1]
    assert [len(list(each.iterdir())) for each in (folder.wal, folder.snap)] == [1, 1]


def test_a_restore_of_sixteen_members_is_recognized(tmp_path):
    """The name of its snapshot has their number in hexadecimal."""
    others = "".join(f",m{number}=http://m{number}:1" for number in range(15))
    folder = restored(tmp_path, f"--initial-cluster=default=http://localhost:2380{others}")
    assert provisional_cluster(folder).member_count == 16


@pytest.mark.parametrize("is_empty", [False, True], ids=["missing", "empty"])
def test_a_lost_store_gets_no_ids(tmp_path, is_empty):
    folder = restored(tmp_path)
    shutil.rmtree(folder.member / "db")
    if is_empty:
        with pytest.raises(InconsistentData):
            draw_ids(folder, 7)
    else:
        assert not provisional_cluster(folder)


def test_a_torn_first_write_is_no_run(tmp_path):
    folder = restored(tmp_path)
    [path] = folder.wal.iterdir()
    with path.open("ab") as file:
        file.write(bytes(SECTOR_SIZE_BYTES) + b"torn")
    assert provisional_cluster(folder)


def test_a_log_with_a_hole_in_its_first_write_is_not_taken_for_one_that_has_never_run(tmp_path):
    folder = restored(tmp_path)
    log, _ = WriteAheadLog.open(folder.wal, PosixFileSystem(), (1, 1))
    with closing(log):
        for index in (2, 3, 4):
            log.append([Entry(2, index, EntryType.NORMAL, b"v" * 3 * SECTOR_SIZE_BYTES)], HardState(2, 0, index))
            log.sync()
    [path] = folder.wal.glob("*.wal")
    with path.open("r+b") as file:
        file.seek(2 * SECTOR_SIZE_BYTES)
        file.write(bytes(SECTOR_SIZE_BYTES))
    assert not provisional_cluster(folder)
    assert not any(folder.wal.glob("*.broken"))


def test_files_that_only_resemble_ours_neither_hide_a_restore_nor_are_deleted(tmp_path):
    """A new log needs an empty folder, so the ids are drawn once that file has been moved."""
    folder = restored(tmp_path)
    snapshot, segment = folder.snap / "backup.snap", folder.wal / "backup.wal"
    snapshot.touch()
    segment.touch()
    with pytest.raises(WalFailed, match=segment.name):
        draw_ids(folder, provisional_cluster(folder).cluster_id)
    segment.unlink()
    draw_ids(folder, provisional_cluster(folder).cluster_id)
    assert (snapshot.exists(), provisional_cluster(folder)) == (True, None)


def test_a_member_that_has_voted_keeps_its_ids(tmp_path):
    folder = restored(tmp_path)
    log, replay = WriteAheadLog.open(folder.wal, PosixFileSystem(), (1, 1))
    with closing(log):
        log.append((), HardState(2, replay.metadata.node_id, 1))
    assert not provisional_cluster(folder)


def test_a_store_that_cannot_be_examined_does_not_keep_its_computed_ids(tmp_path):
    folder = restored(tmp_path)
    shutil.rmtree(store := folder.member / "db")
    store.symlink_to(store)
    with pytest.raises(OSError, match="Too many levels"):
        provisional_cluster(folder)
