"""UpkeepActor: checks each minute that the timeline can be restored, and merges segments (timelines/upkeep.py)."""

from __future__ import annotations

import io
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Final, final, override

from actcd.archive.errors import ColdObject, Denied, ObjectsError, Unreadable
from actcd.archive.format.base import auth_version_in
from actcd.archive.format.catalog import NotCovered, Timeline
from actcd.archive.format.joins import agree, check, intact_cover
from actcd.archive.timelines import upkeep
from actcd.archive.timelines.addresses import keep_peer_urls
from actcd.archive.timelines.identity import keep_archive, replace_identity, set_owner
from actcd.archive.timelines.lineage import candidates, lines_of
from actcd.archive.timelines.origin import keep_origin, read_origin
from actcd.archive.timelines.recent import list_recent, list_timeline
from actcd.archive.timelines.writer_lock import read_claim
from actcd.archive.writing.jobs.job import Job
from actcd.archive.writing.jobs.messages import Check, CheckDue, Checked, Doubted
from actcd.archive.writing.recognition import check_duplicates, check_users, confirm_end
from actcd.archive.writing.source import peer_urls

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.format.catalog import Cover, Entry
    from actcd.archive.format.segment import Segment
    from actcd.archive.writing.jobs.job import World
    from actcd.archive.writing.jobs.messages import Acquired

ROUND_S: Final = 60.0
"""Interval between listings of the archive."""
REREAD_BYTES: Final = 1 << 20
"""Each segment is read back once. After that, a round rereads on average this many bytes of the segments that a restore
needs."""
_REQUEST_BYTES: Final = 64 << 10
"""The size that a small segment counts for in REREAD_BYTES."""
_MERGE_ATTEMPTS_MAX: Final = 3
"""Segments stay as they are after this many failed uploads of their merged one, which would only save objects."""
_DENIED_S: Final = 3600.0
"""Pause of deletions after one was denied."""


@final
class UpkeepActor(Job):
    """Reports the result of the check before it merges or deletes, so that neither can hold up a base."""

    name = "upkeep"

    def __init__(self, dispatcher: Dispatcher, world: World, tell: Callable[[object], None], start: Acquired) -> None:
        super().__init__(dispatcher, world, tell)
        self._timeline = start.tip.line.number
        self._cluster_id = start.cluster_id
        self._order: Check | None = None
        self._has_checked = False
        """Whether the last round got as far as reporting its check. A later failure does not delay the backup."""
        self._has_worked = False
        """Whether the last round ran to its end."""
        self._is_identity_cold = False
        self._origin = start.tip.line.origin
        self._revision = start.position.revision
        """The store's revision in the last round."""
        self._doubt = ""
        """The last reported reason why restores need --timeline; empty if there is none."""
        self._last_number = self._timeline
        """The newest timeline in the last listing of the whole archive."""
        self._other_ends: dict[int, int] = {}
        """For each other timeline, its last revision in the last listing of the whole archive."""
        self._others: object = None
        """What the timelines before and after this one showed in the last round."""
        self._first_revision: int | None = start.tip.line.timeline.listed_from
        """Changes before this revision are no longer listed: they are merged, and the last state does not need them.
        None: the next round looks for it."""
        self._failed_merges: Counter[Entry] = Counter()
        """The number of failed attempts to merge a group, by its last segment."""
        self._read: dict[Entry, Segment] = {}
        """Segments that were read back and are intact, the least recently read first."""
        self._reread_bytes = 0
        """The unused part of the REREAD_BYTES of earlier rounds."""
        self._unreadable: dict[Entry, str] = {}
        """Segments that could not be read back, with the error of each."""
        self._replaced: set[Entry] = set()
        """Segments that were superseded a round ago."""
        self._denied_s: float | None = None
        """When the bucket last denied a deletion."""
        self._auth: Entry | None = None
        """The newest segment with users and roles in the last round."""
        self._mismatch: Entry | None = None
        """That segment, if its version differed from the store's. After two such rounds, users are archived again."""

    @override
    def setup(self) -> None:
        pass

    @override
    def take(self, message: Check) -> None:
        self._order = message
        self.wake()

    @override
    def retry_pause_s(self, error: Exception) -> float:
        return max(ROUND_S / 4, 0.05)

    @override
    def delays_backup(self, error: Exception) -> bool:
        return not self._has_checked

    @override
    def has_recovered(self) -> bool:
        return self._has_worked

    @override
    def step(self) -> float | None:
        order, self._order = self._order, None
        self._has_checked = self._has_worked = False
        if order is None:
            self.tell(CheckDue())
            return None
        world = self.world
        self._keep_identity(order.time_ms)
        self._origin = keep_origin(world.objects, self._timeline, self._origin)  # before the check, which can fail
        timeline = self._list(self._timeline, self._first_revision)
        cover = self._check(timeline, order)
        self._has_checked = True
        keep_peer_urls(world.objects, self._timeline, peer_urls(world.source))
        self._check_default()
        self._revision = max(self._revision, order.revision)
        intact = timeline.without(self._unreadable)
        for group in upkeep.merges(intact, order.time_ms):
            if self._failed_merges[group[-1]] < _MERGE_ATTEMPTS_MAX:
                self._merge(group)
        # If two stores have written, the wider segment may be that of the other one.
        needed = set(cover.changes if cover else intact.changes)
        self._delete({entry: wider for entry, wider in upkeep.superseded(intact).items() if entry not in needed})
        self._forget(timeline, cover, order.time_ms)
        self._has_worked = True
        return ROUND_S

    def _keep_identity(self, now_ms: int) -> None:
        """Write `archive.json` again if the bucket's rules have removed it or made it cold. Each start reads it."""
        world = self.world
        try:
            if keep_archive(world.objects, self._cluster_id, now_ms):
                world.logger.warning("wrote the missing archive.json again", url=world.objects.url)
            self._is_identity_cold = False
        except ColdObject as error:
            if not self._is_identity_cold:
                world.logger.warning("an object is in cold storage", error=str(error))
            self._is_identity_cold = True
            with suppress(Denied):
                replace_identity(world.objects, self._cluster_id, now_ms)

    def _list(self, number: int, first_revision: int | None) -> Timeline:
        return list_timeline(self.world.objects, number, first_revision)

    def _segment(self, entry: Entry) -> Segment:
        """Return a segment that has been read back. Raises Unreadable."""
        if entry not in self._read:
            try:
                self._read[entry] = check(self.world.objects.segment(entry.path, entry.size_bytes), entry)
            except Unreadable as error:
                if entry not in self._unreadable:
                    self._warn_of(error)
                self._unreadable[entry] = str(error)
                raise
        return self._read[entry]

    def _warn_of(self, error: Unreadable) -> None:
        if isinstance(error, ColdObject):
            self.world.logger.warning("an object is in cold storage", error=str(error))
        else:
            self.world.logger.warning("a segment is damaged", error=str(error))

    def _check(self, timeline: Timeline, order: Check) -> Cover | None:
        """Report whether the last state can be restored, and return its segments. Raises OtherHistory."""
        world = self.world
        confirm_end(world.source, world.objects, timeline)
        self._reread()
        faults = dict(self._unreadable)
        revision = max(order.revision, timeline.last_revision)
        try:
            cover = intact_cover(timeline, revision, self._segment, faults)
        except NotCovered as error:
            self._first_revision = None
            fault = f"the last state cannot be restored: {next(iter(faults.values()), error)}"
            self.tell(Checked(fault=fault, base_reason="", base_ms=0, is_auth_missing=False))
            return None
        reason = upkeep.base_reason(timeline.without(faults), order.time_ms, world.options.base_every_s)
        if self._segment(cover.base).encrypted != (world.recipients.fingerprint if world.recipients else ""):
            reason = "the keys for encryption have changed"
        if self._segment(cover.base).stamp.chain not in {0, order.chain}:  # builds before 0.1.0 wrote no chains
            reason = "the next changes would not continue the last sound base"
        if any(self._segment(each).stamp.lacks_ttls_until > cover.base.last_revision for each in cover.changes):
            reason = "the TTLs of some leases are missing"
        auth = timeline.auth_at(revision)
        before, self._mismatch = self._mismatch, None
        with suppress(Unreadable):
            archived = auth_version_in(self._segment(auth or cover.base))
            if order.auth not in {None, archived}:
                check_users(world.source, archived)
                self._mismatch = auth
        is_foreign = before is not None and before == self._mismatch
        is_missing = auth in self._unreadable or self._has_lost_auth(timeline) or is_foreign
        self.tell(Checked(fault="", base_reason=reason, base_ms=cover.base.time_ms, is_auth_missing=is_missing))
        self._auth = auth
        return cover

    def _has_lost_auth(self, timeline: Timeline) -> bool:
        """Return whether the newest users and roles in *timeline* are older than those of the last round."""
        newest = timeline.auth_at(timeline.last_revision)
        if newest is None or self._auth is None:
            return False
        return (newest.last_revision, newest.time_ms) < (self._auth.last_revision, self._auth.time_ms)

    def _reread(self) -> None:
        """Forget the segments that were read longest ago, so that damage to them is found."""
        self._reread_bytes += REREAD_BYTES
        for entry in list(self._read):
            if entry.size_bytes > self._reread_bytes or self._reread_bytes < _REQUEST_BYTES:
                return
            self._reread_bytes -= max(entry.size_bytes, _REQUEST_BYTES)
            del self._read[entry]
        self._reread_bytes = 0

    def _check_default(self) -> None:
        """Report whether restores take this timeline by default.

        That lists the whole archive, so it is repeated only while there is a doubt, or another timeline has changed.
        """
        objects, number = self.world.objects, self._timeline
        others = (
            [read_claim(objects, each) for each in range(self._last_number + 1) if each != number],
            [read_origin(objects, each) for each in range(number, self._last_number + 2)],
            # A lock stays the same while segments renew it, or if the bucket forbids replacing it.
            [self._list(each, revision + 1).entries for each, revision in self._other_ends.items()],
        )
        if not self._doubt and others == self._others:
            return
        lines = lines_of(objects, list_recent(objects))
        if not any(each.number == number and each.timeline.bases for each in lines):
            return
        newest = candidates(lines)[-1]
        doubt = newest.doubt() if newest.number == number else f"another store has timeline {newest.number}"
        if not doubt:
            with suppress(ColdObject, Denied):
                set_owner(objects, lines, self._cluster_id)
        self._others, self._last_number = others, lines[-1].number
        self._other_ends = {each.number: each.timeline.last_revision for each in lines if each.number != number}
        if doubt != self._doubt:
            self._doubt = doubt
            self.tell(Doubted(doubt))
        if later := [each for each in candidates(lines) if each.number > number]:
            check_duplicates(self.world.source, objects, later, self._revision)

    def _merge(self, group: list[Entry]) -> None:
        """Merge each run of segments in *group* that belong together."""
        runs: list[list[Entry]] = [[]]
        for entry in group:
            try:
                segment = self._segment(entry)
                last = self._segment(runs[-1][-1]) if runs[-1] else None
                if last is not None and not _may_merge(last, segment):
                    runs.append([])
                runs[-1].append(entry)
            except Unreadable:
                runs.append([])
        for run in runs:
            if len(run) > 1:
                try:
                    self._merge_run(run)
                except ObjectsError:
                    self._failed_merges[group[-1]] += 1
                    raise

    def _merge_run(self, run: list[Entry]) -> None:
        out = io.BytesIO()
        try:
            upkeep.merge(map(self._segment, run), out.write)
        except Unreadable:  # since it was read back: the next round finds it
            self._read = {entry: each for entry, each in self._read.items() if entry not in run}
            return
        path = run[-1]._replace(first_revision=run[0].first_revision).path
        self.world.objects.put_segment(path, out.getvalue())
        self._unreadable = {entry: fault for entry, fault in self._unreadable.items() if entry.path != path}

    def _delete(self, superseded: dict[Entry, Entry]) -> None:
        """Delete segments that were superseded a round ago, if their replacements are intact and of the same store."""
        due, self._replaced = sorted(superseded.keys() & self._replaced), set(superseded)
        if self._denied_s is not None and self.world.now_s() - self._denied_s < _DENIED_S:
            return
        reread: set[Entry] = set()
        for entry in due:
            wider = superseded[entry]
            if wider not in reread:
                reread.add(wider)
                self._read.pop(wider, None)
            try:
                if wider not in self._unreadable and agree(self._segment(entry), self._segment(wider)):
                    self.world.objects.delete([entry.path])
            except Unreadable:  # if it is the part, and was read back before, the next round finds it
                self._read.pop(entry, None)
            except Denied as error:
                if self._denied_s is None:
                    self.world.logger.warning("merged segments cannot be deleted, so they stay", error=str(error))
                self._denied_s = self.world.now_s()
                return

    def _forget(self, timeline: Timeline, cover: Cover | None, now_ms: int) -> None:
        """Keep in memory and in listings only what the next round may need."""
        for entry in self._failed_merges.keys() - set(timeline.changes):
            del self._failed_merges[entry]
        if cover is None:
            self._read.clear()
            return
        needed = {cover.base, *cover.changes, self._auth}
        recent = {each for each in timeline.changes if now_ms - each.time_ms < 3 * upkeep.MINUTE_MS}
        self._read = {entry: each for entry, each in self._read.items() if entry in needed or entry in recent}
        open_ = [each for each in timeline.changes if now_ms - each.time_ms < 2 * upkeep.HOUR_MS or each in needed]
        doomed = self._replaced if self._denied_s is None else ()
        self._first_revision = min((each.first_revision for each in (*open_, *doomed)), default=timeline.listed_from)


def _may_merge(earlier: Segment, later: Segment) -> bool:
    """Return whether both fit in one segment, which has one chain, one set of keys and one format."""
    kinds = {(each.stamp.chain, each.encrypted, each.format) for each in (earlier, later)}
    return len(kinds) == 1 and agree(earlier, later)
