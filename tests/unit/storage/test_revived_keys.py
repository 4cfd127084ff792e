"""LevelDB 1.22 and 1.23 can bring deleted keys back if one of its snapshots is open during a compaction."""

import re
from contextlib import closing
from itertools import pairwise
from random import Random

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, LAYOUT
from actcd.storage.conversion.scans import LAST_KEY
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_opening import database_at
from tests.support.second_layout import LIVE

KEYS_COUNT = 12_000
TABLE = re.compile(r" \d+:\d+\['(.*?)' @ \d+ : \d \.\. '(.*?)' @ \d+ : \d\]")


def key(number):
    """Return a long key. Most tables end after such a key's first entry, which is its deletion."""
    return LIVE + b"/registry\xff\x00/%08d" % number + b"." * 1000


def write(database, numbers, value):
    for number in numbers:
        database.delete(key(number)) if value is None else database.put(key(number), value())


def test_deleted_keys_of_the_first_layout_stay_deleted_if_leveldb_merges_before_the_conversion(tmp_path):
    """That layout had snapshots open most of the time. Clients, backups and new members must not get deleted keys."""
    random = Random(3)
    deleted = sorted(random.sample(range(KEYS_COUNT), KEYS_COUNT // 2))
    with database_at(str(tmp_path), is_new=True) as database:
        database.put(
            LAST_KEY, b""
        )  # if the opening wrote it, the first merge would span all tables, and hide the fault
        write(database, range(KEYS_COUNT), lambda: random.randbytes(20))
        database.compact_range(start=b"\0", stop=b"\xff" * 8)
        with database.snapshot():
            write(database, deleted, None)
            database.compact_range(start=b"\0", stop=b"\xff" * 8)
        database.put(LAYOUT + b"version", b"1")
        database.put(APPLIED_INDEX, b"\x01")
    with closing(open_leveldb(tmp_path, durable=False, on_trial=True)) as backend:
        database = backend._unconverted
        # Compact the first of each two tables that share a key, as LevelDB does sooner or later.
        tables = TABLE.findall(database.get_property(b"leveldb.sstables").decode())
        shared = [first[1] for first, second in pairwise(tables) if first[1] == second[0] != "0version"]
        assert shared
        for name in shared:
            near = key(int(name.rstrip(".")[-8:]) - 50) + b"x"
            database.put(near, b"anything")
            database.compact_range(start=near, stop=near + b"z")
        assert [number for number in deleted if database.get(key(number)) is not None] == []
