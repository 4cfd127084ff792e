"""Rates delay and refuse calls, and measurements count them."""

from itertools import count

import pytest
import structlog

from actcd.core import steps
from actcd.core.auth.rules import AuthInfo, AuthRules
from actcd.core.usage.limits import Limit
from actcd.core.usage.rates import DELAY_S_MAX
from actcd.daemon.logging.rates import RateLimit
from actcd.proto import rpc_pb2 as pb
from actcd.services.interceptors.admission import OVER_RATE, Admission, Entrance
from actcd.services.routes import client_routes
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeClock, FakeStream

TEN_A_SECOND = Limit("address", b"192.0.2.0/24", 10, None)
PUT = pb.PutRequest(key=b"/a/b/c", value=b"v").SerializeToString()
DELETE = pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=b"a"))


class Listener(FakeNode):
    """Its delays wait in *timers*, and admitted calls in *served*."""

    def __init__(self, *limits):
        super().__init__()
        self.clock, self.log = FakeClock(), structlog.testing.LogCapture()
        self.admission = Admission(
            self,
            self.clock.monotonic_s,
            structlog.stdlib.BoundLogger(None, [RateLimit(self.clock.monotonic_s), self.log], {}),
            count().__next__,
        )
        self.admission.set_rates(limits)
        self.timers, self.served = [], []

    def call_later(self, timeout_s, then):
        self.timers.append((timeout_s, then))

    def send(self, method="Put", payload=PUT, **context):
        call = FakeCall()
        vars(call).update(context)
        Entrance(self.admission, method).enter(lambda admitted, _: self.served.append(admitted), call, payload)
        return call

    def end_delays(self):
        for _, then in self.timers:
            then()

    def events(self):
        return {action: count for _, action, count in self.admission.events.take()}


def test_a_client_has_a_burst_is_delayed_and_then_refused():
    node = Listener(TEN_A_SECOND._replace(count_max=8))
    calls = [node.send() for _ in range(20)]
    assert len(node.served) == 8
    assert [delay_s for delay_s, _ in node.timers] == [each / 8 for each in range(1, 9)] + [DELAY_S_MAX] * 4
    node.send(peer="198.51.100.1:1")
    assert len(node.served) == 9
    calls[8].leave()
    node.end_delays()
    assert len(node.served) == 16
    assert [call.status for call in calls[16:]] == [OVER_RATE] * 4
    assert node.events() == {"delayed": 8, "refused": 4}
    assert [(line["limit"], line["action"]) for line in node.log.entries] == [
        ("address 192.0.2.0/24", action) for action in ("delayed", "refused")
    ]
    node.clock.pass_s(2)
    node.send()
    assert len(node.served) == 17


def test_a_limit_that_only_reports_counts_the_same_and_delays_nothing():
    node = Listener(TEN_A_SECOND._replace(count_max=8, report_only=True))
    for _ in range(20):
        node.send()
    assert (len(node.served), node.timers) == (20, [])
    assert node.events() == {"delayed": 8, "refused": 4}
    assert node.log.entries[-1]["would_be"] == "refused"


def test_a_user_pays_for_responses_also_of_streams():
    node = Listener(Limit("user", b"ann", None, 1000))
    node.auth, node.identity = AuthRules(enabled=True, revision=1, users={}, roles={}), AuthInfo("ann", 1)
    node.send("Range", b"")
    node.served[0].reply(bytes(1500))
    node.send("Range", b"")
    node.identity = AuthInfo("bob", 1)
    node.send("Range", b"")
    assert ([delay_s for delay_s, _ in node.timers], len(node.served)) == ([0.5], 2)

    node = Listener(Limit("user", b"ann", None, 1000))
    node.put(b"a", value=bytes(5000))
    streams = [FakeStream(), FakeStream()]
    for stream in streams:
        stream.common_name = "ann"
        handler = client_routes(node).streams["/etcdserverpb.KV/RangeStream"](stream)
        handler.on_message(pb.RangeRequest(key=b"a", serializable=True).SerializeToString())
    node.end_delays()
    assert [(len(stream.sent), stream.status.code.name) for stream in streams] == [(1, "OK"), (0, "RESOURCE_EXHAUSTED")]


@pytest.mark.parametrize(
    ("method", "ops", "is_served"),
    [
        *((name, [], True) for name in ("DeleteRange", "Compact", "LeaseRevoke", "Unlock", "Defragment", "Alarm")),
        ("Txn", [DELETE, pb.RequestOp(request_range=pb.RangeRequest(key=b"a"))], True),
        ("Txn", [DELETE, pb.RequestOp(request_range=pb.RangeRequest(key=b"a", range_end=b"z"))], False),
        ("Txn", [DELETE, pb.RequestOp(request_put=pb.PutRequest(key=b"b"))], False),
        ("LeaseGrant", [], False),
        ("Authenticate", [], False),
    ],
)
def test_requests_that_free_space_are_never_limited(method, ops, is_served):
    node = Listener(TEN_A_SECOND)
    for _ in range(30):
        node.send()
    node.served.clear()
    node.send(method, pb.TxnRequest(success=ops).SerializeToString())
    assert bool(node.served) == is_served


def test_unfinished_and_abandoned_calls_are_measured_until_nobody_looks():
    node = Listener()
    admission = node.admission
    admission.measure(5)
    left = node.send()
    node.send()
    node.clock.pass_s(1)
    left.leave()
    admission.tick(node.clock.now_s)
    rows = {row.table: row[1:] for row in admission.meter.take()}
    assert rows["prefixes"] == (b"/a/b/", "", 2, 2.0, 2 * len(PUT), 0, 0.0)
    assert rows["written_keys"][:3] == (b"/a/b/c", "", 2)
    node.clock.pass_s(4)
    node.served[1].reply(b"123")
    assert admission.meter.take()[0][3:] == (0, 4.0, 0, 3, 1.0)
    admission.tick(node.clock.now_s)
    assert not admission.is_active


@pytest.mark.parametrize("method", ["Range", "Txn", "RangeStream"])
def test_a_long_read_is_charged_with_its_processor_time(method):
    node, scan = Listener(), pb.RangeRequest(key=b"/a/", range_end=b"/a0", serializable=True)
    for number in range(4 * steps.ROWS_PER_STEP):
        node.put(b"/a/%d" % number)
    node.admission.measure(5)
    routes, path = client_routes(node), f"/etcdserverpb.KV/{method}"
    if method == "RangeStream":
        routes.streams[path](FakeStream()).on_message(scan.SerializeToString())
    else:
        request = scan if method == "Range" else pb.TxnRequest(success=[pb.RequestOp(request_range=scan)])
        routes.unary[path](FakeCall(), request.SerializeToString())
    rows = {row.name: (row.requests, row.processor_s >= 1) for row in node.admission.meter.take()}
    assert rows[method.encode()] == rows[b"/a/"] == (1, True)


def test_a_read_that_began_before_the_measurement_is_charged_from_then_on():
    def scan():
        yield from [None] * 5
        return b"response"

    admission = Listener().admission
    timed = admission.timed(FakeCall(), "Range", b"/a/", scan())
    next(timed)
    next(timed)
    admission.measure(5)
    assert steps.finish(timed) == b"response"
    assert {(row.requests, row.processor_s) for row in admission.meter.take()} == {(0, 4)}


@pytest.mark.parametrize("payload", [b"", b"\x0a", b"\x0a\xff\xff\xff\xff\xff\xff", b"\x0a\x09a", b"\x12\x00", b"\xff"])
@pytest.mark.parametrize("method", ["Put", "Range", "Txn"])
def test_a_malformed_request_reaches_its_method(method, payload):
    node = Listener(TEN_A_SECOND)
    node.admission.measure(5)
    node.send(method, payload, peer="/run/\udcff")
    node.send(method, payload)
    assert len(node.served) == 2
    assert node.admission.meter.take()


def test_a_response_that_uses_up_a_rate_ends_the_other_reads_but_no_write():
    node = Listener(TEN_A_SECOND._replace(count_max=None, bytes_max=1000))
    read, write = (pb.TxnRequest(success=[{kind: {"key": b"a"}}]) for kind in ("request_range", "request_put"))
    calls = [node.send("Range", b"") for _ in range(20)] + [node.send("Txn", read.SerializeToString())]
    writes = node.send(), node.send("Txn", write.SerializeToString())
    for served in node.served[:21]:
        served.reply(bytes(1500))
    assert [call.status == OVER_RATE for call in calls] == [False] * 2 + [True] * 19
    assert not any(call.done for call in writes)
    node.clock.pass_s(3)
    node.send()
    assert len(node.served) == 24
