"""Request durations by kind, counted in batches: no request may be lost or counted twice."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.core.apply.entry_kinds import METRIC_LABELS
from actcd.core.errors import Compacted, EtcdError
from actcd.core.metrics import Distribution
from actcd.net.rpc import Code, Status
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.services.interceptors.request_duration import RequestDurations
from actcd.services.pending_write import PendingWrite
from tests.support.fakes import FakeCall, FakeClock

if TYPE_CHECKING:
    from google.protobuf.message import Message

    from actcd.net.rpc import Call

ASKED = RangeRequest(key=b"a")
REQUESTS, RANGES = "etcd_server_request_duration_seconds", "etcd_server_range_duration_seconds"


def write(since_s, tag):
    return PendingWrite(1, FakeCall(), since_s, tag, tag, None)


class Measured:
    """RequestDurations with a clock that tests advance."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.told: list[float] = []
        self.sizes: list[int] = []
        self.times = RequestDurations(self.clock.monotonic_s, self.tell)

    def tell(self, _call: Call, took_s: float, _now_s: float, request: Message, size_bytes: int) -> None:
        assert request is ASKED
        self.told.append(took_s)
        self.sizes.append(size_bytes)

    def read(self, took_s: float = 0.0, *, error: EtcdError | None = None) -> FakeCall:
        """Serve a range that takes this time."""
        call = FakeCall()

        def make() -> bytes:
            self.clock.now_s += took_s
            if error is not None:
                raise error
            return b"range"

        self.times.answer_range(call, ASKED, make)
        return call

    def found(self, family: str, *labels: str) -> tuple[int, float]:
        """Return the number of requests, and their total time in seconds."""
        for each in self.times.samples():
            if (each.family, each.labels) == (family, labels):
                assert isinstance(each.value, Distribution)
                return sum(each.value.counts), round(each.value.total, 6)
        return 0, 0.0


def test_writes_are_counted_by_kind_with_the_time_of_each() -> None:
    """A batch may hold puts and transactions that arrived at different times."""
    measured = Measured()
    waited = [
        write(1.0, b"\x22"),
        write(2.0, b"\x32"),
        write(2.5, b"\x22"),
    ]
    measured.times.written(waited, 3.0)
    measured.times.written([], 4.0)
    measured.times.failed(write(3.0, b"\x22"), 3.25)
    assert measured.found(REQUESTS, "Put", "true") == (2, 2.5)
    assert measured.found(REQUESTS, "Txn", "true") == (1, 1.0)
    assert measured.found(REQUESTS, "Put", "false") == (1, 0.25)


def test_a_single_read_is_measured_by_itself() -> None:
    """With a single client, every number is exact."""
    measured = Measured()
    for took_s in (0.001, 0.002):
        measured.read(took_s)
        measured.times.answering(None)
    assert measured.found(RANGES, "true") == (2, 0.003)
    assert measured.found(REQUESTS, "Range", "true") == (2, 0.003)


def test_reads_of_one_key_in_a_turn_are_counted_with_the_first() -> None:
    """Reading the clock takes as long as such a read. The count must still be exact."""
    measured = Measured()
    measured.read(0.001)
    measured.read(0.001)
    measured.read(0.001)
    measured.times.answering(None)
    assert measured.found(RANGES, "true") == (3, 0.003)
    assert measured.found(REQUESTS, "Range", "true") == (3, 0.003)


def test_linearizable_reads_include_their_waiting_time() -> None:
    """A linearizable read takes as long as its round. The read itself is a small part of that."""
    measured = Measured()
    since_s = measured.clock.monotonic_s()
    measured.clock.now_s += 0.5
    measured.times.answering(since_s)
    measured.read()
    measured.read()
    measured.times.long_txn(FakeCall(), ASKED).reply(b"txn")
    measured.times.answering(None)
    assert measured.found(REQUESTS, "Range", "true") == (2, 1.0)
    assert measured.found(REQUESTS, "ReadonlyTxn", "true") == (1, 0.5)
    assert measured.found(RANGES, "true") == (2, 0.0)


def test_a_range_of_many_keys_is_always_measured_itself() -> None:
    """Slow ranges are what operators look for. One must not be hidden by fast reads, or make them look slow."""
    measured = Measured()
    measured.read(0.001)
    long = measured.times.long_range(FakeCall(), ASKED)
    measured.clock.now_s += 2.0
    long.reply(b"range")
    measured.read(0.001)
    measured.times.answering(None)
    assert measured.found(RANGES, "true") == (3, 2.002)


def test_slow_small_reads_are_reported_too() -> None:
    """A read of one key that waits for half a second is slow, whichever thread serves it."""
    measured = Measured()
    since_s = measured.clock.monotonic_s()
    measured.clock.now_s += 0.5
    measured.times.answering(since_s)
    measured.read(0.25)
    measured.read(0.25)
    measured.times.long_txn(FakeCall(), ASKED).reply(b"txn")
    assert (measured.told, measured.sizes) == ([0.75, 1.0], [5, 3])


def test_rejected_requests_are_counted_separately() -> None:
    """Error rates are computed from this family."""
    measured = Measured()
    measured.read()
    first = measured.read(error=Compacted())
    measured.times.long_txn(FakeCall(), ASKED).reply(b"txn")
    measured.times.answering(None)
    assert first.status is not None
    assert first.status.code is Code.OUT_OF_RANGE
    assert measured.found(REQUESTS, "Range", "false")[0] == measured.found(RANGES, "false")[0] == 1
    assert measured.found(REQUESTS, "ReadonlyTxn", "true")[0] == 1


def test_reads_in_steps_are_counted_and_reported_at_their_end() -> None:
    """These are the slow requests, which are logged. A read whose client has left does not count."""
    measured = Measured()
    answered, refused, left = (measured.times.long_range(FakeCall(), ASKED) for _ in range(3))
    txn = measured.times.long_txn(FakeCall(), ASKED)
    measured.clock.now_s += 2.0
    answered.reply(b"range")
    refused.fail(Status(Code.OUT_OF_RANGE, "compacted"))
    txn.reply(b"txn")
    assert (measured.told, measured.sizes) == ([2.0, 2.0, 2.0], [5, 0, 3])
    assert measured.found(REQUESTS, "Range", "true") == measured.found(RANGES, "true") == (1, 2.0)
    assert measured.found(REQUESTS, "Range", "false") == (1, 2.0)
    assert measured.found(REQUESTS, "ReadonlyTxn", "true") == (1, 2.0)
    assert not left.done


@pytest.mark.parametrize(
    ("tag", "name"),
    [(b"\x22", "Put"), (b"\x2a", "DeleteRange"), (b"\x42", "LeaseGrant"), (b"\xa2\x3f", "Authenticate")],
)
def test_kinds_are_called_as_in_etcd(tag: bytes, name: str) -> None:
    """Dashboards select by these names."""
    assert METRIC_LABELS[tag] == name


def test_actcds_own_family_has_finer_buckets() -> None:
    """Nearly all requests are faster than etcd's first bound. Its family keeps its buckets for etcd's dashboards."""
    measured = Measured()
    for took_s in (0.0001, 0.0004, 0.0015):
        measured.times.written([write(1.0, b"\x22")], 1.0 + took_s)
    found = {each.family: each.value for each in measured.times.samples()}
    ours, etcds = found["actcd_request_duration_seconds"], found[REQUESTS]
    assert isinstance(ours, Distribution)
    assert isinstance(etcds, Distribution)
    assert (ours.bounds[4:], ours.counts[:6]) == (etcds.bounds, (0, 1, 0, 1, 0, 1))
    assert (etcds.bounds[0], etcds.counts[:2], etcds.total) == (0.001, (2, 1), ours.total)
