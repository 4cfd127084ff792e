"""Logs with small segments on a simulated disk, and access to their files."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import Metadata
from actcd.wal.log import WriteAheadLog
from actcd.wal.record import RecordReader

if TYPE_CHECKING:
    from actcd.wal.replay import Replay
    from tests.support.memory_filesystem import MemoryFileSystem

FOLDER = Path("/data/wal")
METADATA_HERE = Metadata(MemberId(0x1234), 0x5678)
FROM_THE_START = (Index(0), Term(0))
SEGMENT_SIZE_BYTES = 4096
CONF_STATE = ConfState((MemberId(0x1234),))
FIRST_NAME = "0000000000000000-0000000000000000.wal"


def entry(index: int, term: int = 1, size: int = 100) -> Entry:
    """Return an entry whose data depends on its index and has no zero byte."""
    return Entry(Term(term), Index(index), EntryType.NORMAL, bytes([index % 255 + 1]) * size)


def state(commit: int, term: int = 1) -> HardState:
    """Return a hard state with a vote."""
    return HardState(Term(term), METADATA_HERE.node_id, Index(commit))


def new_log(fs: MemoryFileSystem, max_wals: int = 0, segment_size_bytes: int = SEGMENT_SIZE_BYTES) -> WriteAheadLog:
    """Return a new log on an empty disk."""
    fs.make_folder(FOLDER.parent)
    return WriteAheadLog.create(FOLDER, fs, METADATA_HERE, segment_size_bytes=segment_size_bytes, max_wals=max_wals)


def note_snapshot(log: WriteAheadLog, index: int, term: int) -> None:
    """Record a snapshot in the log, durably."""
    log.append([], None, snapshot(index, term))
    log.sync()


def open_log(fs: MemoryFileSystem, index: int = 0, term: int = 0, max_wals: int = 0) -> tuple[WriteAheadLog, Replay]:
    return WriteAheadLog.open(
        FOLDER, fs, (Index(index), Term(term)), segment_size_bytes=SEGMENT_SIZE_BYTES, max_wals=max_wals
    )


def reopened(fs: MemoryFileSystem, index: int = 0, term: int = 0) -> Replay:
    """Return the contents of the log, as the next start reads them."""
    log, replay = open_log(fs, index, term)
    log.close()
    return replay


def content(fs: MemoryFileSystem, name: str) -> bytes:
    """Return all bytes of a file of the log."""
    with closing(fs.open(FOLDER / name)) as file:
        return file.read_at(0, file.size())


def replace(fs: MemoryFileSystem, name: str, data: bytes) -> None:
    """Replace the contents of a file of the log, durably."""
    file = fs.create(FOLDER / name)
    file.write_at(0, data)
    file.fdatasync()
    file.close()


def fill(log: WriteAheadLog, first: int, last: int) -> None:
    """Append and sync entries one by one."""
    for index in range(first, last + 1):
        log.append([entry(index)], state(index))
        log.sync()


def segments(fs: MemoryFileSystem) -> list[str]:
    """Return the names of all segments."""
    return [name for name in fs.list(FOLDER) if name.endswith(".wal")]


def kinds(data: bytes) -> list[int]:
    """Return the types of all records in a segment."""
    return [record.kind for record in iter(RecordReader("x", data, None).next, None)]


def written_bytes(fs: MemoryFileSystem, name: str = FIRST_NAME) -> int:
    """Return the end of the last record in a segment."""
    reader = RecordReader(name, content(fs, name), None)
    list(iter(reader.next, None))
    return reader.offset


def snapshot(index: int, term: int = 1) -> Snapshot:
    return Snapshot(SnapshotMetadata(CONF_STATE, Index(index), Term(term)))


def resembling(name: str) -> list[str]:
    """Return names that differ slightly from *name*, which has two numbers of 16 hexadecimal digits and a suffix."""
    stem, suffix = name.split(".")
    return [
        *(name + end for end in (".broken", ".tmp", ".db", "\n")),
        *(start + name for start in ("0", "._")),
        name[1:],
        f"{stem}0.{suffix}",
        f"{stem}_{suffix}",
        f"{stem.upper()}.{suffix}",
        f"{stem}.{suffix.upper()}",
        name.replace("1", "\N{ARABIC-INDIC DIGIT ONE}"),
    ]
