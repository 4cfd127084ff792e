"""LockActor: finds the timeline of the store or begins one, and takes, renews or watches its lock."""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Final, final

from actcd.archive.errors import ArchiveError, ObjectExists, ObjectsError, OtherHistory
from actcd.archive.format.catalog import Catalog, Timeline, changes_from
from actcd.archive.format.joins import check_last_overlap
from actcd.archive.timelines.identity import keep_archive
from actcd.archive.timelines.lineage import Line, lines_of
from actcd.archive.timelines.origin import origin_path
from actcd.archive.timelines.recent import list_recent
from actcd.archive.timelines.writer_lock import RENEW_S, STALE_S, Progress, WriterLock, read_claim
from actcd.archive.writing.jobs.job import RETRY_S, Job
from actcd.archive.writing.jobs.messages import Acquired, Displaced, Release, Released, StandingBy
from actcd.archive.writing.recognition import (
    archived_auth,
    check_encryption,
    check_position,
    confirm_end,
    find_timeline,
    has_forked,
    new_origin,
    read_tip,
)
from actcd.archive.writing.source import auth_version, cluster_and_revision
from actcd.client.errors import EtcdError
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.writing.jobs.job import World
    from actcd.archive.writing.recognition import Tip

_COMPARE_S: Final = 10.0
"""Interval at which a writer compares the end of the timeline with its store."""
_STANDBY_TIMEOUT_S: Final = 2.0


class AnotherStore(ArchiveError):
    """The archive is being written for another store with the same or a related cluster id."""


@final
class LockActor(Job):
    """A store without a timeline begins one as soon as it knows whether other stores are still being archived."""

    name = "lock"

    def __init__(self, dispatcher: Dispatcher, world: World, tell: Callable[[object], None], process: str) -> None:
        super().__init__(dispatcher, world, tell)
        self._process = process
        self._cluster_id = 0
        self._lock: WriterLock | None = None
        self._is_held = False
        self._holder = ""
        self._progress = Progress()
        self._release: Release | None = None
        self._has_written = False
        """Whether the last timeline was held by this process, so that no other writer has to be waited for."""
        self._lost = 0
        """The last timeline whose lock was taken from this process."""
        self._begun = 0
        """The last timeline that this process has begun."""
        self._broken = 0
        """This timeline and earlier ones must not be continued."""
        self._tip: Tip | None = None
        """The end of the timeline at the last comparison with the store, while this writer stands by."""
        self._users_revision = 0
        """The newest auth revision in the timeline, as of the last listing."""
        self._disputed = 0
        """The last timeline whose lock this writer has taken because of `_misses_users`."""
        self._has_warned = False
        self._looked_s = self._compared_s = 0.0
        self._newest = Timeline(0, ())
        self._sample = 0, 0
        """A revision of the store, and when it was read."""
        self._activity: object = None
        self._first_active_s = self._last_active_s = 0.0
        """When the writer of another store was first and last seen to be active."""
        self._first_ends: dict[int, int] = {}
        """The ends of the timelines at that first time."""

    @override
    def take(self, message: Progress | Release) -> None:
        if isinstance(message, Progress):
            self._progress = message
        else:
            self._release = message
            self.wake()

    @override
    def retry_pause_s(self, error: Exception) -> float:
        if isinstance(error, AnotherStore):
            return min(RENEW_S, 4 * self.world.poll_s)
        return RETRY_S

    @override
    def delays_backup(self, error: Exception) -> bool:
        lock, world = self._lock, self.world
        if lock is None or not isinstance(error, EtcdError | ObjectsError):
            return True
        if self._is_held:  # uploads do not wait for the lock, and report their own failures
            return False
        if not lock.has_other_writer(world.now_s()):  # the failed steps may have missed its activity
            with suppress(ObjectsError):
                found = self._list_newest(lock)
                self._newest = found if found.changes else self._newest
                lock.is_free(world.now_s(), self._archived)
        return not lock.has_other_writer(world.now_s())

    @override
    def has_recovered(self) -> bool:
        return self._is_held or self._tip is not None

    @override
    def step(self) -> float | None:
        world = self.world
        if self._release is not None:
            return self._end(self._release)
        if self._lock is None or not (self._is_held or self._tip):
            self._find()
        elif not self._is_held:
            self._stand_by(self._lock)
        elif not self._lock.keep(world.now_s(), self._progress):
            self._is_held, self._lost = False, self._lock.timeline
            world.logger.warning("another writer has taken over the archive", writer=_name(self._lock))
            self.tell(Displaced())
            return None
        elif world.now_s() - self._compared_s >= _COMPARE_S:
            self._compared_s = world.now_s()
            with suppress(EtcdError, ObjectsError):  # the other jobs report outages
                self._check_other_writers(self._lock)
        if self._lock is not None and self._lock.is_frozen and not self._has_warned:
            self._has_warned = True
            world.logger.warning("the lock cannot be replaced, so each renewal adds an object", url=world.objects.url)
        if not (self._is_held or self._tip):  # a timeline has just been begun
            return 0.01
        return min(2 * world.poll_s, 1.0) if self._is_held else min(world.poll_s, RENEW_S)

    def _end(self, release: Release) -> float | None:
        lock, now_s = self._lock, self.world.now_s()
        if lock is not None and release.is_broken and not release.is_last:
            self._broken, self._release = lock.timeline, None  # released only later, or others would continue it
            self._is_held = False
            return 0.0
        if lock is not None and self._is_held:
            with suppress(ObjectsError):  # it will be stale
                lock.release(now_s, release.progress)
        self._is_held, self._release, self._tip = False, None, None
        if release.is_last:
            self.tell(Released())
            return None
        return min(RETRY_S, self.world.poll_s)

    # -- the timeline ------------------------------------------------------------------------------------------------

    def _find(self) -> None:
        """Find the timeline of the store, and take its lock if that is free."""
        world, objects, before, self._tip = self.world, self.world.objects, self._tip, None
        cluster_id, _ = cluster_and_revision(world.source)
        if keep_archive(objects, cluster_id, world.clocks().wall_ms, is_first=not self._cluster_id):
            world.logger.info("created an archive", url=objects.url, cluster_id=f"{cluster_id:x}")
        self._cluster_id = cluster_id
        lines = lines_of(objects, list_recent(objects))
        try:
            tip = find_timeline(world.source, objects, [each for each in lines if each.number > self._broken])
        except OtherHistory as error:
            if lines:
                check_encryption(objects, read_tip(objects, lines[-1]), world.recipients)
            for line in lines:
                if before is not None and before.line.number == line.number == self._lost:
                    # Until this store has a timeline, restores take the clone that has displaced its writer.
                    self._has_written = has_forked(world.source, objects, before, line.timeline)
            self._begin(lines, error)
            return
        check_encryption(objects, tip, world.recipients)
        self._activity = None
        if self._lock is None or self._lock.timeline != tip.line.number:
            self._lock = WriterLock(objects, tip.line.number, world.options.name, self._process, world.options.every_s)
        lock, now_s, was_writer = self._lock, world.now_s(), self._has_written
        position = check_position(world.source, tip.known)
        self._note(tip, position.revision)
        auth = archived_auth(objects, tip.line)
        self._users_revision = auth.revision if auth else 0
        is_free = self._may_take(lock, now_s, position.revision)
        if (is_free or self._misses_users(lock)) and lock.take(now_s):
            self._disputed = self._disputed if is_free else lock.timeline
            self._is_held, self._has_written, self._tip, self._progress = True, True, None, Progress()
            complete_ms = tip.line.complete_ms if tip.known.revision else 0
            self.tell(Acquired(tip, cluster_id, position, auth, complete_ms))
            return
        if was_writer or _name(lock) != self._holder:
            world.logger.info("another writer writes the archive", writer=_name(lock))
        self._holder = _name(lock)
        self._report(position.revision)

    def _may_take(self, lock: WriterLock, now_s: float, store_revision: int | None) -> bool:
        assert self._tip is not None
        if not lock.is_free(now_s, self._archived, store_revision and self._comparable(store_revision)):
            return False
        return bool(lock.claim and lock.claim.is_released) or not self._is_reserved(self._tip)

    def _misses_users(self, lock: WriterLock) -> bool:
        """Return whether the store has newer users that the holder of the lock may never archive.

        A holder with this writer's name usually runs on a cloned disk, and then leaves the timeline when it is
        displaced. If it stays, it is of the same store, so this is tried only once.
        """
        if self._users_revision and self._disputed != lock.timeline and _name(lock) == self.world.options.name:
            with suppress(EtcdError):
                return self._comparable(auth_version(self.world.source).revision) > self._users_revision
        return False

    def _is_reserved(self, tip: Tip) -> bool:
        """Return whether another writer has just begun the timeline. While it is empty, many stores would match it."""
        origin = tip.line.origin
        if origin is None or origin.is_adopted or self._archived or tip.line.number == self._begun:
            return False
        return abs(self.world.clocks().wall_ms - origin.began_ms) < STALE_S * 1000

    def _has_rival(self, lines: Sequence[Line], reason: OtherHistory) -> bool:
        """Return whether another store is archived beside this one. Raises AnotherStore until that is known."""
        if self._has_written or not lines:
            return False
        ends = lines[-1].origin.ends if lines[-1].origin else {}  # their writers were waited for then
        held = [it for it in lines if it.end_ms != ends.get(it.number) and it.is_held]
        active = [(it.claim, it.timeline.last_revision) for it in held]
        if of_whole_archive := read_claim(self.world.objects, 0):
            active.append((of_whole_archive, 0))
        now_s = self.world.now_s()
        if self._activity is None:
            self._first_active_s, self._first_ends = now_s, {each.number: each.end_ms for each in lines}
        if active != self._activity:
            self._activity, self._last_active_s = active, now_s
        if self._last_active_s - self._first_active_s > STALE_S:
            return True
        if active and now_s - self._last_active_s < STALE_S:
            raise AnotherStore(
                f"this store is not archived yet: it continues no timeline of {self.world.objects.url}, and waits up "
                f"to {2 * STALE_S:.0f} s for the writer of the other store to end"
            ) from reason
        return False

    def _begin(self, lines: Sequence[Line], reason: OtherHistory) -> None:
        world, has_rival = self.world, self._has_rival(lines, reason)
        number = lines[-1].number + 1 if lines else 1
        now_ms = world.clocks().wall_ms
        origin = new_origin(world.source, lines, now_ms, has_restored_log=world.options.has_restored_log)
        if has_rival:  # so that readers see at once that the other timeline went on
            origin = origin._replace(ends=self._first_ends)
        with suppress(ObjectExists):  # another writer was faster, perhaps for the same store
            world.objects.put_new(origin_path(number), origin.encode())
            self._begun = number
            if lines:
                world.logger.warning("began a new timeline", timeline=number, reason=str(reason))
            if self._broken and self._lock is not None:
                self._lock.release(world.now_s(), Progress())
            self._broken, self._activity = 0, None
        self._has_written = False

    def _list_newest(self, lock: WriterLock) -> Timeline:
        """Return the segments of changes from the newest one of the last listing on."""
        first = self._newest.changes[-1].first_revision if self._newest.changes else 0
        return Catalog.of(self.world.objects.list(*changes_from(lock.timeline, first))).newest

    def _check_other_writers(self, lock: WriterLock) -> None:
        """Raise BrokenTimeline if another store writes this timeline, too. Restores would take the one that is ahead.

        If the bucket forbids replacing objects, writers of 0.2.0 write without taking the lock.
        """
        world, found = self.world, self._list_newest(lock)
        if not found.changes:  # merged
            return
        self._newest = found
        if found.last_revision > self._progress.revision:
            # Behind a balancer, the raft index may be that of a member that lags. A copy has the same log anyway.
            confirm_end(world.source, world.objects, found, by_raft_log=False)
        elif lock.is_frozen:
            check_last_overlap(found, cache(lambda entry: world.objects.segment(entry.path, entry.size_bytes)))

    # -- standing by -------------------------------------------------------------------------------------------------

    @property
    def _archived(self) -> int:
        return max(self._newest.last_revision, self._tip.known.revision if self._tip else 0)

    def _comparable(self, store_revision: int) -> int:
        """Return 0 for a store that may be another one, so that it displaces no writer that is alive."""
        return store_revision if self._tip and self._tip.is_confirmed else 0

    def _note(self, tip: Tip, store_revision: int) -> None:
        now = self.world.clocks()
        self._tip, self._newest, self._has_written = tip, tip.line.timeline, False
        self._looked_s = self._compared_s = now.monotonic_ms / 1000
        if not self._sample[0] or self._sample[0] > store_revision:
            self._sample = store_revision, now.monotonic_ms

    def _stand_by(self, lock: WriterLock) -> None:
        """Poll the lock. Less often, see whether the archive follows the store, by a listing if that changes."""
        world, now_s = self.world, self.world.now_s()
        revision = None
        if now_s - self._looked_s >= min(lock.claim.within_s if lock.claim else 0, RENEW_S):
            self._looked_s = now_s
            cluster_id, revision = cluster_and_revision(world.source, _STANDBY_TIMEOUT_S)
            if cluster_id != self._cluster_id:
                self._find()
                return
            is_due = now_s - self._compared_s >= _COMPARE_S
            if revision != self._archived or is_due:
                found = self._list_newest(lock)
                if self._newest.changes and not found.changes:  # merged, or lost
                    self._find()
                    return
                self._newest = found if found.changes else self._newest
            if (is_due or not self._comparable(1)) and (not self._compare(lock) or self._misses_users(lock)):
                self._find()
                return
            self._report(revision)
        if self._may_take(lock, now_s, revision):
            self._find()

    def _compare(self, lock: WriterLock) -> bool:
        """Return whether the end of the timeline is still that of this store."""
        world = self.world
        try:
            self._tip = confirm_end(world.source, world.objects, Timeline(lock.timeline, self._newest.entries))
        except (ObjectsError, OtherHistory):  # a segment may have been merged; if the archive is down, _find fails too
            return False
        self._compared_s = world.now_s()
        return True

    def _report(self, store_revision: int) -> None:
        assert self._lock is not None
        is_behind = self._archived < self._sample[0] and self._sample[1] < self._looked_s * 1000 - 1
        missing = max(store_revision - self._archived, 0)
        self.tell(StandingBy(self._lock.timeline, self._archived, missing, self._sample[1] if is_behind else None))
        if not is_behind:
            self._sample = store_revision, self.world.clocks().monotonic_ms


def _name(lock: WriterLock) -> str:
    return lock.claim.name if lock.claim else ""
