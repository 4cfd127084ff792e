"""A first start waits for names that DNS does not have yet."""

import socket

import pytest
import structlog

from actcd.config.schema import Clustering, Config, MemberSettings
from actcd.config.urls import parse_initial_cluster, parse_urls
from actcd.config.validation import validate_bootstrap
from actcd.core.membership.member import Member
from actcd.daemon.bootstrap.existing_cluster import RemoteCluster, match_member_id
from actcd.daemon.bootstrap.first_contact import ask_others
from actcd.daemon.bootstrap.late_names import LateNames

CLUSTER = parse_initial_cluster("a=http://a.test:2380,b=http://b.test:2380")


class World:
    """Virtual time, in which all names resolve from *since_s* on."""

    def __init__(self, since_s):
        self.now_s, self.since_s = 0.0, since_s
        self.names = LateNames(self, structlog.get_logger(), self.lookup)

    def sleep(self, seconds):
        self.now_s += seconds

    def wait_for(self, work):
        return work()

    def lookup(self, _host):
        if self.now_s < self.since_s:
            raise socket.gaierror("no such host")
        return "10.0.0.1"


def config(state):
    own = parse_urls("http://10.0.0.1:2380")
    clustering = Clustering(initial_cluster=CLUSTER, initial_advertise_peer_urls=own, initial_cluster_state=state)
    return Config(member=MemberSettings(name="a"), clustering=clustering)


@pytest.mark.parametrize(("since_s", "waited_s", "fault_count"), [(0, 0, 0), (12, 12, 0), (31, 30, 1)])
def test_a_founder_waits_up_to_thirty_seconds_for_its_name(since_s, waited_s, fault_count):
    world = World(since_s)
    with structlog.testing.capture_logs() as log:
        assert len(validate_bootstrap(config("new"), world.names.resolve)) == fault_count
    assert world.now_s == waited_s
    assert len(log) == bool(since_s)


@pytest.mark.parametrize(
    ("state", "since_s", "waited_s", "is_found"),
    [("existing", 12, 12, True), ("existing", 31, 30, False), ("new", 12, 0, False)],
)
def test_only_a_joining_member_waits_for_the_names_of_others(state, since_s, waited_s, is_found):
    world = World(since_s)

    def fetch(urls, timeout_s=None, **_):
        assert urls == ["http://b.test:2380"]
        assert timeout_s == (10.0 if state == "existing" else None)
        return RemoteCluster(1, ()) if world.now_s >= since_s else None

    found = ask_others(config(state), fetch, world.names, world, structlog.get_logger())
    assert (found is not None, world.now_s) == (is_found, waited_s)


def test_a_join_does_not_wait_for_names_that_are_spelled_alike():
    """The name of a member that is down may not resolve."""
    world = World(1000)
    members = [Member.new(each.name, [str(each.peer_urls[0])], "token") for each in CLUSTER]
    assert match_member_id(CLUSTER, "a", RemoteCluster(1, tuple(members)), world.names.resolve) == members[0].id
    assert world.now_s == 0
