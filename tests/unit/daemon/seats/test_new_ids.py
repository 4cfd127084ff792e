"""A restored store gets its own ids before its first start on a seat."""

import itertools
import shutil
from contextlib import closing

from actcd.archive.buckets.objects import Folder
from actcd.cli.client import program
from actcd.core.membership.succession import are_related
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import HardState
from actcd.daemon.seats import folder as folder_module
from actcd.daemon.seats import new_ids
from actcd.daemon.seats.folder import SeatFolder
from actcd.daemon.seats.new_ids import draw_ids, restored_cluster_id
from actcd.files.filesystem import PosixFileSystem
from actcd.storage.leveldb import open_leveldb
from actcd.wal.log import WriteAheadLog
from tests.archives import Source


def restored(tmp_path, *flags):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    assert program.run(["archive", "restore", source.objects.url, f"--data-dir={tmp_path / 'data'}", *flags], {}) == 0
    return SeatFolder(tmp_path / "data")


def test_each_copy_gets_other_ids_after_a_crash_at_any_step(tmp_path, monkeypatch):
    original, seen = restored(tmp_path), set()
    computed_id = restored_cluster_id(original)
    for step in itertools.count():
        folder, calls = SeatFolder(tmp_path / str(step)), itertools.count()
        shutil.copytree(original.path, folder.path)

        def crashing(work, calls=calls, step=step):
            return lambda *arguments: 1 / 0 if next(calls) == step else work(*arguments)

        with monkeypatch.context() as patches:
            for module, name in ((folder_module, "sync_path"), (new_ids, "write_log"), (new_ids, "_applier")):
                patches.setattr(module, name, crashing(getattr(module, name)))
            try:
                draw_ids(folder, computed_id)
                break
            except ZeroDivisionError:
                if former_id := restored_cluster_id(folder):
                    draw_ids(folder, former_id)
        assert not restored_cluster_id(folder)
        log, replay = WriteAheadLog.open(folder.wal, PosixFileSystem(), (1, 1))
        with closing(log), closing(open_leveldb(folder.member / "db")) as backend:
            store = Store.open(backend)
            assert [int(key, 16) for key, _ in store.bucket_items(Bucket.MEMBERS)] == [replay.metadata.node_id]
            assert store.revision == 2
        assert are_related(replay.metadata.cluster_id, computed_id)
        seen |= {*replay.metadata}
        shutil.rmtree(folder.path)
    assert len(seen - {computed_id}) == 2 * step > 10


def test_a_member_that_has_voted_keeps_its_ids(tmp_path):
    folder = restored(tmp_path)
    log, replay = WriteAheadLog.open(folder.wal, PosixFileSystem(), (1, 1))
    with closing(log):
        log.append((), HardState(2, replay.metadata.node_id, 1))
    assert not restored_cluster_id(folder)


def test_one_of_several_restored_members_keeps_its_ids(tmp_path):
    members = "--initial-cluster=default=http://localhost:2380,b=http://localhost:2382"
    assert not restored_cluster_id(restored(tmp_path, members))
