"""Stores of the first and second layout, and mixed ones, are converted when they are opened."""

import errno
import os
import re
from contextlib import closing
from itertools import count
from types import SimpleNamespace

import pytest

from actcd.cli.tools.offline import locate_store, open_store
from actcd.cli.tools.output import ProgressLine
from actcd.core.mvcc.data_size import size_of_record
from actcd.core.mvcc.key_encoding import APPLIED_INDEX, RECORDS, Bucket, place_of_key
from actcd.core.mvcc.store import Store
from actcd.daemon.discovery.cancellation import Cancelled
from actcd.files.filesystem import DISK
from actcd.storage import plyvel
from actcd.storage.conversion import first_layout, replacement
from actcd.storage.leveldb import open_leveldb
from actcd.storage.leveldb_opening import opening_bytes
from actcd.storage.records.index import BYTES_PER_FRAME
from actcd.storage.records.segment import segment_path
from actcd.storage.schema import VERSION_KEY, StorageError, is_unfinished
from tests.support.first_layout import (
    INTACT,
    contents_in,
    expect_converted,
    version,
    write_first_layout,
    write_mixed,
)
from tests.support.second_layout import (
    ATTACHED,
    HISTORY,
    LIVE,
    REBUILD_MARK,
    SECOND_LAYOUTS,
    write_empty,
    write_half_compacted,
    write_second_layout,
)
from tests.support.sources import needs_sources

each_copied_store = pytest.mark.parametrize("write", [write_first_layout, write_mixed])
each_layout = pytest.mark.parametrize("write", [write_first_layout, write_mixed, write_second_layout])
each_store = pytest.mark.parametrize("write", [write_first_layout, write_mixed, *SECOND_LAYOUTS])
each_mark = pytest.mark.parametrize("marks", [{}, {VERSION_KEY: b"2", first_layout.CHECK_MARK: b""}])
NO_SPACE = "has no space to convert it. No data was lost. Make 4[0-2] MB free"


def files_of(folder):
    paths = [path for path in folder.rglob("*") if path.is_file() and path.name not in {"LOCK", "LOG", "LOG.old"}]
    return {path: path.read_bytes() for path in paths}


def records_in(rows):
    return {at: kv for at, kv in rows.items() if at.startswith(RECORDS)}


def rows_of(folder):
    with plyvel.DB(str(folder)) as database:
        return dict(database)


@each_store
def test_a_store_is_converted_once(tmp_path, write):
    records = write(tmp_path)
    with plyvel.DB(str(tmp_path)) as database:
        database.put(ATTACHED + (9).to_bytes(8) + b"a", b"")
    for is_first in (True, False):
        with closing(open_leveldb(tmp_path, on_trial=True)) as backend:
            assert backend.needs_conversion == is_first
            backend.accept()
            assert not backend.needs_conversion
    expect_converted(tmp_path, records)


def test_a_store_that_needs_several_record_files_and_tables_is_converted_whole(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.storage.records.log.SEGMENT_SIZE_BYTES", 600)
    monkeypatch.setattr("actcd.storage.leveldb_opening.WRITE_BUFFER_SIZE_BYTES", 64 << 10)
    monkeypatch.setattr("actcd.core.mvcc.backend.BATCH_SIZE_BYTES", 64 << 10)
    rows = INTACT | {Bucket.AUTH_USERS.prefix + b"%d" % number: bytes(40_000) for number in range(6)}
    for number in range(40):
        rows |= version(b"k%d" % number, 7 + number // 4, live=True, sub=number % 4)
    expect_converted(tmp_path, write_first_layout(tmp_path, rows))
    assert min(len(list(tmp_path.glob(pattern))) for pattern in ("*.ldb", "records/*.records")) > 1


@needs_sources
@pytest.mark.parametrize(
    ("write", "stage"),
    [
        (write_first_layout, "records measured"),
        (write_mixed, "records converted"),
        (write_half_compacted, "removed records converted"),
    ],
)
def test_a_stop_interrupts_each_stage_and_loses_nothing(tmp_path, write, stage, monkeypatch):
    def progress(own_stage, done, _total):
        if (own_stage, done) == (stage, 2):
            raise Cancelled

    monkeypatch.setattr("actcd.core.progress._ITEMS_PER_REPORT", 1)
    records = write(tmp_path)
    with closing(open_leveldb(tmp_path, on_trial=True)) as backend, pytest.raises(Cancelled):
        backend.accept(progress)
    expect_converted(tmp_path, records)


@each_mark
@pytest.mark.parametrize("spaces", [[RECORDS], [HISTORY], [LIVE], [RECORDS, HISTORY], [RECORDS, LIVE], [HISTORY, LIVE]])
def test_deleted_rows_that_have_come_back_are_removed(tmp_path, spaces, marks):
    """A deleted key must not come back, neither to clients nor to members that take a snapshot."""
    revived = {at: value for at, value in version(b"gone", 7, live=True).items() if at[:1] in spaces}
    write_first_layout(tmp_path, INTACT | revived | marks)
    expect_converted(tmp_path, contents_in(INTACT))
    assert first_layout.CHECK_MARK not in rows_of(tmp_path)


@pytest.mark.parametrize(("revision", "is_kept"), [(7, True), (8, False)])
def test_only_rows_that_are_older_than_the_record_log_are_records(tmp_path, revision, is_kept):
    more = version(b"e", revision, live=True)
    records = write_mixed(tmp_path, INTACT | more)
    assert (contents_in(more).items() <= records.items()) == is_kept
    expect_converted(tmp_path, records)


def test_the_records_of_an_interrupted_rebuild_are_kept(tmp_path):
    rows = {at: value for at, value in INTACT.items() if not at.startswith(HISTORY)}
    expect_converted(tmp_path, write_first_layout(tmp_path, rows | {REBUILD_MARK: b""}))


def test_an_interrupted_installation_of_a_snapshot_is_noticed_before_and_after_the_conversion(tmp_path):
    write_first_layout(tmp_path, records_in(INTACT))
    with closing(open_leveldb(tmp_path, on_trial=True)) as backend:
        assert is_unfinished(backend)
        backend.accept()
        assert is_unfinished(backend)


@each_layout
def test_a_refused_start_changes_no_file(tmp_path, write):
    write(tmp_path)
    before = files_of(tmp_path)
    with closing(open_leveldb(tmp_path, on_trial=True)) as backend:
        assert (backend.get(APPLIED_INDEX), is_unfinished(backend)) == (INTACT[APPLIED_INDEX], False)
    assert files_of(tmp_path) == before


@each_layout
def test_a_command_that_reads_changes_no_file_even_after_an_interrupted_conversion(tmp_path, write):
    records = write(tmp_path)
    (tmp_path / "records").mkdir(exist_ok=True)
    for number in (2, 3):
        segment_path(tmp_path / "records", number, 1 if write is write_second_layout else 2).write_bytes(b"a part")
    before = files_of(tmp_path)
    with open_store(locate_store(tmp_path), ProgressLine()) as store:
        assert {RECORDS + at: kv for at, kv in store.view().revisions()} == records_in(records)
    assert files_of(tmp_path) == before


@each_copied_store
def test_the_conversion_begins_only_if_the_disk_has_room_for_the_records(tmp_path, write, monkeypatch):
    def free_bytes(folder):
        return opening_bytes(folder) + records_bytes - missing_bytes

    records = write(tmp_path)
    records_bytes = sum(
        size_of_record(place_of_key(at)[1], len(kv)) + BYTES_PER_FRAME for at, kv in records_in(INTACT).items()
    )
    monkeypatch.setattr(first_layout, "DISK", SimpleNamespace(free_bytes=free_bytes))
    missing_bytes = 1
    with pytest.raises(StorageError, match=NO_SPACE):
        open_leveldb(tmp_path)
    assert (INTACT | {VERSION_KEY: b"2" if write is write_mixed else b"1"}).items() <= rows_of(tmp_path).items()
    missing_bytes = 0
    expect_converted(tmp_path, records)


def test_an_empty_store_does_not_seem_unfinished(tmp_path):
    write_empty(tmp_path)
    with closing(open_leveldb(tmp_path, on_trial=True)) as backend:
        assert not is_unfinished(backend)


def test_the_conversion_of_the_second_layout_writes_no_record_file(tmp_path, monkeypatch):
    def record_files():
        return {path: (path.stat().st_ino, path.stat().st_mtime_ns) for path in tmp_path.glob("records/*")}

    monkeypatch.setattr("actcd.storage.conversion.second_layout._MARKS_AT_A_TIME", 7)
    contents, before = write_second_layout(tmp_path), record_files()
    expect_converted(tmp_path, contents)
    assert len(before) > 4
    assert record_files() == before


def test_the_conversion_of_the_second_layout_writes_nothing_to_the_old_database(tmp_path, monkeypatch):
    """Such a write may need the room for a merge of its large tables."""
    contents = write_second_layout(tmp_path)
    monkeypatch.setattr(DISK, "free_bytes", lambda _: 0)
    expect_converted(tmp_path, contents)


def test_a_compaction_that_was_running_ends_with_the_same_records(tmp_path):
    begun, finished = write_half_compacted(tmp_path / "begun"), write_second_layout(tmp_path / "finished")
    assert records_in(begun).keys() > records_in(finished).keys()
    with closing(Store.open(open_leveldb(tmp_path / "begun"))) as store:
        while not store.compaction_step(1):
            pass
        assert {RECORDS + at: kv for at, kv in store.view().revisions()} == records_in(finished)


def test_only_a_full_disk_leads_to_the_advice_to_free_space(tmp_path, monkeypatch):
    def failing(*_arguments):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    write_second_layout(tmp_path)
    monkeypatch.setattr("actcd.storage.conversion.replacement._begin", failing)
    with pytest.raises(OSError, match="Input/output error"):
        open_leveldb(tmp_path)


def test_a_new_database_that_cannot_create_its_next_log_replaces_nothing(tmp_path, monkeypatch):
    """LevelDB then writes no table, and reports no error. The new database would be empty."""

    def without_next_log(database, folder, write_table=replacement.write_table):
        for log in list(folder.glob("*.log")):
            for more in range(1, 4):
                log.with_stem(f"{int(log.stem) + more:06}").symlink_to("missing/log")
        write_table(database, folder)

    contents = write_second_layout(tmp_path)
    with monkeypatch.context() as patch:
        patch.setattr(replacement, "write_table", without_next_log)
        with pytest.raises(StorageError, match=NO_SPACE):
            open_leveldb(tmp_path)
    expect_converted(tmp_path, contents)


def test_a_damaged_table_does_not_shorten_a_bucket(tmp_path):
    """The last rows that LevelDB's iterator can read precede the damaged block, so it reports no error."""
    write_second_layout(tmp_path)
    with plyvel.DB(str(tmp_path), compression=None) as database:
        for key, _ in list(database.iterator(start=b"a", stop=b"\xff")):
            database.delete(key)
        for number in range(300):
            database.put(b"Z%03d" % number, bytes(50))
        for _ in range(2):
            database.put(b"\xff", b"")
            database.compact_range(start=b"\0", stop=b"\xff\xff")
    [table] = tmp_path.glob("*.ldb")
    content = table.read_bytes()
    at = content.rindex(bytes(50))
    table.write_bytes(content[:at] + b"x" + content[at + 1 :])
    with pytest.raises(StorageError, match=f"{table.name} does not match its checksums"):
        open_leveldb(tmp_path)


def test_a_copy_that_fills_the_disk_frees_its_space(tmp_path, monkeypatch):
    def failing(_descriptor):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    write_first_layout(tmp_path)
    monkeypatch.setattr("actcd.storage.records.segment.datasync", failing)
    with pytest.raises(StorageError, match=NO_SPACE):
        open_leveldb(tmp_path)
    assert list(tmp_path.glob("records/*")) == []


@pytest.mark.long
@each_store
def test_a_full_disk_at_any_write_leaves_a_whole_store(tmp_path, write, monkeypatch):
    """LevelDB's own writes fail in tests/disks/."""
    monkeypatch.setattr("actcd.core.mvcc.backend.BATCH_SIZE_BYTES", 100)

    def failing(call, calls, failing_number):
        def changed(*arguments, **options):
            if next(calls) == failing_number:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            return call(*arguments, **options)

        return changed

    errors = []
    for number in count():
        folder, calls = tmp_path / str(number), count()
        records = write(folder)
        with closing(open_leveldb(folder, on_trial=True)) as backend, monkeypatch.context() as patch:
            for name in ("pwrite", "ftruncate", "fsync", "fdatasync", "mkdir", "rename"):
                if hasattr(os, name):
                    patch.setattr(os, name, failing(getattr(os, name), calls, number))
            try:
                backend.accept()
            except (StorageError, OSError) as error:
                errors.append(str(error))
        expect_converted(folder, records)
        if next(calls) <= number:
            break
    assert len([text for text in errors if re.search(NO_SPACE, text)]) > (3 if write in SECOND_LAYOUTS else 10)
    assert all("space" in text for text in errors)
