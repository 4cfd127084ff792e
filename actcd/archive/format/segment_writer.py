"""Write a segment (layout.py). Pure: the bytes are passed to a function.

Memory is bounded by one block and the index of _INDEXED_BLOCKS blocks, whatever the size of the segment.
"""

from __future__ import annotations

import json
from array import array
from hashlib import sha256
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.format import layout
from actcd.archive.format.digests import CONTENT, SHAPE, Digester, halves
from actcd.archive.format.layout import Block, Row, Stamp, encode_array, encode_list, encode_pairs, encode_rows
from actcd.core import crc32c
from actcd.core.mvcc.record import key_of
from actcd.core.tuples import make_tuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from actcd.archive.format.digests import Digests
    from actcd.archive.format.encryption import Recipients
    from actcd.archive.format.layout import Checkpoint, ClockJump, Compaction, LateChanges, Lease
    from actcd.archive.format.segment import Segment

KEYS_BLOCK_SIZE_BYTES = 64 << 10
"""Size of the keys in a block of the index. One is read for each lookup."""
_INDEXED_BLOCKS = 64
"""An index follows after this many blocks of rows, so that the writer keeps the keys of no more than these."""
INDEXED_KEYS = 200_000
"""Number of keys after which an index is written early. Each key takes 200 bytes of memory until then."""
_DIGESTS_PER_BLOCK = 1 << 15


class Finished(NamedTuple):
    """A complete segment."""

    first_revision: int
    last_revision: int
    row_count: int
    size_bytes: int
    sha256: str


class SegmentWriter:
    """Writes one segment. Rows are added in the order of their revisions."""

    def __init__(
        self,
        write: Callable[[bytes], object],
        *,
        compact_revision: int,
        first_revision: int | None = None,
        block_size_bytes: int = layout.BLOCK_SIZE_BYTES,
        recipients: Recipients | None = None,
    ) -> None:
        """Begin a segment. *compact_revision* is the source's in a base, and 0 in changes.

        *first_revision* is the first one that the segment covers: by default, that of its first row. Keys, values,
        checkpoints and the other buckets are encrypted to *recipients*.
        """
        self.stamp = Stamp()
        """Can be set until the segment is finished."""
        self._recipients = recipients
        self._encrypted = recipients.fingerprint if recipients else ""
        self._format = layout.ENCRYPTED_FORMAT if recipients else layout.FORMAT
        self._half = SHAPE if recipients else CONTENT
        self._digester = Digester(self._half)
        self._digests: list[tuple[int, int]] = []
        self._digest_blocks: list[Block] = []
        _, self._compress = layout.codecs()
        self._write = write
        self._digest = sha256()
        self._offset = 0
        self._compact_revision = compact_revision
        self._block_size_bytes = block_size_bytes
        self._rows: list[Row] = []
        self._rows_size_bytes = 0
        self._row_count = 0
        self._first = first_revision
        self._last = (0, -1)
        self._row_blocks: list[Block] = []
        self._key_blocks: list[Block] = []
        self._places: dict[bytes, bytes] = {}
        """Numbers of the blocks that contain rows of each key, since the last part of the index."""
        self._unindexed: Sequence[Row] = ()
        """The first block, until there is a second one: a single block needs no index."""
        self._buckets: dict[str, list[Block]] = {}
        self._times: list[tuple[int, int]] = []
        self._leases: dict[int, int] = {}
        self._checkpoints: list[Checkpoint] = []
        self._jumps: list[ClockJump] = []
        self._compactions: list[Compaction] = []
        self._late: list[LateChanges] = []
        self._put(layout.MAGIC)

    @property
    def last_revision(self) -> int:
        """The revision of the last row so far."""
        return self._last[0]

    def add(self, revision: int, sub: int, tombstone: bool, kv: bytes) -> None:
        """Add a row. Raises ValueError if it does not follow the last one."""
        self.extend((make_tuple(Row, (revision, sub, tombstone, kv)),))

    def extend(self, rows: Iterable[Row]) -> None:
        """Add rows. Raises ValueError if one does not follow the last one."""
        for row in rows:
            position = row[:2]
            if position <= self._last:
                raise ValueError(f"row {row.revision}/{row.sub} follows row {self._last[0]}/{self._last[1]}")
            self._last = position
            self._rows.append(row)
            self._rows_size_bytes += len(row.kv)
            if self._rows_size_bytes >= self._block_size_bytes:
                self._end_rows()

    def add_digests(self, digests: Digests) -> None:
        """Add the digests of revisions before the first row, as far as this segment may show them."""
        self._add_digests(sorted(halves(digests, self._half).items()))

    def add_encrypted(self, segment: Segment) -> None:
        """Add the rows and digests of *segment* as it stores them. They get no index, because no key can be read."""
        is_first = not self._encrypted
        self._add_digests(
            sorted(segment.digests(0 if is_first else segment.first_revision, segment.last_revision).items())
        )
        for block, data in segment.stored_rows():
            self._row_blocks.append(block._replace(offset=self._offset))
            self._put(data)
        self._row_count += segment.row_count
        self._encrypted, self._format = segment.encrypted, max(self._format, segment.format)

    def add_bucket(self, name: str, items: Iterable[tuple[bytes, bytes]]) -> None:
        """Add another bucket of etcd with its keys and values."""
        blocks = self._buckets.setdefault(name, [])
        pieces: list[bytes] = []
        size_bytes = 0
        for key, value in items:
            pieces += (key, value)
            size_bytes += len(key) + len(value)
            if size_bytes >= self._block_size_bytes:
                blocks.append(self._block(encode_list(pieces), is_secret=True))
                pieces.clear()
                size_bytes = 0
        if pieces:
            blocks.append(self._block(encode_list(pieces), is_secret=True))

    def add_time(self, revision: int, time_ms: int) -> None:
        """Record that this revision, and those up to the next recorded one, were made at *time_ms* since 1970."""
        if self._times and (revision <= self._times[-1][0] or time_ms < self._times[-1][1]):
            raise ValueError(f"revision {revision} at {time_ms} follows {self._times[-1]}")
        if not self._times or time_ms > self._times[-1][1]:
            self._times.append((revision, time_ms))

    def add_clock_jump(self, jump: ClockJump) -> None:
        """Record that the clock was changed."""
        self._jumps.append(jump)

    def add_compaction(self, compaction: Compaction) -> None:
        """Record a compaction of the source."""
        self._compactions.append(compaction)

    def add_late(self, late: LateChanges) -> None:
        """Record that the times of these revisions are too late."""
        self._late.append(late)

    def add_lease(self, lease: Lease) -> None:
        """Record the TTL of a lease that has keys."""
        self._leases[lease.id] = lease.ttl_s

    def add_checkpoint(self, checkpoint: Checkpoint) -> None:
        """Record a hash of the source."""
        self._checkpoints.append(checkpoint)

    def finish(self, last_revision: int | None = None) -> Finished:
        """Write the rest. *last_revision* is the last one that the segment covers, by default that of its last row."""
        if self._rows:
            self._end_rows()
        if len(self._row_blocks) > 1:
            self._end_keys()
        self._digests += self._digester.finish()
        self._end_digests()
        last = self.last_revision if last_revision is None else last_revision
        first = last if self._first is None else self._first
        times = [self._block(encode_pairs(self._times))] if self._times else []
        leases = [self._block(encode_pairs(sorted(self._leases.items())))] if self._leases else []
        checkpoints, secret_checkpoints = self._checkpoints, []
        if checkpoints and self._recipients:  # their hashes cover keys and values
            checkpoints, secret_checkpoints = [], [self._block(json.dumps(checkpoints).encode(), is_secret=True)]
        directory = {
            "format": self._format,
            "encrypted": self._encrypted,
            "chain": self.stamp.chain,
            "position": self.stamp.position,
            "auth": self.stamp.auth,
            "lacks_ttls_until": self.stamp.lacks_ttls_until,
            "first_revision": first,
            "last_revision": last,
            "compact_revision": self._compact_revision,
            "row_count": self._row_count,
            "checkpoints": checkpoints,
            **({"secret_checkpoints": secret_checkpoints} if secret_checkpoints else {}),
            "clock_jumps": self._jumps,
            "compactions": self._compactions,
            "late": self._late,
            "rows": self._row_blocks,
            "keys": self._key_blocks,
            "digests": self._digest_blocks,
            "times": times,
            "leases": leases,
            "buckets": self._buckets,
        }
        at = self._offset
        data = self._compress(json.dumps(directory, separators=(",", ":")).encode())
        self._put(data)
        self._put(layout.TRAILER.pack(at, len(data), crc32c.checksum(data)))
        digest = self._digest.digest()
        self._put(digest)
        return Finished(first, last, self._row_count, self._offset, digest.hex())

    def _put(self, data: bytes) -> None:
        self._digest.update(data)
        self._offset += len(data)
        self._write(data)

    def _block(self, content: bytes, first: int | str = 0, last: int | str = 0, *, is_secret: bool = False) -> Block:
        data = self._compress(content)
        if is_secret and self._recipients:
            data = self._recipients.encrypt(data)
        block = Block(self._offset, len(data), crc32c.checksum(data), first, last)
        self._put(data)
        return block

    def _add_digests(self, digests: list[tuple[int, int]]) -> None:
        self._digests += digests
        if len(self._digests) >= _DIGESTS_PER_BLOCK:
            self._end_digests()

    def _end_digests(self) -> None:
        digests, self._digests = self._digests, []
        if digests:
            self._digest_blocks.append(self._block(encode_pairs(digests), digests[0][0], digests[-1][0]))

    def _end_rows(self) -> None:
        rows = self._rows
        if self._first is None:
            self._first = rows[0].revision
        number = len(self._row_blocks)
        self._row_blocks.append(self._block(encode_rows(rows), rows[0].revision, rows[-1].revision, is_secret=True))
        self._add_digests(self._digester.add(rows))
        if number:
            self._index(self._unindexed, 0)
            self._unindexed = ()
            self._index(rows, number)
        else:
            self._unindexed = rows
        self._row_count += len(rows)
        self._rows = []
        self._rows_size_bytes = 0
        if len(self._row_blocks) % _INDEXED_BLOCKS == 0 or len(self._places) >= INDEXED_KEYS:
            self._end_keys()

    def _index(self, rows: Sequence[Row], number: int) -> None:
        places, encoded = self._places, encode_array(array("I", [number]))
        # A KeyValue begins with a tag, the length of its key, usually in one byte, and the key.
        for key in {kv[2 : 2 + kv[1]] if (kv := row.kv) and kv[1] < 0x80 else key_of(kv) for row in rows}:
            places[key] = places.get(key, b"") + encoded

    def _end_keys(self) -> None:
        """Write the part of the index for the blocks of rows since the last part."""
        keys: list[bytes] = []
        size_bytes = 0
        for key in sorted(self._places):
            keys.append(key)
            size_bytes += len(key) + 8
            if size_bytes >= KEYS_BLOCK_SIZE_BYTES:
                self._key_blocks.append(self._keys_block(keys))
                keys.clear()
                size_bytes = 0
        if keys:
            self._key_blocks.append(self._keys_block(keys))
        self._places = {}

    def _keys_block(self, keys: list[bytes]) -> Block:
        pieces: list[bytes] = []
        for key in keys:
            pieces += (key, self._places[key])
        if self._recipients:  # the directory, which is not encrypted, must not name keys
            return self._block(encode_list(pieces), is_secret=True)
        return self._block(encode_list(pieces), keys[0].decode("latin-1"), keys[-1].decode("latin-1"))
