"""Staged changes: they must read as if they had been written, before, during and after the write."""

from __future__ import annotations

from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.key_encoding import CURRENT
from actcd.core.mvcc.write_buffer import RECENT_ROWS_MAX, WriteBuffer

ENDS = [CURRENT + b"%d" % number for number in range(10)]


@pytest.mark.parametrize("seed", range(20))
def test_staged_and_sealed_rows_read_as_if_they_were_written(seed: int) -> None:
    """Rows of three generations, some replaced, some removed, read like one map in every way that a reader has."""
    random = Random(seed)
    backend, written = MemoryBackend(), MemoryBackend()
    staging = WriteBuffer(backend, KeyIndex())
    for generation in range(3):
        for key in random.sample(ENDS, 5):
            value = random.choice((None, b"%d" % generation))
            staging.change(key, value)
            written.write([(key, value)])
        if generation == 0:
            staging.seal().write()
            staging.settle()
        elif generation == 1:
            sealed = staging.seal()
    pinned = staging.pin()
    for when in ("sealed", "written", "settled"):
        for reader in (staging, pinned):
            for start in ENDS:
                assert reader.get(start) == written.get(start), when
                for stop in ENDS:
                    assert list(reader.scan(start, stop)) == list(written.scan(start, stop)), when
                    assert list(reader.scan(start, stop, reverse=True)) == list(written.scan(start, stop, reverse=True))
                    assert list(reader.scan_keys(start, stop)) == list(written.scan_keys(start, stop))
                    assert list(reader.scan_values(start, stop)) == list(written.scan_values(start, stop))
                    assert reader.finder()(start, stop) == written.finder()(start, stop), when
        if when == "sealed":
            sealed.write()
        elif when == "written":
            staging.settle()


def test_a_pinned_reader_does_not_see_later_changes() -> None:
    """Another thread reads it while entries are applied."""
    backend = MemoryBackend()
    staging = WriteBuffer(backend, KeyIndex())
    staging.change(b"ca", b"before")
    pinned = staging.pin()
    staging.change(b"ca", b"after")
    staging.change(b"cb", b"after")
    staging.seal().write()
    staging.settle()
    assert list(pinned.scan(b"c", b"d")) == [(b"ca", b"before")]


class Counted(MemoryBackend):
    """Remembers which keys were read one by one."""

    def __init__(self) -> None:
        super().__init__()
        self.read: list[bytes] = []

    def get(self, key: bytes) -> bytes | None:
        self.read.append(key)
        return super().get(key)


def _write(staging: WriteBuffer) -> None:
    staging.seal().write()
    staging.settle()


def test_live_rows_that_were_lately_in_use_are_not_read_again() -> None:
    """Rows that were written, removed or looked for stay in memory after the write."""
    backend = Counted()
    staging = WriteBuffer(backend, KeyIndex())
    staging.put_current(b"ca", b"1")
    staging.put_current(b"cb", b"2")
    _write(staging)
    staging.put_current(b"cb", None)
    assert (staging.get_current(b"ca"), staging.get_current(b"cb")) == (b"1", None)
    _write(staging)
    for _ in range(2):
        assert [staging.get_current(key) for key in (b"ca", b"cb", b"cc")] == [b"1", None, None]
    assert backend.read == [b"cc"]


def test_the_live_rows_in_memory_are_bounded() -> None:
    """The store is larger than memory may become: rows in use are kept, others are read again."""
    backend = Counted()
    staging = WriteBuffer(backend, KeyIndex())
    for number in range(4 * RECENT_ROWS_MAX):
        staging.put_current(b"c%d" % number, b"%d" % number)
        if number % 1000 == 0:
            _write(staging)
            assert staging.get_current(b"c0") == b"0"
    assert backend.read == []
    assert staging.get_current(b"c1") == b"1"
    assert backend.read == [b"c1"]
