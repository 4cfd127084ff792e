"""The data and the predecessor that extensions supply for a new cluster."""

import errno
import itertools
import os
import shutil
from contextlib import closing, suppress
from types import SimpleNamespace

import pytest
import structlog

from actcd.actors.extensions.founding import FoundingRefused
from actcd.config.schema import Config
from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.founding import consult_extensions, find_predecessor
from actcd.daemon.discovery.cancellation import Cancelled


def extension(**hooks):
    return SimpleNamespace(make=SimpleNamespace(**hooks), options=None)


def test_an_unreadable_backup_only_warns_unless_the_member_is_stopped():
    def refuse(*_):
        raise FoundingRefused("unreadable")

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

    def restore(_options, founding):
        for name in ("db", "snap"):
            (founding.new_data_dir / "member" / name).mkdir(parents=True)
        founding.new_wal_dir.mkdir()
        (founding.new_wal_dir / "0.wal").touch()
        if not earlier:
            earlier.extend((founding.new_data_dir, founding.new_wal_dir))
            raise Cancelled
        shutil.rmtree(earlier[1], ignore_errors=True)
        earlier[0].mkdir(exist_ok=True)

    log, extensions = structlog.get_logger(), [extension(before_founding=restore)]
    with closing(take(tmp_path, tmp_path / "wal", log, durable=False)) as directory:
        with pytest.raises(Cancelled):
            consult_extensions(Config(), directory, extensions, lambda: False, log)
        consult_extensions(Config(), directory, extensions, lambda: False, log)
        assert directory.db.exists()
        assert (directory.wal / "0.wal").exists()
    assert list(tmp_path.rglob("restoring*")) == []
