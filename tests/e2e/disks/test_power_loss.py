"""The real store, and a whole member, after a power loss at any moment: they open, and have all that they promised.

ACTCD_POWER_LOSS_SEEDS sets the number of random loads.
"""

import json
import os
import shutil
import sys
from collections import Counter
from contextlib import closing
from functools import cache, partial
from random import Random

import pytest

from actcd import Client
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.record import decode_kv, untagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.storage.leveldb import open_leveldb
from tests.e2e.disks import power_loss_loads as loads
from tests.support.first_layout import expect_converted
from tests.support.power_loss import (
    at_random,
    everything,
    nothing,
    only_contents,
    only_names,
    only_removals,
    write_image,
)
from tests.support.samples import sampled
from tests.support.traced_calls import Disk, can_record, record_calls

pytestmark = [pytest.mark.e2e, pytest.mark.long]

SEEDS_COUNT = int(os.environ.get("ACTCD_POWER_LOSS_SEEDS", "1"))
IMAGES_PER_CALL = {"one log": 0.06, "two logs": 0.25, "new CURRENT": 2}
NO_SMALL_FILES = {"db", "wal", "reserve", "lock", "staging"}
"""The store and the log have their own tests, and the others hold no data."""


def recorded(load, folder, **options):
    """Run *load* in a process. Return its disk as it was before, and the file with its calls."""
    if not can_record():
        pytest.skip("strace is missing, or may not trace here")
    root, calls = folder / "disk", folder / "calls"
    root.mkdir()
    record_calls([sys.executable, "-m", loads.__name__, load.__name__, root, json.dumps(options)], calls)
    return Disk(root), calls


@cache
def keys_after(index):
    changes = {key: value for each in range(1, index + 1) for key, value in loads.changes_of(each).items()}
    return {key: value for key, value in changes.items() if value}


def check_store(image, synced_index, folder):
    """Return whether the store has used a saved index."""
    write_image(image, folder)
    with closing(open_leveldb(folder / "db", durable=False)) as backend:
        store = Store.open(backend)
        assert store.applied_index >= synced_index
        rows = {key: key + value for key, value in keys_after(store.applied_index).items()}
        assert dict(store.bucket_items(Bucket.LEASE)) == rows
        found = [decode_kv(untagged(record)) for record in store.view().range(b"\0", b"\0")]
        assert {kv.key: kv.value for kv in found} == keys_after(store.applied_index)
        assert finish(check_integrity_steps(store.view())) == ""
    shutil.rmtree(folder)
    return store.key_index.saved_bytes > 0


def test_a_power_loss_during_merges_or_the_saving_of_the_index_leaves_a_whole_store(tmp_path):
    disk, calls = recorded(loads.tight_space, tmp_path)
    images = disk.images(calls, nothing, only_removals, only_names, only_contents)
    used = [(check_store(image, index, tmp_path / "image"), index) for image, index in images]
    assert (disk.promised, {is_used for is_used, index in used if index >= 12}) == (13, {True})


def test_every_extreme_image_of_the_store_opens_without_a_gap(tmp_path):
    disk, calls = recorded(loads.each_upkeep, tmp_path)
    for image, synced_index in disk.images(calls, nothing, only_removals, only_names, only_contents):
        check_store(image, synced_index, tmp_path / "image")
    assert disk.promised == 17


@pytest.mark.parametrize("name", sampled(loads.OLD_STORES, "write_mixed", "write_half_compacted"))
def test_a_kill_or_power_loss_during_a_conversion_leaves_a_whole_store(tmp_path, name):
    disk, calls = recorded(loads.conversion, tmp_path, name=name)
    contents = loads.OLD_STORES[name](tmp_path / "model")
    for image, promised in disk.images(calls, everything, nothing, only_removals, only_names, only_contents):
        if promised:
            write_image(image, tmp_path / "image")
            expect_converted(tmp_path / "image/db", contents)
            shutil.rmtree(tmp_path / "image")
    assert disk.promised == 2


def kind_of_moment(folder):
    if any("CURRENT" in changed for changed in folder.changes[folder.synced_count :]):
        return "new CURRENT"
    logs = [node for name, node in folder.entries.items() if name.endswith(".log") and node.changes]
    return "two logs" if len(logs) > 1 else "one log"


@pytest.mark.parametrize("seed", range(SEEDS_COUNT))
@pytest.mark.extended
def test_every_image_of_a_power_loss_opens_without_a_gap(tmp_path, seed):
    disk, calls = recorded(loads.random_upkeep, tmp_path, seed=seed)
    random, counts = Random(seed), Counter()
    for _ in disk.replay(calls):
        kind = kind_of_moment(disk.top.entries["db"])
        for _ in range(int(IMAGES_PER_CALL[kind] + random.random())):
            check_store(disk.top.image(partial(at_random, random)), disk.promised, tmp_path / "image")
            counts[kind] += 1
    print("images opened:", dict(counts))
    assert counts["one log"] > 30
    assert counts["new CURRENT"] > 30


@pytest.mark.parametrize(
    "settings",
    [{}, {"snapshot-count": 4, "data-dir": "a/b/data", "wal-dir": "c/d/wal"}],
    ids=["default settings", "snapshots and new parent folders"],
)
def test_a_member_that_loses_all_unsynced_data_has_every_acknowledged_write(tmp_path, settings):
    disk, calls = recorded(loads.member, tmp_path, **settings)
    folder = tmp_path / "image"
    for image, acknowledged in disk.images(calls, nothing):
        write_image(image, folder)
        with loads.node_in(folder, settings | {"unsafe-no-fsync": True}) as node, Client(node.endpoint) as client:
            found = client.range(prefix="key")
            assert found.revision >= acknowledged
            assert sorted(int(kv.value) for kv in found) == list(range(2, found.revision + 1))[-3:]
        shutil.rmtree(folder)
    assert disk.promised == 10


def test_every_small_file_of_a_serving_member_is_durable(tmp_path):
    """The whole directory is compared, so a new file is covered without a row anywhere."""

    def small_files(folder):
        paths = (path for path in folder.rglob("*") if path.is_file())
        names = (path.relative_to(folder) for path in paths)
        return {str(name): (folder / name).read_bytes() for name in names if not NO_SMALL_FILES & set(name.parts)}

    disk, calls = recorded(loads.seat, tmp_path)
    for _ in disk.replay(calls):
        pass
    write_image(disk.top.image(nothing), tmp_path / "image")
    written = small_files(tmp_path / "disk")
    assert written.keys() >= {"data/member/keeps-history", "data/member/seat", "data/fixtures/peer/key.pem"}
    assert small_files(tmp_path / "image") == written
