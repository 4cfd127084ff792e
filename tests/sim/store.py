"""One member's store, including the effects of crashes.

A killed process loses no written data.  A power failure keeps a random prefix of the writes since the last sync,
because LevelDB writes its log in order.  It may also lose the newest saved index, whose folder is not synced.

LevelDB keeps the old version of a row that is deleted while one of its snapshots is open.  A later merge of tables may
drop the deletion alone, and the row exists again.
"""

from __future__ import annotations

import errno
import os
from hashlib import blake2b
from typing import TYPE_CHECKING, Protocol

from sortedcontainers import SortedDict

from actcd.core.alarms.disk_space import BOUNDLESS_BYTES
from actcd.core.mvcc.backend import ListedBatch, MemoryBackend
from actcd.core.mvcc.key_encoding import LAYOUT, RECORDS, Bucket, record_revision
from actcd.core.mvcc.open_snapshots import OpenSnapshots
from actcd.proto.kv_pb2 import KeyValue

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from random import Random

    from tests.sim.crash import CrashCountdown

    Changes = list[tuple[bytes, bytes | None]]

APPLIED_INDEX = Bucket.META.prefix + b"consistent_index"
_OWN_PROGRESS = Bucket.META.prefix + b"finishedCompactRev"
"""Progress of removing compacted data.  It may differ between members with the same applied index."""
INDEX_LOSS_SHARE = 0.2


class StoreWatcher(Protocol):
    """Receives the writes of a store."""

    def applied(self, key: bytes, value: bytes | None) -> None:
        """Handle a change that can be read now, and will be written later."""

    def wrote(self, changes: Changes, digest: int) -> None:
        """Handle one batch.  *digest* is that of all data that must be equal on members with the same applied index."""


class SimBatch(ListedBatch):
    """A batch that notifies the backend's watcher of each change as soon as it can be read."""

    def __init__(self, backend):
        super().__init__(backend.write)
        self._backend = backend

    def put(self, key, value):
        super().put(key, value)
        if self._backend.watcher is not None:
            self._backend.watcher.applied(key, value)

    def delete(self, key):
        super().delete(key)
        if self._backend.watcher is not None:
            self._backend.watcher.applied(key, None)


class SimBackend(MemoryBackend):
    """A store that can lose its unsynced writes after a power failure.

    Each write calls *wait*, and each sync calls *spend*, which add the virtual time that the disk takes.
    """

    views_hold_snapshots = False
    """Whether views use LevelDB's snapshots.  Those of storage/leveldb.py do not read LevelDB at all."""

    def __init__(self, fuse: CrashCountdown, wait: Callable[[], None], spend: Callable[[], None]) -> None:
        super().__init__()
        self.watcher: StoreWatcher | None = None
        self._fuse = fuse
        self._wait = wait
        self._spend = spend
        self._journal: list[Changes] = []
        self._old_versions: dict[bytes, bytes] = {}
        """Values that only a deletion hides."""
        self._digest = 0
        self.live_keys: dict[bytes, bytes] = {}
        """The key of each live key's record."""
        self.free_bytes: Callable[[], int] = lambda: BOUNDLESS_BYTES
        """Returns the free space on its disk."""
        self.make_room: Callable[[], None] = lambda: None
        """See open_leveldb()."""

    def batch(self):
        return SimBatch(self)

    def write(self, changes: Iterable[tuple[bytes, bytes | None]], *, sync: bool = False) -> None:
        """Write a batch.  Raises OSError if there is not enough space, even after make_room."""
        listed = list(changes)
        self._fuse.burn()
        size_bytes = sum(len(key) + len(value) for key, value in listed if value is not None)
        if self.free_bytes() < size_bytes:
            self.make_room()
            if self.free_bytes() < size_bytes:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self._wait()
        self._merge_tables()
        self._keep_old_versions(listed)
        self._change(listed)
        self._journal.append(listed)
        if self.watcher is not None:
            self.watcher.wrote(listed, self._digest)
        if sync:
            self.sync()

    def _change(self, changes: Changes) -> None:
        for key, value in changes:
            self._add_to_digest(key, self.get(key), value)
            super().write([(key, value)])

    def _add_to_digest(self, key: bytes, old: bytes | None, value: bytes | None) -> None:
        if is_shared(key):
            self._digest ^= item_digest(key, old) ^ item_digest(key, value)
        elif key[:1] == RECORDS and (kv := value or old):
            name = KeyValue.FromString(kv).key
            live = self.live_keys.get(name)
            if live is not None and (value is not None or live == key):
                self._digest ^= item_digest(live, self.get(self.live_keys.pop(name)))
            if value is not None and not record_revision(key)[2]:
                self.live_keys[name] = key
                self._digest ^= item_digest(key, value)

    def save_index(self, pieces: Iterable[bytes], size_bytes: int, *, in_background: bool = False) -> bytes:
        self._fuse.burn()
        self._spend()
        return super().save_index(pieces, size_bytes, in_background=in_background)

    def _keep_old_versions(self, changes: Changes) -> None:
        if self.views_hold_snapshots and self.open_snapshots.count:
            for key, value in changes:
                if value is None and not key.startswith(RECORDS) and (old := self.get(key)) is not None:
                    self._old_versions[key] = old

    def _merge_tables(self) -> None:
        """Drop deletions once no snapshot is open.  The watcher is not notified, as LevelDB reports nothing either."""
        if self._old_versions and not self.open_snapshots.count:
            self._change([(key, old) for key, old in self._old_versions.items() if self.get(key) is None])
            self._old_versions.clear()

    def sync(self) -> None:
        self._fuse.burn()
        self._spend()
        self._keep()

    def _keep(self) -> None:
        super().sync()
        self._journal = []

    def open(self) -> None:
        """Make the data of a killed process durable: when LevelDB opens, it moves its log into synced tables."""
        self._keep()

    def end_process(self) -> None:
        """Drop the views of the process.  The next one has its own."""
        self.open_snapshots = OpenSnapshots()

    def fail_power(self, random: Random) -> None:
        """Lose the writes since the last sync, from a random one on."""
        kept = self._journal[: random.randrange(len(self._journal) + 1)]
        self.crash()
        self._items = SortedDict(self._items)
        for changes in kept:
            super().write(changes)
        self._keep()
        self._digest, self.live_keys = 0, {}
        for key, value in self._items.items():
            self._add_to_digest(key, None, value)
        if self.saved_indexes and random.random() < INDEX_LOSS_SHARE:
            self.saved_indexes.popitem()

    def digest_now(self) -> int:
        """Return the digest of all data that must be equal on members with the same applied index."""
        return self._digest


def is_shared(key: bytes) -> bool:
    """Return whether the value of *key* depends only on the log.

    Records are excluded, because members remove them at their own pace.  Only those of live keys are in the digest.
    """
    return key[:1] not in {RECORDS, LAYOUT} and key != _OWN_PROGRESS


def item_digest(key: bytes, value: bytes | None) -> int:
    """Return a digest of one item; 0 if it does not exist."""
    if value is None:
        return 0
    return int.from_bytes(blake2b(value, key=key[:64], digest_size=8, salt=len(key).to_bytes(8, "big")).digest())
