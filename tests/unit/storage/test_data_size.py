"""The size that the quota limits equals a recount of the store: in memory, on disk, and in the first layout."""

from contextlib import closing

import pytest
from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.data_size import size_of_record
from actcd.core.mvcc.key_encoding import Bucket, record_key
from actcd.core.mvcc.store import Store
from actcd.core.types import Term
from actcd.storage import plyvel
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import replace_store
from actcd.storage.records import log
from actcd.storage.records.frame import encode_frame
from tests.support.data_sizes import recount
from tests.support.entries import Log, contents, make_applier
from tests.support.second_layout import write_empty


@pytest.mark.parametrize("size_bytes", [0, 127, 128, 16_383, 16_384, (1 << 21) - 1, 1 << 21])
def test_a_record_counts_with_the_size_of_its_frame(size_bytes):
    at, kv = record_key(2, 0), bytes(size_bytes)
    assert size_of_record(0, len(kv)) == len(encode_frame(at, kv))


@pytest.mark.parametrize("bucket", [Bucket.AUTH_USERS, Bucket.AUTH_ROLES, Bucket.MEMBERS, Bucket.ALARM])
def test_users_roles_and_members_count_with_their_current_values(bucket):
    store = Store.open(MemoryBackend())
    for key, value in ((b"a", b"long"), (b"bb", b""), (b"a", b"s"), (b"bb", None), (b"missing", None)):
        if value is None:
            store.bucket_delete(bucket, key)
        else:
            store.bucket_put(bucket, key, value)
        store.flush()
        assert store.data_bytes(0) == Store.open(store.backend).data_bytes(0) == recount(store.backend)


def fill(applier, entries):
    """Leave superseded records, a tombstone and two leases. Each revision is written, except for the last two."""
    requests = [{"lease_grant": {"ID": lease, "TTL": 100}} for lease in (1, 2)]
    requests += [{"put": {"key": b"%d" % (number % 3), "value": bytes(50 * number)}} for number in range(7)]
    requests += [{"delete_range": {"key": b"1"}}, {"put": {"key": b"0"}}, {"put": {"key": b"0"}}]
    for number, request in enumerate(requests, 1):
        applier.apply([entries.request(**request)[0]], Term(1))
        if number <= len(requests) - 2:
            applier.store.flush()


def compact(applier):
    applier.store.begin_compaction(applier.store.revision)
    while not applier.store.compaction_step(1):
        assert applier.data_bytes == recount(applier.store.staging)
    assert applier.data_bytes == recount(applier.store.staging)


@pytest.fixture(params=["memory", "disk"])
def backend(request, tmp_path):
    with closing(MemoryBackend() if request.param == "memory" else open_leveldb(tmp_path, durable=False)) as opened:
        yield opened


@pytest.mark.parametrize("is_sealed", [False, True])
def test_a_compaction_frees_written_and_unwritten_records(backend, is_sealed):
    applier = make_applier(backend)
    fill(applier, Log())
    if is_sealed:
        applier.store.seal()
    full_bytes = applier.data_bytes
    assert backend.record_bytes(2, 18) == 0, "it was never written"
    compact(applier)
    assert applier.data_bytes < full_bytes


def install(backend, folder):
    export(Store.open(backend).view(), folder / "snapshot")
    replace_store(folder / "snapshot", backend, b"{}")


@pytest.mark.parametrize(
    "change",
    [lambda *_: None, lambda backend, _: backend.compact(), install],
    ids=["unchanged", "defragmented", "from a snapshot"],
)
def test_a_reopened_store_has_the_same_size(change, tmp_path, monkeypatch):
    monkeypatch.setattr(log, "SEGMENT_SIZE_BYTES", 500)
    with closing(open_leveldb(tmp_path / "db", durable=False)) as backend:
        applier = make_applier(backend)
        fill(applier, Log())
        applier.store.begin_compaction(applier.store.revision)
        while applier.store.compaction.running:  # each write adds to the garbage of a file
            applier.store.compaction_step(1)
            applier.store.flush()
        change(backend, tmp_path)
        size_bytes = recount(backend)
    with closing(open_leveldb(tmp_path / "db", durable=False)) as backend:
        assert make_applier(backend).data_bytes == applier.data_bytes == size_bytes


def test_records_of_the_first_layout_keep_their_size_in_the_conversion(tmp_path):
    """That layout has its records in LevelDB's rows, as a store in memory has."""
    entries, old = Log(), make_applier()
    puts = [{"request_put": {"key": b"%d" % number}} for number in range(20)]
    old.apply([entries.request(txn={"success": puts})[0] for _ in range(2)], Term(1))
    fill(old, entries)
    old.store.flush()
    write_empty(tmp_path)
    with plyvel.DB(str(tmp_path)) as rows:
        for key, value in contents(old.store.backend):
            rows.put(key, value)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        applier = make_applier(backend)
        assert applier.data_bytes == old.data_bytes
        for _ in range(2):
            applier.apply([entries.put(b"0")], Term(1))
            applier.store.flush()
        missing = [(2, 99), (applier.store.revision, 99)]
        assert [backend.record_bytes(*place) for place in missing] == [0, 0]
        assert not backend.log.reader.positions_of(vec[i64]([number for place in missing for number in place]))
        compact(applier)
