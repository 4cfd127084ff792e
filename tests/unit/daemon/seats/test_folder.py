"""Moving a seat's data, also with a crash at each step, and what counts as damage."""

import errno
import itertools
import os
import shutil
import time

import pytest

from actcd.core.membership.lost_data import outlived, rolled_back
from actcd.core.seats.report import State
from actcd.daemon.bootstrap.datadir import DataDirectoryError
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.kept_history import KeptHistory
from actcd.daemon.seats.damage import damage_in
from actcd.daemon.seats.folder import DAY_S, Busy, SeatFolder
from actcd.storage.schema import StorageError
from actcd.wal.errors import DiskFull, WalLocked

FILES = ("wal/0.wal", "wal/1.wal", "snap/1.snap", "db/CURRENT")


def filled(path, text, wal=None):
    folder = SeatFolder(path, wal or path / "member" / "wal")
    for name in FILES:
        file = folder.wal / name[4:] if name.startswith("wal/") else folder.member / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    return folder


def contents(*folders):
    return sorted(path.read_text() for folder in folders for path in folder.rglob("*") if path.is_file())


@pytest.mark.parametrize("has_store", [True, False])
def test_a_recovery_is_installed_after_a_crash_at_any_step(has_store, tmp_path, monkeypatch):
    move = os.rename
    for step in itertools.count():
        root, moves = tmp_path / str(step), itertools.count()
        folder = filled(root / "data", "old", wal=root / "wal")
        (folder.member / "damaged").write_text("old")
        (filled(folder.recovered, "new").member / "former").write_text("new")
        SeatFolder(folder.recovered).name_aside(aside := folder.next_aside(60.0))
        if not has_store:
            shutil.rmtree(folder.member / "db")

        def crashing(*args, moves=moves, step=step, **kwargs):
            if next(moves) == step:
                raise KeyboardInterrupt
            move(*args, **kwargs)

        monkeypatch.setattr(os, "rename", crashing)
        try:
            folder.install_recovered(0.0)
        except KeyboardInterrupt:
            folder.install_recovered(0.0)
        else:
            break
        assert contents(folder.member, folder.wal) == ["new"] * 5
        assert contents(*aside.glob("member/*/")) == ["old"] * (3 + has_store)
        assert not folder.recovered.exists()
    assert step == 2 * len(FILES) + 1 + has_store


def test_only_damaged_data_counts_as_a_rebuild_and_only_for_a_day(tmp_path):
    now_s = time.time()
    filled(tmp_path, "removed").move_aside(now_s)
    folder = filled(tmp_path, "damaged")
    assert not folder.was_rebuilt(now_s)
    folder.mark(State.DAMAGED, "a reason")
    assert folder.reason_for(State.DAMAGED) == "a reason"
    folder.move_aside(now_s)
    assert (folder.has_data, folder.reason_for(State.DAMAGED)) == (False, "")
    assert len(list(tmp_path.glob("aside/*"))) == 2
    assert [folder.was_rebuilt(now_s + days * DAY_S) for days in (-2, 0, 2)] == [False, True, False]


def test_one_process_at_a_time_prepares_new_data(tmp_path):
    folder = SeatFolder(tmp_path)
    with folder.staging() as new:
        filled(new.path, "new")
        with pytest.raises(Busy), folder.staging():
            pass
        assert new.has_data
    assert [path.name for path in tmp_path.iterdir()] == ["member"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")
@pytest.mark.parametrize(("for_service", "owner"), [(True, 2379), (False, 0)])
def test_the_locks_of_root_belong_to_the_member(tmp_path, for_service, owner):
    os.chown(tmp_path, 2379, 2379)
    folder = SeatFolder(tmp_path, for_service=for_service)
    with folder.staging(), folder.hold():
        assert {path.stat().st_uid for path in (*tmp_path.iterdir(), *folder.member.iterdir())} == {owner}


def test_a_hold_ends_with_its_holder(tmp_path):
    folder = filled(tmp_path, "")
    with folder.hold():
        assert folder.is_held
    assert not folder.is_held


@pytest.mark.parametrize(
    "error",
    [
        WalLocked("file"),
        DiskFull("file"),
        DataDirectoryError("in use"),
        StorageError("a newer layout"),
        BootstrapError("invalid downgrade"),
        OSError(errno.EACCES, "denied"),
        AssertionError(),
        outlived(1, 2),
    ],
)
def test_errors_that_are_no_damage(error):
    """Failure 32 of docs/internals/seats.md."""
    assert not damage_in(error)


def test_damage_is_named_without_the_advice_for_a_repair_by_hand():
    assert damage_in(rolled_back(1, 9, 5)).endswith("its log ends at 5")


def test_without_its_files_a_seat_keeps_its_history_and_reports_no_full_disk(tmp_path):
    assert KeptHistory(str(tmp_path)).is_kept()
    assert SeatFolder(tmp_path).free_bytes() == 0  # unknown; a full disk has 1
