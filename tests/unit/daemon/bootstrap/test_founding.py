"""The data and the predecessor that extensions supply for a new cluster."""

import errno
import itertools
import os
import shutil
from contextlib import closing, suppress
from types import SimpleNamespace

import pytest
import structlog

from actcd.actors.extensions.founding import EmptyStartRefused, FoundingRefused
from actcd.config.schema import Config
from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.founding import consult_extensions, find_predecessor
from actcd.daemon.bootstrap.history_id import HISTORY_ID, stored_history_id
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.files.datasync import sync_path
from tests.support.crash_points import Moments
from tests.support.linux import needs_linux
from tests.unit.daemon.bootstrap.data import configured

RESTORED = {"wal/0.wal", "wal/1.wal", "member/snap/1.snap", "member/snap/2.snap", "member/db/data"}


def extension(**hooks):
    return SimpleNamespace(make=SimpleNamespace(**hooks), options=None)


def refuse(*_):
    raise FoundingRefused("unreadable")


def restore(_options, founding):
    """Write RESTORED durably, as a real restore does."""
    for name in RESTORED:
        path = (founding.new_wal_dir / name[4:]) if name.startswith("wal/") else founding.new_data_dir / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(name)
        for each in (path, *path.parents[:3]):
            sync_path(each)


def files_after(root, *hooks, config=None, given_up=False):
    """Consult extensions with these *hooks*, unless there is a log. Return the files of the data directory."""
    log, extensions = structlog.get_logger(), [extension(before_founding=hook) for hook in hooks]
    with closing(take(root, root / "wal", log, durable=False)) as directory:
        if not any(directory.wal.glob("*.wal")):
            consult_extensions(config or Config(), directory, extensions, lambda: given_up, log)
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()} - {"member/lock"}


def test_the_first_extension_with_data_supplies_it(tmp_path):
    assert files_after(tmp_path, lambda *_: None, restore, refuse) == RESTORED


def test_an_objection_to_an_empty_start_counts_only_if_no_extension_supplies_data(tmp_path):
    def object_to_it(*_):
        raise EmptyStartRefused("there are snapshots")

    with pytest.raises(BootstrapError, match="there are snapshots"):
        files_after(tmp_path, object_to_it, lambda *_: None)
    assert files_after(tmp_path, object_to_it, restore) == RESTORED


def test_the_id_of_a_history_ends_with_its_store(tmp_path):
    (tmp_path / "member").mkdir()
    first = stored_history_id(tmp_path)
    assert stored_history_id(tmp_path) == first
    files_after(tmp_path, restore)
    assert stored_history_id(tmp_path) != first


def test_a_damaged_id_of_a_history_is_drawn_again(tmp_path):
    (tmp_path / "member").mkdir()
    (tmp_path / HISTORY_ID).touch()
    assert stored_history_id(tmp_path) == stored_history_id(tmp_path) != 0


def test_a_member_that_joins_restores_nothing(tmp_path):
    assert not files_after(tmp_path, restore, config=configured(clustering={"initial_cluster_state": "existing"}))


@pytest.mark.parametrize(("given_up", "error"), [(False, BootstrapError), (True, Cancelled)])
def test_a_failed_restore_does_not_found_an_empty_cluster(tmp_path, given_up, error):
    with pytest.raises(error):
        files_after(tmp_path, refuse, restore, given_up=given_up)


@pytest.mark.parametrize(
    ("name", "stays"),
    [
        ("restoring", False),
        ("restoring-0123456789abcdef", False),
        ("restoring-0123456789abcdef.bak", True),
        ("restoring-notes", True),
        ("restoring.old", True),
    ],
)
@pytest.mark.parametrize("folder", ["member", "wal"])
def test_only_the_folders_of_earlier_attempts_are_removed(tmp_path, folder, name, stays):
    (tmp_path / folder / name).mkdir(parents=True)
    (tmp_path / folder / name / "0.wal").touch()
    assert bool(files_after(tmp_path, lambda *_: None)) is stays


@needs_linux
def test_after_a_crash_the_next_start_has_all_restored_data_or_a_log_without_its_beginning(tmp_path, monkeypatch):
    """A start refuses such a log. One without its end, or without its store or snapshots, could be used."""
    seen, watched = [], []

    def look(_moment, left):
        seen.append({name for name in files_after(left, restore) if "restoring" not in name})

    def restore_and_watch(options, founding):
        restore(options, founding)
        watched.append(Moments(tmp_path / "data", look, monkeypatch))

    files_after(tmp_path / "data", restore_and_watch)
    assert all(files in (RESTORED, RESTORED - {"wal/0.wal"}) for files in seen)
    seen.clear()
    watched[0].end()
    assert all(files == RESTORED for files in seen)


def test_the_store_is_not_put_in_place_before_its_snapshots_are_durable(tmp_path, monkeypatch):
    """With the store in place, the next start would only move the log."""

    def fsync(descriptor):
        if os.path.samestat(os.fstat(descriptor), (tmp_path / "member/snap").stat()):
            raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr("actcd.files.datasync.full_sync", fsync)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        files_after(tmp_path, restore)
    assert not (tmp_path / "member/db").exists()


def test_an_unreadable_backup_only_warns_unless_the_member_is_stopped():
    extensions, warnings = [extension(predecessor=refuse), extension(predecessor=lambda *_: "found")], []
    assert find_predecessor(extensions, (), lambda: False, warnings.append) == "found"
    with pytest.raises(Cancelled):
        find_predecessor(extensions, (), lambda: True, warnings.append)
    assert warnings == ["unreadable"]


@pytest.mark.parametrize("number", [errno.EACCES, errno.ELOOP])
def test_a_failed_look_at_the_files_does_not_lose_a_restored_log(tmp_path, monkeypatch, number):
    """The store is in place already. pathlib hides these errors in all versions of Python, and others in later ones."""

    def failing(call):
        def look(*arguments, **options):
            if next(calls) == step:
                raise OSError(number, os.strerror(number))
            return call(*arguments, **options)

        return look

    log, extensions = structlog.get_logger(), [extension(before_founding=lambda *_: None)]
    for step in range(5):
        calls, root = itertools.count(), tmp_path / str(step)
        with closing(take(root, root / "wal", log, durable=False)) as directory:
            directory.db.mkdir()
            (directory.wal / "restoring").mkdir()
            (directory.wal / "restoring" / "0.wal").touch()
            with monkeypatch.context() as patch, suppress(OSError):
                for name in ("stat", "listdir", "scandir"):
                    patch.setattr(os, name, failing(getattr(os, name)))
                consult_extensions(Config(), directory, extensions, lambda: False, log)
            consult_extensions(Config(), directory, extensions, lambda: False, log)
            assert (directory.wal / "0.wal").exists(), step


def test_a_child_of_an_earlier_attempt_cannot_remove_restored_data(tmp_path):
    earlier = []

    def restore_twice(_options, founding):
        for name in ("db", "snap"):
            (founding.new_data_dir / "member" / name).mkdir(parents=True)
        founding.new_wal_dir.mkdir()
        (founding.new_wal_dir / "0.wal").touch()
        if not earlier:
            earlier.extend((founding.new_data_dir, founding.new_wal_dir))
            raise Cancelled
        shutil.rmtree(earlier[1], ignore_errors=True)
        earlier[0].mkdir(exist_ok=True)

    log, extensions = structlog.get_logger(), [extension(before_founding=restore_twice)]
    with closing(take(tmp_path, tmp_path / "wal", log, durable=False)) as directory:
        with pytest.raises(Cancelled):
            consult_extensions(Config(), directory, extensions, lambda: False, log)
        consult_extensions(Config(), directory, extensions, lambda: False, log)
        assert directory.db.exists()
        assert (directory.wal / "0.wal").exists()
    assert list(tmp_path.rglob("restoring*")) == []
