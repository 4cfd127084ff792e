"""Read the log after a restart: select the segments, collect their entries, and find a torn end.

This module changes nothing on the disk. wal/log.py repairs what a `Replayer` found. Format and rules:
docs/internals/wal-format.md.
"""

from __future__ import annotations

from pathlib import PurePath
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.raft.entry_codec import decode_entry
from actcd.core.raft.messages import Entry, EntryType, HardState
from actcd.core.types import Index, MemberId, Term
from actcd.wal.codec import (
    Metadata,
    SnapshotRecord,
    decode_hard_state,
    decode_metadata,
    decode_snapshot_record,
)
from actcd.wal.errors import SnapshotNotFound, WalCorrupt, WalHole
from actcd.wal.holes import was_synced
from actcd.wal.record import CRC, ENTRY, METADATA, SNAPSHOT, STATE, Record, RecordReader, TornRecord
from actcd.wal.segment import Position

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.wal.segment import SegmentName

NO_HARD_STATE = HardState(Term(0), MemberId(0), Index(0))
"""The hard state of an empty log."""

_ZEROS = bytes(1 << 20)


class TornTail(NamedTuple):
    """The end of *file* that was torn by a crash: *byte_count* bytes from *offset* on, now in ``<file>.broken``."""

    file: str
    offset: int
    byte_count: int
    was_synced: bool = False
    """Whether it begins with a hole that no crash explains, unless the log was written without syncs."""


class Replay(NamedTuple):
    """The contents of the log. *entries* start after the snapshot from which it was opened."""

    metadata: Metadata
    hard_state: HardState
    entries: list[Entry]
    cut: TornTail | None


def expect_no_hole(folder: PurePath, replay: Replay, last_index: int) -> None:
    """Raise WalHole if the log in *folder*, whose readable entries end at *last_index*, has lost synced records."""
    if replay.cut is not None and replay.cut.was_synced:
        raise WalHole(str(folder / replay.cut.file), replay.cut.offset, last_index + 1)


def first_needed(names: Sequence[SegmentName], index: Index, term: Term) -> int:
    """Return the position of the segment that contains the entry after *index*."""
    for position in range(len(names) - 1, -1, -1):
        if names[position].first_index <= index:
            return position
    raise SnapshotNotFound(index, term, "the log starts after it")


class Replayer:
    """Collects the contents of the segments, which must be passed in order."""

    def __init__(self, index: Index, term: Term, *, if_committed: bool = False) -> None:
        self.metadata: Metadata | None = None
        self.hard_state = NO_HARD_STATE
        self.entries: list[Entry] = []
        self.last_index = Index(0)
        self.torn: TornTail | None = None
        self.synced_to = 0
        """End of the data in the last segment that was certainly synced: the entries before the last write with
        entries."""
        self._crc: int | None = None
        self._index = index
        self._term = term
        self._if_committed = if_committed
        self._term_at_index = Term(0) if index == 0 else None
        self._found = False
        self._skipped: SnapshotRecord | None = None
        """A snapshot that does not match the entries read so far. If it was committed, the log cannot be read without
        it."""

    def read(self, name: str, data: bytes, *, is_last: bool) -> Position:
        """Read the segment *name* with the contents *data*, and return its end."""
        reader = RecordReader(name, data, self._crc)
        head = entries_end = self.synced_to = 0
        write_ended = False
        try:
            while (record := reader.next()) is not None:
                if head < 2:
                    self._check_head(name, record, head)
                    head += 1
                self._take(name, record)
                if record.kind == STATE:
                    write_ended = True
                elif record.kind == ENTRY:
                    if write_ended:  # the hard state completed a write, which was synced before this entry was written
                        self.synced_to, write_ended = entries_end, False
                    entries_end = reader.offset
        except TornRecord:
            # A segment is renamed only after its head is synced, so a crash cannot have torn the head.
            if not is_last or head < 2:
                raise
            self.torn = self._tail(name, data, reader.offset, len(data))
        else:
            if head < 2:
                raise WalCorrupt(name, reader.offset, expected="a segment's head", found="the end of the file")
            if is_last and not _is_zero(data, reader.offset):
                self.torn = self._tail(name, data, reader.offset, len(data.rstrip(b"\0")))
        assert reader.crc is not None
        self._crc = reader.crc
        return Position(reader.offset, reader.crc)

    def finish(self) -> Replay:
        """Return the contents of all segments. Raises SnapshotNotFound if the snapshot cannot be their start."""
        if not self._found:
            raise SnapshotNotFound(self._index, self._term, "the log has no record of it")
        if self._if_committed and self.hard_state.commit < self._index:
            raise SnapshotNotFound(self._index, self._term, "it is not committed")
        assert self.metadata is not None
        return Replay(self.metadata, self.hard_state, self.entries, self.torn)

    def entries_up_to(self, index: Index, term: Term) -> list[Entry] | None:
        """Return the entries up to this one; None unless they continue the start, which need not be a snapshot."""
        is_continued = (self._found or self._term_at_index == self._term) and self._term_at(index) == term
        return self.entries[: index - self._index] if is_continued else None

    def _tail(self, name: str, data: bytes, offset: int, end: int) -> TornTail:
        is_hole = was_synced(data, offset, commit=self.hard_state.commit, last_index=max(self.last_index, self._index))
        return TornTail(PurePath(name).name, offset, end - offset, is_hole)

    def _check_head(self, name: str, record: Record, position: int) -> None:
        expected = (CRC, METADATA)[position]
        if record.kind != expected:
            raise _bad(name, record, f"a record of type {expected}", f"one of type {record.kind}")

    def _take(self, name: str, record: Record) -> None:
        kind = record.kind
        try:
            if kind == ENTRY:
                self._take_entry(name, record, decode_entry(record.data))
            elif kind == STATE:
                self._take_hard_state(name, record, decode_hard_state(record.data))
            elif kind == METADATA:
                self._take_metadata(name, record)
            elif kind == SNAPSHOT:
                self._take_snapshot(name, record)
            elif kind != CRC:
                raise _bad(name, record, "a type of record from 1 to 5", str(kind))
        except ValueError as error:
            raise _bad(name, record, "data of its type", str(error)) from error

    def _take_entry(self, name: str, record: Record, entry: Entry) -> None:
        index = entry.index
        if entry.term == 0 or (entry.type is EntryType.CONF_CHANGE and not entry.data):
            raise _bad(name, record, "an entry", f"an invalid one: {entry!r}")
        self.last_index = index
        if index <= self._index:
            if index == self._index:
                self._term_at_index = entry.term
            if self.entries:
                self.entries.clear()  # this entry replaces them, too
            return
        entries = self.entries
        position = index - self._index - 1
        if position > len(entries):
            raise _bad(name, record, f"an entry up to index {self._index + len(entries) + 1}", f"index {index}")
        if position and entry.term < entries[position - 1].term:
            raise _bad(name, record, f"an entry of term {entries[position - 1].term} or later", f"term {entry.term}")
        if position < len(entries):
            # A new leader has replaced uncommitted entries.
            del entries[position:]
        entries.append(entry)

    def _take_hard_state(self, name: str, record: Record, state: HardState) -> None:
        if state.term < self.hard_state.term:
            raise _bad(name, record, f"a hard state of term {self.hard_state.term} or later", f"term {state.term}")
        self.hard_state = state
        skipped = self._skipped
        if skipped is not None and state.commit >= skipped.index:
            # The snapshot is committed. Unless it matches the entries, it has replaced them, and later entries follow
            # it.
            if self._term_at(skipped.index) != skipped.term:
                place = f"index {skipped.index}, term {skipped.term}"
                raise _bad(name, record, f"to start from the snapshot of {place}", f"a start from index {self._index}")
            self._skipped = None

    def _term_at(self, index: Index) -> Term | None:
        position = index - self._index - 1
        return self.entries[position].term if position < len(self.entries) else None

    def _take_metadata(self, name: str, record: Record) -> None:
        metadata = decode_metadata(record.data)
        if self.metadata is not None and metadata != self.metadata:
            raise _bad(name, record, f"the same metadata in all segments, {self.metadata}", str(metadata))
        self.metadata = metadata

    def _take_snapshot(self, name: str, record: Record) -> None:
        snapshot = decode_snapshot_record(record.data)
        self.last_index = max(self.last_index, snapshot.index)
        if snapshot.index != self._index:
            if snapshot.index > self._index and self._term_at(snapshot.index) != snapshot.term:
                self._skipped = snapshot
            return
        if snapshot.term != self._term:
            raise _bad(name, record, f"a snapshot of term {self._term}", f"term {snapshot.term}")
        self._found = True
        if self._term_at_index != self._term:
            # The leader sent this snapshot because the log did not match it. The entries that were read after it belong
            # to another history.
            self.entries.clear()


def _bad(name: str, record: Record, expected: str, found: str) -> WalCorrupt:
    return WalCorrupt(name, record.offset, expected=expected, found=found)


def _is_zero(data: bytes, start: int) -> bool:
    size = len(_ZEROS)
    return all(data[at : at + size] == _ZEROS[: len(data) - at] for at in range(start, len(data), size))
