"""Moving and replacing a seat's data: after a power loss, across volumes, and beside foreign files."""

import errno
import os
import stat
from pathlib import Path

import pytest

from actcd.daemon.seats.folder import SeatFolder
from tests.support.crash_points import Moments
from tests.support.linux import needs_linux

DATA = ("wal/0.wal", "wal/1.wal", "snap/1.snap", "db/CURRENT")


def fill(folder, age, names=DATA):
    """Create files below the folder `member`. Return their contents, which are their *age* and their names."""
    for name in names:
        file = folder.wal / name[4:] if name.startswith("wal/") else folder.member / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{age} {name}")
    return {f"{age} {name}" for name in names}


def texts(*folders):
    return {path.read_text() for folder in folders for path in folder.rglob("*") if path.is_file()}


def durable_after(change, root, kept, monkeypatch):
    """Make a *change*, during which no crash may lose one of the texts *kept*.

    Return its result, and each state in which a power loss may then leave *root*, as texts by their paths.
    """
    states = []

    def look(moment, left):
        states.append({path.relative_to(left): path.read_text() for path in left.rglob("*") if path.is_file()})
        assert kept <= {*states[-1].values()}, moment

    with monkeypatch.context() as patch:
        moments = Moments(root, look, patch)
        result = change()
        states.clear()
        moments.end()
    return result, states


@pytest.fixture(params=["one volume", "a volume for the log"])
def folder(request, tmp_path, monkeypatch):
    if request.param == "one volume":
        return SeatFolder(tmp_path / "data")
    volume, rename = tmp_path / "volume", os.rename

    def renaming(old, new):
        if Path(old).is_relative_to(volume) != Path(new).is_relative_to(volume):
            raise OSError(errno.EXDEV, "another volume")
        rename(old, new)

    monkeypatch.setattr(os, "rename", renaming)
    return SeatFolder(tmp_path / "data", volume)


@needs_linux
def test_a_power_loss_at_any_step_of_a_move_loses_no_data(folder, tmp_path, monkeypatch):
    aside, states = durable_after(lambda: folder.move_aside(0.0), tmp_path, fill(folder, "old"), monkeypatch)
    member = aside.relative_to(tmp_path) / "member"
    assert states == [{member / name: f"old {name}" for name in DATA}]


@pytest.mark.long
@needs_linux
def test_a_power_loss_after_the_offer_of_new_data_loses_neither_that_nor_the_old(folder, tmp_path, monkeypatch):
    new = SeatFolder(folder.path / "work")
    old_texts, new_texts = fill(folder, "old"), fill(new, "new")
    _, states = durable_after(lambda: folder.offer(new), tmp_path, old_texts | new_texts, monkeypatch)
    assert all(Path("data/recovered/member/db/CURRENT") in files for files in states)
    aside, _ = durable_after(lambda: folder.install_recovered(0.0), tmp_path, old_texts | new_texts, monkeypatch)
    assert (texts(aside), texts(*folder.data_folders)) == (old_texts, new_texts)


def test_an_interrupted_move_leaves_no_seat_that_looks_empty_or_complete(folder, monkeypatch):
    """The oldest segment leaves first, the store after the log, and the mark of damage last."""
    order, left, rename = (*DATA, "damaged"), [], os.rename
    fill(folder, "old", order)

    def renaming(old, new):
        left.append(texts(*folder.data_folders))
        rename(old, new)

    monkeypatch.setattr(os, "rename", renaming)
    folder.move_aside(0.0)
    assert {*map(frozenset, left)} == {frozenset(f"old {it}" for it in order[at:]) for at in range(len(order))}


def test_a_move_replaces_the_part_of_an_interrupted_copy_and_keeps_the_times(folder):
    old, aside = fill(folder, "old"), SeatFolder(folder.next_aside(0.0))
    fill(aside, "a part of", DATA[:1])
    os.utime(folder.wal / "0.wal", (5, 5))
    folder.move_aside(0.0, aside.path.name)
    assert (texts(aside.path), (aside.wal / "0.wal").stat().st_mtime) == (old, 5)


@pytest.mark.parametrize("call", ["os.rename", "actcd.files.datasync.full_sync"])
def test_nothing_is_moved_on_a_disk_that_fails(tmp_path, monkeypatch, call):
    old = fill(folder := SeatFolder(tmp_path), "old")

    def failing(*_arguments):
        raise OSError(errno.EIO, "a failing disk")

    monkeypatch.setattr(call, failing)
    with pytest.raises(OSError, match="a failing disk"):
        folder.move_aside(0.0)
    assert texts(folder.member) == old


def test_new_data_is_installed_although_the_parent_folder_is_not_readable(tmp_path, monkeypatch):
    folder, os_open = SeatFolder(tmp_path / "data"), os.open
    folder.member.mkdir(parents=True)
    new = fill(SeatFolder(folder.recovered), "new")

    def opening(path, *arguments, **options):
        if path == tmp_path:
            raise PermissionError
        return os_open(path, *arguments, **options)

    monkeypatch.setattr(os, "open", opening)
    folder.install_recovered(0.0)
    assert texts(folder.member) == new


def test_the_reserve_is_deleted_before_a_move_needs_space_for_folders(tmp_path, monkeypatch):
    fill(folder := SeatFolder(tmp_path), "old", (*DATA, "reserve"))
    mkdir = os.mkdir

    def on_a_full_disk(*arguments):
        if (folder.member / "reserve").exists():
            raise OSError(errno.ENOSPC, "no space")
        mkdir(*arguments)

    monkeypatch.setattr(os, "mkdir", on_a_full_disk)
    assert stat.S_IMODE(folder.move_aside(0.0).stat().st_mode) == 0o700


def test_each_move_gets_a_new_folder_that_is_named_by_the_time(tmp_path):
    folder = SeatFolder(tmp_path)
    moved = [(fill(folder, number, DATA[:1]), folder.move_aside(86_461.0)) for number in range(3)]
    assert [aside.name for _, aside in moved] == ["19700102T000101Z", "19700102T000101Z-1", "19700102T000101Z-2"]
    assert all(texts(aside) == old for old, aside in moved)


NOTES = ("damaged", "superseded", "restored", "former", "replaced", "cluster", "source")
FOREIGN = (
    *("db.bak/CURRENT", "snap2/1.snap", "damaged.bak", "cluster2", "reserve.old", "seat", "wal/lost+found/1"),
    *("wal/.snapshot/1", "../member.bak/db/CURRENT", "../recovered.bak/1", "../recovering2/1", "../aside/mine/1"),
)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_the_log_snapshots_store_and_notes_move_aside_and_other_files_stay(tmp_path, is_replaced):
    folder = SeatFolder(tmp_path)
    ours = fill(folder, "old", (*DATA, *NOTES, "wal/0.wal.broken", "wal/0.tmp", "wal/lost+found2", "snap/1.snap.db"))
    foreign = fill(folder, "foreign", FOREIGN)
    if is_replaced:
        with folder.staging() as new:
            fill(new, "new")
            folder.offer(new)
    aside = folder.install_recovered(0.0) if is_replaced else folder.move_aside(0.0)
    assert texts(aside) == ours
    assert {(folder.member / name).read_text() for name in FOREIGN} == foreign


@pytest.mark.parametrize(
    ("names", "is_moved"),
    [(["wal/0.wal"], True), (["db/CURRENT"], True), (["snap/1.snap"], True), (["snap/1.snap.db"], False), ([], False)],
)
def test_new_data_moves_any_part_of_the_old_aside_and_keeps_none_of_its_notes(tmp_path, names, is_moved):
    fill(folder := SeatFolder(tmp_path), "old", (*names, *NOTES))
    fill(SeatFolder(folder.recovered), "new")
    assert (folder.install_recovered(0.0) is not None) == is_moved
    assert not any((folder.member / name).exists() for name in NOTES)


def test_the_remains_of_a_finished_installation_replace_nothing(tmp_path):
    new = fill(folder := SeatFolder(tmp_path), "new", (*DATA, "former"))
    SeatFolder(folder.recovered).wal.mkdir(parents=True)
    assert folder.install_recovered(0.0) is None
    assert (texts(folder.member), folder.recovered.exists()) == (new, False)
