"""The cache of records without values: what it saves, and its memory."""

import tracemalloc

import pytest

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.index import key_records
from actcd.core.mvcc.index.key_records import OVERHEAD_BYTES, PERIOD_AGES, KeyRecords
from actcd.core.mvcc.range_reader import read_range
from actcd.core.mvcc.store import Store
from actcd.core.steps import Meter, finish

RECORD_BYTES = 15 + OVERHEAD_BYTES
"""The size with which each key of Listed counts."""


class Listed(MemoryBackend):
    """A store with the keys 00000, 00001 and so on, which counts the records that it reads."""

    def __init__(self, keys_count):
        super().__init__()
        self.read_count = 0
        self.store = Store.open(self)
        self.store.build_key_index_step(1)
        self.cache = self.store.key_index.records
        self.put(range(keys_count))

    def resolve(self, rows, *, may_stop=False):
        self.read_count += len(rows)
        return super().resolve(rows, may_stop=may_stop)

    def put(self, numbers, lease=0):
        transaction = self.store.transaction()
        for number in numbers:
            transaction.put(b"%05d" % number, b"value", lease)
        transaction.end()
        self.store.flush()

    def reads_of_a_list(self, first=0, end=99_999):
        self.read_count = 0
        list(finish(read_range(self.store.view(), b"%05d" % first, b"%05d" % end, 0, Meter())).records(0, True))
        return self.read_count

    def age(self, count):
        for _ in range(count):
            self.store.key_index.age()


@pytest.mark.parametrize("phase", [0, 1, PERIOD_AGES - 1])
def test_only_the_first_list_reads_records_despite_overwrites_and_pauses(phase):
    listed = Listed(10)
    listed.age(phase)
    assert listed.reads_of_a_list() == 10
    for _ in range(3):
        listed.put([1, 2])
        listed.age(90)
        listed.put([2, 3])
        assert (listed.reads_of_a_list(), listed.cache.size_bytes) == (0, 10 * RECORD_BYTES)


def test_puts_do_not_fill_the_cache():
    listed = Listed(10)
    listed.reads_of_a_list(0, 2)
    listed.put(range(20))
    assert listed.cache.size_bytes == 2 * RECORD_BYTES


@pytest.mark.parametrize("phase", [0, 1, PERIOD_AGES - 1])
def test_the_cache_ends_after_the_last_list_although_puts_continue(phase):
    listed = Listed(10)
    listed.age(phase)
    listed.reads_of_a_list()
    listed.age(PERIOD_AGES - 1)
    listed.put(range(10))
    assert listed.cache.size_bytes == 10 * RECORD_BYTES
    listed.age(1)
    assert listed.cache.size_bytes == 0


def test_neither_puts_nor_lists_of_other_keys_keep_a_record():
    listed = Listed(10)
    listed.reads_of_a_list()
    for _ in range(2 * PERIOD_AGES):
        listed.reads_of_a_list(0, 1)
        listed.put([5])
        listed.age(1)
    assert listed.cache.size_bytes == RECORD_BYTES


@pytest.mark.parametrize("keys_count", [100, 101, 150, 1000])
def test_a_list_reads_only_the_records_beyond_the_limit(monkeypatch, keys_count):
    monkeypatch.setattr(key_records, "SIZE_BYTES_MAX", 100 * RECORD_BYTES)
    listed = Listed(keys_count)
    listed.reads_of_a_list()
    for _ in range(3):
        listed.age(90)
        assert (listed.reads_of_a_list(), listed.cache.size_bytes) == (keys_count - 100, 100 * RECORD_BYTES)


def test_records_that_grow_do_not_exceed_the_limit(monkeypatch):
    monkeypatch.setattr(key_records, "SIZE_BYTES_MAX", 10 * RECORD_BYTES)
    listed = Listed(10)
    listed.reads_of_a_list()
    listed.put(range(10), lease=7)
    assert 9 * RECORD_BYTES < listed.cache.size_bytes <= 10 * RECORD_BYTES


def test_blocks_that_have_changed_make_room_for_new_ones(monkeypatch):
    monkeypatch.setattr(key_records, "BLOCKS_MAX", 2)
    cache, blocks = KeyRecords(), [bytearray(b"\x01%d" % number).ljust(32) for number in range(3)]
    assert [cache.rows_of(block) is cache.rows_of(block) for block in blocks] == [True, True, False]
    cache.age()
    assert cache.rows_of(blocks[2]) is cache.rows_of(blocks[2])


def test_the_counted_size_is_about_the_memory_and_all_of_it_returns():
    listed = Listed(5000)
    tracemalloc.start()
    try:
        listed.reads_of_a_list()
        used_bytes, counted_bytes = tracemalloc.get_traced_memory()[0], listed.cache.size_bytes
        listed.age(PERIOD_AGES)
        left_bytes = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert 0.6 * counted_bytes < used_bytes < 1.1 * counted_bytes
    assert left_bytes < 0.05 * used_bytes
