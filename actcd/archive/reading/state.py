"""The store at one revision, put together from a base and the changes after it.

The rows are streamed, so the size of the store does not matter. Whether a compaction removes a row depends on the
later rows of the same key, so the keys that changed since the base's own compaction are kept in memory, KEYS_MAX at
most. Pure: segments are passed in.
"""

from __future__ import annotations

from itertools import chain
from struct import Struct
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.apply.stored_lease import without_checkpoint
from actcd.core.mvcc.record import key_of, numbers_of
from actcd.core.mvcc.upkeep.compaction import NEVER
from actcd.core.mvcc.upkeep.hashing import HashKv
from actcd.core.progress import ReportProgress, counted, ignore_progress
from actcd.core.wire.varint import varint

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from actcd.archive.format.layout import Row
    from actcd.archive.format.segment import Segment

    Items = Iterable[tuple[bytes, bytes]]

KEYS_MAX: Final = 1_000_000
"""Maximum number of changed keys in memory, some 200 MB. The restored server compacts the others."""
UNKNOWN_TTL_S: Final = 60
"""TTL of a lease that ended before it could be recorded. Without a lease, its keys would never expire."""
SCHEDULED: Final = b"scheduledCompactRev"
FINISHED: Final = b"finishedCompactRev"
"""etcd's marks of a compaction in the bucket `meta`, before and after the removal."""
KEY: Final = "key"
ALARM: Final = "alarm"
_LEASE: Final = "lease"
_META: Final = "meta"
_REVISION: Final = Struct(">QcQ")
_SUB_BITS: Final = 32
_HASHED_AT_ONCE: Final = 1000
_ROWS_PER_REPORT: Final = 100


class Size(NamedTuple):
    """The size of a state."""

    key_count: int
    row_count: int
    size_bytes: int
    """The size of all keys and values with their history."""


class State:
    """The state at *revision*: all rows of *base* up to it, and those of *changes*, which follow each other."""

    def __init__(
        self, revision: int, base: Segment, changes: Sequence[Segment] = (), auth: Mapping[str, Items] | None = None
    ) -> None:
        """*auth* contains the buckets of users and roles, if they are not those of the base."""
        self._auth = auth or {}
        self.unknown_leases: dict[bytes, int] = {}
        """The lease of each key whose lease has no TTL in the archive. Complete after `buckets` was read."""
        self.revision = revision
        self._base = base
        self._changes = tuple(changes)
        self._meta = dict(base.bucket(_META))
        self._finished = _main(self._meta.get(FINISHED))
        self.compact_revision = self._compact_revision()
        """The last compaction of the source that the archive knows of at this revision."""

    def _compact_revision(self) -> int:
        known = [self._finished, _main(self._meta.get(SCHEDULED))]
        for segment in (self._base, *self._changes):
            if segment.last_revision <= self.revision:
                known.append(segment.compact_revision)
            known += [each.compact_revision for each in segment.checkpoints if each.revision <= self.revision]
            known += [each.compact_revision for each in segment.compactions if each.revision <= self.revision]
        found = max(each for each in known if each <= self.revision)
        return found if found > 0 else NEVER

    def rows(self, first_revision: int = 0, last_revision: int | None = None) -> Iterator[Row]:
        """Yield the rows that the archive has, in order, from *first_revision* to *last_revision*."""
        last = self.revision if last_revision is None else min(last_revision, self.revision)
        yield from self._base.rows(first_revision, last)
        after = self._base.last_revision
        for segment in self._changes:
            yield from segment.rows(max(first_revision, after + 1), last)
            after = segment.last_revision

    def buckets(
        self, keys_max: int = KEYS_MAX, progress: ReportProgress = ignore_progress
    ) -> Iterator[tuple[str, Items]]:
        """Yield the name and the items of each bucket of etcd's database. Read them in this order.

        The rows are those that the source's last compaction has left. If more than *keys_max* keys were changed, some
        more remain, and the marks in the bucket `meta` make the server that opens the database remove them.
        """
        last, is_complete = self._last_changes(self.compact_revision, keys_max, progress)
        leases = self._leases()
        names = {*self._base.buckets, *self._auth, KEY, _LEASE, _META}
        for name in sorted(names):
            if name == KEY:
                yield name, self._items(self._kept(last, is_complete=is_complete), leases)
            elif name == _LEASE:
                leases |= {each: _lease(each, UNKNOWN_TTL_S) for each in self.unknown_leases.values()}
                yield name, sorted((each.to_bytes(8, signed=True), value) for each, value in leases.items())
            elif name == ALARM:  # they may have been disarmed since the base, and return if their cause does
                yield name, ()
            elif name == _META:
                yield name, sorted(self._marked(is_complete=is_complete).items())
            else:
                yield name, self._auth.get(name, self._base.bucket(name))

    def hash(self, compact_revision: int | None = None) -> HashKv:
        """Return the source's HashKV at this revision, if it was compacted at *compact_revision* then."""
        from actcd.core import crc32c

        compacted = self.compact_revision if compact_revision is None else compact_revision
        last, kept_at = self._last_changes(self.revision, None)[0], self.revision
        if not any(_lives(row, last, kept_at) for row in self.rows()):  # etcd then counts what the compaction has left
            last, kept_at = self._last_changes(compacted, None)[0], 0
        crc = crc32c.checksum(KEY.encode())
        parts: list[bytes] = []
        for row in self.rows():
            if row.revision > compacted or _lives(row, last, kept_at):
                parts += _item(row)
                if len(parts) > _HASHED_AT_ONCE:
                    crc = crc32c.extend(crc, b"".join(parts))
                    parts.clear()
        return HashKv(crc32c.extend(crc, b"".join(parts)), self.revision, compacted)

    def _last_changes(
        self, until: int, keys_max: int | None, progress: ReportProgress = ignore_progress
    ) -> tuple[dict[bytes, int], bool]:
        """Return the position of each key's last change up to *until* that may have replaced an earlier row.

        The flag is false if there were more than *keys_max* keys. Rows before the base's compaction replace nothing.
        """
        last: dict[bytes, int] = {}
        is_complete = True
        rows = self.rows(max(self._finished, 0), until) if until >= self._finished else ()
        for row in counted(rows, progress, "revisions compacted"):
            if row.tombstone or _may_replace(row):
                key = key_of(row.kv)
                if keys_max is not None and len(last) >= keys_max and key not in last:
                    is_complete = False
                else:
                    last[key] = _position(row)
        return last, is_complete

    def _kept(self, last: dict[bytes, int], *, is_complete: bool) -> Iterator[Row]:
        """Yield the rows that remain after the last compaction. A tombstone at its revision is one of them.

        A key for which *last* had no room keeps its puts, so it needs its tombstones, too.
        """
        compacted = self.compact_revision
        if compacted <= self._finished:
            return self.rows()

        def remains(row: Row) -> bool:
            changed = last.get(key_of(row.kv), 0)
            if row.tombstone:
                return row.revision == compacted or not (changed or is_complete)
            return changed <= _position(row)

        return chain(filter(remains, self.rows(0, compacted)), self.rows(compacted + 1))

    def _items(self, rows: Iterable[Row], leases: Mapping[int, bytes]) -> Items:
        """Yield *rows* as items, and collect the keys whose lease is not among *leases*."""
        unknown = self.unknown_leases
        for row in rows:
            key = key_of(row.kv)
            lease = numbers_of(row.kv)[2] if row.kv and not row.tombstone else 0
            if lease and lease not in leases:
                unknown[key] = lease
            elif unknown:
                unknown.pop(key, None)
            yield _item(row)

    def _leases(self) -> dict[int, bytes]:
        """Return the leases of the base, and those of keys since. Revoked ones among them have no keys, and expire."""
        stored = self._base.bucket(_LEASE)  # the archive does not record the renewals that clear a checkpoint
        leases = {int.from_bytes(key, signed=True): without_checkpoint(value) for key, value in stored}
        for segment in self._changes:
            leases |= {lease.id: _lease(*lease) for lease in segment.leases}
        return leases

    def _marked(self, *, is_complete: bool) -> dict[bytes, bytes]:
        meta = dict(self._meta)
        if self.compact_revision > self._finished:
            mark = _REVISION.pack(self.compact_revision, b"_", 0)
            meta[SCHEDULED] = mark
            if is_complete:
                meta[FINISHED] = mark
        return meta


def measure(
    segment: Segment, first_revision: int, last_revision: int, size: Size, progress: Callable[[int], None]
) -> Size:
    """Add the rows of *segment* to *size*. This reads all of them, and so finds damage.

    *progress* is called with the number of rows so far. While a compaction was removing rows of a base, the number of
    its keys is approximate.
    """
    key_count, row_count, size_bytes = size
    finished = max((_main(value) for name, value in segment.bucket(_META) if name == FINISHED), default=NEVER)
    for row in segment.rows(first_revision, last_revision):
        row_count += 1
        size_bytes += len(row.kv)
        if row.tombstone:
            key_count -= row.revision > finished
        elif row.revision <= finished or not _may_replace(row):
            key_count += bool(row.kv)
        if not row_count % _ROWS_PER_REPORT:
            progress(row_count)
    return Size(key_count, row_count, size_bytes)


def _item(row: Row) -> tuple[bytes, bytes]:
    """Return a row as in etcd's bucket `key`."""
    return _REVISION.pack(row.revision, b"_", row.sub) + (b"t" if row.tombstone else b""), row.kv


def _lease(lease: int, ttl_s: int) -> bytes:
    """Return a lease as in etcd's bucket `lease`."""
    return b"\x08%b\x10%b" % (varint(lease), varint(ttl_s))


def _position(row: Row) -> int:
    return row.revision << _SUB_BITS | row.sub


def _lives(row: Row, last: dict[bytes, int], kept_at: int) -> bool:
    """Return whether *row* is a put that is not replaced by any of the *last* changes, by the rule of HashKV.

    It ignores a put at *kept_at* itself that follows a tombstone of the same revision.
    """
    if row.tombstone:
        return False
    position, changed = _position(row), last.get(key_of(row.kv), 0)
    return changed == position or (changed < position and not changed >> _SUB_BITS == row.revision == kept_at)


def _may_replace(row: Row) -> bool:
    """Return whether a put may have replaced an earlier one. etcd marks a raised revision by a put without content."""
    return not row.kv or numbers_of(row.kv)[1] > 1


def _main(mark: bytes | None) -> int:
    return NEVER if mark is None else int.from_bytes(mark[:8], "big")
