"""Long reads wait before they begin, and outlast the reopening of LevelDB."""

from contextlib import closing

import pytest

from actcd.actors.runtime.scheduler import Scheduler
from actcd.actors.serve.long_reads import RUNNING_MAX, LongReads
from actcd.core.apply.range import range_response
from actcd.core.mvcc.store import Store
from actcd.proto.rpc_pb2 import RangeRequest, RangeResponse
from actcd.storage.leveldb import open_leveldb
from tests.support.fakes import FakeCall
from tests.support.large_revisions import make_steps_small


class Reading:
    """A store with 20 keys, whose clock advances with each reading."""

    def __init__(self, backend, slice_s):
        self.store = Store.open(backend)
        for number in range(20):
            transaction = self.store.transaction()
            transaction.put(b"k%d" % number, b"")
            transaction.end()
        self.store.flush()
        self.scheduler = Scheduler(map(float, range(10**9)).__next__, lambda: None, slice_s)
        self.reads = LongReads(self.scheduler, self.store.view)

    def list(self, peer="", **fields):
        call, request = FakeCall(), RangeRequest(key=b"k", range_end=b"l", **fields)
        call.peer = peer
        self.reads.run(call, lambda view: range_response(view, request, b""), True)
        return call

    def finish(self):
        while any(self.scheduler.counts):
            assert self.store.backend.open_snapshots.count <= RUNNING_MAX
            self.scheduler.turn()


@pytest.fixture
def backend(tmp_path, monkeypatch):
    make_steps_small(monkeypatch, 4)
    with closing(open_leveldb(tmp_path / "db", durable=False)) as opened:
        yield opened


def keys_count(call):
    return len(RangeResponse.FromString(call.answer).kvs)


def test_a_crowd_of_lists_is_answered_with_few_views_and_delays_no_short_one(backend):
    reading = Reading(backend, 0.0)
    calls = [reading.list(str(number % 100)) for number in range(1500)]
    assert keys_count(reading.list("1", limit=2)) == 2
    for left in calls[:200]:
        left.reply(b"")
    reading.finish()
    assert set(map(keys_count, calls[200:])) == {20}
    assert backend.open_snapshots.count == 0


@pytest.mark.parametrize("revision", [0, 20])
def test_a_list_that_began_before_its_view_was_pinned_outlasts_a_reopening(backend, revision):
    reading = Reading(backend, 2.0)
    call = reading.list(revision=revision)
    backend._leveldb.close()
    backend.write([])
    assert not call.done
    reading.finish()
    assert keys_count(call) == (19 if revision else 20)


def begin(reading, steps_count, size_bytes=1, peer="a"):
    def read(_view):
        yield from [None] * steps_count
        return bytes(size_bytes)

    call = FakeCall()
    call.peer = peer
    reading.reads.run(call, read, True)
    return call


def test_a_page_does_not_wait_for_the_scans_of_its_connection(backend):
    reading = Reading(backend, 0.0)
    scans, page = [begin(reading, 400) for _ in range(12)], begin(reading, 10)
    while not page.done:
        reading.scheduler.turn()
    assert not any(each.done for each in scans)
    reading.finish()
    assert [each.ends for each in scans] == [1] * 12


def test_only_the_large_reads_of_a_congested_connection_wait(backend):
    reading = Reading(backend, 0.0)
    reading.reads.set_congested("a", True)
    calls = [begin(reading, 0), begin(reading, 5, 99_999, "b"), begin(reading, 0, 99_999), begin(reading, 5, 99_999)]
    reading.finish()
    assert [each.ends for each in calls] == [1, 1, 0, 0]
    reading.reads.set_congested("a", False)
    reading.finish()
    assert [len(each.answer) for each in calls[1:]] == [99_999] * 3
