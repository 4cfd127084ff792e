"""Decisions of the Python client: endpoints, retries, positions of watches, and times of leases."""

from types import SimpleNamespace

import pytest

from actcd.client import Client
from actcd.client.aio.renewals import Renewals
from actcd.client.cursor import WatchCursor, Watched, ended
from actcd.client.endpoints import Candidates, Endpoint, read_endpoint, read_endpoints
from actcd.client.errors import (
    Compacted,
    LeaseNotFound,
    Next,
    OutcomeUnknown,
    PermissionDenied,
    TimedOut,
    Unavailable,
    error_of,
    pause_after,
    what_next,
)
from actcd.client.items import encode, events_of, interval, name_of
from actcd.client.lease_clock import LeaseClock, Renewal, Unanswered
from actcd.client.outcome import Outcome
from actcd.proto.rpc_pb2 import LeaseKeepAliveResponse
from tests.unit.client.responses import response


@pytest.mark.parametrize(
    ("text", "endpoint", "shown"),
    [
        ("a", Endpoint("a", 2379, tls=False), "a:2379"),
        ("a:1", Endpoint("a", 1, tls=False), "a:1"),
        ("HTTP://a:1/", Endpoint("a", 1, tls=False), "a:1"),
        ("https://a:1", Endpoint("a", 1, tls=True), "https://a:1"),
        ("[::1]:1", Endpoint("::1", 1, tls=False), "[::1]:1"),
        ("[::1]", Endpoint("::1", 2379, tls=False), "[::1]:2379"),
        ("::1", Endpoint("::1", 2379, tls=False), "[::1]:2379"),
        ("unix:///run/etcd", Endpoint("/run/etcd", None, tls=False, server_name="localhost"), "unix:///run/etcd"),
    ],
)
def test_endpoints_are_accepted_in_all_forms(text: str, endpoint: Endpoint, shown: str) -> None:
    """Upper case, a trailing slash, IPv6 addresses, and a missing port are accepted."""
    assert read_endpoint(text) == endpoint
    assert str(endpoint) == shown


@pytest.mark.parametrize("text", ["ftp://a", "://a", "a:b", "a:0", "a:70000", ":1", "http://"])
def test_invalid_endpoints_are_rejected(text: str) -> None:
    """The message quotes it."""
    with pytest.raises(ValueError, match="the endpoint"):
        read_endpoint(text)


def test_endpoints_come_from_the_program_or_from_its_environment() -> None:
    """Lists, strings with commas and blanks, both variables, and the default."""
    assert list(map(str, read_endpoints(" a:1, b:2 ,"))) == ["a:1", "b:2"]
    assert list(map(str, read_endpoints(["a:1", "a:1"]))) == ["a:1"]
    with pytest.raises(ValueError, match="no endpoint"):
        read_endpoints([])
    with pytest.raises(ValueError, match="not a list or a tuple"):
        read_endpoints([("a", 2379)])


def test_the_endpoint_that_serves_is_asked_first() -> None:
    """This also holds after sync_endpoints()."""
    a, b, c = (read_endpoint(name) for name in "abc")
    candidates = Candidates([a, b, c])
    candidates.skip(a)
    assert candidates.in_order() == [b, c, a]
    candidates.skip(a)
    assert candidates.in_order() == [b, c, a]
    candidates.prefer(c)
    candidates.replace([a, c])
    assert candidates.in_order() == [c, a]
    candidates.replace([b])
    assert candidates.in_order() == [b]


LOST = Outcome(14, "the connection was lost", lost=True)
NO_LEADER = Outcome(14, "etcdserver: no leader")


@pytest.mark.parametrize(
    ("outcome", "read", "write"),
    [
        (LOST, Next.ASK_ANOTHER, Next.FAIL),
        (LOST._replace(refused=True), Next.ASK_ANOTHER, Next.ASK_ANOTHER),
        (NO_LEADER, Next.ASK_ANOTHER, Next.ASK_ANOTHER),
        (Outcome(2, "raft proposal dropped"), Next.ASK_ANOTHER, Next.ASK_ANOTHER),
        (Outcome(14, "etcdserver: request timed out"), Next.ASK_ANOTHER, Next.FAIL),
        (Outcome(2, "etcdserver: too many requests"), Next.PAUSE, Next.PAUSE),
        (Outcome(16, "etcdserver: invalid auth token"), Next.LOG_IN, Next.LOG_IN),
        (Outcome(7, "etcdserver: permission denied"), Next.FAIL, Next.FAIL),
    ],
)
def test_only_calls_without_effect_are_repeated(outcome: Outcome, read: Next, write: Next) -> None:
    """A write whose outcome is unknown is not repeated."""
    assert what_next(outcome, repeatable=True, has_user=True) is read
    assert what_next(outcome, repeatable=False, has_user=True) is write


@pytest.mark.parametrize("text", ["etcdserver: revision of auth store is old", "auth: revision in header is old"])
def test_a_call_is_repeated_after_a_change_of_roles_unless_its_token_is_fixed(text):
    def step(**login):
        return what_next(Outcome(3, text), repeatable=False, **login)

    assert step(has_user=True, has_token=True) is Next.LOG_IN
    assert step(has_user=False, has_token=False) is Next.PAUSE
    assert step(has_user=False, has_token=True) is Next.FAIL


def test_errors_are_classes_by_cause() -> None:
    """OutcomeUnknown is not an Unavailable, after which programs may repeat the write."""
    assert isinstance(error_of(LOST, "put a", repeatable=False), OutcomeUnknown)
    assert not issubclass(OutcomeUnknown, Unavailable)
    assert type(error_of(LOST, "get a", repeatable=True)) is Unavailable
    assert type(error_of(NO_LEADER, "put a", repeatable=False)) is Unavailable
    assert isinstance(error_of(Outcome(4, "late"), "get a", repeatable=True), TimedOut)
    assert isinstance(error_of(Outcome(4, "late"), "get a", repeatable=True), TimeoutError)
    no_lease = Outcome(5, "etcdserver: requested lease not found")
    assert isinstance(error_of(no_lease, "put a", repeatable=False), LeaseNotFound)
    error = error_of(Outcome(7, "etcdserver: permission denied"), "put a at b:1", repeatable=False)
    assert isinstance(error, PermissionDenied)
    assert (str(error), error.code) == ("put a at b:1: permission denied", 7)


@pytest.mark.parametrize("outcome", [Outcome(1, "context canceled"), Outcome(2, "context deadline exceeded")])
def test_a_call_that_the_server_interrupts_has_an_unknown_outcome(outcome):
    assert type(error_of(outcome, "put a", repeatable=False)) is OutcomeUnknown
    assert what_next(outcome, repeatable=True, has_user=False) is Next.ASK_ANOTHER


def test_a_port_without_the_kv_service_is_named():
    assert "peer port" in str(error_of(Outcome(12, "unknown service etcdserverpb.KV"), "get a", repeatable=True))


def test_pauses_have_a_limit_however_long_an_outage_is():
    assert [pause_after(count) for count in (0, 1, 100_000)] == [0.05, 0.1, 1.0]


def events(*revisions):
    return events_of(response(9, *revisions).events, with_previous=False)


def test_a_watch_resumes_after_the_last_event() -> None:
    """A watch resumes after its creation, the last event, or the last progress notification."""
    cursor = WatchCursor(Watched(b"a"))
    assert cursor.request().create_request.start_revision == 0
    cursor.take(response(7, created=True))
    assert cursor.request().create_request.start_revision == 8
    assert [event.revision for event in cursor.take_events(events(8, 9))] == [8, 9]
    assert cursor.request().create_request.start_revision == 10
    cursor.take(response(20))
    assert cursor.request().create_request.start_revision == 21


def test_a_resumed_watch_repeats_and_skips_nothing() -> None:
    """The revision of the new stream's creation does not move the position."""
    cursor = WatchCursor(Watched(b"a"), next_revision=5)
    cursor.take(response(9, created=True))
    assert cursor.next_revision == 5
    assert [event.revision for event in cursor.take_events(events(4, 5))] == [5], "and nothing comes twice"
    cursor.take(response(30, watch_id=-1))
    assert cursor.next_revision == 6, "some servers answer so while events are still on their way"


def test_a_watch_notices_that_history_is_gone() -> None:
    """History can be compacted, or replaced by that of an older store."""
    cursor = WatchCursor(Watched(b"a"))
    cursor.take(response(9, created=True))
    assert cursor.has_gone_back(response(8, created=True))
    assert not cursor.has_gone_back(response(9, created=True))
    with pytest.raises(Compacted, match="watch a: changes from revision 10 on are compacted up to 20"):
        cursor.take(response(30, canceled=True, compact_revision=20))


def test_reasons_of_cancelled_watches() -> None:
    """Servers send Go's form of a gRPC error, or the text alone."""
    told = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    assert ended(response(1, canceled=True, cancel_reason=told)) == Outcome(7, "etcdserver: permission denied")
    assert ended(response(1, canceled=True, cancel_reason="etcdserver: no leader")) == NO_LEADER
    for final in ("etcdserver: user name is empty", "etcdserver: mvcc: required revision has been compacted"):
        outcome = ended(response(1, canceled=True, cancel_reason=final))
        assert what_next(outcome, repeatable=True, has_user=False) is Next.FAIL


def test_the_address_that_serves_is_asked_first_and_a_failed_one_last():
    """The order of the name server's answer decides only among the others."""
    name = read_endpoint("a")
    candidates = Candidates([name])

    def order(answer):
        return "".join(candidates.addresses_in_order(name, list(answer)))

    candidates.skip(name._replace(address="x"))
    assert order("xyzy") == "yzx"
    candidates.prefer(name._replace(address="y"))
    assert order("zxyw") == "yzwx"
    candidates.skip(name._replace(address="y"))
    assert [order("yxz"), order("z"), order("yxz")] == ["zxy", "z", "yxz"]


@pytest.mark.parametrize("count", [400, 4000])
def test_the_calls_and_scans_of_renewals_do_not_grow_with_the_leases(count, monkeypatch):
    """The leases are granted at an even pace.  No renewal is late, and none is more than a second early."""
    leases, scans, calls_count = Renewals(), [], 0
    alive = leases.alive
    monkeypatch.setattr(leases, "alive", lambda now_s: scans.append(now_s) or alive(now_s))
    for number in range(count):
        now_s = 10 * number / count
        leases.add(Renewal(number, 30, LeaseClock(30, now_s), None))
        assert (leases.next_due_s(now_s), leases.expired(now_s)) == (10, [])
    while (now_s := leases.next_due_s(now_s)) < 40:
        unanswered, calls_count = Unanswered(), calls_count + 1
        for lease in unanswered.add_due(alive(now_s), now_s):
            assert 0 <= lease.clock.due_s - now_s <= 1.001
            unanswered.answer(lease.id, 30, now_s)
        assert unanswered.add_due(alive(now_s), now_s + 0.5) == []
    assert calls_count == len(scans) <= 31
    leases.add(short := Renewal(-1, 3, LeaseClock(3, 35), None))
    assert (leases.next_due_s(35), leases.expired(37.9), leases.expired(38)) == (36, [], [short])


def test_a_long_scan_of_the_leases_is_not_repeated_for_each_response(monkeypatch):
    """Each scan takes a second."""
    renewals, scans = Client("a")._connections.renewer, []
    leases = [Renewal(number, 30, LeaseClock(30, -10), None) for number in range(9)]
    responses = [LeaseKeepAliveResponse(ID=lease.id, TTL=30).SerializeToString() for lease in leases]
    monkeypatch.setattr("actcd.client.blocking.renewer.now", lambda: len(scans))
    monkeypatch.setattr(renewals._leases, "alive", lambda now_s: scans.append(now_s) or leases)
    exchange = SimpleNamespace(send_all=list, receive=lambda _: responses.pop())
    assert renewals._exchange(None, SimpleNamespace(), exchange)
    assert scans == [0]


def test_a_lease_expires_by_the_clients_clock() -> None:
    """The time to live starts when the last answered renewal was sent."""
    clock = LeaseClock(9.0, sent_s=100.0)
    assert clock.due_s == 103.0
    clock.renewed(9.0, sent_s=103.0)
    assert not clock.is_over(111.9)
    assert clock.is_over(112.0)
    clock.failed(106.0)
    assert 106.0 < clock.due_s < 107.0
    clock.renewed(0.0, sent_s=107.0)
    assert clock.is_over(107.0)


def test_a_late_response_counts_from_its_own_request():
    """Renewals continue at their interval meanwhile."""
    lease, unanswered = Renewal(7, 9.0, LeaseClock(9.0, sent_s=100.0), None), Unanswered()
    assert [now_s for now_s in range(100, 108) if unanswered.add_due([lease], now_s)] == [103, 106]
    assert unanswered.left_s(108.0) == 1.0
    unanswered.answer(7, 9.0, 108.5)
    assert (lease.clock.ends_s, bool(unanswered)) == (112.0, True)
    unanswered.answer(7, 9.0, 112.0)
    assert (lease.clock.ends_s, bool(unanswered)) == (112.0, False), "a loss is final"


def test_keys_and_ranges() -> None:
    """Ranges of prefixes, intervals and all keys, and their names in messages."""
    assert interval(None, "a/") == (b"a/", b"a0")
    assert interval(None, b"a\xff") == (b"a\xff", b"b")
    assert interval(None, b"\xff") == (b"\xff", b"\0")
    assert interval(None, "") == (b"\0", b"\0")
    assert interval("a", None, "c") == (b"a", b"c")
    assert interval("a", None) == (b"a", b"")
    assert [name_of(b"a/", b"a0"), name_of(b"a"), name_of(b"\0", b"\0")] == ["a/*", "a", "all keys"]
    assert [encode("é"), encode(5), encode(b"\xff")] == ["é".encode(), b"5", b"\xff"]
