"""Clusters found through SRV records, and the errors where there are none. Messages are etcd's."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.config.urls import parse_urls
from actcd.daemon.discovery.srv import LocalMember, SrvDiscoveryError, cluster_in_dns
from actcd.net.dns_query import LookupFailed
from actcd.net.dns_srv import Srv

if TYPE_CHECKING:
    from collections.abc import Sequence

RECORDS = {
    ("etcd-server", "plain"): [Srv("h1", 1), Srv("h2", 1), Srv("h3", 1)],
    ("etcd-server-ssl", "secure"): [Srv("h1", 1), Srv("h2", 1)],
    ("etcd-server-ssl", "both"): [Srv("h1", 1), Srv("h2", 1)],
    ("etcd-server", "both"): [Srv("h3", 1)],
    ("etcd-server-prod", "plain"): [Srv("h1", 1), Srv("::1", 2)],
    ("etcd-server", "some"): [Srv("nowhere", 1), Srv("h1", 1)],
    ("etcd-server", "nowhere"): [Srv("nowhere", 1)],
    ("etcd-server", "empty"): [],
    ("etcd-server", "odd"): [Srv("h1", 1), Srv("h/2", 1)],
}


def lookup(service: str, domain: str) -> Sequence[Srv]:
    if (service, domain) not in RECORDS:
        raise LookupFailed(f"lookup _{service}._tcp.{domain}: no such host")
    return RECORDS[service, domain]


def resolve(host: str) -> str:
    if host == "nowhere":
        raise OSError(-2, "no such host")
    return {"own": "h1"}.get(host, host)


def cluster(domain: str, *, url: str = "http://own:1", name: str = "me", suffix: str = "") -> dict[str, list[str]]:
    own = LocalMember(name, parse_urls(url))
    found = cluster_in_dns(domain, suffix, own, lookup, resolve, structlog.get_logger())
    return {member.name: [str(url) for url in member.peer_urls] for member in found}


def test_a_member_finds_itself_by_its_address_and_numbers_the_others() -> None:
    """DNS has no member names. Ids are computed from addresses, so all members find the same ones."""
    assert cluster("plain") == {"me": ["http://h1:1"], "0": ["http://h2:1"], "1": ["http://h3:1"]}
    assert cluster("plain", url="http://h3:1", name="0") == {
        "1": ["http://h1:1"],
        "2": ["http://h2:1"],
        "0": ["http://h3:1"],
    }


def test_members_with_tls_and_without_are_one_cluster() -> None:
    """Two members with the same number would be a single member."""
    assert cluster("secure", url="https://own:1") == {"me": ["https://h1:1"], "0": ["https://h2:1"]}
    assert cluster("both", url="https://own:1") == {
        "me": ["https://h1:1"],
        "0": ["https://h2:1"],
        "1": ["http://h3:1"],
    }


def test_the_suffix_chooses_among_several_clusters_of_a_domain() -> None:
    """The suffix is discovery-srv-name."""
    assert cluster("plain", suffix="prod") == {"me": ["http://h1:1"], "0": ["http://[::1]:2"]}


def test_a_host_without_an_address_is_left_out() -> None:
    """This holds as long as other hosts remain."""
    assert cluster("some") == {"me": ["http://h1:1"]}


@pytest.mark.parametrize(
    ("domain", "url", "text"),
    [
        ("none", "http://own:1", r"querying DNS SRV records for _etcd-server lookup _etcd-server\._tcp\.none: no such"),
        ("empty", "http://own:1", r"_etcd-server-ssl\._tcp\.empty: no such host"),
        ("odd", "http://own:1", "h/2"),
        ("nowhere", "http://own:1", "lookup nowhere: no such host"),
        ("plain", "http://h9:1", 'cannot find local etcd member "me" in SRV records'),
        ("plain", "https://own:1", 'cannot find local etcd member "me" in SRV records'),
        ("plain", "http://nowhere:1", "failed to resolve the advertised peer URLs"),
    ],
)
def test_no_cluster(domain: str, url: str, text: str) -> None:
    """Each error names the lookup that failed."""
    with pytest.raises(SrvDiscoveryError, match=f"^error setting up initial cluster.*{text}"):
        cluster(domain, url=url)


def test_a_record_that_names_this_member_with_another_scheme() -> None:
    """A member with TLS must not be found through a record for plain connections."""
    RECORDS["etcd-server", "alone"] = [Srv("h1", 1)]
    with pytest.raises(
        SrvDiscoveryError, match="bootstrap at http://h1:1 from DNS for etcd-server has scheme mismatch"
    ):
        cluster("alone", url="https://own:1")
