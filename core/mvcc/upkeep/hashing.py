"""Hashes with which members detect differences: of the keys at a revision (HashKV), and of everything (Hash).

Both are CRC-32C over the contents of etcd's buckets, so that an etcd member in the same state has the same hash. They
read a pinned view in steps. The CRC function is passed in: crc32c(crc so far, data) -> crc.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.mvcc.key_encoding import (
    TOMBSTONE,
    Bucket,
    history_key,
    history_prefix,
    history_revision,
    record_start,
    revision_at,
)
from actcd.core.mvcc.record import key_of, revision_of_row
from actcd.core.mvcc.upkeep.compaction import NEVER
from actcd.core.mvcc.upkeep.kept_revisions import ROWS_PER_STEP, completed, kept_revisions, live_rows
from actcd.core.steps import Meter, finish

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.core.mvcc.upkeep.kept_revisions import KeptRevisions
    from actcd.core.mvcc.view import View
    from actcd.core.steps import Steps

    Crc32c = Callable[[int, bytes], int]

COMPACTION_HASHES_MAX = 10
_KEY_BUCKET = "key"
_NOT_HASHED = frozenset({b"consistent_index", b"term", b"storageVersion"})
"""Keys of bucket meta that may differ between equal members."""


class HashKv(NamedTuple):
    """A hash of the keys. Hashes are comparable only if both revisions are equal."""

    hash: int
    revision: int
    compact_revision: int


class CompactionHashes:
    """The hashes of the last compactions. Members can compare them even if their latest revisions differ."""

    def __init__(self) -> None:
        self._hashes: deque[HashKv] = deque(maxlen=COMPACTION_HASHES_MAX)

    def add(self, made: HashKv) -> None:
        """Add a hash. If there are more than ten, the oldest is dropped."""
        self._hashes.append(made)

    def find(self, revision: int) -> HashKv | None:
        """Return the hash of the compaction at *revision*, or None. It may have been followed by later compactions."""
        return next((made for made in self._hashes if made.revision == revision), None)

    def newest_first(self) -> list[HashKv]:
        """Return all hashes, the latest revision first, as corruption checks need them."""
        return sorted(self._hashes, key=lambda made: made.revision, reverse=True)


def hash_kv(view: View, revision: int, crc32c: Crc32c) -> HashKv:
    """Return the hash of the keys at *revision* (0 or less: that of the view). Raises Compacted or FutureRevision."""
    return finish(hash_kv_steps(view, revision, crc32c))


def hash_at_zero(crc32c: Crc32c) -> HashKv:
    """Return the hash after a first compaction at revision 0: no keys, and no previous compaction."""
    return HashKv(crc32c(0, _KEY_BUCKET.encode()), 0, NEVER)


def hash_kv_steps(view: View, revision: int, crc32c: Crc32c) -> Steps[HashKv]:
    """Like hash_kv(), but pause after every few hundred records. The generator returns the hash."""
    at = view.checked(revision)
    return (yield from _hash(view, HashKv(0, at, view.compact_revision), crc32c, keeps_more=False))


def hash_compaction_steps(view: View, at: int, previous: int, crc32c: Crc32c) -> Steps[HashKv]:
    """Like hash_kv_steps(), for the keys that a compaction at *at* keeps, with *previous* as compact revision.

    Create the view after Store.begin_compaction() and before the first compaction_step().
    """
    changes = view.reader.scan_keys(record_start(at), record_start(at + 1))
    return _hash(view, HashKv(0, at, previous), crc32c, keeps_more=any(key.endswith(TOMBSTONE) for key in changes))


def hash_all(view: View, crc32c: Crc32c) -> Steps[int]:
    """Return the hash of all buckets: the name, keys and values of each, in the order of their names."""
    buckets: dict[str, Iterator[tuple[bytes, bytes]]] = {_KEY_BUCKET: view.revisions()}
    for bucket in Bucket:
        skipped = _NOT_HASHED if bucket is Bucket.META else frozenset()
        buckets[bucket.bucket_name] = _without(view.bucket_items(bucket), skipped)
    crc, meter = 0, Meter()
    for name in sorted(buckets):
        crc = crc32c(crc, name.encode())
        for key, value in buckets[name]:
            crc = crc32c(crc, key + value)
            meter.spend(1, len(value))
            if meter.ends_step():
                yield
    return crc


def _without(items: Iterator[tuple[bytes, bytes]], skipped: frozenset[bytes]) -> Iterator[tuple[bytes, bytes]]:
    return filter(lambda item: item[0] not in skipped, items)


def _hash(view: View, made: HashKv, crc32c: Crc32c, *, keeps_more: bool) -> Steps[HashKv]:
    """Hash the stored revisions up to made.revision, by etcd's rule for HashKV.

    Revisions at or below the compact revision count only if a compaction at made.revision would keep them, so that the
    progress of the removal in the background makes no difference. If it would keep none of them, etcd counts all that
    are stored, which after its removal are those that the last compaction kept. A tombstone at the compact revision
    never counts. *keeps_more* is set if the compaction keeps more than the live revisions.
    """
    crc = crc32c(0, _KEY_BUCKET.encode())
    if made.compact_revision >= 0:
        last = min(made.compact_revision, made.revision)
        keeps_any = keeps_more or (yield from _keeps_any(view, made.revision))
        kept = yield from kept_revisions(view, made.revision if keeps_any else made.compact_revision, last)
        for parts in view.revision_parts(kept.first_main, last):
            crc = crc32c(crc, _joined(view, parts, kept, made.revision if keeps_any else NEVER))
            yield
    for parts in view.revision_parts(made.compact_revision + 1, made.revision):
        crc = crc32c(crc, b"".join(parts))
        yield
    return made._replace(hash=crc)


def _joined(view: View, parts: list[bytes], kept: KeptRevisions, revision: int) -> bytes:
    """Return the *parts* of the *kept* records, except for puts that follow a tombstone at *revision*."""
    included: list[bytes] = []
    for at in range(0, len(parts), 2):
        main, sub = revision_at(parts[at], 0)
        if not kept.has(main, sub):
            continue
        if main != revision or not _follows_tombstone(view, key_of(parts[at + 1]), main, sub):
            included.append(parts[at])
            included.append(parts[at + 1])
    return b"".join(included)


def _keeps_any(view: View, revision: int) -> Steps[bool]:
    for count, row in enumerate(live_rows(view, revision), 1):
        if row:
            main, sub = revision_of_row(row)
            if main != revision:
                return True
            key = key_of(view.reader.live_kv(row))
            if not _follows_tombstone(view, key, *completed(view, row, main, sub, revision)):
                return True
        if count % ROWS_PER_STEP == 0:
            yield
    return False


def _follows_tombstone(view: View, key: bytes, main: int, sub: int) -> bool:
    """Return whether the put is the second change of *key* in its revision, after a delete.

    If that is the hashed revision, etcd considers the generation of the key that the delete has ended, which does not
    include this put.
    """
    if sub == 0:
        return False
    prefix = history_prefix(key)
    before = view.reader.finder()(prefix, history_key(key, main, sub))
    return before is not None and before[1] == TOMBSTONE and history_revision(before[0])[0] == main
