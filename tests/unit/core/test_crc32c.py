"""The checksum agrees with Google's implementation, with which earlier releases have written their files."""

from random import Random

import google_crc32c
import pytest

from actcd.core import crc32c


@pytest.mark.parametrize("size_bytes", [0, 1, 7, 8, 63, 64, 255, 256, 4097, 16383, 16384, (1 << 20) + 1])
def test_checksums_are_googles(size_bytes):
    data = Random(size_bytes).randbytes(size_bytes)
    assert crc32c.checksum(data) == google_crc32c.value(data)
    for before in (0, 1, 0x8000_0000, 0xFFFF_FFFF):
        assert crc32c.extend(before, data) == crc32c.checksum(data, before) == google_crc32c.extend(before, data)
