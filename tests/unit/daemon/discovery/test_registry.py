"""Cluster discovery: which members join, which are too late, and retries while the registry is unavailable."""

from __future__ import annotations

import pytest
import structlog

from actcd.config.schema import Clustering, Config
from actcd.daemon.bootstrap.discovery import ClusterDiscoveryError, discover_by_token, find_peers
from actcd.daemon.discovery.registry import (
    ClusterDiscovery,
    DiscoveryFailed,
    Registration,
    backoff_after_s,
    initial_cluster,
    parsed_size,
)
from tests.support.fake_registry import UNAVAILABLE, Eager, FakeRegistry

OWN = "a1=http://a:1,a1=http://a:2"


def join(registry: FakeRegistry, cancellation: Eager | None = None) -> list[str]:
    cluster = ClusterDiscovery(registry, "a", cancellation or Eager(), structlog.get_logger()).join(OWN)
    return [f"{member.name}={url}" for member in cluster for url in member.peer_urls]


def coming(*names: str) -> list[Registration]:
    return [Registration(name, f"{name}1=http://{name}:1", 0) for name in names]


def late(name: str) -> list[Registration]:
    return [Registration(name, f"{name}1=http://{name}:1", 1_000)]


def test_the_first_registrations_form_the_cluster() -> None:
    """The order of registration decides, so all members find the same cluster, whenever they read it."""
    registry = FakeRegistry()
    registry.put("b", "b1=http://b:1")
    registry.arrivals = coming("c")
    assert join(registry) == ["a1=http://a:1", "a1=http://a:2", "b1=http://b:1", "c1=http://c:1"]
    assert [member.name for member in initial_cluster([*registry.found, *late("d")], 3)] == ["a1", "b1", "c1"]


def test_a_late_member_is_rejected() -> None:
    """A late member does not register, so that the registered cluster stays as it is."""
    registry = FakeRegistry("2")
    registry.put("b", "b1=http://b:1")
    registry.put("c", "c1=http://c:1")
    with pytest.raises(DiscoveryFailed, match=r"^discovery: cluster is full$"):
        join(registry)
    assert len(registry.found) == 2


def test_a_member_that_loses_the_race_is_rejected() -> None:
    """Others may register between the check and the member's own registration. The last one is then too many."""

    class Racing(FakeRegistry):
        def register(self, own: str, contents: str) -> None:
            self.put("c", "c1=http://c:1")
            super().register(own, contents)

    registry = Racing("2")
    registry.put("b", "b1=http://b:1")
    with pytest.raises(DiscoveryFailed, match="cluster is full"):
        join(registry)


@pytest.mark.parametrize(
    ("size", "text"),
    [
        (None, "discovery: size key not found"),
        ("", "discovery: size key is bad"),
        ("three", "discovery: size key is bad"),
        ("0", "discovery: size key is bad"),
        ("-1", "discovery: size key is bad"),
        ("99999999999999999999", "discovery: size key is bad"),
        ("\N{SUPERSCRIPT TWO}", "discovery: size key is bad"),
    ],
)
def test_without_a_size_no_member_registers(size: str | None, text: str) -> None:
    """With a size of -1, etcd waited forever (Trail of Bits 14)."""
    registry = FakeRegistry(size)
    with pytest.raises(DiscoveryFailed, match=f"^{text}$"):
        join(registry)
    assert registry.found == []


def test_a_size_of_one() -> None:
    """The member does not wait for others."""
    assert parsed_size("1") == 1
    assert join(FakeRegistry("1")) == ["a1=http://a:1", "a1=http://a:2"]


def test_an_unavailable_registry_is_retried() -> None:
    """Each step is retried with doubled delays. A response resets the delay."""
    registry, cancellation = FakeRegistry(), Eager()
    registry.put("b", "b1=http://b:1")
    registry.arrivals = coming("c")
    none = UNAVAILABLE
    registry.failures = [none, None, none, None, None, none, none, None, None, none, None, None]
    assert len(join(registry, cancellation)) == 4
    assert cancellation.slept_s == [2.0, 4.0, 2.0, 4.0, 2.0]
    assert [backoff_after_s(retries) for retries in (1, 7, 8, 9, 1000)] == [2.0, 128.0, 256.0, 256.0, 256.0]


def test_a_registration_that_was_removed_during_an_outage_is_forgotten() -> None:
    class Interrupted(FakeRegistry):
        def later(self, position):
            if self.found[0].key == "gone":
                del self.found[0]
                raise UNAVAILABLE
            return super().later(position)

    registry = Interrupted()
    registry.put("gone", "gone=http://gone:1")
    registry.arrivals = coming("b", "c")
    assert join(registry)[2:] == ["b1=http://b:1", "c1=http://c:1"]


def test_invalid_registrations_are_ignored() -> None:
    """Any client may write below a token. Invalid entries change neither the size nor the order."""
    registry = FakeRegistry("2")
    registry.put("x", "no registration")
    registry.put("", "z=http://z:1")
    registry.arrivals = [Registration("y", "neither", 0), *coming("b")]
    assert join(registry) == ["a1=http://a:1", "a1=http://a:2", "b1=http://b:1"]


@pytest.mark.parametrize(
    ("contents", "text"),
    [
        ("b=ftp://b:1", "discovery: invalid peer URL: URL scheme must be http"),
        ("a1=http://b:1", "discovery: found duplicate name: a1="),
        ("b=http://a:2", "has duplicate url"),
        ("b=http://b:1,c=http://c:1", "discovery: found duplicate name"),
    ],
)
def test_registrations_that_make_no_cluster(contents: str, text: str) -> None:
    """An error is better than a cluster in which two members are the same, or one member is two."""
    registry = FakeRegistry("2")
    registry.put("b", contents)
    with pytest.raises(DiscoveryFailed, match=text):
        join(registry)


def test_an_invalid_endpoint_is_an_error_for_members_and_proxies():
    config = Config(clustering=Clustering(discovery_endpoints=("127.0.0.1:port",), discovery_token="t"))
    with pytest.raises(ClusterDiscoveryError, match=r"cannot connect to the discovery service: .*:port"):
        discover_by_token(config, Eager(), structlog.get_logger())
    with pytest.raises(ClusterDiscoveryError, match=":port"):
        find_peers(config, Eager())
