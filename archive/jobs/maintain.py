"""Carry out the decisions of archive/upkeep.py: merge segments, and add bases."""

from __future__ import annotations

import io
from functools import partial
from typing import Final

from actcd.archive.base import write_base
from actcd.archive.catalog import BASE, Catalog, Entry
from actcd.archive.errors import ArchiveError, DamagedSegment, NoSuchObject, ObjectsError
from actcd.archive.identity import Refused, read_identity
from actcd.archive.jobs.shared import RETRY_S, Shared
from actcd.archive.source import checkpoint
from actcd.archive.upkeep import base_reason, merge, merges, superseded
from actcd.client.errors import EtcdError, Unavailable

ROUND_S: Final = 60.0
"""Interval between listings of the archive."""
_RETRY_S_MAX: Final = 60.0


class Maintenance:
    """Keeps the timeline of a session restorable, with few segments."""

    def __init__(self, shared: Shared) -> None:
        self._shared = shared
        self._replaced: set[str] = set()
        """Segments that were superseded a round ago."""
        self._damaged: set[Entry] = set()

    def run(self) -> None:
        """Work until the session ends."""
        shared = self._shared
        round_s, retry_s, reason = shared.now_s(), RETRY_S, ""
        while not shared.ending.is_set():
            try:
                if shared.now_s() - round_s >= ROUND_S:
                    reason = self._round() or reason
                    round_s = shared.now_s()
                if shared.recorder.needs_base:
                    reason = "the archive does not contain the whole state"
                if reason:
                    self._make_base(reason)
            except (ArchiveError, EtcdError, OSError) as error:
                if not shared.ending.is_set():
                    shared.errors.note(BASE, error)
                shared.ending.wait(retry_s)
                if not isinstance(error, ObjectsError):  # each attempt may cost the source a snapshot
                    retry_s = min(2 * retry_s, _RETRY_S_MAX)
            else:
                reason, retry_s = "", RETRY_S
                shared.errors.clear(BASE)
                shared.ending.wait(min(shared.poll_s, 1.0))

    def _round(self) -> str:
        """Check the catalog, and merge segments. Return why a base is needed; empty if none is."""
        shared = self._shared
        try:
            read_identity(shared.objects)
        except (NoSuchObject, Refused) as error:
            shared.end(error)
            return ""
        archived = shared.recorder.archived_revision
        timeline = Catalog.of(shared.objects.list(f"{shared.timeline:04}")).newest
        replaced = {each.path for each in superseded(timeline)}
        shared.objects.delete(sorted(replaced & self._replaced))
        self._replaced = replaced
        now_ms = shared.time_ms()
        for group in merges(timeline.without(self._damaged), now_ms):
            if not shared.ending.is_set():
                self._merge(group)
        if timeline.without(self._damaged).latest() < archived:
            return "segments are missing or damaged"
        return base_reason(timeline, now_ms, shared.options.base_every_s)

    def _merge(self, group: list[Entry]) -> None:
        objects, out = self._shared.objects, io.BytesIO()
        current = group[0]
        try:
            merge((objects.segment((current := each).path, each.size_bytes) for each in group), out.write)
        except DamagedSegment as error:
            self._damaged.add(current)
            self._shared.logger.warning("a segment is damaged, so a new base follows", error=str(error))
        else:
            objects.put(group[-1]._replace(first_revision=group[0].first_revision).path, out.getvalue())

    def _make_base(self, reason: str) -> None:
        shared = self._shared
        began_s, received = shared.now_s(), shared.recorder.received_revision
        with shared.temporary_file() as file:
            with shared.snapshot() as snapshot:
                time_ms = shared.time_ms()
                made, auth = write_base(snapshot, file.write, partial(checkpoint, shared.source), time_ms)
            if made.last_revision < received:
                raise Unavailable(f"the snapshot is of revision {made.last_revision}, and {received} was seen before")
            shared.put_from_snapshot(
                Entry(made.first_revision, made.last_revision, time_ms, shared.timeline, BASE), file
            )
        with shared.changed:
            shared.auth = auth
            shared.recorder.archived_base(made.last_revision)
        shared.logger.info(
            "archived the whole state",
            reason=reason,
            revision=made.last_revision,
            rows=made.row_count,
            size_bytes=made.size_bytes,
            took_s=round(shared.now_s() - began_s, 3),
        )
