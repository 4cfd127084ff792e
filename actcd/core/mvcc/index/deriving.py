"""Derives the key index from the records: from all of them, or from those that the saved index lacks."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.gil import allow_switch
from actcd.core.mvcc.index.key_index import RECORD_COST_BYTES, KeyIndex, row_of
from actcd.core.mvcc.index.row_block import MAIN, PLACE
from actcd.core.mvcc.index.saving import REBUILD_MARK, SAVED_INDEX, decode_index
from actcd.core.mvcc.key_encoding import RECORDS, after, record_start, revision_at
from actcd.core.mvcc.record import key_of, numbers_of
from actcd.core.mvcc.record_parts import is_tombstone
from actcd.core.mvcc.upkeep.compaction import read_compact_revision
from actcd.core.steps import size_of

if TYPE_CHECKING:
    from actcd.core.mvcc.backend import Backend, Reader
    from actcd.core.mvcc.index.key_tree import Cursor
    from actcd.core.progress import ReportProgress

DERIVING: Final = "bytes of records indexed"
_LOOKUP_COST_BYTES: Final = RECORD_COST_BYTES // 16


def open_index(backend: Backend, progress: ReportProgress) -> tuple[KeyIndex, str]:
    """Return the index of all records of *backend*, and why the saved one was of no use, if there should be one.

    Raises the errors of reading the records.
    """
    index, fault = _saved_index(backend, progress)
    start, stop, nothing = record_start(index.revision + 1), after(RECORDS), vec[i64]()
    done_bytes, total_bytes = 0, sum([sum(sizes) for sizes in backend.record_part_sizes(start, stop, nothing)])
    for parts in backend.record_parts(start, stop, nothing):
        for at in range(0, len(parts), 2):
            add_record(index, parts[at], parts[at + 1])
        done_bytes += size_of(parts)
        progress(DERIVING, done_bytes, total_bytes)
        backend.check_cancelled()
        allow_switch()
    return index, fault


def add_record(index: KeyIndex, at: bytes, kv: bytes) -> None:
    """Add the next record, whose key *at* has no prefix."""
    main, sub = revision_at(at, 0)
    key, deletes = key_of(kv), is_tombstone(at)
    # etcd's tools mark a raised revision by a put of the empty key, without contents.
    numbers = (main, 0, 0) if deletes or not kv else numbers_of(kv)
    index.add(index.locate(key), key, main, sub << 1 | deletes, numbers, len(kv))


def _saved_index(backend: Backend, progress: ReportProgress) -> tuple[KeyIndex, str]:
    if backend.get(REBUILD_MARK) is not None:
        return KeyIndex(), "a check has found errors in the key index"
    if (name := backend.get(SAVED_INDEX)) is None:
        return KeyIndex(), ""
    try:
        index, compacted = decode_index(backend.load_index(name, progress))
    except (OSError, ValueError) as error:
        return KeyIndex(), f"the saved key index is unusable: {error}"
    if (compact_revision := read_compact_revision(backend)) > compacted:
        _drop_compacted(index, backend, compact_revision)
    return index, ""


def _drop_compacted(index: KeyIndex, reader: Reader, compact_revision: int) -> None:
    """Drop the keys whose latest record a later compaction has removed, because it may have removed a tombstone, too.

    If such a key still exists, a later record adds it again. All its earlier records are gone, since a compaction
    removes those of a key in order.

    A key's latest put is removed only if a change that the index lacks is compacted, too. That is not so after a
    restore, so its live keys are not looked up.
    """
    index.unsaved_bytes += _LOOKUP_COST_BYTES * index.stored_count
    cursor, keeps_puts = index.locate(b""), compact_revision <= index.revision
    while cursor.reach_key():
        if _is_removed(cursor, reader, keeps_puts=keeps_puts):
            cursor = index.drop_run(cursor, lambda each: _is_removed(each, reader, keeps_puts=keeps_puts))
        else:
            cursor.slot += 1


def _is_removed(cursor: Cursor, reader: Reader, *, keeps_puts: bool) -> bool:
    rows, row = row_of(cursor)
    if keeps_puts and not rows[row + PLACE] & 1:
        return False
    return not reader.record_bytes(rows[row + MAIN], rows[row + PLACE])
