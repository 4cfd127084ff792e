"""LevelDB's MANIFEST and LOG stay short while the store is open, and a start condenses a long MANIFEST."""

import tracemalloc
from contextlib import closing

import pytest

from actcd.storage import bookkeeping, leveldb_opening, leveldb_repair
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_files import as_log, intact_records

LIMIT_BYTES = 100_000
KEYS = [b"c%d" % number * 3000 for number in range(5)]


@pytest.fixture
def backend(tmp_path, monkeypatch):
    monkeypatch.setattr(bookkeeping, "GROWTH_BYTES_MAX", LIMIT_BYTES)
    monkeypatch.setattr(bookkeeping, "WAIT_S", 0.0)
    with closing(open_leveldb(tmp_path, durable=False)) as opened:
        yield opened


def write_table(backend, number):
    backend.write([(key, b"%d" % number) for key in KEYS])
    backend._write_tables()


def keep_up(backend):
    backend.collect_garbage()
    if backend.wants_renewal:
        backend.prepare_renewal()
        backend.renew()


def values(reader):
    return [int(value) for _, value in reader.scan(b"c", b"d")]


def manifest_in(folder):
    [path] = folder.glob("MANIFEST-*")
    return path


def test_the_files_stay_short_even_beside_a_snapshot_that_never_ends(backend, tmp_path):
    write_table(backend, -1)
    held = backend.snapshot()
    for number in range(50):
        write_table(backend, number)
        current, batch = backend.snapshot(), backend.batch()
        batch.put(b"a", b"%d" % number)
        keep_up(backend)
        batch.write()
        assert (values(held), values(current), int(backend.get(b"a"))) == ([-1] * 5, [number] * 5, number)
        assert manifest_in(tmp_path).stat().st_size + (tmp_path / "LOG").stat().st_size < 4 * LIMIT_BYTES
    assert backend.openings_count > 2


def test_a_write_after_the_preparation_postpones_the_renewal(backend):
    backend.prepare_renewal()
    write_table(backend, 1)
    backend.renew()
    assert backend.openings_count == 1


@pytest.mark.parametrize(("sync_s", "fullness", "openings_count"), [(0.01, 2, 2), (0.4, 7, 1), (0.4, 9, 2)])
def test_slow_syncs_postpone_the_renewal_within_a_bound(tmp_path, monkeypatch, sync_s, fullness, openings_count):
    spent_s = []
    monkeypatch.setattr(bookkeeping.Bookkeeping, "fullness", lambda _: fullness)
    monkeypatch.setattr(leveldb_opening, "sync_path", lambda _: spent_s.append(sync_s))
    monkeypatch.setattr(leveldb_opening, "monotonic", lambda: sum(spent_s))
    with closing(open_leveldb(tmp_path)) as backend:
        keep_up(backend)
        assert backend.openings_count == openings_count


def test_the_name_of_the_new_manifest_is_durable_before_any_write(tmp_path, monkeypatch):
    with closing(open_leveldb(tmp_path)) as backend:
        synced = []
        monkeypatch.setattr(leveldb_opening, "sync_path", lambda path: synced.append((path, manifest_in(tmp_path))))
        backend.prepare_renewal()
        backend.renew()
        assert synced == [(tmp_path, manifest_in(tmp_path))]


def test_the_files_do_not_count_as_data_and_a_long_log_is_deleted(backend, tmp_path):
    size_bytes = backend.files_bytes()
    with (tmp_path / "LOG").open("ab") as log:
        log.write(bytes(2 * LIMIT_BYTES))
    assert backend.files_bytes() == size_bytes
    keep_up(backend)
    keep_up(backend)
    assert sum(path.stat().st_size for path in tmp_path.glob("LOG*")) < LIMIT_BYTES


def test_a_long_manifest_is_condensed_in_little_memory_and_a_refused_start_restores_it(backend, tmp_path, monkeypatch):
    monkeypatch.setattr(leveldb_repair, "MANIFEST_BYTES_MAX", LIMIT_BYTES)
    for number in range(100):
        write_table(backend, number)
    backend.close()
    path = manifest_in(tmp_path)
    original = path.read_bytes()
    peaks = []
    for _ in range(2):  # Python may allocate megabytes for its table of interned strings at any time
        tracemalloc.start()
        try:
            open_leveldb(tmp_path, durable=False, on_trial=True).close()
            peaks.append(tracemalloc.get_traced_memory()[1])
        finally:
            tracemalloc.stop()
    assert min(peaks) < len(original) * 0.75
    assert manifest_in(tmp_path).read_bytes() == original
    leveldb_repair.repair(tmp_path)
    assert path.stat().st_size < len(original) / 4
    with closing(open_leveldb(tmp_path, durable=False)) as opened:
        assert values(opened) == [99] * 5


@pytest.mark.parametrize("size", [1, 32760, 32761, 32762, 2 * 32761, 100_000])
def test_a_record_of_any_size_is_read_back(size):
    log = as_log(b"x" * size)
    assert list(intact_records(log)) == [(b"x" * size, len(log))]
