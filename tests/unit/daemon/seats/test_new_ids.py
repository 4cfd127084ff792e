"""A restored store gets its own ids before its first start on a seat."""

import itertools
import shutil
from contextlib import closing
from types import SimpleNamespace

import pytest
import structlog

from actcd.archive.buckets.objects import Folder
from actcd.cli.client import program
from actcd.config.schema import Config
from actcd.core.membership.member import Member
from actcd.core.membership.succession import are_related
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import Entry, EntryType, HardState
from actcd.core.seats.own_step import Begin
from actcd.daemon.seats import folder as folder_module
from actcd.daemon.seats import new_ids
from actcd.daemon.seats.folder import SeatFolder
from actcd.daemon.seats.founder import Founder
from actcd.daemon.seats.new_ids import draw_ids, provisional_cluster
from actcd.files import replace, streams
from actcd.files.filesystem import SECTOR_SIZE_BYTES, PosixFileSystem
from actcd.storage.leveldb import open_leveldb
from actcd.wal.errors import WalFailed
from actcd.wal.log import WriteAheadLog
from tests.support.archives import Source


def restored(tmp_path, *flags):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    assert program.run(["archive", "restore", source.objects.url, f"--data-dir={tmp_path / 'data'}", *flags], {}) == 0
    return SeatFolder(tmp_path / "data")


@pytest.mark.parametrize("others", ["", ",b=http://localhost:2382,c=http://localhost:2384"])
@pytest.mark.long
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


def test_the_data_of_an_extension_is_offered_with_new_ids(tmp_path):
    original, folder = restored(tmp_path), SeatFolder(tmp_path / "seat")
    folder.member.mkdir(parents=True)
    hooks = SimpleNamespace(
        before_founding=lambda _options, founding: shutil.move(original.path, founding.new_data_dir),
        predecessor=lambda *_: None,
    )
    founder = Founder(
        Config(), folder, [SimpleNamespace(make=hooks, options=None)], lambda: False, structlog.get_logger()
    )
    assert founder.prepare(Begin(1, 7, (Member(1, ("http://a:1",), name="a"),), is_founder=True)) is None
    offered = SeatFolder(folder.recovered)
    assert offered.has_data
    assert not provisional_cluster(offered)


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
