"""`actcd dev`: its API matches its description, and rejects requests of web pages."""

from __future__ import annotations

import json
import os
import sys
from contextlib import closing
from http.client import HTTPConnection
from subprocess import run
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import pytest

from actcd.net.ports import reserve_port
from actcd.proto.rpc_pb2 import LeaseGrantRequest
from actcd.testing import Cluster
from actcd.testing.control import ControlServer
from tests.e2e.client import connect
from tests.e2e.harness import actcd

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

pytestmark = pytest.mark.e2e

REQUESTS: Final = (
    "GET /members",
    "GET /members/{member}",
    "POST /members/{member}/kill",
    "DELETE /faults/{fault}",
    "POST /members/{member}/pause",
    "POST /heal",
    "POST /members/{member}/restart",
    "POST /members/{member}/refuse?method=Put",
    "POST /members/{member}/slow-disk?delay=1ms",
    "POST /fill-disk",
    "POST /partition?part=node1&part=node2,node3",
    "POST /delay?delay=1ms",
    "POST /drop?share=0.1",
    "POST /wipe",
    "POST /compact",
    "POST /leases/{lease}/expire",
    "POST /advance?duration=1s",
    "POST /record",
    "POST /record/clients/{name}",
    "GET /record/linearizable",
    "GET /record/no-lost-updates",
    "GET /record/locks-exclusive?prefix=/lock/",
)
"""One request for each operation, in an order in which all are possible."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster() as started:
        yield started


class Answer(NamedTuple):
    """A response; *body* is parsed if it is JSON."""

    code: int
    body: Any
    headers: Mapping[str, str]


class Control:
    """A client of the API."""

    def __init__(self, url: str) -> None:
        self._address = url.removeprefix("http://")

    def __call__(self, request: str, headers: Mapping[str, str] | None = None) -> Answer:
        """Send a request such as ``GET /members``."""
        method, _, path = request.partition(" ")
        with closing(HTTPConnection(self._address, timeout=60.0)) as connection:
            connection.request(method, path, headers=headers or {})
            answer = connection.getresponse()
            body = answer.read()
            return Answer(answer.status, json.loads(body) if body[:1] in {b"{", b"["} else body, dict(answer.headers))


@pytest.fixture(scope="module")
def control(cluster: Cluster) -> Iterator[Control]:
    with ControlServer(cluster, 0) as server:
        yield Control(server.url)


def test_every_operation_matches_its_description(cluster: Cluster, control: Control) -> None:
    """Every operation exists, takes the described parameters and returns the described fields.

    Users can therefore generate clients from the description.
    """
    description = control("GET /openapi.json").body
    paths, schemas = description["paths"], description["components"]["schemas"]
    described = {f"{method.upper()} {path}" for path, operations in paths.items() for method in operations}
    assert described == {request.partition("?")[0] for request in REQUESTS}
    with connect(cluster.nodes[0].endpoint) as client:
        for request in REQUESTS:
            method, _, path = request.partition("?")[0].partition(" ")
            responses = paths[path][method.lower()]["responses"]
            [(code, success)] = [answer for answer in responses.items() if answer[0].startswith("2")]
            lease = "{lease}" in path and client.lease.LeaseGrant(LeaseGrantRequest(TTL=60)).ID
            answer = control(request.format(member="leader", fault=1, lease=lease, name="ann"))
            assert str(answer.code) == code, f"{request}: {answer}"
            if "content" in success:
                schema = success["content"]["application/json"]["schema"]
                first = answer.body[0] if schema.get("type") == "array" else answer.body
                name = schema.get("items", schema)["$ref"].rpartition("/")[2]
                assert first.keys() == schemas[name]["properties"].keys()


def test_a_fault_lasts_until_it_is_removed(cluster: Cluster, control: Control) -> None:
    """A fault lasts until it is removed by its number, or together with all others."""
    follower = cluster.followers[0]
    fault = control(f"POST /members/{follower.name}/kill").body["fault"]
    assert control(f"GET /members/{follower.name}").body["is_running"] is False
    control(f"DELETE /faults/{fault}")
    assert follower.is_running
    control("POST /members/leader/refuse?method=Put")
    control("POST /heal")
    cluster.leader.put({"a": "1"})


@pytest.mark.parametrize(
    ("request_line", "code", "detail"),
    [
        ("POST /members/nobody/kill", 404, "there is no member nobody"),
        ("POST /members/node1/refuse?method=Pot", 400, "no method 'Pot'"),
        ("POST /delay?delay=soon", 400, "'soon' is not a duration such as '50ms' or '1m'"),
        ("POST /partition?part=node1&part=node1,node2", 400, "node1 is in several parts"),
        ("POST /drop?share=2", 422, "less than or equal to 1"),
        ("DELETE /faults/0", 404, "there was no fault 0"),
    ],
)
def test_invalid_requests_are_rejected(control: Control, request_line: str, code: int, detail: str) -> None:
    """Invalid requests are rejected with a reason that helps to correct them."""
    answer = control(request_line)
    assert answer.code == code
    assert detail in str(answer.body["detail"])


@pytest.mark.parametrize("headers", [{"Origin": "http://evil.example"}, {"Host": "evil.example"}])
def test_requests_of_web_pages_are_rejected(control: Control, headers: dict[str, str]) -> None:
    """Requests of web pages are rejected: from another origin, or through a host name that leads to the API."""
    answer = control("POST /members/leader/kill", headers)
    assert answer.code in {400, 403}
    assert not [name for name in answer.headers if name.lower().startswith("access-control")]
    assert all(member["is_running"] for member in control("GET /members").body)


USES_IT = """
import os, sys, urllib.request, actcd
members = urllib.request.urlopen(os.environ["ACTCD_CONTROL"] + "/members")
print(os.environ["ETCD_ENDPOINTS"].count("http://"), members.status)
with actcd.Client(os.environ["ETCD_ENDPOINTS"], timeout=60) as client:
    print(os.environ["ACTCD_CONTROL"], client.get("greeting").value)
sys.exit(3)
"""


def test_a_program_gets_the_cluster_in_its_environment(tmp_path: Path) -> None:
    """The program gets the members and the API in its environment, and the command returns its exit code."""
    (data := tmp_path / "keys.yaml").write_text("greeting: hello")
    with closing(reserve_port()) as reserved:
        port = reserved.getsockname()[1]
        command = [*actcd().command, "dev", "--members", "1", f"--control={port}", f"--data={data}", "--"]
        ran = run([*command, sys.executable, "-c", USES_IT], capture_output=True, text=True, timeout=60.0, check=False)
    assert (ran.stdout, ran.returncode) == (f"1 200\nhttp://127.0.0.1:{port} b'hello'\n", 3), ran.stderr


def test_discovery_does_not_lead_a_program_to_another_cluster(monkeypatch: pytest.MonkeyPatch) -> None:
    """ETCDCTL_DISCOVERY_SRV overrides the endpoints that the program names."""
    monkeypatch.setenv("ETCDCTL_DISCOVERY_SRV", "example.org")
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", "example.org:2379")
    check = 'test -z "${ETCDCTL_DISCOVERY_SRV+set}" && test "$ETCDCTL_ENDPOINTS" = "$ETCD_ENDPOINTS"'
    run([*actcd().command, "dev", "--members=1", "--", "sh", "-c", check], timeout=60.0, check=True)


def test_the_fixtures_hide_the_variables_of_commands(monkeypatch, request):
    hidden = {"ETCDCTL_DISCOVERY_SRV", "ETCDCTL_USER", "ETCDCTL_CACERT", "ETCD_CONFIG_FILE", "ETCD_MEMBERS"}
    for name in (*hidden, "ETCDCTL_ENDPOINTS"):
        monkeypatch.setenv(name, "other")
    assert request.getfixturevalue("etcd_node").url == os.environ["ETCDCTL_ENDPOINTS"]
    assert hidden.isdisjoint(os.environ)


@pytest.mark.extended
def test_invalid_arguments_are_rejected(tmp_path: Path) -> None:
    """Invalid arguments are rejected with an error of one sentence."""
    nested = tmp_path / "nested.yaml"
    nested.write_text("a: [1]")
    for arguments, told in (("--members=0", "a cluster has at least one member"), (f"--data={nested}", "in quotes")):
        command = [*actcd().command, "dev", arguments, "--", "true"]
        ran = run(command, capture_output=True, text=True, timeout=60.0, check=False)
        assert ran.stderr.startswith("Error: ")
        assert told in ran.stderr
