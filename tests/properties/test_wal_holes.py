"""Zeros in the log are a hole only if they were synced: never after a crash, whichever unsynced sectors survive."""

from itertools import compress, product
from random import Random

import pytest

from actcd.core.raft.messages import ConfState, Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.files.filesystem import UnsyncedFileSystem
from actcd.wal.codec import Metadata
from actcd.wal.log import WriteAheadLog
from tests.support.torn_logs import check_holes, check_torn_writes, is_hole, zeroed

pytestmark = pytest.mark.long


class Writer:
    def __init__(self, folder):
        self.log = WriteAheadLog.create(folder, UnsyncedFileSystem(), Metadata(1, 2), segment_size_bytes=1 << 20)
        [self._path] = folder.glob("*.wal")
        self.synced = [self.log._tail.end.offset]
        self.end = self.synced[0]
        self.last = self.commit = 0

    def append(self, datas, *, has_state=True, has_snapshot=False):
        """Write like WalActor: only a hard state on its own is not synced."""
        self.commit = self.last if has_state else self.commit
        snapshot = Snapshot(SnapshotMetadata(ConfState((1,)), self.commit, 2)) if has_snapshot and self.commit else None
        entries = [Entry(2, index, EntryType.NORMAL, data) for index, data in enumerate(datas, self.last + 1)]
        self.last += len(entries)
        self.end += self.log.append(entries, HardState(2, 1, self.commit) if has_state else None, snapshot)
        if entries or snapshot:
            self.synced.append(self.end)

    @property
    def data(self):
        return self._path.read_bytes()[: self.end]


@pytest.mark.parametrize("seed", range(20))
def test_torn_writes_are_no_holes_but_earlier_zeros_are(tmp_path, seed):
    random, writer = Random(seed), Writer(tmp_path / "wal")
    for _ in range(25):
        for _ in range(random.choice((0, 0, 1, 40))):
            writer.append([])
        sizes = random.choices((0, 10, 100, 1500), k=random.choice((0, 1, 1, 2, 8)))
        datas = [random.choice((random.randbytes, bytes))(size) for size in sizes]
        writer.append(datas, has_state=random.random() < 0.7, has_snapshot=random.random() < 0.2)
    proven = writer.end
    for _ in range(2):
        writer.append([b"last"])
    writer.log.close()
    check_torn_writes(writer.data, writer.synced, random)
    check_holes(writer.data, proven)


@pytest.mark.parametrize("shift", range(8))
def test_a_torn_value_with_a_copy_of_the_log_is_no_hole(tmp_path, shift):
    writer = Writer(tmp_path / "wal")
    for _ in range(20):
        writer.append([b"value"])
    start = writer.end
    writer.append([b"x" * (1024 + shift) + writer.data])
    writer.log.close()
    sectors = range(start - start % 512, writer.end, 512)
    for lost in product((False, True), repeat=len(sectors)):
        assert not is_hole(zeroed(writer.data, compress(sectors, lost), start))
