"""The warning of a disk that has less free space than its member needs."""

import pytest

from actcd.core.alarms.disk_space import DiskSpaceMonitor
from actcd.core.alarms.needed_space import needed_bytes
from actcd.core.alarms.space_warning import SpaceWarning
from actcd.wal.segment import SEGMENT_SIZE_BYTES

MB = 1_000_000


@pytest.mark.parametrize("emptying_bytes", [0, 500 * MB])
@pytest.mark.parametrize("files_bytes", [0, 50 * MB, 2000 * MB])
@pytest.mark.parametrize("held_bytes", [0, 16 * MB])
@pytest.mark.parametrize("unapplied_bytes", [0, 30 * MB])
def test_the_warning_comes_before_a_write_is_rejected_even_if_all_files_are_garbage(
    files_bytes, held_bytes, unapplied_bytes, emptying_bytes
):
    monitor, warning = DiskSpaceMonitor(SEGMENT_SIZE_BYTES // 4, SEGMENT_SIZE_BYTES * 2), SpaceWarning()
    for free_bytes in range(900 * MB, 0, -MB):
        limits = monitor.update(
            now_s=0.0,
            store_bytes=files_bytes,
            emptying_bytes=emptying_bytes,
            free_bytes=free_bytes,
            held_bytes=held_bytes,
            unapplied_bytes=unapplied_bytes,
            alone=False,
        )
        assert limits.growth_bytes > 0
        if warning.update(spare_bytes=limits.spare_bytes, needed_bytes=needed_bytes(0, 0, emptying_bytes)):
            break


def test_a_small_disk_of_the_log_does_not_count():
    limits = DiskSpaceMonitor(MB, MB).update(
        now_s=0.0,
        emptying_bytes=0,
        store_bytes=0,
        free_bytes=900 * MB,
        held_bytes=MB,
        unapplied_bytes=0,
        alone=False,
        log_free_bytes=100 * MB,
    )
    assert limits.spare_bytes == 900 * MB
