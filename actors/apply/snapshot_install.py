"""Installs a snapshot from the leader: replaces the store, then sends the new state to ApplyActor's subscribers."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final, final

from actcd.actors.messages.raft import SnapshotInstalled
from actcd.actors.snapshot_progress import SnapshotProgress
from actcd.core.auth.tokens import TokensDropped
from actcd.core.mvcc.store import Store
from actcd.core.types import Index

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.apply.store_writer import StoreWriter
    from actcd.actors.apply.subscribers import Subscribers
    from actcd.actors.messages.apply import InstallSnapshot
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.clock import Clock
    from actcd.core.raft.messages import Snapshot

RETRY_FACTOR: Final = 4
"""An installation that has found the disk full starts over, so it pauses for this multiple of the failed attempt."""


@final
class SnapshotInstall:
    """Installs one snapshot at a time. Belongs to ApplyActor."""

    def __init__(
        self,
        applier: Applier,
        subscribers: Subscribers,
        writer: StoreWriter,
        worker: Address[Work],
        replace_store: Callable[[Snapshot], None],
        installed: Callable[[Index], None],
        clock: Clock,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*worker* runs *replace_store*. *installed* is called with the snapshot's index at the end."""
        self.waiting: InstallSnapshot | None = None
        """The snapshot to install when the current entry is applied."""
        self.is_running = False
        self._applier = applier
        self._subscribers = subscribers
        self._writer = writer
        self._worker = worker
        self._replace_store = replace_store
        self._installed = installed
        self._clock = clock
        self._logger = logger

    def begin(self) -> None:
        """Begin to install the waiting snapshot. No entry may be applied until the end."""
        message, self.waiting = self.waiting, None
        assert message is not None
        metadata = message.snapshot.metadata
        self._logger.info("applying a snapshot from the leader", index=metadata.index, term=metadata.term)
        self.is_running = True
        self._subscribers.freeze()
        self._writer.sync(partial(self._replace, message))  # a batch that is being written has to finish first

    def _replace(self, message: InstallSnapshot) -> None:
        backend, opened = self._applier.store.backend, list[Store]()

        def replace() -> None:
            self._replace_store(message.snapshot)
            progress = SnapshotProgress(message.snapshot.metadata.index, self._clock.monotonic_s, self._logger)
            opened.append(Store.open(backend, progress))  # here, because it reads all records

        self._writer.persist(self._worker, replace, lambda _: self._end(message, opened.pop()), RETRY_FACTOR)

    def _end(self, message: InstallSnapshot, store: Store) -> None:
        applier, subscribers, metadata = self._applier, self._subscribers, message.snapshot.metadata
        index = metadata.index
        leases_before = set(applier.leases.ids)
        applier.store.frozen = None
        applier.restart(message.snapshot.data, store)
        assert store.applied_index >= index, (store.applied_index, index)
        self.is_running = False
        subscribers.term = max(subscribers.term, metadata.term)
        subscribers.commit = max(subscribers.commit, Index(store.applied_index))
        self._logger.info("applied a snapshot from the leader", index=index, revision=store.revision)
        # Entries that the snapshot replaced may have invalidated any token, so all clients have to authenticate again.
        subscribers.tell_auth(TokensDropped(None))
        subscribers.tell_restored(leases_before)
        message.raft.tell(SnapshotInstalled(index))
        self._installed(index)
