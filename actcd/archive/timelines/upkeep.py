"""Decide from the catalog which segments to merge, and when to add a base. Pure.

Each second may add a segment. Those of a past minute are merged into one, and later those of a past hour. The original
segments are deleted a while after that, because readers may still use an earlier catalog.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.archive.format.segment_writer import SegmentWriter

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from actcd.archive.format.catalog import Entry, Timeline
    from actcd.archive.format.segment import Segment
    from actcd.archive.format.segment_writer import Finished

MINUTE_MS: Final = 60_000
HOUR_MS: Final = 60 * MINUTE_MS
MERGED_SIZE_BYTES_MAX: Final = 64 << 20
"""Segments are not merged beyond this size, so that a merge takes seconds."""
MERGED_REVISIONS_MAX: Final = 200_000
"""Limits the memory of a merge and its check, which need some hundred bytes for each revision, however small it is."""
GROWTH_BYTES_MIN: Final = 64 << 20
"""A new base is made when the changes since the last one have its size plus this. So a restore reads little more than
twice the size of the store."""
IDLE_BASE_EVERY_MS: Final = 24 * HOUR_MS
"""A store without changes gets bases, too, so that a bucket's expiry rule never removes the only one."""


def merges(timeline: Timeline, now_ms: int) -> list[list[Entry]]:
    """Return groups of changes that should become one segment each, the oldest first."""
    replaced = {each.path for each in superseded(timeline)}
    current = [each for each in timeline.changes if each.path not in replaced]
    found: list[list[Entry]] = []
    for span_ms in (HOUR_MS, MINUTE_MS):
        taken = {each.path for group in found for each in group}
        group: list[Entry] = []
        for entry in current:
            if entry.path in taken or entry.time_ms // span_ms >= now_ms // span_ms:
                continue
            if group and not (
                entry.first_revision == group[-1].last_revision + 1
                and entry.time_ms // span_ms == group[-1].time_ms // span_ms
                and entry.last_revision - group[0].first_revision < MERGED_REVISIONS_MAX
                and sum(each.size_bytes for each in group) + entry.size_bytes <= MERGED_SIZE_BYTES_MAX
            ):
                found.append(group)
                group = []
            group.append(entry)
        found.append(group)
        found = [group for group in found if len(group) > 1]
    return sorted(found)


def superseded(timeline: Timeline) -> dict[Entry, Entry]:
    """Return the changes whose revisions another segment contains, each with that one."""
    found = {}
    widest: Entry | None = None
    for entry in sorted(timeline.changes, key=lambda each: (each.first_revision, -each.last_revision, each.time_ms)):
        if widest is not None and entry.last_revision <= widest.last_revision:
            found[entry] = widest
        else:
            widest = entry
    return found


def merge(segments: Iterable[Segment], write: Callable[[bytes], object]) -> Finished:
    """Write the contents of consecutive *segments* of changes as one. All or none of them are encrypted."""
    writer: SegmentWriter | None = None
    last_revision = last_ms = 0
    for segment in segments:
        if writer is None:
            writer = SegmentWriter(write, compact_revision=0, first_revision=segment.first_revision)
            if not segment.encrypted:
                writer.add_digests(segment.digests(0, segment.first_revision - 1))
        if segment.encrypted:
            writer.add_encrypted(segment)
        else:
            writer.extend(segment.rows())
        writer.stamp = segment.stamp._replace(
            auth=tuple(dict.fromkeys((*writer.stamp.auth, *segment.stamp.auth))),
            lacks_ttls_until=max(writer.stamp.lacks_ttls_until, segment.stamp.lacks_ttls_until),
        )
        for revision, time_ms in segment.times:
            last_ms = max(last_ms, time_ms)  # the clocks of two writers may differ
            writer.add_time(revision, last_ms)
        for jump in segment.clock_jumps:
            writer.add_clock_jump(jump)
        for compaction in segment.compactions:
            writer.add_compaction(compaction)
        for late in segment.late:
            writer.add_late(late)
        for lease in segment.leases:
            writer.add_lease(lease)
        for checkpoint in segment.checkpoints:
            writer.add_checkpoint(checkpoint)
        last_revision = segment.last_revision
    assert writer is not None, "there is nothing to merge"
    return writer.finish(last_revision)


def base_reason(timeline: Timeline, now_ms: int, every_s: float) -> str:
    """Return why another base should be made after the newest one; empty if none should."""
    newest = max(timeline.bases, key=lambda each: (each.last_revision, each.time_ms))
    since = [each.size_bytes for each in timeline.changes if each.last_revision > newest.last_revision]
    if now_ms - newest.time_ms >= max(every_s * 1000, 0 if since else IDLE_BASE_EVERY_MS):
        return "the last one is old"
    if sum(since) > newest.size_bytes + GROWTH_BYTES_MIN:
        return "there are many changes since the last one"
    return ""
