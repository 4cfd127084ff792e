"""The warning of a disk that has no room for a return by snapshot."""

from random import Random

import pytest

from actcd.core.alarms.disk_space import DiskSpaceMonitor
from actcd.core.alarms.space_warning import MARGIN_BYTES, SNAPSHOT_FACTOR, SpaceWarning, returning_bytes
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.storage.bbolt.export import export
from actcd.storage.received_snapshot import FREE_BYTES_MIN
from actcd.wal.segment import SEGMENT_SIZE_BYTES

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


def test_a_return_needs_the_snapshot_and_the_larger_of_it_and_the_new_store():
    assert returning_bytes(100 * MB, 300 * MB) == 455 * MB + MARGIN_BYTES
    assert returning_bytes(100 * MB, 100 * MB) == 310 * MB + MARGIN_BYTES
    assert MARGIN_BYTES > FREE_BYTES_MIN


@pytest.mark.parametrize("files_bytes", [0, 50 * MB, 2000 * MB])
@pytest.mark.parametrize("held_bytes", [0, 16 * MB])
@pytest.mark.parametrize("unapplied_bytes", [0, 30 * MB])
def test_the_warning_comes_before_a_write_is_rejected_even_if_all_files_are_garbage(
    files_bytes, held_bytes, unapplied_bytes
):
    monitor, warning = DiskSpaceMonitor(SEGMENT_SIZE_BYTES // 4, SEGMENT_SIZE_BYTES * 2), SpaceWarning()
    for free_bytes in range(400 * MB, 0, -MB):
        limits = monitor.update(
            store_bytes=files_bytes,
            free_bytes=free_bytes,
            held_bytes=held_bytes,
            unapplied_bytes=unapplied_bytes,
            alone=False,
        )
        assert limits.growth_bytes > 0
        if warning.update(spare_bytes=limits.spare_bytes, needed_bytes=returning_bytes(0, 0)):
            break


def test_a_small_disk_of_the_log_does_not_count():
    limits = DiskSpaceMonitor(MB, MB).update(
        store_bytes=0, free_bytes=900 * MB, held_bytes=MB, unapplied_bytes=0, alone=False, log_free_bytes=100 * MB
    )
    assert limits.spare_bytes == 900 * MB
