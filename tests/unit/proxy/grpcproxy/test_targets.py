"""Which connections the proxy keeps while DNS and the list of members change."""

import pytest

from actcd.proto.rpc_pb2 import Member, MemberListResponse
from actcd.proxy.grpcproxy.upstream.targets import Target, Targets, endpoints_in

NAME, OTHER = Target("a:1"), Target("b")
FIRST, SECOND = Target("a:1", "10.0.0.1"), Target("a:1", "10.0.0.2")


def test_the_log_shows_an_endpoint_as_listed():
    assert [str(OTHER), str(FIRST)] == ["b", "a:1 at 10.0.0.1"]


def test_an_address_stays_while_it_is_in_dns_or_connected():
    targets = Targets(("a:1",))
    targets.note_lookup([FIRST, SECOND])
    targets.picker.ready(FIRST, yes=True)
    targets.note_lookup([])
    assert targets.picker.endpoints == (NAME, FIRST)
    targets.picker.ready(FIRST, yes=False)
    targets.note_lookup([SECOND])
    assert targets.picker.endpoints == (NAME, SECOND)


def test_a_late_lookup_adds_no_address_of_a_name_that_is_no_longer_listed():
    targets = Targets(("a:1",))
    assert targets.relist(("b",))
    targets.note_lookup([FIRST])
    assert targets.picker.endpoints == (OTHER,)


@pytest.mark.parametrize("endpoints", [(), ("a:1", "b")])
def test_an_empty_or_reordered_list_changes_nothing(endpoints):
    targets = Targets(("b", "a:1"))
    assert not targets.relist(endpoints)
    assert targets.listed == ("b", "a:1")


def test_pages_are_fetched_from_listed_endpoints_and_first_from_healthy_ones():
    targets = Targets(("a:1", "b"))
    targets.note_lookup([FIRST])
    targets.picker.ready(OTHER, yes=True)
    targets.picker.passed(OTHER, 1.0)
    assert targets.listed_by_health() == ("b", "a:1")


def test_only_the_names_own_connection_ignores_addresses_that_dns_has_dropped():
    targets = Targets(("a:1", "b"))
    targets.note_lookup([SECOND, Target("b", "10.0.0.8")])
    reached = {FIRST: "10.0.0.1", OTHER: "10.0.0.9"}
    assert targets.place_of(NAME, "10.0.0.2", reached) == ("a:1", "10.0.0.2", {"10.0.0.2"})
    assert targets.place_of(SECOND, "10.0.0.2", reached) == ("a:1", "10.0.0.2", {"10.0.0.1", "10.0.0.2"})


def test_learners_and_members_that_have_not_started_are_no_endpoints():
    members = [
        Member(name="m", clientURLs=["https://b:1", "http://a:1"]),
        Member(name="learner", isLearner=True, clientURLs=["http://c:1"]),
        Member(clientURLs=["http://d:1"]),
    ]
    assert endpoints_in(MemberListResponse(members=members)) == ("a:1", "b:1")
