"""Joining a cluster: which members may, and which must not return."""

from __future__ import annotations

import json
import socket
import threading
from contextlib import contextmanager, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING

import pytest

from actcd.config.urls import InitialMember, parse_url
from actcd.core.membership.member import Member
from actcd.core.types import MemberId
from actcd.daemon.bootstrap.existing_cluster import (
    JoinError,
    RemoteCluster,
    expect_compatible,
    expect_new,
    expect_no_majority,
    fetch_remote_cluster,
    match_member_id,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

FIRST = Member(MemberId(1), ("http://127.0.0.1:1",), name="a", client_urls=("http://127.0.0.1:2",))
ADDED = Member(MemberId(2), ("http://127.0.0.1:3",))
CLUSTER = RemoteCluster(9, (FIRST, ADDED))


def configured(**urls: str) -> list[InitialMember]:
    """Return the members of --initial-cluster."""
    return [InitialMember(name, (parse_url(url),)) for name, url in urls.items()]


def test_a_joining_member_uses_the_id_that_the_cluster_has_assigned() -> None:
    """The id is a hash that includes the time of the addition, which only the cluster knows."""
    assert match_member_id(configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"), "b", CLUSTER) == MemberId(2)


@pytest.mark.parametrize(
    ("members", "found", "text"),
    [
        (configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"), None, "cannot fetch cluster info"),
        (configured(b="http://127.0.0.1:3"), CLUSTER, "member count is unequal"),
        (configured(a="http://127.0.0.1:1", b="http://127.0.0.1:4"), CLUSTER, "no match found for existing member"),
        *(
            (
                configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"),
                CLUSTER._replace(members=(FIRST._replace(peer_urls=(url,)), ADDED)),
                "no match found for existing member",
            )
            for url in ("http://127.0.0.1", "http://127.0.0.1:99999", "http://[::1")
        ),
        (
            configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"),
            CLUSTER._replace(members=(FIRST, ADDED._replace(client_urls=("http://127.0.0.1:4",)))),
            "has already been bootstrapped",
        ),
    ],
)
def test_a_rejected_join_has_a_clear_error(
    members: list[InitialMember], found: RemoteCluster | None, text: str
) -> None:
    """Each error says what is wrong and what to do."""
    with pytest.raises(JoinError, match=text):
        match_member_id(members, "b", found)


def test_a_founder_that_has_lost_its_data_must_not_come_back() -> None:
    """It may have voted for, or acknowledged, entries that it has lost."""
    with pytest.raises(JoinError, match="actcd member remove 1`"):
        expect_new(FIRST, CLUSTER)
    expect_new(FIRST._replace(id=MemberId(7)), CLUSTER)
    expect_new(FIRST, None)


@pytest.mark.parametrize(
    ("voters_count", "running_count", "is_refused"),
    [(2, 1, False), (3, 1, False), (3, 2, True), (4, 2, False), (4, 3, True), (5, 2, False), (5, 3, True)],
)
def test_a_force_is_refused_only_if_the_running_others_are_a_majority_of_all_voters(
    voters_count: int, running_count: int, is_refused: bool
) -> None:
    own, *others = voters = tuple(Member(MemberId(it), (f"http://m{it}:1",)) for it in range(1, voters_count + 1))
    answers = {member.peer_urls: RemoteCluster(7, voters) for member in others[:running_count]}
    with pytest.raises(JoinError) if is_refused else nullcontext():
        expect_no_majority(7, own, voters, lambda urls: answers.get(tuple(urls)))


def test_two_names_of_one_host_are_the_same() -> None:
    """A member that was added by address may be started by name. Etcd resolves both."""
    names = {"one": "127.0.0.1"}
    members = configured(a="http://one:1", b="http://127.0.0.1:3")
    assert match_member_id(members, "b", CLUSTER, lambda host: names.get(host, host)) == MemberId(2)

    def nowhere(host: str) -> str:
        raise OSError(host)

    with pytest.raises(JoinError, match="no match found for existing member"):
        match_member_id(members, "b", CLUSTER, nowhere)
    assert match_member_id(
        configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"), "b", CLUSTER, nowhere
    ) == MemberId(2)
    assert match_member_id(configured(a="http://x:1", b="http://y:1"), "b", TWINS, lambda _: "one") == MemberId(2)
    with pytest.raises(JoinError, match="two members have the address of b"):
        match_member_id(configured(a="http://z:1", b="http://y:1"), "b", TWINS, lambda _: "one")


TWINS = RemoteCluster(9, (FIRST._replace(peer_urls=("http://x:1",)), ADDED._replace(peer_urls=("http://y:1",))))


@pytest.mark.parametrize(
    ("versions", "downgrades", "refused"),
    [
        (("3.5.0", "3.5.0"), False, ""),
        (("3.4.0", "not_decided"), False, ""),
        (("3.5.0", "3.7.0"), False, "its version is 3.5.0, 3.7.0, and 3.6.17 supports 3.0.0 to 3.6.0"),
        (("2.3.0",), False, "its version is 2.3.0"),
        ((), False, "its version is unknown, because no member reports one"),
        (("not_decided",), False, "its version is unknown"),
        (("3.7.0",), True, ""),
        (("3.6.0",), True, ""),
        (("3.5.0",), True, "supports 3.6.0 to 3.7.0"),
    ],
)
def test_only_compatible_versions_form_a_cluster(versions: tuple[str, ...], downgrades: bool, refused: str) -> None:
    """An older member could not read what newer ones write. During a downgrade, it may join one release early."""
    found = CLUSTER._replace(versions=versions, downgrades=downgrades)
    if not refused:
        return expect_compatible(found, "3.6.17")
    with pytest.raises(JoinError, match=f"incompatible with current running cluster: .*{refused}"):
        expect_compatible(found, "3.6.17")
    with pytest.raises(JoinError, match="incompatible"):
        match_member_id(configured(a="http://127.0.0.1:1", b="http://127.0.0.1:3"), "b", found, server_version="3.6.17")
    return None


PAGES = {
    "/version": b'{"etcdserver":"3.5.21","etcdcluster":"3.5.0"}\n',
    "/downgrade/enabled": b"false",
}


@contextmanager
def member_at_work() -> Iterator[str]:
    """Run a server that responds like a member; yield its URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            member = {"id": 5, "peerURLs": ["http://127.0.0.1:1", url], "name": "a"}
            body = json.dumps([member, {"id": 6, "peerURLs": ["http://127.0.0.1:1"]}]).encode()
            body = PAGES.get(self.path, body)
            self.send_response(200)
            self.send_header("X-Etcd-Cluster-ID", "9")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Log nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        url = f"http://127.0.0.1:{server.server_address[1]}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield url
        finally:
            server.shutdown()
            thread.join()


def test_the_first_response_describes_the_cluster() -> None:
    """All URLs of a member are tried. A member that was never started is not asked for its version."""
    with member_at_work() as url:
        found = fetch_remote_cluster(["http://127.0.0.1:1", url], with_versions=True)
        plain = fetch_remote_cluster([url])
    assert found is not None
    assert (found.id, found.versions, found.downgrades) == (9, ("3.5.0",), False)
    assert [member.id for member in found.members] == [5, 6]
    assert plain == found._replace(versions=None)


def test_a_silent_member_delays_nothing() -> None:
    """A proxy or a firewall may accept connections for members that do not run yet."""
    with socket.create_server(("127.0.0.1", 0)) as silent, member_at_work() as url:
        urls = [f"http://127.0.0.1:{silent.getsockname()[1]}", url]
        assert fetch_remote_cluster(urls, timeout_s=1000) is not None


def test_without_a_response_there_is_no_cluster() -> None:
    """Ports without a member are not an error."""
    assert fetch_remote_cluster(["http://127.0.0.1:1"], timeout_s=1.0) is None


@pytest.mark.parametrize("body", [b"<html>", b"null", b"[1]", b"[{}]", b"[" * 200_000, b"[]", b"{}"], ids=range(7))
def test_a_response_without_members_describes_no_cluster(monkeypatch, body):
    """A member that has just joined lists none. Its response must not prevail over those of the others."""
    monkeypatch.setitem(PAGES, "/members", body)
    complaints = {}
    with member_at_work() as url:
        assert fetch_remote_cluster([url], timeout_s=60, complain=complaints.__setitem__) is None
    assert complaints[url].startswith("the response ")


@pytest.mark.parametrize("body", [b"<html>", b"[]", b"{}"])
def test_a_malformed_version_counts_as_none(monkeypatch, body):
    monkeypatch.setitem(PAGES, "/version", body)
    with member_at_work() as url:
        assert fetch_remote_cluster([url], timeout_s=60, with_versions=True).versions == ()
