"""One session of a writer, from taking a timeline's lock to releasing it: its state, and what each message changes.

It belongs to WriterActor, and makes no requests.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.errors import ArchiveError, BrokenTimeline
from actcd.archive.format.catalog import AUTH
from actcd.archive.format.layout import CLOCK_BEHIND_MS_MAX, AuthMark, Stamp
from actcd.archive.timelines.writer_lock import WriterProgress
from actcd.archive.writing.events import Received
from actcd.archive.writing.jobs import messages as m
from actcd.archive.writing.jobs.auth import AuthActor
from actcd.archive.writing.jobs.bases import BaseActor
from actcd.archive.writing.jobs.maintain import UpkeepActor
from actcd.archive.writing.jobs.probe import ProbeActor
from actcd.archive.writing.jobs.prune import PruneActor
from actcd.archive.writing.jobs.receive import WatchActor
from actcd.archive.writing.jobs.upload import UploadActor
from actcd.archive.writing.options import Status
from actcd.archive.writing.recognition import Landmarks
from actcd.archive.writing.recorder import Recorder, SteadyClock
from actcd.archive.writing.snapshots import SegmentMaker
from actcd.archive.writing.source import Borrowed
from actcd.client.errors import Unavailable

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.archive.writing.error_log import ErrorLog
    from actcd.archive.writing.jobs.job import World

_SILENT_MS_MAX: Final = 60_000
"""A watch that delivers nothing for this long, although the store has later revisions, ends the session."""
_COMPARED_AFTER_PAUSE: Final = 2
"""Revisions that are read again after a full buffer has ended the watch. More would slow down catching up."""
_CHECK: Final = "check"
"""The name under which a timeline that cannot be restored counts as a failing job, until a base has mended it."""


class _Probe(NamedTuple):
    """A revision of the store, and the time at which its read began."""

    revision: int
    monotonic_ms: int
    wall_ms: int


class Session:
    """The buffer of changes, and the jobs that fill and empty it."""

    def __init__(self, world: World, start: m.Acquired, errors: ErrorLog, tell: Callable[[object], None]) -> None:
        """Start the jobs. They report through *tell*, and the caller passes each report to `handle`."""
        self._source = Borrowed(world.source)
        self._world = world = world._replace(source=self._source)
        self._errors = errors
        tip, now = start.tip, world.clocks()
        timeline = tip.line.timeline
        self.timeline = timeline.number
        self._cluster_id = start.cluster_id
        self._position = start.position
        self._chain = tip.next_chain(now.wall_ms)
        has_base = tip.is_confirmed and 0 < tip.known.revision <= timeline.latest()
        last_ms = max((start.complete_ms, *(each.time_ms for each in timeline.entries))) or now.wall_ms
        self._recorder = Recorder(
            tip.known.revision or start.position.revision,
            tip.known.digests if tip.is_confirmed else {},
            SteadyClock(last_ms),
            has_base=has_base,
        )
        self._uploaded_revision = tip.known.revision
        self._complete_ms = start.complete_ms
        self._unreached: list[_Probe] = []
        """The first and the last probe whose revisions are not archived yet."""
        self._received_ms = now.monotonic_ms
        """When the watch last connected, delivered changes, or was not expected to deliver any."""
        self._users_ms = now.monotonic_ms
        """When the archive was last known to have the store's users and roles."""
        self._is_check_outdated = False
        """Whether a base was written since the last check was ordered, whose listing may therefore lack it."""
        self._base_ms = max((each.time_ms for each in timeline.bases), default=now.wall_ms)
        self._auth = tip.auth
        self._fault_ms: int | None = None
        """The time since which the timeline cannot be restored."""
        self._ordered_base: m.MakeBase | None = None
        self._compact_revision = 0 if tip.is_confirmed else None
        """The store's last known compaction. None until the first probe, if the timeline's end is compacted."""
        self._is_uploader_ready = False
        self._is_watch_waiting = False
        """Whether WatchActor has no watch, and waits for Resume."""
        self._was_full = False
        """Whether a full buffer has ended the last watch."""
        self._has_ordered_check = False
        """Whether the first check was ordered. UpkeepActor asks for each later one."""
        self._needs_choice = False
        """Whether a restore of this store needs --timeline."""
        self.is_ending = False
        maker = SegmentMaker(self._source, self.timeline, world.options.folder, world.recipients)
        spawn = world.host.spawn
        self._watch = spawn(WatchActor, world, tell)
        self._upload = spawn(UploadActor, world, tell, self.timeline)
        self._bases = spawn(BaseActor, world, tell, maker)
        self._users = spawn(AuthActor, world, tell, maker, start.position)
        self._upkeep = spawn(UpkeepActor, world, tell, start)
        self._others = [spawn(ProbeActor, world, tell, start.position)]
        if world.options.prune is not None:
            self._others.append(spawn(PruneActor, world, tell))
        world.logger.info(
            "recording changes", url=world.objects.url, timeline=self.timeline, revision=self._recorder.next_revision
        )
        if has_base:
            self._users.tell(m.AuthArchived(start.auth))
            self._order_check()
        self._advance()

    @property
    def is_flushed(self) -> bool:
        """Whether all received changes are in the archive."""
        return self._recorder.is_flushed

    @property
    def progress(self) -> WriterProgress:
        """The end of the timeline, for its lock."""
        return WriterProgress(self._uploaded_revision, self._complete_ms, self._position, self._auth)

    def status(self) -> Status:
        """Return the state of the timeline."""
        now, recorder = self._world.clocks(), self._recorder
        users_age_s = (now.monotonic_ms - self._users_ms) / 1000
        since_ms = [probe.monotonic_ms for probe in self._unreached]
        if self._fault_ms is not None:
            since_ms.append(self._fault_ms)
        lag_s = max(recorder.lag_s(now), (now.monotonic_ms - min(since_ms, default=now.monotonic_ms)) / 1000)
        return Status(
            writing=True,
            lag_s=max(lag_s, users_age_s) if AUTH in self._errors else lag_s,
            lag_revisions=recorder.lag_revisions,
            revision=recorder.archived_revision,
            timeline=self.timeline,
            base_age_s=max(now.wall_ms - self._base_ms, 0) / 1000,
            users_age_s=users_age_s,
            needs_choice=self._needs_choice,
        )

    def retry_uploads(self) -> None:
        """End the pauses after failed uploads, because an outage of the archive has ended."""
        self._upload.tell(m.Retry())
        self._bases.tell(m.Retry())

    def end(self) -> None:
        """Stop all jobs but the upload, which gets the remaining changes."""
        if not self.is_ending:
            self.is_ending = True
            self._source.close()
            self._recorder.disconnect(self._world.clocks())
            for job in (self._watch, self._bases, self._users, self._upkeep, *self._others):
                job.stop(block=False)
            self._upload.tell(m.Retry())
            self._advance()

    def close(self) -> None:
        """Stop all jobs. Changes that are not uploaded are left to the next session, which reads them again."""
        self._upload.stop(block=False)
        self.end()

    def handle(self, message: object) -> None:
        """Handle a message from a job. Raises an error if the session must end."""
        recorder, now = self._recorder, self._world.clocks()
        match message:
            case Received() if not self.is_ending:
                self._received_ms = now.monotonic_ms if message.rows else self._received_ms
                recorder.take(message, now)
            case m.Packed():
                recorder.packed(*message)
            case m.Uploaded(last_revision=revision):
                recorder.archived()
                self._note_archived(revision)
            case m.Ready():
                self._is_uploader_ready = True
            case _ if self.is_ending:
                pass
            case m.Connected():
                self._received_ms = now.monotonic_ms
                recorder.connect(message.store_revision, now)
            case m.Paused(is_open=True):
                self._was_full = recorder.is_full
                self._watch.tell(m.Disconnect() if recorder.is_full else m.Resume(None))
            case m.Paused() | m.Failed(job=WatchActor.name):
                recorder.disconnect(now)
                self._is_watch_waiting = isinstance(message, m.Paused)
            case m.Skipped(compact_revision=revision):
                self._world.logger.warning(
                    "changes were compacted before they could be archived",
                    first_revision=recorder.next_revision,
                    last_revision=revision,
                )
                self._skip(revision)
            case m.Compacted():
                recorder.compacted(*message)
                self._compact_revision = message.compact_revision
            case m.Probed():
                self._take_probe(message)
            case m.BaseArchived():
                self._take_base(message)
            case m.AuthSeen():
                self._take_auth(message)
            case m.CheckDue():
                self._order_check()
            case m.Checked():
                self._take_check(message)
            case m.Doubted(reason=reason):
                self._needs_choice = bool(reason)
                if reason:
                    self._world.logger.warning("a restore of this store needs --timeline", reason=reason)
        self._advance()

    def _advance(self) -> None:
        """Give the jobs the work that is due."""
        recorder = self._recorder
        # Only full segments are added during an outage, so that catching up takes few requests.
        while recorder.has_segment or (recorder.has_changes and (self._is_uploader_ready or self.is_ending)):
            self._cut()
        if self.is_ending:
            return
        if self._is_watch_waiting and recorder.has_room:
            self._is_watch_waiting = False
            known = self._known
            if self._was_full:
                known = known._replace(digests=dict(sorted(known.digests.items())[-_COMPARED_AFTER_PAUSE:]))
            self._was_full = False
            self._watch.tell(m.Resume(known._replace(cluster_id=self._cluster_id)))
        # A gap begins a new chain, so later changes could not continue a base that was ordered before it.
        expects_gap = self._compact_revision is None or self._compact_revision > recorder.next_revision
        if recorder.needs_base and not expects_gap:
            self._order_base("the archive does not contain the whole state")

    def _cut(self) -> None:
        recorder = self._recorder
        cut = recorder.cut(self._stamp)
        for jump in cut.jumps:
            self._world.logger.warning(
                "the clock was changed, so recorded times are inexact",
                by_s=jump.jump_ms / 1000,
                revision=jump.revision,
            )
        self._upload.tell(m.Upload(cut, list(recorder.new_leases)))
        recorder.new_leases.clear()
        self._is_uploader_ready = False

    def _skip(self, compact_revision: int) -> None:
        """Skip compacted revisions, and start a new chain so that a clone's changes cannot join the next base."""
        while self._recorder.has_changes:
            self._cut()
        self._recorder.skip(compact_revision)
        self._chain = max(self._world.clocks().wall_ms, self._chain + 1)

    @property
    def _known(self) -> Landmarks:
        return Landmarks(self._recorder.received_revision, self._position, self._recorder.digests)

    @property
    def _stamp(self) -> Stamp:
        return Stamp(self._chain, self._position, (self._auth,) if self._auth else ())

    def _time_ms(self) -> int:
        return self._recorder.time_ms(self._world.clocks())

    def _order_base(self, reason: str) -> None:
        if self._ordered_base is None:
            self._ordered_base = m.MakeBase(reason, self._known, self._stamp, self._time_ms())
            self._bases.tell(self._ordered_base)

    def _order_check(self) -> None:
        self._has_ordered_check = True
        self._is_check_outdated = False
        auth = self._auth.version if self._auth else None
        self._upkeep.tell(m.Check(self._uploaded_revision, self._time_ms(), auth, self._chain))

    def _note_archived(self, revision: int) -> None:
        self._uploaded_revision = max(self._uploaded_revision, revision)
        for probe in self._unreached:
            if probe.revision <= self._uploaded_revision:
                self._complete_ms = max(self._complete_ms, probe.wall_ms)
        self._unreached = [probe for probe in self._unreached if probe.revision > self._uploaded_revision]

    def _take_probe(self, probe: m.Probed) -> None:
        recorder, now = self._recorder, self._world.clocks()
        self._position = probe.position
        self._compact_revision = self._compact_revision or 0  # the job reports a compaction before its probe
        recorder.store_revision = max(recorder.store_revision, probe.revision)
        self._unreached[1:] = []
        began_wall_ms = now.wall_ms - (now.monotonic_ms - probe.began_ms)
        self._unreached.append(_Probe(probe.revision, probe.began_ms, began_wall_ms))
        self._note_archived(0)
        if (behind_ms := self._time_ms() - now.wall_ms) > CLOCK_BEHIND_MS_MAX:
            raise BrokenTimeline(f"the clock is {behind_ms // 1000} s behind the last time in the archive")
        if probe.revision <= recorder.received_revision or not recorder.is_flushed:
            self._received_ms = now.monotonic_ms
        elif now.monotonic_ms - self._received_ms > _SILENT_MS_MAX:
            raise Unavailable(f"the watch does not deliver revision {recorder.next_revision}")

    def _take_base(self, base: m.BaseArchived) -> None:
        order, self._ordered_base = self._ordered_base, None
        self._base_ms, self._fault_ms = base.entry.time_ms, None
        self._is_check_outdated = True
        self._errors.clear(_CHECK)
        if order is not None and order.stamp.chain == self._chain:  # else a gap has followed, which needs its own base
            self._recorder.archived_base(base.entry.last_revision)
        self._note_archived(base.entry.last_revision)
        self._users.tell(m.AuthArchived(base.auth))
        if not self._has_ordered_check:
            self._order_check()

    def _take_auth(self, seen: m.AuthSeen) -> None:
        if seen.is_archived:
            self._users_ms = self._world.clocks().monotonic_ms
        if self._auth is None or self._auth.version != seen.version:
            self._auth = AuthMark(seen.revision or self._recorder.received_revision, self._time_ms(), seen.version)

    def _take_check(self, checked: m.Checked) -> None:
        if self._is_check_outdated:
            return
        if checked.fault:
            if self._fault_ms is None:
                self._fault_ms = self._world.clocks().monotonic_ms
            self._errors.note(_CHECK, ArchiveError(checked.fault))
            self._order_base("segments are missing or unreadable")
            return
        self._base_ms = checked.base_ms
        if checked.is_auth_missing:
            self._users.tell(m.AuthArchived(None))
        if checked.base_reason:
            self._order_base(checked.base_reason)
