"""LevelDB's files stay small while the store is open, and a start condenses a long MANIFEST."""

import tracemalloc
from contextlib import closing

import pytest

from actcd.storage import leveldb_opening, leveldb_repair, leveldb_rows
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_files import as_log, files_bytes, intact_records

LIMIT_BYTES = 100_000
KEYS = [b"c%d" % number * 3000 for number in range(5)]


@pytest.fixture
def backend(tmp_path, monkeypatch):
    monkeypatch.setattr(leveldb_rows, "BOOKKEEPING_BYTES_MAX", LIMIT_BYTES)
    with closing(open_leveldb(tmp_path, durable=False)) as opened:
        yield opened


def write_table(backend, number):
    backend.write([(key, b"%d" % number) for key in KEYS])
    backend.empty_log()


def values(reader):
    return [int(value) for _, value in reader.scan(b"c", b"d")]


def manifest_in(folder):
    [path] = folder.glob("MANIFEST-*")
    return path


def test_the_files_stay_short_even_beside_a_snapshot_that_never_ends(backend, tmp_path):
    write_table(backend, -1)
    held, manifests = backend.snapshot(), set()
    for number in range(50):
        write_table(backend, number)
        current, batch = backend.snapshot(), backend.batch()
        batch.put(b"a", b"%d" % number)
        backend.collect_garbage()
        batch.write()
        assert (values(held), values(current), int(backend.get(b"a"))) == ([-1] * 5, [number] * 5, number)
        assert manifest_in(tmp_path).stat().st_size + (tmp_path / "LOG").stat().st_size < 4 * LIMIT_BYTES
        manifests.add(manifest_in(tmp_path))
    assert len(manifests) > 2


def lengthen_log(folder, size_bytes):
    with (folder / "LOG").open("ab") as log:
        log.write(bytes(size_bytes))


def test_the_name_of_the_new_manifest_is_durable_before_any_write(tmp_path, monkeypatch):
    with closing(open_leveldb(tmp_path)) as backend:
        synced, old = [], manifest_in(tmp_path)
        monkeypatch.setattr(leveldb_opening, "sync_path", lambda path: synced.append((path, manifest_in(tmp_path))))
        lengthen_log(tmp_path, 2 * leveldb_rows.BOOKKEEPING_BYTES_MAX)
        backend.collect_garbage()
        assert (tmp_path, manifest_in(tmp_path)) in synced
        assert manifest_in(tmp_path) != old


@pytest.mark.parametrize(
    ("size_bytes", "has_room", "is_opened"),
    [(LIMIT_BYTES - 5000, True, False), (LIMIT_BYTES + 5000, True, True), (LIMIT_BYTES + 5000, False, False)],
)
def test_leveldb_is_opened_again_for_long_files_unless_writes_would_then_wait(
    backend, tmp_path, monkeypatch, size_bytes, has_room, is_opened
):
    monkeypatch.setattr(leveldb_opening, "can_allocate", lambda *_: has_room)
    old, before_bytes = manifest_in(tmp_path), backend.files_bytes()
    lengthen_log(tmp_path, size_bytes)
    backend.collect_garbage()
    backend.write([(b"a", b"")])
    assert old.exists() != is_opened
    assert backend.files_bytes() < before_bytes + 1000, "these files do not count as data"


@pytest.mark.parametrize("prefix", [b"A", b"Z"], ids=["between other rows", "after all"])
def test_rows_that_come_and_go_leave_no_garbage(tmp_path, monkeypatch, prefix):
    """LevelDB puts a table that overlaps no other into a level that it would not merge for long."""
    monkeypatch.setattr(leveldb_rows, "GARBAGE_BYTES_MIN", LIMIT_BYTES)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        backend.write([(b"M", b"stays")])
        for turn in range(4):
            keys = [b"%b%d-%d" % (prefix, turn, number) for number in range(200)]
            for value in (bytes(1000), None):
                backend.write([(key, value) for key in keys])
            backend.collect_garbage()
            assert files_bytes(tmp_path, "*.ldb", "*.log") == backend.files_bytes() < 1000


@pytest.mark.parametrize(("copies_count", "is_merged"), [(20, False), (23, True)])
def test_leveldb_is_merged_when_its_files_exceed_twice_its_rows(tmp_path, monkeypatch, copies_count, is_merged):
    monkeypatch.setattr(leveldb_rows, "GARBAGE_BYTES_MIN", LIMIT_BYTES)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        for number in range(copies_count):
            backend.write([(b"c%d" % (number % 10), bytes(LIMIT_BYTES))])
        backend.collect_garbage()
        assert (backend.files_bytes() < 11 * LIMIT_BYTES) == is_merged


def test_a_merge_that_has_gained_nothing_is_not_repeated(tmp_path, monkeypatch):
    """The index of a table repeats such keys."""
    monkeypatch.setattr(leveldb_rows, "GARBAGE_BYTES_MIN", 0)
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        backend.write([(bytes(5000) + b"%d" % number, b"") for number in range(10)])
        backend.compact()
        tables = set(tmp_path.glob("*.ldb"))
        backend.collect_garbage(lacks_space=True)
        assert set(tmp_path.glob("*.ldb")) == tables


def test_a_long_manifest_is_condensed_in_little_memory_and_a_refused_start_restores_it(backend, tmp_path, monkeypatch):
    monkeypatch.setattr(leveldb_repair, "MANIFEST_BYTES_MAX", LIMIT_BYTES)
    for number in range(200):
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
        assert values(opened) == [199] * 5


@pytest.mark.parametrize("size", [1, 32760, 32761, 32762, 2 * 32761, 100_000])
def test_a_record_of_any_size_is_read_back(size):
    log = as_log(b"x" * size)
    assert list(intact_records(log)) == [(b"x" * size, len(log))]
