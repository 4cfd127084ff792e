"""Read an archive whole, and prove that its states are those of the source.

Each segment has checksums of its content, and digests that chain it to its predecessor. That changes lead from one base
to the next is shown by the source's own hashes: they are computed again from the base before and the changes since.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.archive.errors import BrokenTimeline, ColdObject, DamagedSegment
from actcd.archive.format.catalog import NotCovered, Timeline
from actcd.archive.format.joins import intact_cover
from actcd.archive.reading.points import missing
from actcd.archive.reading.state import State
from actcd.archive.timelines.upkeep import superseded

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.archive.format.catalog import Entry
    from actcd.archive.format.layout import Checkpoint
    from actcd.archive.format.segment import Segment
    from actcd.archive.reading.copies import Copies
    from actcd.archive.reading.listing import Listing

    Progress = Callable[[str, int], None]


def verify(
    listing: Listing, number: int, copies: Copies, progress: Progress, cold: set[Entry] | None = None
) -> Iterator[str]:
    """Yield a description of each fault of a timeline, up to its present end. Segments may be merged meanwhile.

    Segments in cold storage are skipped, and added to *cold*. Without that set, they raise ColdObject.
    """
    end = listing.line(number).timeline.last_revision
    faults: dict[Entry, str] = {}
    seen: set[Entry] = set()
    skipped: set[Entry] = set()

    def timeline() -> Timeline:
        entries = listing.line(number).timeline.entries
        return Timeline(number, (each for each in entries if each.first_revision <= end))

    def read_all() -> None:
        found = timeline()
        replaced = superseded(found)
        for entry in sorted(found.entries, key=replaced.__contains__):
            if entry not in seen and (entry not in replaced or replaced[entry] in skipped):
                try:
                    if fault := _fault(entry, copies):
                        faults[entry] = fault
                        skipped.add(entry)
                except ColdObject:
                    if cold is None:
                        raise
                    cold.add(entry)
                    skipped.add(entry)
                seen.add(entry)
                progress("segments", len(seen))

    listing.again(read_all)
    yield from faults.values()
    yield from missing(timeline())
    for count, base in enumerate(timeline().without(skipped).bases, 1):
        yield from listing.again(
            partial(lambda base: list(_wrong_states(timeline().without(skipped), base, copies)), base)
        )
        progress("states", count)


def _fault(entry: Entry, copies: Copies) -> str:
    try:
        segment = copies.segment(entry)
        row_count = sum(1 for _ in segment.rows())
        segment.buckets  # noqa: B018 - reads them
    except DamagedSegment as error:
        return str(error)
    finally:
        copies.remove(entry)
    return "" if row_count == segment.row_count else f"{segment.name} has {row_count} rows, not {segment.row_count}"


def _wrong_states(timeline: Timeline, base: Entry, copies: Copies) -> Iterator[str]:
    """Compare the hashes of the source in *base* with the base itself, and with the changes that lead to it."""
    if base not in timeline.bases:  # pruning has removed it since the first listing
        return
    opened = {base}

    def segment_of(entry: Entry) -> Segment:
        opened.add(entry)
        return copies.segment(entry)

    try:
        segment = segment_of(base)
        before = Timeline(timeline.number, (*timeline.bases[: timeline.bases.index(base)][-1:], *timeline.changes))
        # At the revision of a compaction, the source returns the hash from before it, which covers the removed rows.
        for checkpoint in (it for it in segment.checkpoints if max(it.compact_revision, 0) >= segment.compact_revision):
            yield from _wrong(State(checkpoint.revision, segment), checkpoint, base.path)
            faults: dict[Entry, str] = {}
            try:
                cover = intact_cover(before, checkpoint.revision, segment_of, faults)
            except BrokenTimeline as error:
                yield str(error)
                continue
            except NotCovered:  # no fault for the first base, or one that begins a chain
                yield from (
                    text for entry, text in faults.items() if segment_of(entry).stamp.chain == segment.stamp.chain
                )
                continue
            parts = [segment_of(each) for each in (cover.base, *cover.changes)]
            if parts[0].stamp.chain == segment.stamp.chain:
                what = f"{cover.base.path} with the changes up to revision {base.last_revision}"
                yield from _wrong(State(checkpoint.revision, parts[0], parts[1:]), checkpoint, what)
    except DamagedSegment as error:
        yield str(error)
    finally:
        for entry in opened:
            copies.remove(entry)


def _wrong(state: State, checkpoint: Checkpoint, what: str) -> Iterator[str]:
    computed = state.hash(checkpoint.compact_revision).hash
    if computed != checkpoint.hash:
        yield (
            f"{what} is not the state of the source at revision {checkpoint.revision}: its hash was "
            f"{checkpoint.hash}, and is {computed} here"
        )
