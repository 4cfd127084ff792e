"""Stores of the first layout, and mixed ones, written row by row."""

from contextlib import closing

from actcd.core.mvcc.key_encoding import (
    APPLIED_INDEX,
    CURRENT,
    DEAD,
    RECORDS,
    TOMBSTONE,
    Bucket,
    after,
    history_key,
    record_key,
)
from actcd.core.mvcc.record import encode_key_only, encode_kv, tagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.mvcc.upkeep.rebuild import needs_rebuild, rebuild_in_place
from actcd.core.steps import finish
from actcd.core.wire.varint import varint
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.manifest import GARBAGE_END, MANIFEST
from actcd.storage.schema import VERSION_KEY


def version(key, revision, *, live, number=1):
    """Return the rows of one version in the first layout."""
    kv = encode_kv(key, varint(revision), varint(revision), number, b"value", 0)
    rows = {record_key(revision, 0): kv, history_key(key, revision, 0): b""}
    return {**rows, CURRENT + key: tagged(kv)} if live else rows


def tombstone(key, revision):
    return {record_key(revision, 0) + TOMBSTONE: encode_key_only(key), history_key(key, revision, 0): TOMBSTONE}


OTHER_ROWS = {APPLIED_INDEX: (9).to_bytes(8), Bucket.AUTH_USERS.prefix + b"rita": b"a user"}
INTACT = {
    **OTHER_ROWS,
    **version(b"a", 2, live=False),
    **version(b"a", 3, live=True, number=2),
    **version(b"b", 4, live=True),
    **version(b"c", 5, live=False),
    **tombstone(b"c", 6),
}
NEWER = version(b"d", 8, live=True)
"""The mixed store has this version in its record log."""


def records_in(rows):
    return {at: kv for at, kv in rows.items() if at.startswith(RECORDS)}


def write_first_layout(folder, rows=INTACT):
    """Return the records of the new store."""
    with plyvel.DB(str(folder), create_if_missing=True) as database:
        for at, value in ({VERSION_KEY: b"1"} | rows).items():
            database.put(at, value, sync=True)
    return records_in(rows)


def write_mixed(folder, rows=INTACT):
    """Return the records of the new store."""
    with closing(open_leveldb(folder)) as backend:
        backend.write(records_in(NEWER).items())
        backend.write([(CURRENT + b"d", backend.live_row(record_key(8, 0)))], sync=True)
    return write_first_layout(folder, rows | {VERSION_KEY: b"2"}) | records_in(NEWER)


def move_records_to_rows(folder):
    """Turn a store into a mixed one whose record log is empty."""
    with closing(open_leveldb(folder)) as backend:
        records = list(backend.scan(RECORDS, after(RECORDS)))
        obsolete = [*backend.scan_keys(MANIFEST, GARBAGE_END), *backend.scan_keys(DEAD, after(DEAD))]
    with plyvel.DB(str(folder)) as database, database.write_batch(sync=True) as batch:
        for key in obsolete:
            batch.delete(key)
        for at, kv in records:
            batch.put(at, kv)


def expect_converted(folder, records):
    """Open the store as a start does, and check that it has the current layout and exactly these *records*."""
    with closing(open_leveldb(folder, durable=False)) as backend:
        if needs_rebuild(backend):
            rebuild_in_place(backend)
        assert finish(check_integrity_steps(Store.open(backend).view())) == ""
        assert dict(backend.scan(RECORDS, after(RECORDS))) == records
        assert {key: backend.get(key) for key in OTHER_ROWS} == OTHER_ROWS
        assert (backend.get(VERSION_KEY), list(backend.scan_rows(RECORDS, after(RECORDS)))) == (b"2", [])
        assert len(list(backend.log.folder.glob("*.records"))) == len(backend.log.segments)
