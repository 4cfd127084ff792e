"""The rule for the free space that a member needs, and the figures that follow from it."""

import re
from contextlib import closing
from math import ceil
from random import Random

import pytest

from actcd.core.alarms.needed_space import (
    MARGIN_BYTES,
    RECEIVING_MARGIN_BYTES,
    SNAPSHOT_FACTOR,
    emptying_bytes,
    needed_bytes,
)
from actcd.core.alarms.quota import DEFAULT_QUOTA_BYTES
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.proto.lease_pb2 import Lease
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.index import BYTES_PER_FRAME
from actcd.wal.segment import SEGMENT_SIZE_BYTES
from tests.tidy.sources import ROOT

MB = 1_000_000


@pytest.mark.parametrize("sizes_bytes", [[0], [1320], [2020], [2700], [4100], [200, 2100], range(100, 6000)])
def test_a_snapshot_is_not_larger_than_estimated(sizes_bytes, tmp_path):
    store, chance = Store.open(MemoryBackend()), Random(0)
    while store.data_bytes(0) < MB:
        transaction = store.transaction()
        transaction.put(b"key%06d" % store.revision, bytes(chance.choice(sizes_bytes)))
        transaction.end()
    store.flush()
    assert export(store.view(), tmp_path / "snapshot") <= SNAPSHOT_FACTOR * store.data_bytes(0)


@pytest.mark.parametrize("is_shared", [False, True], ids=["random", "one prefix"])
@pytest.mark.parametrize("key_bytes", [4, 200, 1000, 1400, 2040, 2100, 4100, 20_000])
def test_deleting_all_keys_takes_no_more_than_estimated(key_bytes, is_shared, tmp_path):
    count, chance = min(500_000 // key_bytes, 2000), Random(0)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        store = Store.open(backend)

        def files_after(transaction):
            transaction.end()
            store.flush()
            backend.compact()
            return backend.files_bytes()

        puts = store.transaction()
        for _ in range(count):
            puts.put(chance.randbytes(4 if is_shared else key_bytes).rjust(key_bytes, b"/").replace(b"\0", b"0"), b"")
        before_bytes, estimate_bytes = files_after(puts), store.emptying_bytes(0)
        assert estimate_bytes == emptying_bytes(count, count * key_bytes, 0)
        deletion = store.transaction()
        deletion.delete_range(b"\0", b"\0")
        assert files_after(deletion) - before_bytes <= estimate_bytes
        assert store.emptying_bytes(0) == 0


@pytest.mark.parametrize(
    ("key_bytes", "has_leases"), [(0, True), (3, False), (3, True), (20, False), (200, True), (20_000, False)]
)
def test_three_times_the_data_hold_its_files_and_its_deletion(key_bytes, has_leases, tmp_path):
    """Each key may have a lease of its own. Without keys, there are only leases."""
    count, chance = min(1_000_000 // (key_bytes + 1), 2000), Random(0)
    ids = [chance.getrandbits(63) * has_leases for _ in range(count)]
    leases = {each.to_bytes(8): Lease(ID=each, TTL=3600).SerializeToString() for each in ids if each}
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        store = Store.open(backend)

        def files_bytes():
            store.flush()
            backend.empty_log()
            return backend.files_bytes()

        puts = store.transaction()
        for lease in ids if key_bytes else ():
            puts.put(chance.randbytes(key_bytes), b"", lease)
        puts.end()
        for key, row in leases.items():
            store.bucket_put(Bucket.LEASE, key, row)
        volume_bytes = files_bytes() + store.emptying_bytes(len(leases))
        assert volume_bytes <= 3 * store.data_bytes(len(leases))
        deletion = store.transaction()
        deletion.delete_range(b"\0", b"\0")
        deletion.end()
        for key in leases:
            store.bucket_delete(Bucket.LEASE, key)
        assert files_bytes() <= volume_bytes


def test_a_member_needs_room_for_a_snapshot_and_a_new_store_or_for_emptying_its_own():
    assert needed_bytes(100 * MB, 300 * MB) == 455 * MB + MARGIN_BYTES
    assert needed_bytes(100 * MB, 100 * MB, 309 * MB) == 310 * MB + MARGIN_BYTES
    assert needed_bytes(100 * MB, 100 * MB, 311 * MB) == 311 * MB + MARGIN_BYTES
    assert MARGIN_BYTES > RECEIVING_MARGIN_BYTES


@pytest.mark.parametrize(("row", "key_bytes", "record_bytes"), [(0, 50, 2090), (1, 50, 110), (2, 200, 240)])
def test_the_table_of_the_guide_follows_from_the_rule(row, key_bytes, record_bytes):
    guide = (ROOT / "docs/sizing.md").read_text()
    files, smallest, provided = map(float, re.findall(r"\n\| keys of .*? \| (\S+) \| (\S+) \| (\S+) \|", guide)[row])
    count = 1000 * MB // record_bytes
    emptying = emptying_bytes(count, count * key_bytes, 0)
    needed = needed_bytes(1000 * MB, int(files * 1000 * MB), emptying) - MARGIN_BYTES
    assert smallest == ceil((count * (record_bytes + BYTES_PER_FRAME) + emptying) / (100 * MB)) / 10
    assert provided == ceil(10 * files + needed / (100 * MB)) / 10


def test_the_volume_of_the_chart_follows_from_the_rule():
    """It also has the reserve, five segments of the log, and a tenth for the file system."""
    files_bytes = int(1.05 * DEFAULT_QUOTA_BYTES)
    size_bytes = files_bytes + needed_bytes(DEFAULT_QUOTA_BYTES, files_bytes) + (2 + 5) * SEGMENT_SIZE_BYTES
    assert (
        f'"storage" "{ceil(1.1 * size_bytes / (1 << 30))}Gi"'
        in (ROOT / "deploy/chart/templates/_names.tpl").read_text()
    )
