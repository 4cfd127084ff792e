"""The Lease service: proposals, questions to the primary lessor, and keepalive streams."""

from __future__ import annotations

from typing import Any

import pytest

from actcd.core.auth.permissions import READWRITE, Permission
from actcd.core.auth.rules import AuthInfo, AuthRules, Role, User
from actcd.core.errors import NotPrimaryLessor, PermissionDenied
from actcd.core.lease.lease_store import TTL_S_MAX
from actcd.core.mvcc.index.sorted_keys import SortedKeys
from actcd.core.steps import ROWS_PER_STEP
from actcd.core.wire import tags
from actcd.net.rpc import OK, Code
from actcd.proto.rpc_pb2 import (
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from actcd.services.rpc import lease as lease_module
from actcd.services.rpc.lease import (
    UNSENT_BYTES_MAX,
    KeepAliveStream,
    LeaseService,
)
from actcd.services.server import LeaseTimes
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall, FakeStream

NOT_A_MESSAGE = b"\xff"
MANY_KEYS = [b"k/%05d" % number for number in range(20 * ROWS_PER_STEP)]


def sorted_keys(keys):
    found = SortedKeys()
    found.extend(keys)
    return found


class CountingRules(AuthRules):
    checks_count = 0

    def check_key(self, *arguments):
        self.checks_count += 1
        super().check_key(*arguments)


def sign_in(node):
    """Enable auth. The caller has read and write permission for the prefix k/."""
    role = Role("role", (Permission(READWRITE, b"k/", b"k0"),))
    node.auth = CountingRules(True, 5, {"user": User("user", b"", ("role",))}, {"role": role})
    node.identity = AuthInfo("user", 5)
    return node


@pytest.mark.parametrize("method", ["grant", "revoke", "time_to_live", "leases"])
def test_malformed_requests_are_rejected(method: str) -> None:
    """The error is grpc-go's, and nothing is proposed."""
    node, call = FakeNode(), FakeCall()
    getattr(LeaseService(node), method)(call, NOT_A_MESSAGE)
    assert call.status is not None
    assert call.status.code is Code.INTERNAL
    assert (node.proposed, node.asked, node.waiting_reads) == ([], [], [])


def test_a_grant_keeps_the_id_that_the_client_chose() -> None:
    """The request is proposed unchanged."""
    node, payload = FakeNode(), LeaseGrantRequest(ID=5, TTL=10).SerializeToString()
    LeaseService(node).grant(FakeCall(), payload)
    assert [(proposed.tag, proposed.body) for proposed in node.proposed] == [(tags.ENTRY_LEASE_GRANT, payload)]


@pytest.mark.parametrize("ttl_s", [10, 0, -1])
def test_a_grant_without_an_id_gets_one_here(ttl_s) -> None:
    """All members must use the same id, so it is chosen before the proposal."""
    node = FakeNode()
    LeaseService(node).grant(FakeCall(), LeaseGrantRequest(TTL=ttl_s).SerializeToString())
    assert LeaseGrantRequest.FromString(node.proposed[0].body) == LeaseGrantRequest(ID=77, TTL=ttl_s)


def test_a_grant_that_is_too_long_is_refused() -> None:
    """It must not take up space in the log."""
    node, longest, longer = FakeNode(), FakeCall(), FakeCall()
    service = LeaseService(node)
    service.grant(longest, LeaseGrantRequest(ID=1, TTL=TTL_S_MAX).SerializeToString())
    service.grant(longer, LeaseGrantRequest(ID=1, TTL=TTL_S_MAX + 1).SerializeToString())
    assert longer.status is not None
    assert (longer.status.code, longer.status.message) == (Code.OUT_OF_RANGE, "etcdserver: too large lease TTL")
    assert [proposed.call for proposed in node.proposed] == [longest]


def test_without_room_a_grant_is_refused() -> None:
    """Leases occupy space, too."""
    node = FakeNode()
    node.is_roomy = False
    LeaseService(node).grant(FakeCall(), LeaseGrantRequest(ID=1, TTL=9).SerializeToString())
    assert node.proposed == []


def test_a_revoke_is_proposed() -> None:
    """Its keys are found when it is applied."""
    node, payload = FakeNode(), LeaseRevokeRequest(ID=5).SerializeToString()
    LeaseService(node).revoke(FakeCall(), payload)
    assert [(proposed.tag, proposed.body) for proposed in node.proposed] == [(tags.ENTRY_LEASE_REVOKE, payload)]


def time_to_live(node: FakeNode, times: Any, *, keys: bool = False) -> FakeCall:
    """Request the remaining time of lease 5, and return *times* as the primary's answer."""
    call = FakeCall()
    LeaseService(node).time_to_live(call, LeaseTimeToLiveRequest(ID=5, keys=keys).SerializeToString())
    assert node.asked == [], "acknowledged entries must be applied first"
    node.run_reads()
    node.answer(times)
    return call


def test_remaining_time_comes_from_the_primary() -> None:
    """The response also has the granted TTL, which shows how much time has passed."""
    call = time_to_live(FakeNode(), LeaseTimes(7, 10))
    assert call.answer is not None
    answer = LeaseTimeToLiveResponse.FromString(call.answer)
    assert (answer.ID, answer.TTL, answer.grantedTTL, list(answer.keys)) == (5, 7, 10, [])
    assert answer.header.raft_term == 3


def test_an_unknown_lease_has_minus_one() -> None:
    """Zero would mean a lease that is about to expire."""
    call = time_to_live(FakeNode(), LeaseTimes(None, 0), keys=True)
    assert call.answer is not None
    assert LeaseTimeToLiveResponse.FromString(call.answer).TTL == -1


def test_keys_are_looked_up_if_asked_for() -> None:
    """The state machine knows the keys, and the lessor the times."""
    node = FakeNode()
    call = time_to_live(node, LeaseTimes(7, 10), keys=True)
    assert not call.done
    node.answer(sorted_keys([b"a", b"b"]))
    assert call.answer is not None
    assert list(LeaseTimeToLiveResponse.FromString(call.answer).keys) == [b"a", b"b"]


def test_many_keys_are_checked_by_range_and_encoded_in_steps():
    node = sign_in(FakeNode())
    time_to_live(node, LeaseTimes(7, 10), keys=True)
    node.answer(sorted_keys(MANY_KEYS))
    [(_, job)] = node.jobs
    answer = LeaseTimeToLiveResponse.FromString(job())
    assert (answer.TTL, answer.keys, node.auth.checks_count) == (7, MANY_KEYS, 1)


def test_one_foreign_key_among_many_hides_all():
    node = sign_in(FakeNode())
    call = time_to_live(node, LeaseTimes(7, 10), keys=True)
    node.answer(sorted_keys([*MANY_KEYS, b"other"]))
    assert (call.status.code, node.jobs) == (Code.PERMISSION_DENIED, [])


def test_the_keys_of_all_leases_are_checked_in_steps():
    node = sign_in(FakeNode())
    for keys in (MANY_KEYS, [*MANY_KEYS, b"other"]):
        LeaseService(node).leases(FakeCall(), b"")
        node.answer(iter(keys))
        node.answer({5: 20.0})
    assert node.auth.checks_count == 2 * ROWS_PER_STEP
    [(_, permitted), (_, denied)] = node.jobs
    assert [lease.ID for lease in LeaseLeasesResponse.FromString(permitted()).leases] == [5]
    with pytest.raises(PermissionDenied):
        denied()


def test_a_list_of_leases_that_begins_anew_still_checks_all_keys():
    node, reads = sign_in(FakeNode()), []
    node.run = lambda _call, read: reads.append(read)
    LeaseService(node).leases(FakeCall(), b"")
    node.answer(iter([*MANY_KEYS, b"other"]))
    node.answer({5: 20.0})
    next(reads[0](None))
    with pytest.raises(PermissionDenied):
        list(reads[0](None))


def test_a_member_that_is_not_primary_says_so() -> None:
    """Only the primary knows the remaining times."""
    call = time_to_live(FakeNode(), NotPrimaryLessor())
    assert call.status is not None
    assert call.status.message == "not a primary lessor"


def test_leases_are_listed_in_their_order() -> None:
    """The lease that expires first comes first. Long lists are sorted in steps."""
    node, call = FakeNode(), FakeCall()
    LeaseService(node).leases(call, LeaseLeasesRequest().SerializeToString())
    node.answer({5: 20.0, 7: 10.0})
    assert call.answer is not None
    assert [lease.ID for lease in LeaseLeasesResponse.FromString(call.answer).leases] == [7, 5]
    other = FakeCall()
    LeaseService(node).leases(other, LeaseLeasesRequest().SerializeToString())
    node.answer({number: -number for number in range(ROWS_PER_STEP + 1)})
    [(waiting, job)] = node.jobs
    assert waiting is other
    listed = [lease.ID for lease in LeaseLeasesResponse.FromString(job()).leases]
    assert listed == list(range(ROWS_PER_STEP, -1, -1))


class KeepAlive:
    """A keepalive stream."""

    def __init__(self) -> None:
        self.node = FakeNode()
        self.stream = FakeStream()
        self.handler = KeepAliveStream(self.node, self.stream)

    def ask(self, *leases: int) -> None:
        for lease in leases:
            self.handler.on_message(LeaseKeepAliveRequest(ID=lease).SerializeToString())

    def sent(self) -> list[tuple[int, int]]:
        answers = [LeaseKeepAliveResponse.FromString(message) for message in self.stream.sent]
        return [(answer.ID, answer.TTL) for answer in answers]


def test_each_request_is_answered() -> None:
    """The response has the lease's remaining time, or 0 if the lease is gone."""
    keep_alive = KeepAlive()
    keep_alive.ask(5, 6)
    keep_alive.node.answer(10)
    keep_alive.node.answer(0)
    assert keep_alive.sent() == [(5, 10), (6, 0)]


def test_a_renewal_checks_many_keys_by_range():
    keep_alive = KeepAlive()
    node = sign_in(keep_alive.node)
    keep_alive.ask(5)
    node.answer(sorted_keys(MANY_KEYS))
    node.answer(10)
    assert (keep_alive.sent(), node.auth.checks_count) == ([(5, 10)], 1)
    keep_alive.ask(5)
    node.answer(sorted_keys([*MANY_KEYS, b"other"]))
    assert (keep_alive.stream.status.code, node.asked) == (Code.PERMISSION_DENIED, [])


def test_answers_keep_the_order_of_the_requests() -> None:
    """The response for an expired lease waits for its revoke, and later responses wait behind it."""
    keep_alive = KeepAlive()
    keep_alive.ask(5, 6)
    first, second = keep_alive.node.asked
    second[-1](20)
    assert keep_alive.sent() == []
    first[-1](0)
    assert keep_alive.sent() == [(5, 0), (6, 20)]


def test_the_header_does_not_run_ahead_of_the_renewal() -> None:
    """It has the revision at the time of the request."""
    keep_alive = KeepAlive()
    keep_alive.ask(5)
    keep_alive.node.put(b"a")
    keep_alive.node.answer(10)
    assert LeaseKeepAliveResponse.FromString(keep_alive.stream.sent[0]).header.revision == 1


def test_a_half_closed_stream_ends_after_its_last_response() -> None:
    """A client that has closed its side still expects its responses."""
    keep_alive = KeepAlive()
    keep_alive.ask(5)
    keep_alive.handler.on_half_close()
    assert keep_alive.stream.status is None
    keep_alive.node.answer(10)
    assert keep_alive.sent() == [(5, 10)]
    assert keep_alive.stream.status == OK


def test_a_stream_without_requests_ends_immediately() -> None:
    """No response is pending."""
    keep_alive = KeepAlive()
    keep_alive.handler.on_half_close()
    assert keep_alive.stream.status == OK


def test_a_member_that_is_not_primary_ends_the_stream() -> None:
    """The client reconnects to another member."""
    keep_alive = KeepAlive()
    keep_alive.ask(5)
    keep_alive.node.answer(NotPrimaryLessor())
    assert keep_alive.stream.status is not None
    assert keep_alive.stream.status.message == "not a primary lessor"


def test_a_malformed_message_ends_the_stream() -> None:
    """The error is grpc-go's."""
    keep_alive = KeepAlive()
    keep_alive.handler.on_message(NOT_A_MESSAGE)
    assert keep_alive.stream.status is not None
    assert keep_alive.stream.status.code is Code.INTERNAL


def test_a_stream_with_too_many_requests_is_paused(monkeypatch: pytest.MonkeyPatch) -> None:
    """Waiting requests occupy memory, and while no lease can be revoked, they could wait forever."""
    monkeypatch.setattr(lease_module, "RENEWALS_WAITING_MAX", 2)
    keep_alive = KeepAlive()
    reading = []
    keep_alive.ask(5)
    reading.append(keep_alive.stream.reading)
    keep_alive.ask(6)
    reading.append(keep_alive.stream.reading)
    keep_alive.node.answer(10)
    reading.append(keep_alive.stream.reading)
    assert reading == [True, False, True]


def test_the_stream_of_a_slow_reader_is_paused() -> None:
    """Otherwise responses would pile up."""
    keep_alive = KeepAlive()
    reading = []
    keep_alive.stream.unsent_bytes = UNSENT_BYTES_MAX + 1
    keep_alive.ask(5)
    reading.append(keep_alive.stream.reading)
    keep_alive.node.answer(10)
    reading.append(keep_alive.stream.reading)
    keep_alive.stream.unsent_bytes = 0
    keep_alive.handler.on_drained()
    reading.append(keep_alive.stream.reading)
    assert reading == [False, False, True]


def test_the_header_does_not_run_ahead_of_the_keys() -> None:
    """A client that watches from the header's revision on must not miss keys that were attached in the meantime."""
    node = FakeNode()
    revision = node.view.revision
    call = time_to_live(node, LeaseTimes(7, 10), keys=True)
    node.put(b"later")
    node.answer(sorted_keys([b"a", b"b"]))
    assert call.answer is not None
    assert LeaseTimeToLiveResponse.FromString(call.answer).header.revision == revision
