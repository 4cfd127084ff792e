"""Read a segment (layout.py), one block at a time. Pure: ranges of bytes are requested from a function."""

from __future__ import annotations

import json
from functools import cached_property
from hashlib import sha256
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from actcd.archive.errors import DamagedSegment, MissingKey
from actcd.archive.format.digests import WINDOW, digests_of
from actcd.archive.format.encryption import IDENTITY_VARIABLE
from actcd.archive.format.layout import (
    BLOCK_SIZE_BYTES,
    ENCRYPTED_FORMAT,
    MAGIC,
    TRAILER,
    AuthMark,
    Block,
    Checkpoint,
    ClockJump,
    Compaction,
    LateChanges,
    Lease,
    Position,
    Row,
    Stamp,
    codecs,
    decode_array,
    decode_list,
    decode_rows,
)
from actcd.core import crc32c
from actcd.core.mvcc.record import key_of
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.core.wire.varint import varint

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

    from actcd.archive.format.encryption import Identities

_DIGEST_SIZE_BYTES = 32
_TAIL_SIZE_BYTES = 64 << 10
"""The reader requests the end of a segment first: it usually contains the directory, and often the whole segment."""
_READ_AHEAD_BYTES = 256 << 10
"""Bytes of encrypted rows that are read at a time. Merges cannot join their blocks, so there may be thousands of small
ones."""


class Segment:
    """Reads one segment, by as few requests as possible. Raises DamagedSegment where it is damaged.

    *read* returns the bytes from an offset (first argument) of a length (second), and may raise other errors.
    """

    def __init__(
        self, read: Callable[[int, int], bytes], size_bytes: int, name: str, identities: Identities | None = None
    ) -> None:
        """Read the directory. *name* is for messages. Encrypted keys, values and users need *identities*."""
        self._identities = identities
        self._ahead = 0, b""
        self._decompress, _ = codecs()
        self._read_range = read
        self.size_bytes = size_bytes
        self.name = name
        self._tail_at = max(0, size_bytes - _TAIL_SIZE_BYTES)
        end = size_bytes - _DIGEST_SIZE_BYTES - TRAILER.size
        if end < len(MAGIC):
            raise self._damaged(f"it has only {size_bytes} bytes")
        self._tail = read(self._tail_at, size_bytes - self._tail_at)
        if len(self._tail) != size_bytes - self._tail_at:
            raise self._damaged("it is cut off")
        self.sha256 = self._tail[-_DIGEST_SIZE_BYTES:].hex()
        """The digest that ends the segment, and covers all bytes before it. Only `check` verifies it."""
        at, length, crc = TRAILER.unpack_from(self._tail, end - self._tail_at)
        if at + length != end:
            raise self._damaged("its end is not that of a segment: it is cut off, or no segment")
        try:
            directory: dict[str, Any] = json.loads(self._content(Block(at, length, crc)))
            self.format: int = directory["format"]
            if self.format > ENCRYPTED_FORMAT:
                raise DamagedSegment(
                    f"{name} has format {self.format}, and this actcd reads up to {ENCRYPTED_FORMAT}: use a "
                    "newer version"
                )
            self.first_revision: int = directory["first_revision"]
            """The first revision that it covers. A base contains the whole state at this and each later revision."""
            self.last_revision: int = directory["last_revision"]
            self.compact_revision: int = directory["compact_revision"]
            """The source's compact revision when a base was read; 0 in changes."""
            self.row_count: int = directory["row_count"]
            self._checkpoints = tuple(Checkpoint(*each) for each in directory["checkpoints"])
            self._checkpoint_blocks = _blocks(directory.get("secret_checkpoints", ()))
            self.clock_jumps = tuple(ClockJump(*each) for each in directory["clock_jumps"])
            self.compactions = tuple(Compaction(*each) for each in directory.get("compactions", ()))
            self.late = tuple(LateChanges(*each) for each in directory["late"])
            self.encrypted: str = directory.get("encrypted", "")
            """The fingerprint of its recipients; empty if it is not encrypted."""
            self.stamp = Stamp(
                directory.get("chain", 0),
                Position(*directory.get("position", ())),
                tuple(map(AuthMark.of, directory.get("auth", ()))),
                directory.get("lacks_ttls_until", 0),
            )
            self._digest_blocks = _blocks(directory["digests"]) if "digests" in directory else None
            self._row_blocks = _blocks(directory["rows"])
            self._key_blocks = _blocks(directory["keys"])
            self._time_blocks = _blocks(directory["times"])
            self._lease_blocks = _blocks(directory["leases"])
            self._bucket_blocks = {each: _blocks(blocks) for each, blocks in directory["buckets"].items()}
        except (KeyError, TypeError, ValueError) as error:
            raise self._damaged(f"its directory cannot be read: {error!r}") from error

    # -- rows --------------------------------------------------------------------------------------------------------

    def rows(self, first_revision: int = 0, last_revision: int | None = None) -> Iterator[Row]:
        """Yield the rows in order. Blocks without any of these revisions are not read."""
        last = self.last_revision if last_revision is None else last_revision
        for block in self._row_blocks:
            if int(block.last) < first_revision:
                continue
            if int(block.first) > last:
                return
            if int(block.first) >= first_revision and int(block.last) <= last:
                yield from self._block_rows(block)
            else:
                yield from (row for row in self._block_rows(block) if first_revision <= row.revision <= last)

    def rows_of(self, key: bytes) -> Iterator[Row]:
        """Yield all rows of one key, in order."""
        start = b"\x0a%b%b" % (varint(len(key)), key)  # as KeyValue begins
        for number in self._numbers_of(key, key):
            for row in self._block_rows(self._row_blocks[number]):
                if row.kv.startswith(start):
                    yield row

    def rows_with_prefix(self, prefix: bytes, last_revision: int | None = None) -> Iterator[Row]:
        """Yield the rows of the keys that begin with *prefix*, in order. Blocks of later revisions are not read."""
        last = self.last_revision if last_revision is None else last_revision
        for number in self._numbers_of(prefix, None) if prefix else range(len(self._row_blocks)):
            if int(self._row_blocks[number].first) > last:
                return
            for row in self._block_rows(self._row_blocks[number]):
                # The mark of a raised revision is no key.
                if row.kv and row.revision <= last and key_of(row.kv).startswith(prefix):
                    yield row

    def _numbers_of(self, key: bytes, last: bytes | None) -> Sequence[int]:
        """Return the numbers of the blocks with rows of *key*, or of keys that begin with it if *last* is None."""
        if not self._key_blocks:  # too few rows for an index
            return range(len(self._row_blocks))
        found: set[int] = set()
        for block in self._key_blocks:
            first_there, last_there = str(block.first).encode("latin-1"), str(block.last).encode("latin-1")
            is_later = first_there > key and (last is not None or not first_there.startswith(key))
            if (last_there < key or is_later) and not self.encrypted:
                continue
            pieces = decode_list(self._secret(block))
            for each, numbers in zip(pieces[::2], pieces[1::2], strict=True):
                if each == key or (last is None and each.startswith(key)):
                    found.update(decode_array("I", numbers))
        return sorted(found)

    def _block_rows(self, block: Block) -> Iterator[Row]:
        return decode_rows(self._secret(block))

    def stored_rows(self) -> Iterator[tuple[Block, bytes]]:
        """Yield the blocks of rows as they are stored."""
        for block in self._row_blocks:
            yield block, self._stored(block, _READ_AHEAD_BYTES)
        self._ahead = 0, b""  # a writer keeps hundreds of segments open after their merge

    def digests(self, first_revision: int, last_revision: int) -> dict[int, int]:
        """Return the digests that the segment has of these revisions. Segments from before 0.1.0 get them here."""
        if self._digest_blocks is None:
            return digests_of(self.rows(first_revision, last_revision))
        return {
            revision: digest
            for block in self._digest_blocks
            if int(block.first) <= last_revision and int(block.last) >= first_revision
            for revision, digest in self._pairs([block])
            if first_revision <= revision <= last_revision
        }

    def window(self, revision: int) -> dict[int, int]:
        """Return the last digests up to *revision*, without compacted revisions, which may be incomplete."""
        return self.digests(max(revision - WINDOW, self.compact_revision) + 1, revision)

    # -- everything else ---------------------------------------------------------------------------------------------

    @cached_property
    def checkpoints(self) -> tuple[Checkpoint, ...]:
        """The hashes of the source. Those of an encrypted base need a key."""
        secret = (each for block in self._checkpoint_blocks for each in json.loads(self._secret(block)))
        return (*self._checkpoints, *(Checkpoint(*each) for each in secret))

    @property
    def buckets(self) -> Mapping[str, Sequence[tuple[bytes, bytes]]]:
        """The other buckets of a base with their keys and values: auth, authUsers, lease, members, meta and so on."""
        return {name: tuple(self.bucket(name)) for name in self._bucket_blocks}

    def bucket(self, name: str) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values of another bucket; none if it does not exist."""
        for block in self._bucket_blocks.get(name, ()):
            pieces = decode_list(self._secret(block))
            yield from zip(pieces[::2], pieces[1::2], strict=True)

    @property
    def times(self) -> Sequence[tuple[int, int]]:
        """Revisions and the time at which each was made, in ms since 1970.

        Revisions between two of them have the time of the earlier one. Neither revisions nor times go backwards.
        """
        return self._pairs(self._time_blocks)

    @property
    def leases(self) -> Sequence[Lease]:
        """The leases of keys in a segment of changes. Those of a base are in its bucket `lease`."""
        return [Lease(id_ - (1 << 64) if id_ >> 63 else id_, ttl) for id_, ttl in self._pairs(self._lease_blocks)]

    def check(self, progress: ReportProgress = ignore_progress) -> None:
        """Read the whole segment, and compare its SHA-256. Raises DamagedSegment."""
        digest = sha256()
        end = self.size_bytes - _DIGEST_SIZE_BYTES
        for at in range(0, self._tail_at, 8 * BLOCK_SIZE_BYTES):
            digest.update(self._read_range(at, min(8 * BLOCK_SIZE_BYTES, self._tail_at - at)))
            progress("bytes checked", at, self.size_bytes)
        digest.update(self._tail[: end - self._tail_at])
        if digest.hexdigest() != self.sha256:
            raise self._damaged(f"expected sha256 {self.sha256}, as its end says, found {digest.hexdigest()}")

    def _pairs(self, blocks: Sequence[Block]) -> list[tuple[int, int]]:
        pairs: list[tuple[int, int]] = []
        for block in blocks:
            numbers = decode_array("Q", self._content(block))
            half = len(numbers) // 2
            pairs += zip(accumulate(numbers[:half]), accumulate(numbers[half:]), strict=True)
        return [(first % (1 << 64), second % (1 << 64)) for first, second in pairs]

    def _content(self, block: Block) -> bytes:
        return self._decompress(self._stored(block))

    def _secret(self, block: Block) -> bytes:
        """Return the content of a block with keys, values or users."""
        if not self.encrypted:
            return self._content(block)
        if self._identities is None:
            raise MissingKey(
                f"{self.name} is encrypted: name the file with the secret key by --identity or {IDENTITY_VARIABLE}"
            )
        return self._decompress(self._identities.decrypt(self._stored(block, _READ_AHEAD_BYTES), self.name))

    def _stored(self, block: Block, ahead_bytes: int = 0) -> bytes:
        at = block.offset
        if at >= self._tail_at:
            data = self._tail[at - self._tail_at : at - self._tail_at + block.size_bytes]
        elif block.size_bytes < ahead_bytes:
            start, ahead = self._ahead
            if not start <= at <= start + len(ahead) - block.size_bytes:
                start, ahead = self._ahead = at, self._read_range(at, min(ahead_bytes, self.size_bytes - at))
            data = ahead[at - start : at - start + block.size_bytes]
        else:
            data = self._read_range(at, block.size_bytes)
        if len(data) != block.size_bytes or crc32c.checksum(data) != block.crc:
            raise self._damaged(f"the checksum of the {block.size_bytes} bytes at offset {at} does not match")
        return data

    def _damaged(self, reason: str) -> DamagedSegment:
        return DamagedSegment(f"{self.name} is damaged: {reason}")


def _blocks(listed: Iterable[Sequence[Any]]) -> tuple[Block, ...]:
    return tuple(Block(*each) for each in listed)
