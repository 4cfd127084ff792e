"""Stores of the second layout. Their record files are those of the current one, so only their rows are written."""

from contextlib import closing
from random import Random
from struct import pack
from unittest.mock import patch

from actcd.core.mvcc.key_encoding import RECORDS, TOMBSTONE, Bucket, after, key_of_place, record_key, record_revision
from actcd.core.mvcc.record import decode_kv
from actcd.core.mvcc.store import Store
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.schema import VERSION_KEY

LIVE, HISTORY, ATTACHED, MARKS = b"c", b"k", b"a", b"1"
REBUILD_MARK = b"0doubted"


def history_key(key, main, sub):
    return HISTORY + key.replace(b"\x00", b"\x00\xff") + b"\x00\x00" + pack(">QI", main, sub)


def _derived_rows(records):
    rows, latest = {}, {}
    for at, kv in records.items():
        (main, sub, deletes), key = record_revision(at), decode_kv(kv).key
        if key in latest:
            rows[history_key(key, *record_revision(latest.pop(key))[:2])] = b""
        if deletes:
            rows[history_key(key, main, sub)] = TOMBSTONE
        else:
            latest[key] = at
    for key, at in latest.items():
        rows[LIVE + key] = b"\x00" + at
        if lease := decode_kv(records[at]).lease:
            rows[ATTACHED + pack(">q", lease) + key] = b""
    return rows


def to_second_layout(folder, more_rows=None):
    """Turn a stopped store into one of the second layout, and return its records and the items of its buckets."""
    rows = {VERSION_KEY: b"2", b"0block": b"4096", b"d": b"", b"\xff": b""} | (more_rows or {})
    with closing(open_leveldb(folder)) as backend:
        records, items = dict(backend.scan(RECORDS, after(RECORDS))), dict(backend.scan(b"A", b"a"))
        for file in backend.log.segments:
            row = pack(">QIII", file.first, file.number, file.end, file.dead.records_count)
            rows[b"0records" + row[:8]], rows[b"0recordt" + row[:8]] = row, row + pack(">I", file.dead.size_bytes)
            frames = [key_of_place(*file.change_at(position)) for position in range(len(file))]
            rows |= {MARKS + at[1:]: b"" for at in frames if at not in records}
    if REBUILD_MARK not in rows:
        rows |= _derived_rows(records)
    for path in folder.glob("*.keys"):
        path.unlink()
    with plyvel.DB(str(folder)) as database, database.write_batch(sync=True) as batch:
        for key, _ in database:
            batch.delete(key)
        for key, value in (rows | items).items():
            batch.put(key, value)
    return records | items


def _write(folder, removed_count_max=1000, more_rows=None):
    """Write 30 revisions to a few files, and compact the first 20."""
    random = Random(1)
    with (
        patch("actcd.storage.records.log.SEGMENT_SIZE_BYTES", 600),
        closing(Store.open(open_leveldb(folder))) as store,
    ):
        while store.revision < 30:
            transaction = store.transaction()
            for key in random.sample([b"a", b"a\x00", b"b", b"c", b"d", b"e"], 2):
                if random.random() < 0.3:
                    transaction.delete_range(key, b"")
                else:
                    transaction.put(key, b"%d" % store.revision, lease=random.choice([0, 7]))
            transaction.end()
        store.bucket_put(Bucket.AUTH_USERS, b"rita", b"a user")
        store.begin_compaction(20)
        while store.compaction.running and store.compaction.removed_count < removed_count_max:
            store.compaction_step(1)
        store.advance(9, 1)
    return to_second_layout(folder, more_rows)


def write_second_layout(folder):
    return _write(folder)


def write_half_compacted(folder):
    return _write(folder, removed_count_max=12)


def write_outlasting_marks(folder):
    """The marks are before, between and after the records. One differs from a record's key only in its last byte."""
    missing = [record_key(1, 0), record_key(25, 9), key_of_place(25, 19), record_key(99, 0)]
    with_other_end = [key_of_place(30, place) for place in (0, 1)]
    contents = _write(folder, more_rows={MARKS + at[1:]: b"" for at in missing})
    with plyvel.DB(str(folder)) as database:
        for at in set(with_other_end) - contents.keys():
            database.put(MARKS + at[1:], b"", sync=True)
    return contents


def write_interrupted_rebuild(folder):
    return _write(folder, more_rows={REBUILD_MARK: b"", LIVE + b"deleted": b"\x00" + record_key(2, 0)})


def write_empty(folder):
    return to_second_layout(folder)


SECOND_LAYOUTS = [
    write_second_layout,
    write_half_compacted,
    write_outlasting_marks,
    write_interrupted_rebuild,
    write_empty,
]
"""Each creates a store in a folder, and returns the same as to_second_layout()."""
