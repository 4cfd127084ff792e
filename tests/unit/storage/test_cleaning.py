"""Which record files the cleaner rewrites next."""

from dataclasses import dataclass

import pytest

from actcd.storage.records.cleaning import SMALL_FILES_MAX, choose
from actcd.storage.records.garbage import Garbage

MIB = 1 << 20


@dataclass(eq=False)
class File:
    number: int
    live_bytes: int
    size_bytes: int
    is_complete: bool = True
    first = last = 0

    @property
    def dead(self):
        return Garbage(int(self.live_bytes < self.size_bytes))


def chosen(live_mib, garbage_share=0.1, dying=(), size_mib=32):
    files = [File(number, live * MIB, size_mib * MIB) for number, live in enumerate(live_mib)]
    files.append(File(len(files), 0, MIB, is_complete=False))
    return [each.number for each in choose(files, garbage_share, 1 << 40, dying)]


@pytest.mark.parametrize(
    ("live_mib", "expected"),
    [
        pytest.param([28, 28, 32, 0, 0], [3, 4], id="dead files precede older ones"),
        pytest.param([28, 0, 12], [1], id="a dead file waits for no neighbour"),
        pytest.param([28, 32, 20, 32, 24], [2], id="the most garbage is first"),
        pytest.param([3, 32, 3, 20, 3, 28], [0], id="a small file is mostly garbage, too"),
        pytest.param([13, 6, 12], [1, 2], id="neighbours of twice the live share join"),
        pytest.param([16, 16, 16], [0, 1], id="the new file is limited"),
        pytest.param([17, 17, 16], [2], id="the chosen file is in the run"),
        pytest.param([29, 32], [], id="too little garbage"),
    ],
)
def test_the_file_with_the_largest_share_of_garbage_is_rewritten(live_mib, expected):
    assert chosen(live_mib) == expected


def test_a_file_that_is_still_losing_records_waits():
    assert chosen([20, 32, 8], dying={2}) == [0]


def test_small_files_without_garbage_are_merged_when_there_are_many():
    assert chosen([1] * (SMALL_FILES_MAX - 1), size_mib=1) == []
    assert chosen([1] * SMALL_FILES_MAX, size_mib=1) == list(range(SMALL_FILES_MAX))
