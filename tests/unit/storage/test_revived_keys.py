"""LevelDB 1.22 and 1.23 can bring deleted keys back if one of its snapshots is open during a compaction."""

import re
from itertools import pairwise
from random import Random

import pytest

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, LAYOUT
from actcd.storage.leveldb import open_leveldb
from tests.support.second_layout import LIVE

KEYS_COUNT = 12_000
TABLE = re.compile(r" \d+:\d+\['(.*?)' @ \d+ : \d \.\. '(.*?)' @ \d+ : \d\]")


def key(number):
    """Return a long key. Most tables end after such a key's first entry, which is its deletion."""
    return LIVE + b"/registry\xff\x00/%08d" % number + b"." * 1000


def write(backend, numbers, value):
    for start in range(0, len(numbers), 1000):
        backend.write([(key(number), value(number)) for number in numbers[start : start + 1000]])


@pytest.mark.parametrize("first_layout", [False, True])
def test_deleted_keys_stay_deleted_after_compactions_beside_an_open_view(tmp_path, first_layout):
    """Views are open most of the time. Clients, backups and new members must not get deleted keys."""
    random = Random(3)
    backend = open_leveldb(tmp_path, durable=False)
    database = backend._source
    write(backend, range(KEYS_COUNT), lambda _: random.randbytes(20))
    database.compact_range(start=b"\0", stop=b"\xff" * 8)
    deleted = sorted(random.sample(range(KEYS_COUNT), KEYS_COUNT // 2))
    view = database.snapshot() if first_layout else backend.snapshot()
    write(backend, deleted, lambda _: None)
    database.compact_range(start=b"\0", stop=b"\xff" * 8)
    del view
    if first_layout:
        database.put(LAYOUT + b"version", b"1")
        database.put(APPLIED_INDEX, b"\x01")
        backend.close()
        backend = open_leveldb(tmp_path, durable=False, on_trial=True)  # LevelDB may merge before the conversion
        database = backend._source
    # Compact the first of each two tables that share a key, as LevelDB does sooner or later.
    tables = TABLE.findall(database.get_property(b"leveldb.sstables").decode())
    shared = [first[1] for first, second in pairwise(tables) if first[1] == second[0] != "0version"]
    assert bool(shared) == first_layout
    for name in shared:
        near = key(int(name.rstrip(".")[-8:]) - 50) + b"x"
        backend.write([(near, b"anything")])
        database.compact_range(start=near, stop=near + b"z")
    assert [number for number in deleted if backend.get(key(number)) is not None] == []
    backend.close()
