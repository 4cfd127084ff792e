"""Remove the segments that a policy (retention.py) does not keep, after reading the bases that stand in for them."""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ColdObject, DamagedSegment
from actcd.archive.format.catalog import BASE
from actcd.archive.format.joins import agree, check
from actcd.archive.timelines.claims import prune_claims
from actcd.archive.timelines.retention import counted_now_ms, expendable

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.format.catalog import Entry, Timeline
    from actcd.archive.format.segment import Segment
    from actcd.archive.timelines.lineage import Line
    from actcd.archive.timelines.retention import Policy


class Pruning(NamedTuple):
    """The segments to remove, changes first."""

    entries: Sequence[Entry]
    faults: Sequence[str]
    """Descriptions of bases that cannot replace older segments. They stay, and so do those."""
    cold: Sequence[str]
    """The same for bases that cannot be checked, because of cold storage."""
    now_ms: int
    """The time from which the ages have counted."""


def plan_pruning(objects: Objects, lines: Sequence[Line], now_ms: int, policy: Policy, only: int = 0) -> Pruning:
    """Choose the segments to remove from all *lines*, or *only* from one. No key is needed. Raises ObjectsError."""
    read = cache(lambda entry: check(objects.segment(entry.path, entry.size_bytes), entry))
    counted_ms = counted_now_ms((each.timeline for each in lines), now_ms, policy)
    if counted_ms != now_ms and any(each.is_held for each in lines):  # a retired archive explains the gap until now
        now_ms = counted_ms
    entries: list[Entry] = []
    faults: list[str] = []
    cold: list[str] = []

    def unusable(timeline: Timeline, heirs: set[Entry]) -> set[Entry]:
        found = set()
        for base in sorted(heirs, reverse=True):
            try:
                if fault := _fault(base, timeline, read):
                    faults.append(fault)
                    found.add(base)
            except ColdObject as error:
                cold.append(str(error))
                return found | timeline.bases_until(base)  # they became cold before this one
        return found

    for timeline in (each.timeline for each in lines if only in {0, each.number}):
        usable = timeline
        old = expendable([usable], now_ms, policy)
        while found := unusable(usable, _heirs(usable, old)):
            usable = usable.without(found)
            old = expendable([usable], now_ms, policy)
        entries += old
    return Pruning(entries, faults, cold, now_ms)


def prune(objects: Objects, plan: Pruning) -> None:
    """Carry out *plan*. Raises ObjectsError."""
    objects.delete(entry.path for entry in plan.entries)
    for timeline in sorted({entry.timeline for entry in plan.entries}):
        prune_claims(objects, timeline)


def _heirs(timeline: Timeline, old: Sequence[Entry]) -> set[Entry]:
    """Return the bases that take the place of *old* segments: for each, the next one that remains."""
    removed = set(old)
    kept = sorted((each for each in timeline.bases if each not in removed), key=lambda each: each[1:3])
    ends = {each[1:3] for each in old if each.kind == BASE}
    ends |= {(max(each.last_revision for each in old), 0)} if old else set()
    return {next((base for base in kept if base[1:3] >= end), kept[-1]) for end in ends}


def _fault(base: Entry, timeline: Timeline, read: Callable[[Entry], Segment]) -> str:
    """Return why later states cannot be restored from *base*; empty if they can."""
    try:
        segment = read(base)
    except DamagedSegment as error:
        return str(error)
    fault = ""
    for entry in timeline.changes:
        if entry.first_revision <= base.last_revision + 1 <= entry.last_revision:
            with suppress(DamagedSegment):  # it cannot continue an older base either
                if agree(segment, read(entry)):
                    return ""
                fault = fault or f"{entry.path} does not continue {base.path}"
    return fault
