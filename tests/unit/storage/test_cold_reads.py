"""Reads of records that are not in the page cache."""

from contextlib import closing
from random import Random

import pytest

from actcd.core.apply.range import range_pieces
from actcd.core.mvcc.index.key_index import row_of
from actcd.core.mvcc.index.row_block import MAIN
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import Meter, finish
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records import reader, segment


@pytest.mark.parametrize("unwritten", [(), range(0, 100, 10)])
def test_a_list_pauses_after_each_slow_record(tmp_path, monkeypatch, unwritten):
    monkeypatch.setattr(reader, "READING_S_MAX", 0.0)
    responses = []

    def put(numbers, index):
        transaction = store.transaction()
        for number in numbers:
            transaction.put(b"%03d" % number, b"value")
        transaction.end()
        store.advance(index, 1)

    def read():
        request = RangeRequest(key=b"0", range_end=b"1")
        pieces = yield from range_pieces(store.view(), request, b"", Meter())
        responses.append(RangeResponse.FromString(b"".join(pieces)))

    with closing(Store.open(open_leveldb(tmp_path))) as store:
        put(range(100), 1)
        store.flush()
        put(unwritten, 2)
        assert len(list(read())) >= 99 - len(unwritten)
    assert [int(kv.key) for kv in responses[0].kvs] == list(range(100))


@pytest.fixture
def shuffled(tmp_path):
    """A store whose keys are in another order than their records, which take several reads."""
    with closing(Store.open(open_leveldb(tmp_path, durable=False))) as store:
        for number in Random(1).sample(range(200), 200):
            transaction = store.transaction()
            transaction.put(b"%03d" % number, bytes(5000))
            transaction.end()
        store.advance(1, 1)
        store.flush()
        yield store


def test_the_own_check_returns_to_no_earlier_part_of_a_file(shuffled, monkeypatch):
    offsets, are_intact = [], segment.are_intact
    content = shuffled.backend.log.segments[0].path.read_bytes()

    def note_offset(frames):
        offsets.append(content.index(frames[:30]))
        return are_intact(frames)

    monkeypatch.setattr(segment, "are_intact", note_offset)
    assert finish(check_integrity_steps(shuffled.view().pin())) == ""
    assert len(offsets) > 5
    assert offsets == sorted(offsets)


def test_a_list_of_keys_reads_no_record(shuffled, monkeypatch):
    monkeypatch.setattr(segment, "are_intact", lambda _: pytest.fail("a record is read"))
    pieces = finish(range_pieces(shuffled.view(), RangeRequest(key=b"0", range_end=b"2", keys_only=True), b"", Meter()))
    assert len(RangeResponse.FromString(b"".join(pieces)).kvs) == 200


def test_the_own_check_finds_exchanged_rows_although_all_sums_agree(shuffled):
    (rows, row), (others, other) = (row_of(shuffled.key_index.locate(key)) for key in (b"001", b"002"))
    rows[row + MAIN], others[other + MAIN] = others[other + MAIN], rows[row + MAIN]
    assert "does not serve the change" in finish(check_integrity_steps(shuffled.view().pin()))
