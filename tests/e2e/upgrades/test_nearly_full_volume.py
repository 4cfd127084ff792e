"""A store of the second layout is converted on a volume that has no room for a copy of its records or rows."""

import os
from contextlib import closing

import pytest

from actcd.core.mvcc.store import Store
from actcd.storage import plyvel
from actcd.storage.leveldb import open_leveldb
from actcd.storage.schema import StorageError
from tests.e2e.small_disks import fill, small_disk
from tests.support.first_layout import expect_converted
from tests.support.second_layout import to_second_layout

pytestmark = pytest.mark.e2e

STEP_BYTES = 4096


def write_store(folder):
    """Write 4 MB of records, of which half are removed, and 2 MB of rows that describe their keys."""
    with closing(Store.open(open_leveldb(folder))) as store:
        for _ in range(2):
            transaction = store.transaction()
            for number in range(1000):
                transaction.put(b"%04d" % number * 250, bytes(1000), lease=7)
            transaction.end()
        store.begin_compaction(store.revision)
        while not store.compaction_step(1000):
            pass
        store.advance(1, 1)
    contents = to_second_layout(folder)
    with plyvel.DB(str(folder)) as database:  # a member that stops leaves its rows in tables
        database.compact_range(start=b"\0", stop=b"\xff")
    return contents


def test_each_start_names_the_lack_of_space_until_a_few_blocks_suffice(tmp_path):
    with small_disk(tmp_path / "volume", 20 << 20) as volume:
        contents, ballast, errors = write_store(volume / "db"), fill(volume, STEP_BYTES), []
        while len(errors) < 16:
            try:
                open_leveldb(volume / "db").close()
                break
            except (StorageError, OSError) as error:
                errors.append(str(error))
            os.truncate(ballast, ballast.stat().st_size - STEP_BYTES)
        expect_converted(volume / "db", contents)
    assert 1 < len(errors) < 16
    assert all("space" in text for text in errors)
