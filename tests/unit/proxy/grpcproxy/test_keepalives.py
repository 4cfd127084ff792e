"""Lease renewals that clients share."""

from __future__ import annotations

from actcd.proxy.grpcproxy.lease.keepalives import KeepAlives


def test_requests_for_a_lease_share_a_renewal_and_each_gets_an_answer() -> None:
    """Members receive one renewal for all requests. Each request gets a response, because clients count them."""
    renewals = KeepAlives()
    for stream in (1, 2, 1):
        renewals.ask(stream, 7)
    assert renewals.to_send() == [7]
    renewals.ask(3, 7)
    assert renewals.to_send() == []
    assert renewals.answered(7) == [1, 2, 1]
    assert renewals.to_send() == [7], "the member may have renewed the lease long before the last request"
    assert renewals.answered(7) == [3]
    assert renewals.idle
    renewals.ask(1, 7)
    assert renewals.to_send() == [7], "the next request renews anew"


def test_requests_are_repeated_at_another_member() -> None:
    """The loss of a member must not cost a lease its renewal."""
    renewals = KeepAlives()
    renewals.ask(1, 7)
    renewals.ask(1, 8)
    renewals.to_send()
    renewals.ask(1, 9)
    renewals.lost()
    assert renewals.to_send() == [7, 8, 9]


def test_only_the_clients_of_a_rejected_lease_get_the_error() -> None:
    """A member ends its stream because of one lease that cannot be renewed. The other clients must not notice."""
    renewals = KeepAlives()
    renewals.ask(1, 7)
    renewals.ask(2, 8)
    assert renewals.to_send() == [7, 8]
    assert renewals.refused() == []
    assert renewals.to_send() == [7]
    assert renewals.to_send() == [], "one by one"
    assert renewals.refused() == [1]
    assert renewals.to_send() == [8]
    assert renewals.answered(8) == [2]
    renewals.ask(1, 1)
    renewals.ask(1, 2)
    assert renewals.to_send() == [1, 2], "together again"


def test_a_closed_stream_drops_its_requests() -> None:
    """Requests of this stream alone are not sent. Responses to those in flight are dropped."""
    renewals = KeepAlives()
    renewals.ask(1, 7)
    renewals.ask(1, 8)
    renewals.ask(2, 8)
    renewals.forget(1)
    assert renewals.to_send() == [8]
    renewals.forget(2)
    assert renewals.answered(8) == []
    renewals.ask(3, 9)
    assert renewals.fail_all() == [3]
    assert renewals.idle
