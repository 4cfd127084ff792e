"""Saves the key index in the background, so that a start reads few records (core/mvcc/index/saving.py).

The saved index is only a cache. So it takes the space that nothing else needs, and is deleted when that changes.
"""

from __future__ import annotations

from functools import partial
from math import inf
from threading import Event
from typing import TYPE_CHECKING, Final

from actcd.core.alarms.disk_space import BOUNDLESS_BYTES
from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index, forget_saved, is_due
from actcd.files.errors import error_text

if TYPE_CHECKING:
    from collections.abc import Iterator

    import structlog

    from actcd.actors.apply.store_writer import StoreWriter
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.apply.applier import Applier
    from actcd.core.mvcc.backend import Backend
    from actcd.core.mvcc.index.key_index import KeyIndex
    from actcd.core.mvcc.store import Store

RETRY_S: Final = 60.0
"""Pause after a failure."""
FILES_PER_QUOTA_MAX: Final = 2.25
"""No index is kept in files beyond this multiple of the quota. The records of a full store and their tombstones take
about as much."""


class IndexSaver:
    """Writes a copy of the index on the thread of *worker*, and then stages its name. Belongs to ApplyActor."""

    def __init__(
        self,
        applier: Applier,
        worker: Address[Work],
        replies: PendingReplies,
        writer: StoreWriter,
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self._applier = applier
        self._worker = worker
        self._replies = replies
        self._writer = writer
        self._logger = logger
        self._is_working = False
        self._must_yield = Event()
        """Set when the space of the running save is needed."""
        self._now_s = self._retry_s = 0.0

    @property
    def idle_until_s(self) -> float:
        if self._is_working:
            return -inf
        return self._retry_s if self._retry_s > self._now_s else inf

    def tick(self, now_s: float, excess_bytes: int) -> None:
        """Save or delete the index, if that is due. The disk has *excess_bytes* more than puts need."""
        self._now_s, store = now_s, self._applier.store
        index, room_bytes = store.key_index, self._room_bytes()
        store.index_room_bytes = room_bytes
        if self._is_working:
            if room_bytes <= index.size_bytes or excess_bytes <= 0:
                self._must_yield.set()
        elif room_bytes <= 0 or excess_bytes <= 0:
            self._delete(store)
        elif self._may_save() and is_due(index) and 2 * index.size_bytes < excess_bytes:
            if index.size_bytes < room_bytes:
                self._save(store)
            elif index.size_bytes < room_bytes + index.saved_bytes:
                self._delete(store)

    def _room_bytes(self) -> int:
        """Return by how much the files may grow. They do not include the file of a running save."""
        store, quota_bytes = self._applier.store, self._applier.quota.limit_bytes
        if quota_bytes is None:
            return BOUNDLESS_BYTES
        taken_bytes = store.backend.files_bytes() + store.backend.retired_bytes() + store.staging.unwritten_bytes
        return int(FILES_PER_QUOTA_MAX * quota_bytes) - taken_bytes

    def _may_save(self) -> bool:
        applier = self._applier
        return applier.unfinished is None and applier.store.frozen is None and self._now_s >= self._retry_s

    def _delete(self, store: Store) -> None:
        self._is_working = True
        forget_saved(store.key_index)
        self._replies.run_in_worker(self._worker, store.backend.delete_indexes, self._end_deletion)

    def _end_deletion(self, _: None) -> None:
        self._is_working = False

    def _save(self, store: Store) -> None:
        self._is_working, self._must_yield, index = True, Event(), store.key_index
        job = partial(save_copy, store.backend, index.copy(), store.compaction.finished, self._must_yield)
        end = partial(self._end_save, store, index.size_bytes, index.unsaved_bytes)
        self._replies.run_in_worker(self._worker, job, end)

    def _end_save(self, store: Store, size_bytes: int, covered_bytes: int, outcome: bytes | str | None) -> None:
        self._is_working = False
        is_current = store is self._applier.store and store.frozen is None
        if isinstance(outcome, str):
            self._logger.warning("failed to save the key index; the next start takes longer", error=outcome)
            self._retry_s = self._now_s + RETRY_S
        elif outcome is not None and is_current:
            store.key_index.saved_bytes = size_bytes
            store.key_index.unsaved_bytes -= covered_bytes
            store.staging.change(SAVED_INDEX, outcome)
            self._writer.sync(lambda: None)


class _SpaceNeeded(Exception):
    """Ends a save."""


def save_copy(backend: Backend, index: KeyIndex, compacted: int, must_yield: Event) -> bytes | str | None:
    """Return the name of the saved index, or the text of an error; None if *must_yield* has ended the save."""

    def pieces() -> Iterator[bytes]:
        for piece in encode_index(index, compacted):
            if must_yield.is_set():
                raise _SpaceNeeded
            yield piece

    try:
        return backend.save_index(pieces(), index.size_bytes, in_background=True)
    except _SpaceNeeded:
        return None
    except OSError as error:
        return error_text(error)
