"""Add a base to an archive on request, beside its writer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.archive.errors import OtherHistory
from actcd.archive.format.encryption import Recipients
from actcd.archive.format.layout import Stamp
from actcd.archive.timelines.identity import ensure_archive
from actcd.archive.timelines.lineage import lines_of
from actcd.archive.timelines.recent import list_recent
from actcd.archive.writing.recognition import check_encryption, check_position, find_timeline
from actcd.archive.writing.snapshots import SegmentMaker
from actcd.archive.writing.source import cluster_and_revision

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Entry
    from actcd.archive.writing.options import Options
    from actcd.archive.writing.source import Source


def add_base(source: Source, objects: Objects, options: Options, wall_ms: Callable[[], int]) -> Entry:
    """Write a base to the timeline of the store. Raises ArchiveError, EtcdError and OSError."""
    recipients = Recipients(options.encrypt_to) if options.encrypt_to else None
    ensure_archive(objects, cluster_and_revision(source)[0], "", may_create=False)
    try:
        tip = find_timeline(source, objects, lines_of(objects, list_recent(objects)))
    except OtherHistory as error:
        raise OtherHistory(
            f"{objects.url} has no timeline of this store, which only a writer begins: {error}"
        ) from error
    check_encryption(objects, tip, recipients)
    stamp = Stamp(tip.next_chain(wall_ms()), check_position(source, tip.known))
    maker = SegmentMaker(source, tip.line.number, options.folder, recipients)
    made = maker.base(tip.known, stamp, lambda: max(wall_ms(), tip.line.complete_ms))
    with made.file:
        made.upload(objects)
    return made.entry
