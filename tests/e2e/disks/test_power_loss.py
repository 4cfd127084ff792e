"""The real store after a power loss at any moment: it opens, in the state of an entry at or after the last sync.

The load runs in a process of its own (``python -m tests.e2e.disks.test_power_loss FOLDER SEED``), with files so small
that LevelDB changes its log and merges tables all the time. ACTCD_POWER_LOSS_SEEDS sets the number of loads.
"""

import os
import shutil
import sys
from collections import Counter
from pathlib import Path
from random import Random

import pytest

from actcd.core.mvcc.record import decode_kv, untagged
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.files import piecewise_delete
from actcd.storage import leveldb, leveldb_opening, leveldb_repair
from actcd.storage.records import cleaning, log, segment
from tests.support.power_loss import Disk, can_record, record_calls

pytestmark = pytest.mark.e2e

ENTRIES_COUNT = 150
SEEDS_COUNT = int(os.environ.get("ACTCD_POWER_LOSS_SEEDS", "1"))
IMAGES_PER_CALL = {"one log": 0.06, "two logs": 0.25, "new CURRENT": 2}


def changes_of(index):
    """Return an entry's changes: long keys that fill LevelDB's log, and a unique key that reveals a lost batch."""
    random = Random(index)
    changes = {b"%d" % random.randrange(20) * 800: random.choice((None, b"%d" % index * 99)) for _ in range(3)}
    return {**changes, b"once %d" % index: b"v"}


def run_load(folder, seed):
    """Apply the entries, with all kinds of upkeep. Print the index of each sync after it."""
    leveldb_opening.WRITE_BUFFER_SIZE_BYTES = 64 << 10
    leveldb_repair.MANIFEST_BYTES_MAX = 5000
    segment.SEGMENT_SIZE_BYTES = log.SEGMENT_SIZE_BYTES = cleaning.SEGMENT_SIZE_BYTES = 60_000
    cleaning.SMALL_SIZE_BYTES = piecewise_delete.PIECE_BYTES = 20_000
    random = Random(seed)
    store = Store.open(leveldb.open_leveldb(folder))
    for index in range(1, ENTRIES_COUNT + 1):
        transaction = store.transaction()
        for key, value in changes_of(index).items():
            transaction.put(key, value) if value else transaction.delete_range(key, b"")
        transaction.end()
        if index % 12 == 0:
            store.begin_compaction(store.revision - 3)
        store.compaction_step(10)
        store.advance(index, 1)
        store.flush(sync=(is_synced := random.random() < 0.08))
        if is_synced:
            os.write(1, b"%d " % index)
        upkeep = random.randrange(50)
        if upkeep < 10:
            store.backend.collect_garbage()
            store.backend.purge_obsolete_files()
        elif upkeep == 10:
            store.backend.compact()
        elif upkeep == 11:
            store.close()
            store = Store.open(leveldb.open_leveldb(folder))
        elif upkeep in {12, 13, 14}:
            store.backend.prepare_renewal()
            store.backend.renew()
    store.close()


def check_image(folder, synced_index, states):
    backend = leveldb.open_leveldb(folder, durable=False)
    try:
        store = Store.open(backend)
        assert store.applied_index >= synced_index
        assert store.build_key_index_step(1000)
        found = [decode_kv(untagged(record)) for record in store.view().range(b"\0", b"\0")]
        assert {kv.key: kv.value for kv in found} == states[store.applied_index]
        assert finish(check_integrity_steps(store.view())) == ""
    finally:
        backend.close()


def kind_of_moment(folder):
    if any("CURRENT" in changed for changed in folder.changes[folder.synced_count :]):
        return "new CURRENT"
    logs = [node for name, node in folder.entries.items() if name.endswith(".log") and node.changes]
    return "two logs" if len(logs) > 1 else "one log"


@pytest.mark.long
@pytest.mark.parametrize("seed", range(SEEDS_COUNT))
@pytest.mark.extended
def test_every_image_of_a_power_loss_opens_without_a_gap(tmp_path, seed):
    if not can_record():
        pytest.skip("strace is missing, or may not trace here")
    root, image, random, states = tmp_path / "disk", tmp_path / "image", Random(seed), [{}]
    root.mkdir()
    record_calls([sys.executable, "-m", __name__, root / "db", str(seed)], tmp_path / "calls")
    for index in range(1, ENTRIES_COUNT + 1):
        states.append({key: value for key, value in (states[-1] | changes_of(index)).items() if value})
    disk, counts = Disk(root), Counter()
    for _ in disk.replay(tmp_path / "calls"):
        kind = kind_of_moment(disk.top.entries["db"])
        for _ in range(int(IMAGES_PER_CALL[kind] + random.random())):
            disk.top.write_image(image, random)
            check_image(image / "db", int((b"0 " + disk.printed).split()[-1]), states)
            shutil.rmtree(image)
            counts[kind] += 1
    print("images opened:", dict(counts))
    assert counts["one log"] > 30
    assert counts["new CURRENT"] > 30


if __name__ == "__main__":
    run_load(Path(sys.argv[1]), int(sys.argv[2]))
