"""DiskSpaceActor: handles a disk that fills up, and warns before the disk or the quota is full.

On each tick, it measures the free space, and sends the resulting limits to the listeners and the raft core.
core/alarms/disk_space.py decides on them. While they cannot change, the actor rests: a tick only reads the free space,
and ApplyActor and RaftActor report their changes without a question.

A full disk concerns only one member, as long as a majority has space (core/raft/growth.py). So no alarm is raised in
the cluster's state, which would block writes to all others and remain until an operator clears it. Instead, the
listeners report it like an alarm while it lasts.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, assert_never, final, override

from actcd.actors.messages.apply import ReportStoreSize
from actcd.actors.messages.common import Reply, Tick
from actcd.actors.messages.disk_space import (
    DiskFullUpdate,
    ObserveDiskSpace,
    SpaceMessage,
    StoreSizeUpdate,
    UnappliedEntries,
)
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.raft import LogSpaceUpdate, ReportUnapplied
from actcd.actors.messages.serve import DiskSpaceUpdate
from actcd.actors.messages.wal import DropOldSegments, ObserveDiskFull
from actcd.actors.messages.worker import Work
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.core.alarms.disk_space import BOUNDLESS_BYTES, PLENTY_BYTES, SCARCE_GROWTH_BYTES
from actcd.core.alarms.space_warning import SpaceWarning
from actcd.core.metrics import Sample
from actcd.core.raft import growth

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.core.alarms.disk_space import DiskSpaceLimits, DiskSpaceMonitor
    from actcd.core.alarms.quota_warning import QuotaWarning
    from actcd.core.clock import Clock
    from actcd.storage.reserve import ReserveFile

DRIFT_BYTES: Final = 32 << 20
"""A change of the free space by this much ends a rest. It begins only further than this from all limits."""

REST_S_MAX: Final = 5.0
"""A rest lasts at most this long, so that a deleted reserve is created again."""

_IF_NEARLY_FULL: Final = "wait for a running compaction, delete keys and compact, or provide the missing space"
_IF_FULL: Final = (
    "provide the missing space. If the other members have room, you can instead shrink the store there, and replace "
    "this member's data"
)


class _Rest(NamedTuple):
    """The free space of the store's and the log's disk at the start of a rest, and its latest end."""

    free_bytes: int
    log_free_bytes: int
    until_s: float


@final
class DiskSpaceActor(NodeActor[SpaceMessage]):
    """Monitors the free disk space.

    Owns: the limits and the reserve. Tells: its observers, RaftActor, WalActor, the worker. Fails when: the reserve
    cannot be resized for a reason other than a full disk.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        bounds: DiskSpaceMonitor,
        quota: QuotaWarning,
        reserve: ReserveFile,
        log_free_bytes: Callable[[], int],
        is_published: Callable[[], bool],
        wal: Address[ObserveDiskFull | DropOldSegments],
        apply: Address[ReportStoreSize],
        raft: Address[ReportUnapplied | LogSpaceUpdate],
        worker: Address[Work],
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*log_free_bytes* returns the free space on the raft log's disk, which may differ from that of the reserve."""
        super().__init__(dispatcher)
        self._bounds = bounds
        self._quota = quota
        self._space_warning = SpaceWarning()
        self._reserve = reserve
        self._log_free_bytes = log_free_bytes
        self._is_published = is_published
        self._wal = wal
        self._apply = apply
        self._raft = raft
        self._worker = worker
        self._clock = clock
        self._logger = logger
        self._observers: list[Address[DiskSpaceUpdate]] = []
        self._writers: list[Address[DiskSpaceUpdate]] = []
        self._reported = self._admitted = DiskSpaceUpdate(BOUNDLESS_BYTES, BOUNDLESS_BYTES)
        """The space on this disk, and the part of it that a majority of the members has, too."""
        self._log_space_reported = BOUNDLESS_BYTES
        self._store = StoreSizeUpdate(0, 0, 0, 0)
        self._excess_bytes = BOUNDLESS_BYTES
        self._log_failed = self._measured_after_failure = False
        self._log_is_full = False
        """Whether a write of the log failed again after a measurement, which releases reserved space if needed."""
        self._refuses_for_others = False
        self._reserving = False
        self._is_starting = True
        self._rest: _Rest | None = None
        self._may_rest = False
        """Whether the last questions assumed plenty of space, and the store has not changed since."""

    def setup(self) -> None:
        """Subscribe to failures of the log on a full disk, and measure the free space before any client is served."""
        self._wal.tell(ObserveDiskFull(self.actor_ref))
        self._measure(is_scarce=True)  # the store may be rewriting data from before the start

    @override
    def handle(self, message: SpaceMessage) -> None:
        match message:
            case Tick():
                if not self._is_resting():
                    self._measure(is_scarce=self._reported.growth_bytes < BOUNDLESS_BYTES)
            case StoreSizeUpdate():
                self._follow_store(message)
                self._warn_of_quota(message.data_bytes)
            case UnappliedEntries():
                self._update(message)
            case DiskFullUpdate():
                self._rest, self._log_failed = None, message.full
                self._measured_after_failure &= message.full
                self._log_is_full = self._measured_after_failure
            case Reply():
                self._reserving = False
            case Collect():
                refuses = Sample("actcd_disk_refuses_growth", int(self._reported.refuses_growth))
                missing = Sample("actcd_disk_missing_bytes", self._space_warning.missing_bytes)
                message.reply_to.tell(Collected(message.round, [refuses, missing]))
            case ObserveDiskSpace():
                (self._writers if message.writes else self._observers).append(message.observer)
                message.observer.tell(self._admitted if message.writes else self._reported)
            case _:
                assert_never(message)

    def _warn_of_quota(self, size_bytes: int) -> None:
        if percent := self._quota.due_percent(size_bytes):
            self._logger.warning(
                "the store approaches its quota, at which writes stop",
                percent=percent,
                size_bytes=size_bytes,
                quota_bytes=self._quota.quota_bytes,
                advice=self._quota.advice,
            )

    def _warn_of_space(self, spare_bytes: int) -> None:
        if self._space_warning.update(spare_bytes=spare_bytes, needed_bytes=self._store.needed_bytes):
            self._logger.warning(
                "the disk has too little free space for a copy of the store",
                missing_bytes=self._space_warning.missing_bytes,
                files_bytes=self._store.files_bytes,
                advice="delete keys and compact, or provide the missing space",
            )

    def _is_resting(self) -> bool:
        rest = self._rest
        return (
            rest is not None
            and self._clock.monotonic_s() < rest.until_s
            and abs(self._reserve.free_bytes() - rest.free_bytes) < DRIFT_BYTES
            and abs(self._log_free_bytes() - rest.log_free_bytes) < DRIFT_BYTES
        )

    def _follow_store(self, store: StoreSizeUpdate) -> None:
        if store != self._store:
            self._store, self._may_rest = store, False
            if self._rest is not None:  # this tick has asked nothing
                self._rest = None
                self._raft.tell(ReportUnapplied(self.actor_ref, self._reported.growth_room))

    def _is_far_from_limits(self, space: DiskSpaceLimits, unapplied: UnappliedEntries) -> bool:
        return (
            min(space.excess_bytes - PLENTY_BYTES, space.spare_bytes - self._store.needed_bytes) > DRIFT_BYTES
            and unapplied.majority_growth_room == growth.BOUNDLESS
            and not (unapplied.size_bytes or self._log_failed or self._store.lacks_space or self._reserving)
        )

    def _measure(self, *, is_scarce: bool) -> None:
        self._rest, self._may_rest = None, not is_scarce
        # Each actor measures its own part and sends the result back.
        self._apply.tell(ReportStoreSize(self.actor_ref, is_scarce, self._excess_bytes))
        self._raft.tell(ReportUnapplied(self.actor_ref, self._reported.growth_room))

    def _update(self, unapplied: UnappliedEntries) -> None:
        self._rest = None
        measured = None if self._reserving else self._reserve.measure()
        if measured is None:
            return  # the reserve is being resized or deleted, so the free space is changing
        held_bytes, free_bytes = measured
        now_s, log_free_bytes = self._clock.monotonic_s(), self._log_free_bytes()
        space = self._bounds.update(
            now_s=now_s,
            store_bytes=self._store.files_bytes,
            emptying_bytes=self._store.emptying_bytes,
            rewriting_bytes=self._store.rewriting_bytes,
            free_bytes=free_bytes,
            held_bytes=held_bytes,
            unapplied_bytes=unapplied.size_bytes,
            alone=unapplied.alone,
            log_free_bytes=log_free_bytes,
        )
        self._warn_of_space(space.spare_bytes)
        self._reserve.kept_bytes = space.start_bytes
        self._resize_reserve(held_bytes, space.reserve_bytes)
        self._excess_bytes = space.excess_bytes
        if space.excess_bytes < SCARCE_GROWTH_BYTES:
            self._wal.tell(DropOldSegments())
        self._measured_after_failure = self._log_failed
        # A member serves reads only after its own entry, which must therefore reach the log even if the store waits.
        is_blocked = self._log_is_full or (self._store.lacks_space and self._is_published())
        entries_bytes = 0 if is_blocked else space.entries_bytes
        # A finite limit is sent again even if it is unchanged, because raft has subtracted its entries from it.
        if entries_bytes != self._log_space_reported or 0 < entries_bytes < BOUNDLESS_BYTES:
            self._log_space_reported = entries_bytes
            self._raft.tell(LogSpaceUpdate(entries_bytes))
        if entries_bytes:
            now = DiskSpaceUpdate(space.growth_bytes, space.deletion_bytes, space.is_waiting)
        else:
            now = DiskSpaceUpdate(0, 0)
        if now != self._reported:
            self._report(now, min(free_bytes, log_free_bytes))
        self._admit(now if unapplied.alone else now.within(unapplied.majority_growth_room))
        if self._may_rest and self._is_far_from_limits(space, unapplied):
            self._rest = _Rest(free_bytes, log_free_bytes, now_s + REST_S_MAX)

    def _resize_reserve(self, held_bytes: int, size_bytes: int) -> None:
        is_starting, self._is_starting = self._is_starting, False
        if size_bytes < held_bytes:
            self._reserve.shrink(size_bytes)  # without the worker, because the space is needed immediately
        elif size_bytes > held_bytes and self._reserve.can_hold:
            if is_starting:
                self._reserve.grow(size_bytes)  # a member has its reserve before it serves
            else:
                self._reserving = True
                self._worker.tell(Work(0, partial(self._reserve.grow, size_bytes), self.actor_ref))

    def _report(self, now: DiskSpaceUpdate, free_bytes: int) -> None:
        before, self._reported = self._reported, now
        advice = _IF_NEARLY_FULL if now.takes_entries else _IF_FULL
        fields = {"free_bytes": free_bytes, "missing_bytes": max(1 - self._excess_bytes, 0), "advice": advice}
        if now.takes_entries != before.takes_entries:
            if now.takes_entries:
                self._logger.info("the log accepts entries again", free_bytes=free_bytes)
            else:
                self._logger.error("the disk is full; no writes are accepted until there is space", **fields)
        if now.refuses_growth != before.refuses_growth:
            if now.refuses_growth:
                self._logger.error("the disk is nearly full; only requests that free space are accepted", **fields)
            else:
                self._logger.info("there is space on the disk again; writes are accepted", free_bytes=free_bytes)
        for observer in self._observers:
            observer.tell(now)

    def _admit(self, now: DiskSpaceUpdate) -> None:
        """Divide the space among the listeners. A finite one is sent again, because they subtract their writes."""
        before, self._admitted = self._admitted, now
        is_for_others = now.refuses_growth and not self._reported.refuses_growth
        if is_for_others and not self._refuses_for_others:
            self._logger.error(
                "too few other members have disk space; only requests that free space are accepted",
                advice="delete keys and compact, or provide space at the members whose disks are nearly full",
            )
        elif self._refuses_for_others and not now.refuses_growth:
            self._logger.info("a majority of the members has disk space again; writes are accepted")
        self._refuses_for_others = is_for_others
        if now != before or 0 < now.growth_bytes < BOUNDLESS_BYTES:
            for writer in self._writers:
                writer.tell(now._replace(growth_bytes=now.growth_bytes // len(self._writers)))
