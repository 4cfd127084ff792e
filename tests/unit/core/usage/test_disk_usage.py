"""Counts of space equal a plain count of the records that a snapshot has."""

from contextlib import closing
from random import Random

import pytest

from actcd.cli.data import sorted_versions as snapshots
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.usage.disk_usage import UsageCounter, main_prefixes
from actcd.core.usage.stored_versions import stored_versions
from actcd.proto import rpc_pb2 as pb
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from tests.support.entries import Log, make_applier
from tests.support.usage_model import counted, random_key, random_txn


def count(lists, prefix=b"", depth=3, prefixes_max=1000, keys_max=3):
    counter = UsageCounter(prefix, depth, prefixes_max, keys_max)
    for versions in lists:
        counter.add(versions)
    return counter.result()


def by_name(usage):
    return {each.name: each for each in (usage.total, *usage.prefixes)}


def change(applier, log, random, keys, count):
    """Apply random requests, between which the store is written and compacted."""
    store = applier.store
    for _ in range(count):
        applier.apply([log.request(txn=random_txn(random, keys))[0]], 1)
        if random.random() < 0.03:
            store.flush()
        if random.random() < 0.01:
            compaction = pb.CompactionRequest(revision=random.randint(1, store.revision))
            applier.apply([log.request(compaction=compaction)[0]], 1)
        store.compaction.step(5)


@pytest.mark.parametrize("seed", range(4))
def test_a_random_store_and_its_snapshot_equal_the_plain_count(seed, tmp_path, monkeypatch):
    random, log = Random(seed), Log()
    monkeypatch.setattr(snapshots, "RUN_BYTES_MAX", 5000)
    keys = [random_key(random) for _ in range(80)]
    with closing(open_leveldb(tmp_path / "db", durable=False) if seed % 2 else MemoryBackend()) as backend:
        applier = make_applier(backend)
        change(applier, log, random, keys, 200)
        older = applier.store.view()
        applier.apply([log.request(txn=random_txn(random, keys))[0] for _ in range(10)], 1)
        for number, view in enumerate((older.pin(), applier.store.view().pin())):
            path = tmp_path / f"{number}.db"
            export(view, path)
            for prefix in (b"", b"/", b"\xff", b"a/"):
                usage = count(stored_versions(view, prefix), prefix)
                assert by_name(usage) == counted(view.revisions(), prefix, 3, view.compact_revision)
                assert count(snapshots.sorted_versions(path, prefix, lambda *_: None), prefix) == usage


@pytest.mark.parametrize("seed", range(10))
def test_the_largest_of_many_prefixes_are_exact_and_form_a_tree(seed):
    random = Random(seed)
    versions = [(key, random.choice((1, 1, 2, 50))) for key in sorted({random_key(random) for _ in range(400)})]
    whole, part = count([versions]), count([versions], prefixes_max=12)
    assert set(part.prefixes) <= set(whole.prefixes)
    assert sorted(each.total_bytes for each in part.prefixes) == sorted(e.total_bytes for e in whole.prefixes)[-12:]
    assert [each.total_bytes for each in part.keys] == [50, 50, 50]
    path = [part.total]
    for each in part.prefixes:
        assert each.name.startswith(path[each.depth - 1].name)
        assert len(path) == each.depth or each.total_bytes <= path[each.depth].total_bytes
        path = [*path[: each.depth], each]


@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ([b"/registry/events/a/1", b"/registry/pods/a/1"], [b"/registry/events/", b"/registry/pods/"]),
        ([b"/a/1", *(b"/r/%d/%d" % (n // 9, n) for n in range(18)), b"flat"], [b"/r/0/", b"/r/1/", b"/a/"]),
        ([b"/pods/%02d/1" % n for n in range(20)], [b"/pods/"]),
        ([b"/a/x/1", b"/a/y/1", b"/b/1"], [b"/a/", b"/b/"]),
        ([b"/a/1", b"/a/2", b"/a/3", b"/a/4", b"/a/x/1"], [b"/a/"]),
        ([b"one", b"two"], []),
    ],
)
def test_the_main_prefixes_are_those_that_divide_the_store(keys, expected):
    assert [each.name for each in main_prefixes(count([[(key, 10) for key in keys]]))] == expected
