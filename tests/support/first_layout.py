"""Stores of the first layout, and mixed ones, written row by row."""

from contextlib import closing

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, RECORDS, TOMBSTONE, Bucket, after, record_key
from actcd.core.mvcc.record import decode_kv, encode_key_only, encode_kv, tagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.manifest import MANIFEST, MANIFEST_END, REMOVED
from actcd.storage.schema import VERSION_KEY
from tests.support.second_layout import LIVE, MARKS, history_key, to_second_layout


def version(key, revision, *, live, number=1, sub=0):
    """Return the rows of one version in the first layout."""
    kv = encode_kv(key, revision - number + 1, revision, number, b"value", 0)
    rows = {record_key(revision, sub): kv, history_key(key, revision, sub): b""}
    return {**rows, LIVE + key: tagged(kv)} if live else rows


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


def contents_in(rows):
    """Return the records and the items of buckets."""
    return {at: value for at, value in rows.items() if at.startswith(RECORDS) or at[:1].isupper()}


def write_first_layout(folder, rows=INTACT):
    """Return the contents of the new store."""
    with plyvel.DB(str(folder), create_if_missing=True) as database:
        for at, value in ({VERSION_KEY: b"1"} | rows).items():
            database.put(at, value, sync=True)
    return contents_in(rows)


def write_mixed(folder, rows=INTACT):
    """Return the contents of the new store."""
    with closing(open_leveldb(folder)) as backend:
        backend.write(contents_in(NEWER).items())
    to_second_layout(folder)
    return write_first_layout(folder, rows | {VERSION_KEY: b"2"}) | contents_in(NEWER)


def move_records_to_rows(folder):
    """Turn a store into a mixed one whose record log is empty."""
    contents = to_second_layout(folder)
    with plyvel.DB(str(folder)) as database, database.write_batch(sync=True) as batch:
        for key, _ in [*database.iterator(prefix=b"0record"), *database.iterator(prefix=MARKS)]:
            batch.delete(key)
        for at, value in contents.items():
            batch.put(at, value)


def expect_converted(folder, contents):
    """Open the store as a start does, and check that it has the current layout, and serves exactly these *contents*."""
    latest = {decode_kv(kv).key: (at, kv) for at, kv in sorted(contents.items()) if at.startswith(RECORDS)}
    live = [tagged(kv) for _, (at, kv) in sorted(latest.items()) if not at[18:]]
    with closing(open_leveldb(folder, durable=False)) as backend:
        view = Store.open(backend).view()
        assert (view.range(b"\0", b"\0"), finish(check_integrity_steps(view))) == (live, "")
        rows = [*backend.scan(b"", b"\xff"), *backend.scan(RECORDS, after(RECORDS))]
        others = [row for row in rows if not (MANIFEST <= row[0] < MANIFEST_END or row[0].startswith(REMOVED))]
        assert others == sorted((contents | {VERSION_KEY: b"3"}).items())
        assert len(list(backend.log.folder.glob("*.records"))) == len(backend.log.segments)
