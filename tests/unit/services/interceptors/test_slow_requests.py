"""Slow requests in the log: they are described, but never flood the log."""

from __future__ import annotations

import structlog

from actcd.core.log_rates import RATES
from actcd.proto import rpc_pb2 as pb
from actcd.proto.raft_internal_pb2 import InternalAuthenticateRequest, InternalRaftRequest, RequestHeader
from actcd.services.interceptors.request_stringer import CHARACTERS_MAX, entry_to_string, request_to_string
from actcd.services.interceptors.slow_requests import EXTENSION_NAME, KEPT_MAX, PERIOD_S, SlowRequests
from tests.support.fakes import FakeCall, FakeClock

LINES_MAX = RATES["request-slow"].burst


class Of(FakeCall):
    """A call of *method*."""

    def __init__(self, method: str) -> None:
        super().__init__()
        self.method = method


def test_a_line_describes_the_request_without_secrets() -> None:
    """Keys and sizes help to find the cause. Values and passwords are secret."""
    put = pb.PutRequest(key=b"a\xff", value=b"hidden", lease=7)
    compare = pb.Compare(key=b"a", target=pb.Compare.VALUE, value=b"hidden")
    txn = pb.TxnRequest(compare=[compare], success=[pb.RequestOp(request_put=put)])
    assert request_to_string(put) == 'key:"a\\\\xff" value_size:6 lease:7'
    assert request_to_string(txn) == (
        f'compare:< target:3 key:"a" value_size:6 > success:< request_put:< {request_to_string(put)} > >'
    )
    user = pb.AuthUserAddRequest(name="joe", password="hidden", hashedPassword="hidden")
    entry = InternalRaftRequest(header=RequestHeader(ID=1), auth_user_add=user)
    login = InternalRaftRequest(
        authenticate=InternalAuthenticateRequest(name="joe", password="hidden", simple_token="hidden")
    )
    assert entry_to_string(entry.SerializeToString()) == 'auth_user_add:< name:"joe" >'
    assert entry_to_string(login.SerializeToString()) == 'authenticate:< name:"joe" >'
    many = pb.TxnRequest(success=[pb.RequestOp(request_put=put)] * 100)
    assert CHARACTERS_MAX - 100 < len(request_to_string(many)) <= CHARACTERS_MAX + 4
    with structlog.testing.capture_logs() as lines:
        SlowRequests(structlog.get_logger(), FakeClock().wall_s).note(Of("/KV/Put"), 0.5, 1.0, put, 30)
    assert (lines[0]["request"], lines[0]["request_bytes"], lines[0]["response_bytes"]) == (
        request_to_string(put),
        14,
        30,
    )


def test_an_overloaded_server_does_not_flood_its_log() -> None:
    """The first slow requests have a line each. All others are summed up in a single line."""
    clock = FakeClock()
    with structlog.testing.capture_logs() as lines:
        slow = SlowRequests(structlog.get_logger(), clock.wall_s)
        for count in range(1000):
            slow.note(Of("/KV/Put" if count % 4 else "/KV/Txn"), 1.0 + count / 1000, 5.0, b"", 0)
        slow.tick(5.0 + PERIOD_S / 2)
        assert [line["event"] for line in lines] == ["request stats"] * LINES_MAX
        slow.tick(5.0 + PERIOD_S)
        slow.tick(5.0 + PERIOD_S)
    assert lines[LINES_MAX:] == [
        {
            "event": "more slow requests",
            "log_level": "warning",
            "count": 1000 - LINES_MAX,
            "methods": {"/KV/Put": 743, "/KV/Txn": 247},
            "longest_s": 1.999,
            "period_s": PERIOD_S,
        }
    ]
    assert len(slow.newest) == KEPT_MAX


def test_later_requests_are_logged_one_by_one_again() -> None:
    """A slow request an hour later is logged again, even without a tick in between."""
    clock = FakeClock()
    with structlog.testing.capture_logs() as lines:
        slow = SlowRequests(structlog.get_logger(), clock.wall_s)
        for now_s in (1.0, 2.0, 100.0):
            slow.note(Of("/KV/Put"), 0.5, now_s, b"", 0)
        slow.tick(200.0)
    assert [line["event"] for line in lines] == ["request stats"] * 3


def test_an_extension_is_named_and_its_polls_are_left_out_but_a_client_cannot_pose_as_one() -> None:
    read = Of("/etcdserverpb.KV/Range")
    read.metadata = {EXTENSION_NAME: ["Caf%C3%A9"]}
    for is_inside, expected in ((True, ["Café"]), (False, [None] * 3)):
        with structlog.testing.capture_logs() as lines:
            slow = SlowRequests(structlog.get_logger(), FakeClock().wall_s)
            slow.is_inside = is_inside
            slow.note(Of("/etcdserverpb.Auth/AuthStatus"), 0.5, 1.0, b"", 0)
            slow.note(read, 0.5, 1.0, pb.RangeRequest(key=b"\0"), 0)
            slow.note(read, 0.5, 1.0, pb.RangeRequest(key=b"\0", range_end=b"\0"), 0)
        assert [line.get("extension") for line in lines] == expected
