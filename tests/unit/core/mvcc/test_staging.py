"""Staged changes: they must read as if they had been written, before, during and after the write."""

from __future__ import annotations

from random import Random

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.write_buffer import WriteBuffer

ENDS = [Bucket.LEASE.prefix + b"%d" % number for number in range(10)]


@pytest.mark.parametrize("seed", range(20))
def test_staged_and_sealed_rows_read_as_if_they_were_written(seed: int) -> None:
    """Rows of three generations, some replaced, some removed, read like one map."""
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
        if when == "sealed":
            sealed.write()
        elif when == "written":
            staging.settle()


def test_a_pinned_reader_does_not_see_later_changes() -> None:
    """Another thread reads it while entries are applied."""
    backend = MemoryBackend()
    staging = WriteBuffer(backend, KeyIndex())
    staging.change(b"La", b"before")
    pinned = staging.pin()
    staging.change(b"La", b"after")
    staging.change(b"Lb", b"after")
    staging.seal().write()
    staging.settle()
    assert list(pinned.scan(b"L", b"M")) == [(b"La", b"before")]
