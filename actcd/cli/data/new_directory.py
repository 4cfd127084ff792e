"""The folders of a restore, which may be killed at any moment, and then repeated.

The data directory, its folder `member` and the log's folder may be mount points, which no rename can move or cross. So
a restore keeps unfinished work (files/unfinished.py) inside the data directory, or inside `member` if that exists. It
builds the store there, writes the log in place, and opens both on trial. Its last step moves the store. Until then, a
start refuses the directory, and a repetition removes the remains.
"""

from __future__ import annotations

from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

from actcd.cli.data.errors import RestoreError
from actcd.cli.data.owners import give_to_owner
from actcd.cli.data.trial_start import start_on_trial
from actcd.core.raft.bootstrap import BOOTSTRAP_TERM
from actcd.core.types import Index, Term
from actcd.daemon.bootstrap.datadir import DIRECTORY_MODE, RESTORE_WORK, has_unfinished_restore, restore_work_in
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.restored_revision import RESTORED_REVISION
from actcd.files.datasync import sync_path
from actcd.files.filesystem import DISK
from actcd.files.owners import model_for
from actcd.files.status import exists, files_in, is_folder, is_link
from actcd.files.unfinished import Unfinished, is_unfinished_name, remove_if_abandoned
from actcd.wal.errors import WalCorrupt
from actcd.wal.log import VOLUME_NAMES, segment_content
from actcd.wal.replay import Replayer

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


class NewDirectory(NamedTuple):
    data_dir: Path
    wal_dir: Path
    snapshot: Path | None
    """A file that may be inside the data directory."""

    @property
    def snap(self) -> Path:
        return self.data_dir / "member" / "snap"

    @contextmanager
    def building(self) -> Iterator[Path]:
        """Provide a folder for the caller's store `db`, and move that into place if a member can start on it.

        After an error, nothing is left behind. If root runs this, the files get the owner of the data directory, or of
        the folder in which that is created. Raises RestoreError, StorageError, WalError and OSError.
        """
        self._expect_empty()
        member, model = self.snap.parent, model_for(self.data_dir)
        with ExitStack() as undo_folders:
            self._make_folder(self.data_dir, model, undo_folders)
            # `member` is not created yet: after a kill, scripts would take an empty one for a finished restore.
            place = member if exists(member) else self.data_dir
            with Unfinished(place, RESTORE_WORK, tidies=False) as work, ExitStack() as undo:
                work.mkdir(DIRECTORY_MODE)
                sync_path(place)
                if not all(each == work or remove_if_abandoned(each) for each in restore_work_in(self.data_dir)):
                    raise RestoreError(f"another restore into {self.data_dir} is running")
                self._expect_empty()  # another restore may have finished since the first check
                self._remove_files()
                for folder in (self.snap, self.wal_dir):
                    self._make_folder(folder, model, undo)
                undo.callback(self._remove_files)
                yield work
                self._expect_start(work / "db")
                if model is not None:
                    give_to_owner(model, member, self.wal_dir, work)
                (work / "db").rename(member / "db")
                undo.callback((member / "db").rename, work / "db")
                sync_path(member)
                undo.pop_all()
            undo_folders.pop_all()

    def _expect_start(self, store: Path) -> None:
        try:
            start_on_trial(self.data_dir, self.wal_dir, store)
        except BootstrapError as error:
            raise RestoreError(f"nothing was restored, because a member cannot start on this data: {error}") from error

    def _make_folder(self, folder: Path, model: Path | None, undo: ExitStack) -> None:
        missing = [each for each in (*reversed(folder.absolute().parents), folder) if not exists(each)]
        for each in missing:
            undo.callback(_remove_if_empty, each)
        DISK.make_folder(folder)
        if model is not None and missing:  # now, because a repetition takes the data directory as its model
            give_to_owner(model, missing[0], is_quiet=True)

    def _own_files(self) -> list[Path]:
        """Return the files that a restore writes in place. A log that a member has used is never among them."""
        return [
            *filter(_is_unused_log, files_in(self.wal_dir, f"{0:016x}-*.wal")),
            *files_in(self.wal_dir, "*.tmp"),
            *files_in(self.snap, f"{BOOTSTRAP_TERM:016x}-*.snap"),
            *files_in(self.snap, "tmp-*"),
            self.data_dir / RESTORED_REVISION,
        ]

    def _remove_files(self) -> None:
        for path in self._own_files():
            path.unlink(missing_ok=True)

    def _expect_empty(self) -> None:
        remains = self._own_files() if is_folder(self.data_dir) and has_unfinished_restore(self.data_dir) else []
        for flag, folder in (("data-dir", self.data_dir), ("wal-dir", self.wal_dir)):
            if (found := self._obstacle(folder, {each.resolve() for each in remains})) is not None:
                raise RestoreError(f"{flag} {folder} is not empty: choose another one, or move {found} away")

    def _obstacle(self, folder: Path, remains: set[Path]) -> Path | None:
        """Return an entry of *folder* that prevents a restore, or None.

        A volume may contain its file system's own entries and the mount point of the log. The data directory may also
        contain the snapshot, outside the member's folder.
        """
        if not is_folder(folder):
            return folder if exists(folder) else None
        for entry in sorted(folder.iterdir()):
            real = entry.resolve()
            if entry.name in VOLUME_NAMES or is_unfinished_name(entry.name) or real in remains:
                continue
            has_snapshot = self.snapshot is not None and self.snapshot.resolve().is_relative_to(real)
            if has_snapshot and folder == self.data_dir and entry.name != "member":
                continue
            is_needed = any(each.resolve().is_relative_to(real) for each in (self.wal_dir, self.snap))
            if (found := self._obstacle(entry, remains) if is_needed and not is_link(entry) else entry) is not None:
                return entry if entry == self.snap.parent else found  # a member's files belong together
        return None


def _is_unused_log(segment: Path) -> bool:
    replayer = Replayer(Index(0), Term(0))
    with suppress(WalCorrupt):
        replayer.read(segment.name, segment_content(segment, DISK), is_last=True)
        return replayer.hard_state.term == BOOTSTRAP_TERM
    return False


def _remove_if_empty(folder: Path) -> None:
    with suppress(OSError):
        folder.rmdir()
