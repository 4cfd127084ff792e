"""LevelDB's blocks are small for short keys, and grow for long ones."""

from contextlib import closing
from random import Random

import pytest

from actcd.storage.block_size import KEYS_BYTES_MIN, suitable_block_bytes
from actcd.storage.leveldb import open_leveldb

MANY = 1 << 20


@pytest.mark.parametrize(
    ("current_bytes", "keys_count", "keys_bytes", "block_bytes"),
    [
        (2048, 0, 0, 2048),
        (2048, MANY, 50 * MANY, 2048),
        (2048, MANY, 511 * MANY, 2048),
        (2048, MANY, 512 * MANY, 4096),
        (2048, 100, 100 * MANY, 65536),
        (2048, 4096, KEYS_BYTES_MIN - 1, 2048),
        (2048, 4096, KEYS_BYTES_MIN, 8192),
        (8192, 1, 5, 8192),  # the tombstones of an emptied store are still long
        (8192, MANY, 513 * MANY, 8192),
        (8192, MANY, 512 * MANY, 4096),
        (8192, MANY, 50 * MANY, 2048),
    ],
)
def test_the_size_follows_the_mean_length_of_many_keys(current_bytes, keys_count, keys_bytes, block_bytes):
    assert suitable_block_bytes(current_bytes, keys_count, keys_bytes) == block_bytes


def rows_of_long_keys():
    keys = [b"k" + Random(number).randbytes(1000) for number in range(500)]
    return sorted((key + revision, b"") for key in keys for revision in (b"1", b"2"))


def fit(backend, key_bytes):
    backend.fit_to_keys(MANY, key_bytes * MANY)
    backend.collect_garbage()
    if backend.wants_renewal:
        backend.prepare_renewal()
        backend.renew()


def test_one_renewal_shrinks_the_tables_of_long_keys(tmp_path):
    rows = rows_of_long_keys()
    sizes_bytes = []
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        for key_bytes in (50, 1000, 1000):
            fit(backend, key_bytes)
            backend.write(rows)  # a defragmentation alone may leave a single small table as it is
            backend.compact()
            sizes_bytes.append(backend.files_bytes())
        assert (backend.openings_count, list(backend.scan(b"k", b"l"))) == (2, rows)
    assert sizes_bytes[1] < 0.8 * sizes_bytes[0]


@pytest.mark.parametrize("is_rebuilt", [False, True])
@pytest.mark.parametrize("key_sizes_bytes", [(), (1000,), (1000, 50)])
def test_a_start_continues_with_the_last_size(tmp_path, key_sizes_bytes, is_rebuilt):
    """It may apply a deletion, or derive the history again, before it knows any live key."""
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        for key_bytes in key_sizes_bytes:
            fit(backend, key_bytes)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        is_large = key_sizes_bytes == (1000,)
        assert backend.openings_count == 1 + is_large
        if is_rebuilt:
            backend.drop_derived_rows()
        backend.write(rows_of_long_keys())
        backend.compact()
        assert (backend.files_bytes() < 700_000) == is_large, backend.files_bytes()
