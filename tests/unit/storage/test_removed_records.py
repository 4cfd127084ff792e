"""A removed record is a bit. The bits follow their records through rewrites, failed writes and restarts."""

import errno
import os
from contextlib import closing
from itertools import chain, count
from random import Random

import pytest
from librt.vecs import vec
from mypy_extensions import i64

from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import record_key
from actcd.core.mvcc.store import Store
from actcd.files.errors import finds_space
from actcd.storage import leveldb
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records.garbage import (
    NO_GARBAGE,
    PIECE_BYTES,
    Garbage,
    has_any_between,
    is_set,
    newly_set,
    pieces_count,
    unset_between,
    with_bits,
)
from actcd.storage.records.manifest import REMOVED, ManifestRow, decode_rows
from actcd.storage.schema import DamagedRecord
from tests.support.large_revisions import make_revisions_large

PER_PIECE = 8 * PIECE_BYTES
EDGES = [0, 1, 7, 8, 9, 15, 16, PER_PIECE - 1, PER_PIECE, 3 * PER_PIECE + 5]


def garbage(*positions):
    return Garbage(len(positions), 30 * len(positions), with_bits(b"", list(positions)))


def decoded(rows):
    items = sorted(rows.items())
    return decode_rows([row for row in items if row[0] < REMOVED], [row for row in items if row[0] >= REMOVED])


def test_a_piece_has_the_bits_of_1024_frames():
    assert [pieces_count(frames_count) for frames_count in (0, 1, 1024, 1025)] == [0, 1, 1, 2]
    assert [len(with_bits(b"", positions)) for positions in ([], [0], [1023], [1024])] == [0, 128, 128, 256]


@pytest.mark.parametrize("position", EDGES)
def test_a_bit_stands_for_one_frame(position):
    bits, end = with_bits(b"", [position]), 5 * PER_PIECE
    assert [each for each in range(end) if is_set(bits, each)] == newly_set(bits, b"") == [position]
    assert set(range(end)) - set(unset_between(bits, 0, end)) == {position}
    assert unset_between(bits, position, position + 2) == [position + 1]
    byte_start = position - position % 8
    spans = [(position, position + 1), (0, byte_start), (byte_start + 8, end)]
    assert [has_any_between(bits, *span) for span in spans] == [True, False, False]


def test_added_bits_keep_the_earlier_ones():
    earlier = with_bits(b"", EDGES[:-1:2])
    bits = with_bits(earlier, [*EDGES[1::2], EDGES[0]])
    assert (newly_set(bits, b""), newly_set(bits, earlier)) == (EDGES, EDGES[1::2])
    assert with_bits(bits, [0]) == with_bits(bits, []) == bits


def test_the_rows_have_the_stored_format():
    assert ManifestRow(258, 3, 500, garbage(PER_PIECE + 9)).encode() == {
        b"0records" + bytes.fromhex("0000000000000102"): bytes.fromhex(
            "0000000000000102 00000003 000001f4 00000001 0000001e"
        ),
        b"2" + bytes.fromhex("00000003 00000001"): b"\x00\x02" + bytes(126),
    }


def test_the_rows_of_several_files_are_read_back():
    files = [ManifestRow(2, 9, 100, garbage(*EDGES)), ManifestRow(7, 3, 200, NO_GARBAGE)]
    files += [ManifestRow(300, 4, 300, garbage(2 * PER_PIECE))]
    assert decoded({key: value for each in files for key, value in each.encode().items()}) == files


def test_a_removal_writes_only_its_own_piece():
    earlier = ManifestRow(2, 9, 100, garbage(0, PER_PIECE))
    for added, pieces_written in (((), 0), ((1,), 1), ((1, 4 * PER_PIECE), 2)):
        later = earlier._replace(dead=garbage(0, PER_PIECE, *added))
        changes = later.encode(earlier.dead)
        assert (len(changes), decoded(earlier.encode() | changes)) == (1 + pieces_written, [later])


def test_a_lost_piece_is_damage():
    """Its records would come back."""
    rows = ManifestRow(2, 9, 100, garbage(0, PER_PIECE)).encode()
    del rows[max(rows)]
    with pytest.raises(DamagedRecord, match="lost the marks of removed records from revision 2 on"):
        decoded(rows)


@pytest.mark.parametrize("seed", range(3))
def test_records_that_are_removed_during_a_rewrite_stay_removed(tmp_path, monkeypatch, seed):
    """Batches remove records before, between and after the steps of a rewrite that joins several files."""
    monkeypatch.setattr("actcd.storage.records.log.SEGMENT_SIZE_BYTES", 30_000)
    random, rewrite = Random(seed), leveldb.rewrite
    kept = {record_key(main, sub): b"%d" % main for main in range(2, 1500) for sub in range(2)}

    def remove(removed_count=20):
        removed = random.sample(list(kept), removed_count)
        backend.write([(at, None) for at in removed])
        for at in removed:
            del kept[at]

    def racing(log, run, dead, _rest):
        assert len(run) > 1
        remove()
        made = rewrite(log, run, dead, remove)
        remove()
        return made

    def expect_kept():
        assert dict(backend.scan(b"r", b"s")) == kept
        assert backend.all_records_bytes() == sum(backend.log.reader.frame_bytes(*place) for place in places)
        files = {each.number for each in backend.log.segments}
        assert {int.from_bytes(key[1:5]) for key in backend.scan_keys(REMOVED, b"3")} == files

    places = [(main, place) for main in range(2, 1500) for place in (0, 2)]
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        backend.write(kept.items())
        remove(1800)
        earlier, then, files_count = backend.snapshot(), dict(kept), len(backend.log.segments)
        monkeypatch.setattr(leveldb, "rewrite", racing)
        for _ in range(2):  # the first spares the files that have just lost records
            backend.collect_garbage()
        assert len(backend.log.segments) < files_count
        remove()
        expect_kept()
        assert dict(earlier.scan(b"r", b"s")) == then
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        expect_kept()


@pytest.mark.parametrize("removed", [[], [3], [9], [0, 2, 4, 11, 19], range(3, 19), range(20)], ids=str)
def test_all_scans_leave_out_exactly_the_removed_records(tmp_path, removed):
    """The scans begin and end within the file."""
    records = [(record_key(2 + number, 0), b"x" * number) for number in range(20)]
    kept = [records[number] for number in range(3, 19) if number not in removed]
    span, nothing = (records[3][0], records[19][0]), vec[i64]()
    with closing(open_leveldb(tmp_path, durable=False)) as backend:
        backend.write(records)
        backend.write([(records[number][0], None) for number in removed])
        parts = [part for at, kv in kept for part in (at[1:], kv)]
        assert list(backend.scan(*span)) == kept
        assert list(chain(*backend.record_parts(*span, nothing))) == parts
        assert list(chain(*backend.record_part_sizes(*span, nothing))) == list(map(len, parts))


def fill(store):
    transaction = store.transaction()
    for number in range(60):
        transaction.put(b"key%02d" % number + b"." * number * 3, b"value")
    transaction.end()
    store.flush()


def delete_and_compact(store):
    """Stage a large deletion between two puts, and the removal of the deleted records."""
    transaction = store.transaction()
    transaction.put(b"before", b"value")
    transaction.delete_range(b"key", b"kez")
    transaction.put(b"later", b"value")
    transaction.end()
    store.begin_compaction(store.revision)
    while not store.compaction_step(1000):
        pass
    transaction = store.transaction()
    transaction.put(b"key00", b"again")
    transaction.end()
    store.advance(1, 1)


@pytest.mark.parametrize("file_bytes", [1000, 1 << 20], ids=["new files", "one file"])
def test_a_large_deletion_is_written_whole_after_a_full_disk_at_any_write(tmp_path, monkeypatch, file_bytes):
    """Its tombstones are encoded by each attempt, from blocks of keys that the index has dropped by then."""
    make_revisions_large(monkeypatch, events_count=15)
    monkeypatch.setattr("actcd.storage.records.log.SEGMENT_SIZE_BYTES", file_bytes)
    model, pwrite = Store.open(MemoryBackend()), os.pwrite
    fill(model)
    delete_and_compact(model)
    model.flush()

    def filling(descriptor, data, at):
        if next(calls) < number:
            return pwrite(descriptor, data, at)
        pwrite(descriptor, data[: len(data) // 2], at)
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    for number in count():
        with closing(open_leveldb(tmp_path / str(number), durable=False)) as backend:
            store, calls = Store.open(backend), count()
            fill(store)
            delete_and_compact(store)
            batch = store.seal()
            with monkeypatch.context() as patch:
                patch.setattr(os, "pwrite", filling)
                is_written = finds_space(batch.write)
            assert list(store.view().revisions()) == list(model.view().revisions())
            store.begin_compaction(store.revision)
            while not store.compaction_step(1000):
                pass
            batch.write()
        with closing(open_leveldb(tmp_path / str(number), durable=False)) as backend:
            assert list(backend.scan(b"r", b"s")) == list(model.backend.scan(b"r", b"s"))
            assert backend.all_records_bytes() == model.backend.all_records_bytes()
        if is_written:
            break
    assert number > 4
