"""Read an archive whole, and prove that its states are those of the source.

Each segment has checksums of its content. That none is missing, and that changes lead from one base to the next, is
shown by the source's own hashes: they are computed again from the base before and the changes since.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.archive.catalog import NotCovered, Timeline
from actcd.archive.errors import ArchiveError
from actcd.archive.reading import missing
from actcd.archive.state import State

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.archive.catalog import Entry
    from actcd.archive.copies import Copies
    from actcd.archive.layout import Checkpoint

    Progress = Callable[[str, int], None]


def verify(timeline: Timeline, copies: Copies, progress: Progress) -> Iterator[str]:
    """Yield a description of each fault of *timeline*."""
    sound: list[Entry] = []
    for count, entry in enumerate((*timeline.changes, *timeline.auth, *timeline.bases), 1):
        faults = list(_faults(entry, copies))
        yield from faults
        if not faults:
            sound.append(entry)
        copies.remove(entry)
        progress("segments", count)
    yield from missing(timeline)
    yield from _wrong_states(Timeline(timeline.number, sound), copies, progress)


def _faults(entry: Entry, copies: Copies) -> Iterator[str]:
    try:
        segment = copies.segment(entry)
        segment.check()
        row_count = sum(1 for _ in segment.rows())
    except ArchiveError as error:
        yield str(error)
        return
    if (segment.first_revision, segment.last_revision) != (entry.first_revision, entry.last_revision):
        yield f"{segment.name} contains revisions {segment.first_revision} to {segment.last_revision}"
    if row_count != segment.row_count:
        yield f"{segment.name} contains {row_count} rows instead of {segment.row_count}"


def _wrong_states(timeline: Timeline, copies: Copies, progress: Progress) -> Iterator[str]:
    """Compare the hashes of the source, which bases contain, with each base and with the changes that lead to it."""
    before: list[Entry] = []
    for count, base in enumerate(timeline.bases, 1):
        segment = copies.segment(base)
        for checkpoint in segment.checkpoints:
            yield from _wrong(State(checkpoint.revision, segment), checkpoint, base.path)
            try:
                cover = Timeline(timeline.number, (*before, *timeline.changes)).cover(checkpoint.revision)
            except NotCovered:  # the first base, or one after a gap
                continue
            parts = [copies.segment(each) for each in (cover.base, *cover.changes)]
            state = State(checkpoint.revision, parts[0], parts[1:])
            yield from _wrong(
                state, checkpoint, f"{cover.base.path} with the changes up to revision {base.last_revision}"
            )
            for each in (cover.base, *cover.changes):
                copies.remove(each)
        before = [base]
        progress("states", count)


def _wrong(state: State, checkpoint: Checkpoint, what: str) -> Iterator[str]:
    computed = state.hash(checkpoint.compact_revision).hash
    if computed != checkpoint.hash:
        yield (
            f"{what} is not the state of the source at revision {checkpoint.revision}: its hash was "
            f"{checkpoint.hash}, and is {computed} here"
        )
