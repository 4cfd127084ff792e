"""The multi-version store: the applied state and its revision.

The Store belongs to one thread. Changes are staged, and readable immediately. They are written to the backend in
batches. Each batch includes the index of the last entry that it contains, so after a crash the store has the state
after some entry, never a part of one. flush() writes a batch. seal() and settle() are its two halves, for callers that
write on another thread.

Opening a store reads its users, roles and members, but only a few records. This module knows neither requests nor
responses (core/apply does), and of leases only which keys are attached. Layout: docs/internals/mvcc.md. An empty store
is at revision 1. Each transaction that changes a key adds one; its changes have sub revisions from 0 on.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Final, Protocol

from actcd.core.alarms.needed_space import emptying_bytes
from actcd.core.mvcc.data_size import COUNTED_BUCKETS, LEASE_BYTES, size_of_item
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.key_encoding import (
    APPLIED_INDEX,
    APPLIED_TERM,
    CURRENT,
    RECORDS,
    Bucket,
    after,
    record_revision,
    record_start,
)
from actcd.core.mvcc.upkeep.compaction import Compaction
from actcd.core.mvcc.view import View
from actcd.core.mvcc.write_buffer import WriteBuffer
from actcd.core.mvcc.write_txn import Emptied, WriteTxn
from actcd.core.steps import next_pairs

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.core.mvcc.backend import Backend, Batch
    from actcd.core.mvcc.staged_rows import Generation

EMPTY_REVISION: Final = 1


class LeaseAttachments(Protocol):
    """Tracks which live keys are attached to which lease."""

    def attach(self, lease_id: int, key: bytes, /) -> None:
        """Attach *key* to the lease."""

    def detach(self, lease_id: int, key: bytes, /) -> None:
        """Detach *key* from the lease."""

    def may_have_keys(self, key: bytes, range_end: bytes, /) -> bool:
        """Return False only if no key of [key, range_end) is attached to a lease."""


class NoLeases:
    """Ignores lease changes."""

    def attach(self, lease_id: int, key: bytes, /) -> None:
        """Do nothing."""

    def detach(self, lease_id: int, key: bytes, /) -> None:
        """Do nothing."""

    def may_have_keys(self, _key: bytes, _range_end: bytes, /) -> bool:
        return True


_NO_LEASES: Final = NoLeases()


class Store:
    """The applied state. Create it with open()."""

    def __init__(self, backend: Backend, revision: int, applied_index: int, applied_term: int) -> None:
        """Use open(), which reads these values from the backend."""
        self.backend = backend
        self.key_index = KeyIndex(revision)
        self.staging = WriteBuffer(backend, self.key_index)
        self.compaction = Compaction(self.staging)
        self.revision = max(revision, self.compaction.revision, EMPTY_REVISION)
        self.applied_index = applied_index
        self.applied_term = applied_term
        self.frozen: View | None = None
        """The view that view() returns while the store itself is being replaced; None at other times."""
        self.emptied: list[Emptied] = []
        """The ranges that large deletions have emptied, until the writer has compacted them."""
        self._sealed_index = applied_index
        self.staging.revision = self.revision
        self.staging.applied_index, self.staging.applied_term = applied_index, applied_term
        self._items_bytes = sum(
            [size_of_item(key, value) for bucket in COUNTED_BUCKETS for key, value in self.bucket_items(bucket)]
        )

    @classmethod
    def open(cls, backend: Backend) -> Store:
        """Return the store in *backend*. Without any records, it is empty."""
        newest = next(backend.scan_keys(record_start(0), after(RECORDS), reverse=True), None)
        return cls(
            backend,
            revision=0 if newest is None else record_revision(newest)[0],
            applied_index=int.from_bytes(backend.get(APPLIED_INDEX) or b""),
            applied_term=int.from_bytes(backend.get(APPLIED_TERM) or b""),
        )

    @property
    def compact_revision(self) -> int:
        """The oldest revision that can be read; -1 before the first compaction."""
        return self.compaction.revision

    @property
    def has_many_deleted_rows(self) -> bool:
        """Whether a scan of the written live rows may have to pass those of a large deletion without a pause."""
        return self.staging.is_divided or bool(self.emptied)

    def data_bytes(self, leases_count: int) -> int:
        """Return the size of the data (core/mvcc/data_size.py), given the number of leases."""
        return self.staging.all_records_bytes + self._items_bytes + LEASE_BYTES * leases_count

    def emptying_bytes(self) -> int:
        """Return the disk space for the unwritten changes, and for deleting all keys that the key index has so far."""
        index = self.key_index
        return emptying_bytes(index.keys_count, index.keys_bytes) + emptying_bytes(*self.staging.unwritten_records)

    def transaction(self, leases: LeaseAttachments = _NO_LEASES) -> WriteTxn:
        """Return a transaction for one entry. Until its end(), the store must not be sealed."""
        return WriteTxn(self, leases)

    def advance(self, index: int, term: int) -> None:
        """Record that the staged changes include all entries up to *index*."""
        assert index > self.applied_index, (index, self.applied_index)
        self.applied_index = self.staging.applied_index = index
        self.applied_term = self.staging.applied_term = term

    @property
    def unsealed(self) -> bool:
        """Whether any entry was applied since the last seal()."""
        return self.applied_index != self._sealed_index or len(self.staging) > 0

    def seal(self) -> Batch:
        """Return everything applied since the last call as one batch, which any thread may write.

        Call settle() when it is written, and only then seal() again.
        """
        staging = self.staging
        staging.change_all(staging.progress().items())
        self._sealed_index = self.applied_index
        return staging.seal()

    def settle(self) -> list[Generation]:
        """Report that the sealed batch is written. Return its rows, which are not needed any more."""
        return self.staging.settle()

    def flush(self, *, sync: bool = False) -> None:
        """Write everything applied as one batch; durably with *sync*."""
        if self.unsealed or sync:
            self.seal().write(sync=sync)
            self.settle()

    def close(self) -> None:
        """Write the remaining changes, and close the backend.

        After a failed write, nothing more may be written. The next start applies the missing entries again.
        """
        try:
            if self.staging.follows_a_write:
                if self.staging.writing:
                    self.settle()
                with suppress(OSError):
                    self.flush()
        finally:
            self.backend.close()

    def view(self) -> View:
        """Return a view of the applied state for this thread. It includes no unfinished transaction."""
        if self.frozen is not None:
            return self.frozen
        return View(self.staging, self.revision, self.compact_revision, self.applied_index, self.applied_term)

    def build_key_index_step(self, limit: int) -> bool:
        """Add up to *limit* keys to the key index. Return True when it is complete."""
        frontier = self.key_index.frontier
        if frontier is not None:
            scan = self.staging.scan(CURRENT + frontier, after(CURRENT))
            some = next_pairs(scan, limit)
            is_last = len(some) < limit and next(scan, None) is None
            self.key_index.extend([at[1:] for at, _ in some], [row for _, row in some], last=is_last)
        return self.key_index.frontier is None

    def begin_compaction(self, revision: int) -> None:
        """Compact at *revision*: earlier revisions are no longer readable. compaction_step() removes them.

        Raises Compacted or FutureRevision without changing anything.
        """
        self.compaction.begin(revision, self.revision)

    def compaction_step(self, limit: int) -> bool:
        """Remove at most *limit* superseded revisions, and no more than a step can. Return True when none is left."""
        return self.compaction.step(limit)

    def bucket_get(self, bucket: Bucket, key: bytes) -> bytes | None:
        """Return the value of *key* in *bucket*, or None."""
        return self.staging.get(bucket.prefix + key)

    def bucket_put(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        """Set *key* in *bucket*."""
        self._change_item(bucket, key, value)

    def bucket_delete(self, bucket: Bucket, key: bytes) -> None:
        """Delete *key* from *bucket* if it exists."""
        self._change_item(bucket, key, None)

    def _change_item(self, bucket: Bucket, key: bytes, value: bytes | None) -> None:
        if bucket in COUNTED_BUCKETS:
            self._items_bytes += size_of_item(key, value) - size_of_item(key, self.bucket_get(bucket, key))
        self.staging.change(bucket.prefix + key, value)

    def bucket_items(self, bucket: Bucket) -> Iterator[tuple[bytes, bytes]]:
        """Return keys and values of *bucket* in order."""
        return self.view().bucket_items(bucket)

    def attached_keys(self) -> Iterator[tuple[int, bytes]]:
        """Return (lease id, key) of every live key that has a lease, from which LeaseStore is rebuilt."""
        return self.view().attached()
