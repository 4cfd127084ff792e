"""A recovered cluster, or one that a person names, continues an archive. A drill beside a running cluster does not."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

from actcd.archive.errors import ColdObject, NoSuchObject, OtherHistory
from actcd.archive.format.catalog import Catalog, Timeline, changes_from
from actcd.archive.timelines.addresses import read_peer_urls
from actcd.archive.timelines.descriptors import change_descriptor
from actcd.archive.timelines.identity import UnusableArchive, read_identity, set_owner
from actcd.archive.timelines.lineage import Line, lines_of
from actcd.archive.timelines.origin import origin_path
from actcd.archive.timelines.recent import list_recent
from actcd.archive.timelines.writer_lock import RENEW_S, STALE_S
from actcd.archive.writing.recognition import find_timeline, new_origin
from actcd.core.membership.succession import are_related
from actcd.core.seats.recovery import Predecessor

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.writing.source import Source

_POLL_S: Final = 0.5
_HANDOVER_S: Final = RENEW_S
"""Another writer of the same store takes a released lock within this time."""


def predecessor_in(
    objects: Objects, cluster_ids: Iterable[int], sleep: Callable[[float], None] = time.sleep
) -> Predecessor | None:
    """Return the archive's cluster for a new one on the seats of *cluster_ids*, unless its writer runs elsewhere.

    Raises ArchiveError.
    """
    try:
        owner_id = read_identity(objects).owner_id
    except NoSuchObject:
        return None
    catalog = list_recent(objects)
    is_here = any(are_related(owner_id, it) for it in cluster_ids)
    if not is_here and _are_written(objects, catalog.timelines, sleep):
        return None
    archived = [line.origin.cluster_id for line in reversed(lines_of(objects, catalog)) if line.origin]
    return Predecessor(
        tuple(each for each in dict.fromkeys((*archived, owner_id)) if are_related(each, owner_id)),
        max((each.last_revision for each in catalog.timelines), default=0),
        () if is_here else read_peer_urls(objects, catalog.newest.number),
    )


def adopt(source: Source, objects: Objects, now_ms: int, sleep: Callable[[float], None] = time.sleep) -> int:
    """Give the archive to the store at *source*, and make its timeline the default. Return the timeline's number.

    Raises ArchiveError and EtcdError.
    """
    lines = lines_of(objects, list_recent(objects))
    try:
        own = find_timeline(source, objects, lines).line
    except ColdObject, OtherHistory:
        own = None
    others = [each for each in lines if each is not own]
    if _are_written(objects, [each.timeline for each in others], sleep):
        raise UnusableArchive(
            f"another running cluster is being archived in {objects.url}: stop it first. Nothing was changed"
        )
    lines = lines_of(objects, list_recent(objects))  # writers may have added segments during that wait
    new = new_origin(source, [each for each in lines if own is None or each.number != own.number], now_ms)
    set_owner(objects, lines, new.cluster_id)
    if own is not None:
        # Without an origin, it may have begun at any time after the earlier timelines.
        earliest_ms = max((each.end_ms for each in lines if each.number < own.number), default=own.began_ms)
        origin = own.origin or new._replace(began_ms=min(earliest_ms, own.began_ms))
        origin = origin._replace(ends=new.ends, cluster_id=new.cluster_id, is_adopted=True)
        change_descriptor(objects, origin_path(own.number), origin.encode())
        return own.number
    number = lines[-1].number + 1 if lines else 1
    objects.put_new(origin_path(number), new._replace(is_adopted=True).encode())
    return number


def _are_written(objects: Objects, timelines: Sequence[Timeline], sleep: Callable[[float], None]) -> bool:
    """Return whether *timelines* keep changing for STALE_S. A writer may briefly outlive its store."""
    seen: object = None
    waited_s = changed_s = 0.0
    while timelines:
        ends = [_end_of(objects, each) for each in timelines]
        is_held = any(each.is_held for each in ends)
        if (found := [(each.claim, each.timeline.last_revision) for each in ends]) != seen:
            seen, changed_s = found, waited_s
        if is_held and changed_s >= STALE_S:
            return True
        if waited_s - changed_s >= (STALE_S if is_held else _HANDOVER_S):
            break
        sleep(_POLL_S)
        waited_s += _POLL_S
    return False


def _end_of(objects: Objects, timeline: Timeline) -> Line:
    """Return the present end of *timeline*, without a listing of all its segments."""
    first = timeline.changes[-1].first_revision if timeline.changes else 0
    newer = Catalog.of(objects.list(*changes_from(timeline.number, first))).newest.changes
    return Line(objects, Timeline(timeline.number, newer), ())
