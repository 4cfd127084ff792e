"""ApplyActor: the state machine.

Committed entries arrive in batches. Their effects are readable immediately, so responses, events and lease changes are
sent to the waiting actors before anything is written to disk. Parts of this actor (actors/applying) write the store and
do its other background work.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Protocol, final

from actcd.actors.applying.background_compaction import BackgroundCompaction, CompactionRate
from actcd.actors.applying.backlog import SLICE_READ_BYTES, Backlog
from actcd.actors.applying.snapshot_trigger import SnapshotPolicy, SnapshotTrigger
from actcd.actors.applying.store_maintenance import StoreMaintenance
from actcd.actors.applying.store_writer import StoreWriter
from actcd.actors.applying.subscribers import Subscribers
from actcd.actors.messages.apply import (
    ApplyEntries,
    ApplyMessage,
    Defragment,
    InstallSnapshot,
    LocalQuery,
)
from actcd.actors.messages.common import Tick
from actcd.actors.messages.metrics import Collect, Collected
from actcd.actors.messages.raft import Applied, ConfChangeApplied, Propose, SnapshotInstalled
from actcd.actors.messages.serve import Reply, TokensUsed
from actcd.actors.pending_replies import PendingReplies
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.core.alarms.alarm_store import ALARM_NAMES
from actcd.core.apply.applier import ApplyLimits
from actcd.core.apply.metrics import ApplyMetrics
from actcd.core.auth.tokens import TokensDropped
from actcd.core.metrics import Sample
from actcd.core.tuples import make_tuple
from actcd.core.types import Index, RequestId
from actcd.override import override
from actcd.services.interceptors.request_stringer import entry_to_string

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.messages.wal import WalMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.apply.applier import Applier
    from actcd.core.clock import Clock
    from actcd.core.raft.messages import Snapshot

DELETIONS_MAX = 1000
"""Number of keys that ranges and leases may delete on the loop at a time, in 20 ms. More are deleted on a worker."""


class CallLater(Protocol):
    """Sends a message after a delay. Implemented by the ticker's ``after``."""

    def __call__(self, delay_s: float, delivery: AnyDelivery, /) -> None:
        """Send *delivery* in *delay_s* seconds."""


class _Step:
    """Sent to the actor itself: run a step of the background work."""


class _WriteDue:
    """Sent to the actor itself: write the accumulated changes."""


class _NextSlice:
    """Sent to the actor itself: continue to apply entries."""


_Message = ApplyMessage | _Step | _WriteDue | _NextSlice


@final
class ApplyActor(NodeActor[_Message]):
    """Applies committed entries to the store, and sends their results.

    Owns: the store, the applier's state, the observers. Tells: RaftActor, ServeActors, WatchActor, LeaseActor, WalActor
    (snapshots), WorkerActor. Fails when: an entry cannot be applied, or the store cannot be written.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        applier: Applier,
        wal: Address[WalMessage],
        worker: Address[Work],
        checker: Address[Work],
        defragmenter: Address[Work],
        janitor: Address[Work],
        writer: Address[Work],
        later: CallLater,
        clock: Clock,
        replace_store: Callable[[Snapshot], None],
        discard_received: Callable[[Index], None],
        snapshot: SnapshotPolicy,
        slow_apply_s: float,
        compaction: CompactionRate,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*replace_store* replaces the store by a received snapshot. It runs on the worker's thread.

        *discard_received* runs there, too, and deletes received snapshots up to an index that the store has durably
        reached without them. *checker* computes hashes, and *defragmenter* frees disk space; both may take long.
        *janitor* maintains the store's files. *writer* only writes batches of changes.
        """
        super().__init__(dispatcher)
        self._applier = applier
        self._worker = worker
        self._clock = clock
        self._replace_store = replace_store
        self._slow_s = slow_apply_s
        self._logger = logger
        self._installing = False
        """Whether the store is being replaced by a snapshot. Incoming messages are queued until then."""
        self._lent_token = 0
        """Token of the reply that ends the work on a large deletion. Other messages are queued until then."""
        self._unannounced: tuple[ApplyEntries, float] | None = None
        """A large deletion that the worker has applied but that is not published yet, and its start time."""
        self._backlog = Backlog()
        self._held: list[_Message] = []
        self._numbers = ApplyMetrics()
        self._replies = PendingReplies(self.actor_ref, self.actor_ref)
        self._subscribers = Subscribers(applier, dispatcher, logger)
        self._writer = StoreWriter(
            applier,
            writer,
            self._replies,
            self._numbers,
            lambda pause_s: later(pause_s, Delivery(self.actor_ref, _WriteDue())),
            self._resume,
            clock,
            logger,
        )
        self._snapshots = SnapshotTrigger(
            applier, snapshot, wal, worker, self._replies, discard_received, self._writer.sync
        )
        self._maintenance = StoreMaintenance(
            applier, janitor, defragmenter, self._replies, self._subscribers.publish, logger
        )
        self._compaction = BackgroundCompaction(
            applier,
            compaction,
            checker,
            self._replies,
            self._subscribers,
            self._numbers,
            lambda pause_s: later(pause_s, Delivery(self.actor_ref, _Step())),
            clock,
            logger,
        )

    def setup(self) -> None:
        """Continue background work that is not finished."""
        self._compaction.resume()

    def teardown(self) -> None:
        """End the workers' long jobs, so that the member stops promptly."""
        self._applier.store.backend.cancel_jobs()

    @override
    def handle(self, message: _Message) -> None:
        if (self._installing or self._applier.is_lent) and self._must_wait(message):
            self._held.append(message)
            return
        match message:
            case ApplyEntries():
                self._backlog.add(message)
                self._apply_backlog()
            case _NextSlice():
                self._backlog.begin_slice()
                self._apply_backlog()
            case _Step():
                self._compaction.step()
                self._writer.applied()
            case _WriteDue():
                self._writer.due()
            case LocalQuery():
                message.question(self._applier)
            case Reply():
                self._replies.take(message.token, message.outcome)
            case TokensUsed():
                self._subscribers.pass_on(message)
            case Defragment():
                # Removals free space only once they are written.
                self._writer.when_written(partial(self._maintenance.defragment, message))
            case InstallSnapshot():
                self._begin_install(message)
            case Tick():
                self._maintenance.tick(message.now_s)
            case Collect():
                message.reply_to.tell(Collected(message.round, self._samples()))
            case _:
                self._subscribers.add(message)

    def _must_wait(self, message: _Message) -> bool:
        """Return whether *message* needs the state, which another thread is changing."""
        if isinstance(message, Reply):
            awaited = self._lent_token if self._unannounced is None else self._writer.token
            return self._applier.is_lent and message.token != awaited
        return not isinstance(message, Tick)

    def _apply(self, message: ApplyEntries) -> None:
        started_s, entries = self._clock.monotonic_s(), message.entries
        store = self._applier.store
        began_bytes = store.read_bytes
        limits = make_tuple(ApplyLimits, (DELETIONS_MAX, SLICE_READ_BYTES))
        is_next_large = self._applier.apply(entries, message.term, limits)
        self._backlog.count_read(store.read_bytes - began_bytes)
        left_count = entries[-1].index - store.applied_index
        if left_count <= 0:
            self._announce(message, started_s)
            return
        at = len(entries) - left_count
        self._backlog.put_back(message._replace(entries=entries[at + 1 if is_next_large else at :]))
        if at:
            self._announce(message._replace(entries=entries[:at]), started_s)
        if is_next_large:
            self._apply_in_worker(message._replace(entries=entries[at : at + 1]))

    def _apply_in_worker(self, message: ApplyEntries) -> None:
        """Lend the state to the worker for a large deletion. Reads, leases and heartbeats continue during it."""
        applier = self._applier
        self._subscribers.defer(applier.stopped_before)  # it is committed, so it must not time out
        self._subscribers.freeze()
        applier.is_lent = True
        job = partial(applier.apply, message.entries, message.term)
        then = partial(self._end_in_worker, message, self._clock.monotonic_s())
        self._replies.run_in_worker(self._worker, job, then)
        self._lent_token = self._replies.last_token

    def _end_in_worker(self, message: ApplyEntries, started_s: float, _: bool) -> None:
        self._unannounced = message, started_s
        self._resume()
        self._handle_held()  # a divided deletion may wait for an earlier write, whose reply is among them

    def _resume(self) -> None:
        """Continue after a write or a large deletion. A divided one is written first: reading its rows takes long."""
        if self._unannounced is not None:
            if self._applier.store.staging.is_divided:
                self._writer.write()
                return
            unannounced, self._unannounced = self._unannounced, None
            self._applier.is_lent = False
            self._subscribers.thaw()
            self._announce(*unannounced)
            self._handle_held()
        self._apply_backlog()

    def _handle_held(self) -> None:
        held, self._held = self._held, []
        for each in held:
            self.handle(each)

    def _announce(self, message: ApplyEntries, started_s: float) -> None:
        """Send the effects of the entries, which have just been applied."""
        now = self._clock.monotonic_s
        applier, store, subscribers, raft = self._applier, self._applier.store, self._subscribers, message.raft
        subscribers.term, subscribers.commit = message.term, message.commit
        applied_s = now()
        effects = applier.take_effects()
        subscribers.tell_auth()
        # Listeners on this thread get their results first, because they process no further request of a client before
        # the changes are published. But a change of members must be reported to its observers before.
        early, late = subscribers.sort_outcomes(effects.outcomes, early=not effects.cluster_changed)
        for waiter, completed in early:
            waiter.tell(completed)
        self._numbers.applied(message.entries, effects.outcomes, applied_s - started_s)
        changes = applier.take_changes()
        # The view is published before the other results, so that a client can read its own change on any listener.
        view = subscribers.publish()
        for waiter, completed in late:
            waiter.tell(completed)
        if changes:
            self._numbers.count(changes)
        subscribers.tell_changes(changes, view)
        subscribers.tell_leases(effects.leases)
        if effects.cluster_changed:
            subscribers.tell_cluster()
        for change in effects.conf_changes:
            raft.tell(ConfChangeApplied(change))
        for scheduled in effects.compactions:
            self._compaction.begin(scheduled)
        if effects.over_quota:
            raft.tell(Propose([(RequestId(0), applier.nospace_alarm())], IgnoreRef()))
        # After a snapshot, the store may be ahead of the entries that raft has handed out.
        raft.tell(make_tuple(Applied, (message.entries[-1].index,)))
        took_s = now() - started_s
        if took_s > self._slow_s:
            self._numbers.slow_count += 1
            self._logger.warning(
                "apply request took too long",
                took_s=round(took_s, 3),
                count=len(message.entries),
                index=store.applied_index,
                largest_request=entry_to_string(max([entry.data for entry in message.entries], key=len)),
            )
        self._snapshots.applied(message.entries, forced=effects.version_fell)
        self._writer.applied()

    def _apply_backlog(self) -> None:
        backlog = self._backlog
        while backlog.is_due and not self._applier.is_lent and not self._writer.full:
            self._apply(backlog.take())
            if backlog.is_spent:
                self.actor_ref.tell(_NextSlice())

    def _begin_install(self, message: InstallSnapshot) -> None:
        metadata = message.snapshot.metadata
        self._logger.info("applying a snapshot from the leader", index=metadata.index, term=metadata.term)
        self._installing = True
        self._backlog.clear()  # the snapshot includes these entries
        self._subscribers.freeze()
        job = partial(self._replace_store, message.snapshot)
        # A batch that is being written has to finish first.
        self._writer.sync(lambda: self._replies.run_in_worker(self._worker, job, lambda _: self._end_install(message)))

    def _end_install(self, message: InstallSnapshot) -> None:
        applier, subscribers, index = self._applier, self._subscribers, message.snapshot.metadata.index
        leases_before = set(applier.leases.ids)
        applier.restart()
        store = applier.store
        assert store.applied_index >= index, (store.applied_index, index)
        self._installing = False
        self._snapshots.last_index = index
        subscribers.commit = max(subscribers.commit, Index(store.applied_index))
        self._logger.info("applied a snapshot from the leader", index=index, revision=store.revision)
        # Entries that the snapshot replaced may have invalidated any token, so all clients have to authenticate again.
        subscribers.tell_auth(TokensDropped(None))
        subscribers.tell_restored(leases_before)
        message.raft.tell(SnapshotInstalled(index))
        self._compaction.resume()
        self._handle_held()

    def _samples(self) -> list[Sample]:
        applier, store = self._applier, self._applier.store
        allocated, in_use = applier.sizes()
        views = store.backend.open_snapshots
        key_index = store.complete_key_index
        keys = [] if key_index is None else [Sample("etcd_debugging_mvcc_keys_total", len(key_index))]
        return [
            *self._numbers.samples(applier.operation_counts),
            *keys,
            Sample("actcd_store_views", views.count),
            Sample("actcd_store_oldest_view_age_seconds", views.oldest_s(self._clock.monotonic_s())),
            Sample("etcd_server_proposals_applied_total", store.applied_index),
            Sample("etcd_debugging_mvcc_current_revision", store.revision),
            Sample("etcd_debugging_mvcc_compact_revision", store.compact_revision),
            Sample("etcd_debugging_mvcc_db_compaction_keys_total", store.compaction.removed_count),
            Sample("etcd_mvcc_db_total_size_in_bytes", allocated),
            Sample("etcd_mvcc_db_total_size_in_use_in_bytes", in_use),
            Sample("etcd_debugging_auth_revision", applier.auth.book.rules.revision),
            Sample("etcd_server_snapshot_apply_in_progress_total", int(self._installing)),
            Sample("etcd_cluster_version", 1, (applier.cluster.version.rpartition(".")[0] or "unknown",)),
            *(
                Sample("etcd_debugging_server_alarms", 1, (f"{member:x}", ALARM_NAMES.get(alarm, str(alarm))))
                for member, alarm in applier.active_alarms()
            ),
        ]


class IgnoreRef:
    """Drops replies that are not needed."""

    def tell(self, _message: object) -> None:
        """Drop the message."""
