"""Raft snapshot files: ``<term>-<index>.snap``, a raftpb.Snapshot with its checksum.

This module owns these files in the folder snap, and no others there. The records in the log determine which snapshots
are usable. Their data is not interpreted here. Format: docs/internals/wal-format.md.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.crc32c import checksum
from actcd.core.types import Index, Term
from actcd.wal.codec import decode_snapshot, decode_snapshot_file, encode_snapshot, encode_snapshot_file
from actcd.wal.errors import WalFailed, failure

if TYPE_CHECKING:
    from collections.abc import Set as AbstractSet
    from pathlib import Path

    from actcd.core.raft.messages import Snapshot
    from actcd.files.filesystem import FileSystem

_NAME = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.snap")
_UNFINISHED_PREFIX = "tmp"
"""Prefix of all unfinished files in the folder. Both etcd and actcd delete them when they start."""
_UNFINISHED = f"{_UNFINISHED_PREFIX}-raft-snapshot"


class _SnapshotName(NamedTuple):
    term: Term
    snapshot_index: Index

    def __str__(self) -> str:
        return f"{self.term:016x}-{self.snapshot_index:016x}.snap"


class Snapshotter:
    """The snapshot files in *folder*. `purge` keeps the latest *max_snapshots*, or all for 0."""

    def __init__(self, folder: Path, fs: FileSystem, max_snapshots: int) -> None:
        self.folder = folder
        self._fs = fs
        self._max_snapshots = max_snapshots
        self._damaged: set[Path] = set()

    def save(self, snapshot: Snapshot) -> None:
        """Write the snapshot's file durably and atomically. Raises DiskFull or WalFailed."""
        content = encode_snapshot(snapshot)
        name = _SnapshotName(snapshot.metadata.term, snapshot.metadata.index)
        unfinished = self.folder / _UNFINISHED
        try:
            self._write(unfinished, encode_snapshot_file(content, checksum(content)))
            self._fs.rename(unfinished, self.folder / str(name))
            self._fs.fsync_folder(self.folder)
        except OSError as error:
            raise failure(str(self.folder / str(name)), error) from error

    def newest(self, valid: AbstractSet[tuple[Index, Term]] | None = None) -> Snapshot | None:
        """Return the latest readable snapshot, or None. *valid* limits the choice to these pairs of index and term.

        Damaged files are skipped. Raises WalFailed or DiskFull.
        """
        for name in reversed(self._names()):
            if valid is not None and (name.snapshot_index, name.term) not in valid:
                continue
            path = self.folder / str(name)
            try:
                snapshot = self._read(path, name)
            except OSError as error:
                raise failure(str(path), error) from error
            if snapshot is not None:
                return snapshot
            self._damaged.add(path)
        return None

    def set_damaged_aside(self) -> None:
        """Rename the files that newest() has skipped to ``<file>.broken``. Raises WalFailed or DiskFull."""
        while self._damaged:
            path = self._damaged.pop()
            try:
                self._fs.rename(path, path.with_name(f"{path.name}.broken"))
            except OSError as error:
                raise failure(str(path), error) from error

    def purge(self, recorded: Snapshot) -> None:
        """Delete the oldest files beyond *max_snapshots*, once the log has a durable record of the snapshot *recorded*.

        This snapshot and later ones are kept, because the log may have no record of the later ones yet. Raises
        WalFailed.
        """
        if self._max_snapshots:
            known = [name for name in self._names() if name <= (recorded.metadata.term, recorded.metadata.index)]
            self._remove([str(name) for name in known[: -self._max_snapshots]])

    def forget_after(self, index: Index, term: Term) -> None:
        """Durably delete the files of snapshots that are newer than the recovered one.

        They were not committed, or the log has no record of them. A torn record of one may remain in the log, and other
        entries may reach its index later. The file must not be mistaken for a snapshot of this store then. Raises
        WalFailed.
        """
        newer = [str(name) for name in self._names() if name > (term, index)]
        if newer:
            self._remove(newer)
            try:
                self._fs.fsync_folder(self.folder)
            except OSError as error:
                raise WalFailed(str(self.folder), str(error)) from error

    def clear_unfinished(self) -> None:
        """Delete files that an earlier process did not finish, including received snapshots. Raises WalFailed."""
        self._remove([name for name in self._fs.list(self.folder) if name.startswith(_UNFINISHED_PREFIX)])

    def _remove(self, names: list[str]) -> None:
        for name in names:
            path = self.folder / name
            try:
                self._fs.remove(path)
            except OSError as error:
                raise WalFailed(str(path), str(error)) from error

    def _names(self) -> list[_SnapshotName]:
        matches = (_NAME.fullmatch(name) for name in self._fs.list(self.folder))
        return [_SnapshotName(Term(int(match[1], 16)), Index(int(match[2], 16))) for match in matches if match]

    def _write(self, path: Path, data: bytes) -> None:
        file = self._fs.create(path)
        try:
            file.write_at(0, data)
            file.fdatasync()
        except OSError:
            # Free the space of the incomplete file, because the disk may be full.
            file.truncate(0)
            raise
        finally:
            file.close()

    def _read(self, path: Path, name: _SnapshotName) -> Snapshot | None:
        """Return the snapshot in a file, or None if it does not match its name and checksum."""
        file = self._fs.open(path)
        try:
            data = file.read_at(0, file.size())
        finally:
            file.close()
        try:
            content, crc = decode_snapshot_file(data)
            snapshot = decode_snapshot(content)
        except ValueError:
            return None
        is_intact = content and crc == checksum(content)
        return snapshot if is_intact and (snapshot.metadata.term, snapshot.metadata.index) == name else None
