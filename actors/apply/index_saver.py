"""Saves the key index in the background, so that a start reads few records (core/mvcc/index/saving.py)."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index, is_due
from actcd.files.errors import error_text

if TYPE_CHECKING:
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
        self._is_saving = False
        self._now_s = self._retry_s = 0.0

    def tick(self, now_s: float, excess_bytes: int) -> None:
        """Begin to save if that is due, and the file leaves the disk enough for puts: it has *excess_bytes* more."""
        self._now_s, store = now_s, self._applier.store
        index = store.key_index
        is_between_entries = self._applier.unfinished is None and store.frozen is None
        may_save = is_between_entries and not self._is_saving and now_s >= self._retry_s
        if may_save and is_due(index) and 2 * index.size_bytes < excess_bytes:
            self._is_saving = True
            job = partial(save_copy, store.backend, index.copy(), store.compaction.finished)
            self._replies.run_in_worker(
                self._worker, job, partial(self._end, store, index.size_bytes, index.unsaved_bytes)
            )

    def _end(self, store: Store, size_bytes: int, covered_bytes: int, outcome: bytes | str) -> None:
        self._is_saving = False
        if isinstance(outcome, str):
            self._logger.warning("failed to save the key index; the next start takes longer", error=outcome)
            self._retry_s = self._now_s + RETRY_S
        elif store is self._applier.store and store.frozen is None:  # otherwise it describes a replaced store
            store.key_index.saved_bytes = size_bytes
            store.key_index.unsaved_bytes -= covered_bytes
            store.staging.change(SAVED_INDEX, outcome)
            self._writer.sync(lambda: None)


def save_copy(backend: Backend, index: KeyIndex, compacted: int) -> bytes | str:
    """Return the name of the saved index, or the text of an error."""
    try:
        return backend.save_index(encode_index(index, compacted), index.size_bytes, in_background=True)
    except OSError as error:
        return error_text(error)
