"""Whether a restore on other seats is a recovery or a drill follows from the archive's writer."""

import pytest

from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import IDENTITY
from actcd.archive.timelines.identity import Identity
from actcd.archive.timelines.writer_lock import WriterLock, WriterProgress
from actcd.archive.writing.takeover import predecessor_in
from tests.support.archives import Source

OWNER = 0xC1


@pytest.mark.parametrize(
    ("lives_s", "on_seats", "succeeds"),
    [(0, (), True), (12, (), True), (600, (), False), (600, (0xC2,), False), (600, (7 << 32 | OWNER,), True)],
)
def test_only_its_own_seats_succeed_a_cluster_whose_idle_writer_lives(lives_s, on_seats, succeeds, tmp_path):
    source = Source(Folder(tmp_path))
    source.write((b"a", b"1"))
    source.save()
    source.objects.put(IDENTITY, Identity(1, f"{OWNER:x}", "").encode())
    lock, slept = WriterLock(source.objects, 1, "a", "process", every_s=600), []
    lock.take(0.0)

    def sleep(length_s):
        slept.append(length_s)
        if sum(slept) < lives_s:
            lock.keep(sum(slept), WriterProgress())

    assert predecessor_in(source.objects, on_seats, sleep) == (((OWNER,), 2, ()) if succeeds else None)
    assert sum(slept) <= 30
