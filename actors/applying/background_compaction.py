"""Background work of the store in small steps: removing old revisions, and building the key index after a start."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple

import google_crc32c

from actcd.core.mvcc.hashing import HashKv, finish_hash, hash_compaction_steps
from actcd.storage.pace import Pace

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.applying.subscribers import Subscribers
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.apply.effects import ScheduledCompaction
    from actcd.core.apply.metrics import ApplyMetrics
    from actcd.core.clock import Clock
    from actcd.core.mvcc.hashing import CompactionHashes
    from actcd.core.mvcc.view import View
    from actcd.core.types import RequestId

STEP_S: Final = 0.0015
"""Maximum duration of a step, during which requests have to wait."""

REST_S: Final = 0.003
"""Pause between two steps, so that background work takes at most a third of the time."""

REST_PER_DELAY: Final = 4
EXTRA_REST_S_MAX: Final = 0.03
"""A step that ends late has competed with requests or other threads. The pause grows with that delay, up to this."""

HASHES_WAITING_MAX: Final = 3
"""With more compactions behind the one that is being hashed, the oldest gets no hash. Each keeps a view open."""

INDEX_KEYS_AT_ONCE: Final = 250
"""Number of keys added to the index between two checks of the time."""


class CompactionRate(NamedTuple):
    """The batch size and the pause that limit how fast old revisions are removed."""

    revisions_per_batch: int
    pause_s: float
    """Pause after a batch."""


class BackgroundCompaction:
    """Removes the revisions that compactions have made obsolete, and builds the key index. Belongs to ApplyActor."""

    def __init__(
        self,
        applier: Applier,
        rate: CompactionRate,
        checker: Address[Work],
        replies: PendingReplies,
        subscribers: Subscribers,
        numbers: ApplyMetrics,
        step_after: Callable[[float], None],
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*checker* hashes the remaining revisions. *step_after* schedules a call of step after a delay in seconds."""
        self._applier = applier
        self._rate = rate
        self._checker = checker
        self._replies = replies
        self._subscribers = subscribers
        self._numbers = numbers
        self._step_after = step_after
        self._clock = clock
        self._logger = logger
        self._batch_left = rate.revisions_per_batch
        self._waited_for: list[RequestId] = []
        """Requests that wait until the revisions are removed."""
        self._scheduled = False
        self._due_s = 0.0
        self._unhashed: deque[tuple[View, ScheduledCompaction, CompactionHashes]] = deque(maxlen=HASHES_WAITING_MAX)
        self._is_hashing = False

    def resume(self) -> None:
        """Continue with the remaining work, which can be that of a compaction before the start."""
        store = self._applier.store
        if self._numbers.compaction_began_s is None and store.compaction.running:
            self._numbers.compaction_began_s = self._clock.monotonic_s()
            self._logger.info("resume scheduled compaction", revision=store.compact_revision)
        self._schedule(self._rate.pause_s)

    def begin(self, scheduled: ScheduledCompaction) -> None:
        """Start to remove the revisions that a compaction has made obsolete."""
        self._logger.info("compaction began", revision=scheduled.revision)
        self._numbers.compaction_began_s = self._clock.monotonic_s()
        if scheduled.asked is not None:
            self._waited_for.append(scheduled.asked)
            self._subscribers.defer(scheduled.asked)
        # Members compare this hash. Its view must be created before the first step removes anything.
        self._unhashed.append((self._applier.store.view().pin(), scheduled, self._applier.compaction_hashes))
        self._hash_next()
        self.resume()

    def step(self) -> None:
        """Work for about STEP_S, and schedule the next step if there is more to do."""
        self._scheduled = False
        store, now = self._applier.store, self._clock.monotonic_s
        until_s = now() + STEP_S
        indexed = store.build_key_index_step(INDEX_KEYS_AT_ONCE)
        while not indexed and now() < until_s:
            indexed = store.build_key_index_step(INDEX_KEYS_AT_ONCE)
        started_s = now()
        before_count = store.compaction.removed_count
        removes = store.compaction.running
        compacted = store.compaction_step(self._batch_left, lambda: now() >= until_s)
        if removes:  # removed revisions use space as long as a view contains them
            self._subscribers.tell_changes((), self._subscribers.publish())
        self._batch_left -= store.compaction.removed_count - before_count
        if self._numbers.compaction_began_s is not None:
            now_s = now()
            if compacted:
                self._logger.info(
                    "finished scheduled compaction",
                    compact_revision=store.compact_revision,
                    took_s=round(now_s - self._numbers.compaction_began_s, 3),
                )
            self._numbers.compaction_step(now_s - started_s, now_s, self._clock.wall_s(), finished=compacted)
        if compacted and self._waited_for:
            answer = self._applier.headers.encode(store.revision, self._subscribers.term)
            self._subscribers.complete([(request_id, answer) for request_id in self._waited_for])
            self._waited_for = []
        batch_ended = compacted or self._batch_left <= 0
        if batch_ended:
            self._batch_left = self._rate.revisions_per_batch
        if not (indexed and compacted):
            delay_s = max(0.0, now() - self._due_s - STEP_S) if indexed else 0.0
            extra_s = min(REST_PER_DELAY * delay_s, EXTRA_REST_S_MAX)
            self._schedule((self._rate.pause_s if indexed and batch_ended else REST_S) + extra_s)

    def _schedule(self, pause_s: float) -> None:
        if not self._scheduled:
            self._scheduled = True
            self._due_s = self._clock.monotonic_s() + pause_s
            self._step_after(pause_s)

    def _hash_next(self) -> None:
        if self._unhashed and not self._is_hashing:
            self._is_hashing = True
            view, scheduled, hashes = self._unhashed.popleft()
            job = partial(hash_compaction, view, scheduled)
            self._replies.run_in_worker(self._checker, job, partial(self._keep_hash, hashes))

    def _keep_hash(self, hashes: CompactionHashes, made: HashKv) -> None:
        # If the store has been replaced in the meantime, this is the list of the previous one, which has no effect.
        hashes.add(made)
        self._logger.info(
            "hashed the revisions that a compaction keeps",
            revision=made.revision,
            compact_revision=made.compact_revision,
            hash=made.hash,
        )
        self._is_hashing = False
        self._hash_next()


def hash_compaction(view: View, scheduled: ScheduledCompaction) -> HashKv:
    """Hash the revisions in *view* that the compaction keeps."""
    steps = hash_compaction_steps(view, scheduled.revision, scheduled.previous, google_crc32c.extend)
    return finish_hash(steps, Pace().rest)
