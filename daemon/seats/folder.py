"""The files that the list adds to a data directory, and moving a member's data aside.

    member/damaged    why the data is damaged, if the next start could not see that by itself
    member/superseded why it must not serve beside another cluster
    member/seat       its entry of the list, with which it starts while its removal from the list is under way
    member/former     the id of the cluster from which this one was recovered
    member/hold       locked by a command that needs the member to stop
    recovered/        a complete data directory from `actcd cluster recover`, which the next start moves into place
    aside/TIME/       earlier data directories, which nothing deletes

After a crash during a move, the next start sees a damaged or an unchanged seat, never an empty one too early.
"""

from __future__ import annotations

import fcntl
import shutil
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Final

from actcd.core.seats.report import State
from actcd.daemon.bootstrap.datadir import ASIDE, DIRECTORY_MODE, RECOVERED
from actcd.files.datasync import sync_path
from actcd.wal.log import VOLUME_NAMES

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.seats.listed import Seat

DAY_S: Final = 86_400.0

KEPT_STATES: Final = (State.DAMAGED, State.SUPERSEDED)
"""States that a file keeps, because the next start may find no evidence of them."""


class SeatFolder:
    """A seat's data directory. Changes need its lock. Methods raise OSError."""

    def __init__(self, data_dir: str | Path, wal_dir: str | Path) -> None:
        self.path = Path(data_dir)
        self.wal = Path(wal_dir)
        self.member = self.path / "member"
        self.recovered = self.path / RECOVERED

    @property
    def has_data(self) -> bool:
        return (self.member / "db").exists() or any(self.wal.glob("*.wal"))

    def reason_for(self, state: State) -> str:
        """Return the stored reason why the seat is in one of KEPT_STATES; empty without one."""
        try:
            reason = (self.member / state.value).read_text("utf-8", "replace")
        except FileNotFoundError:
            return ""
        return reason.strip() or f"it is marked as {state.value}"

    def mark(self, state: State, reason: str) -> None:
        _write(self.member / state.value, reason)

    def unmark(self, state: State) -> None:
        (self.member / state.value).unlink(missing_ok=True)

    @property
    def former_cluster_id(self) -> int:
        try:
            return int((self.member / "former").read_text("ascii"), 16) % (1 << 64)
        except (FileNotFoundError, ValueError):
            return 0

    def mark_former(self, cluster_id: int) -> None:
        _write(self.member / "former", f"{cluster_id:x}")

    def keep_seat(self, seat: Seat) -> None:
        path = self.member / "seat"
        if not path.exists() or path.read_bytes() != f"{seat}\n".encode():
            _write(path, str(seat))

    def was_rebuilt(self, wall_s: float) -> bool:
        """Return whether damaged data was moved aside within a day of *wall_s*."""
        return any(abs(wall_s - it.stat().st_mtime) < DAY_S for it in self.path.glob(f"{ASIDE}/*/member/damaged"))

    def move_aside(self, wall_s: float) -> Path:
        """Move the member's data to a new data directory below this one, and return that."""
        stamp = datetime.fromtimestamp(wall_s, UTC).strftime("%Y%m%dT%H%M%SZ")
        names = (self.path / ASIDE / (f"{stamp}-{number}" if number else stamp) for number in count())
        aside = next(path for path in names if not path.exists())
        (self.member / "reserve").unlink(missing_ok=True)  # a full disk needs its space for the new folders
        aside.mkdir(mode=DIRECTORY_MODE, parents=True)
        _move_data(self, SeatFolder(aside, aside / "member" / "wal"))
        return aside

    def install_recovered(self, wall_s: float) -> Path | None:
        """Replace the data by that in `recovered`, if there is any. Return where the old data is."""
        aside = None
        if (self.recovered / "member" / "db").exists():
            aside = self.move_aside(wall_s) if (self.member / "db").exists() else None
            _move_data(SeatFolder(self.recovered, self.recovered / "member" / "wal"), self)
        shutil.rmtree(self.recovered, ignore_errors=True)
        return aside

    @contextmanager
    def hold(self) -> Iterator[None]:
        """Keep the member stopped during this context, or until this process ends."""
        with (self.member / "hold").open("ab") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    @property
    def is_held(self) -> bool:
        try:
            with (self.member / "hold").open("rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        except OSError:
            return False
        return False


def _move_data(source: SeatFolder, target: SeatFolder) -> None:
    """Move the log first: a store without a log is refused, but a log without a store would be replayed."""
    for old, new in ((source.wal, target.wal), (source.member / "snap", target.member / "snap")):
        new.mkdir(mode=DIRECTORY_MODE, parents=True, exist_ok=True)
        # Oldest first: a log without its beginning is refused, but one without its end would be used.
        for path in sorted(old.iterdir()) if old.is_dir() else ():
            if path.name not in VOLUME_NAMES:
                _move(path, new / path.name)
    for name in ("former", "db", *(state.value for state in KEPT_STATES)):
        if (source.member / name).exists():
            _move(source.member / name, target.member / name)
    for folder in (target.member, target.path, target.path.parent, source.path):
        with suppress(PermissionError):  # the parent of a data directory may not be readable
            sync_path(folder)


def _move(old: Path, new: Path) -> None:
    shutil.move(old, new, copy_function=_copy)  # the log may have a file system of its own
    sync_path(new.parent)
    sync_path(old.parent)


def _copy(old: str, new: str) -> None:
    shutil.copy2(old, new)
    sync_path(new)
    sync_path(Path(new).parent)


def _write(path: Path, text: str) -> None:
    path.write_text(f"{text}\n", "utf-8", "replace")
    sync_path(path)
    sync_path(path.parent)
