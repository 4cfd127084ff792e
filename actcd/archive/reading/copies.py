"""Segments for repeated reads. They are copied to a folder first, because the writer may delete them meanwhile."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import BASE
from actcd.archive.format.joins import check
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.files.errors import naming

if TYPE_CHECKING:
    from pathlib import Path

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Entry
    from actcd.archive.format.segment import Segment

_COPIED_AT_ONCE: Final = 8 << 20


class Copies:
    """Copies of segments in *folder*, which the caller removes in the end. Bases in a folder are read in place."""

    def __init__(self, objects: Objects, folder: Path, progress: ReportProgress = ignore_progress) -> None:
        self._progress = progress
        self._objects = objects
        self._folder = folder
        self._copies = Folder(folder, objects.url)
        self._copies.identities = objects.identities
        self._checked: dict[Entry, Segment] = {}

    def segment(self, entry: Entry) -> Segment:
        """Open a segment, and check all of it. Raises ArchiveError or OSError."""
        if entry not in self._checked:
            self._progress("segments checked", len(self._checked), 0)
            progress = self._progress if entry.kind == BASE else ignore_progress  # only a base takes long
            is_in_place = isinstance(self._objects, Folder) and entry.kind == BASE
            if not is_in_place:
                self._copy(entry, progress)
            objects = self._objects if is_in_place else self._copies
            self._checked[entry] = check(objects.segment(entry.path, entry.size_bytes), entry, progress)
        return self._checked[entry]

    def remove(self, entry: Entry) -> None:
        """Remove the copy of a segment that is not needed any more."""
        self._checked.pop(entry, None)
        (self._folder / entry.path).unlink(missing_ok=True)

    def _copy(self, entry: Entry, progress: ReportProgress) -> None:
        copy = self._folder / entry.path
        copy.parent.mkdir(parents=True, exist_ok=True)
        with naming(copy), copy.open("wb") as file:
            for at in range(0, entry.size_bytes, _COPIED_AT_ONCE):
                progress("bytes copied", at, entry.size_bytes)
                file.write(self._objects.get_range(entry.path, at, min(_COPIED_AT_ONCE, entry.size_bytes - at)))
