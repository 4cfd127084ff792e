"""The pages of a client listener next to the real etcd 3.5.1's, and pages that only later versions have."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.harness import USES_THREADS, Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e

PAGES: Final = (
    ("GET", "/health"),
    ("GET", "/health?serializable=true"),
    ("GET", "/health?exclude=NOSPACE&exclude=CORRUPT"),
    ("GET", "/health?exclude=unknown&serializable=x"),
    ("HEAD", "/health"),
    ("POST", "/health"),
    ("HEAD", "/version"),
    ("PUT", "/version"),
    ("GET", "/nothing"),
    ("POST", "/nothing"),
    ("GET", "/"),
    ("GET", "/health/"),
    ("GET", "/members"),
    ("GET", "/raft"),
    ("GET", "/v2/keys"),
    ("GET", "/config/local/log"),
    ("GET", "/debug/pprof/"),
    ("GET", "/debug/requests"),
    ("POST", "/debug/vars"),
    ("OPTIONS", "/health"),
    ("OPTIONS", "/v3/kv/range"),
)
SAME_HEADERS: Final = (
    "content-type",
    "allow",
    "location",
    "x-content-type-options",
    "access-control-allow-origin",
    "access-control-allow-methods",
    "access-control-allow-headers",
)


class Answer(NamedTuple):
    """The parts of a response that must be equal on both servers."""

    status: int
    headers: dict[str, str]
    body: bytes


def ask(server: Server, method: str, path: str, **headers: str) -> Answer:
    connection = http.client.HTTPConnection("127.0.0.1", server.client_port, timeout=10.0)
    try:
        connection.request(method, path, headers=headers)
        response = connection.getresponse()
        found = {name.lower(): value for name, value in response.getheaders()}
        same = {name: value for name, value in found.items() if name in SAME_HEADERS}
        return Answer(response.status, same, response.read())
    finally:
        connection.close()


@pytest.fixture(scope="module")
def etcd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The reference."""
    with running(Server(real_etcd(), tmp_path_factory.mktemp("etcd"))) as server:
        yield server


@pytest.fixture(scope="module")
def subject(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """The server under test, with etcd's default for cors."""
    with running(Server(actcd(), tmp_path_factory.mktemp("actcd"), {"cors": "*"})) as server:
        yield server


@pytest.mark.parametrize(("method", "path"), PAGES)
def test_same_pages_as_etcd(etcd: Server, subject: Server, method: str, path: str) -> None:
    """For valid and invalid methods and paths, status, text and headers equal etcd's."""
    assert ask(subject, method, path) == ask(etcd, method, path)


def test_hosts_and_origins_are_checked_as_in_etcd(tmp_path_factory: pytest.TempPathFactory) -> None:
    """With lists of hosts and origins, the responses are etcd's, except that another origin is refused."""
    settings = {"host-whitelist": "good,127.0.0.1", "cors": "http://a:80,http://b:81"}
    names = [{"Host": host} for host in ("good", "good:1", "evil", "evil:1", "127.0.0.1:1", "localhost")]
    origins = [{"Host": "good", "Origin": origin} for origin in ("http://a:80", "http://b:81", "", "http://a")]
    answers = []
    for program in (real_etcd(), actcd()):
        # The harness requests /health with the host 127.0.0.1, which must be allowed.
        with running(Server(program, tmp_path_factory.mktemp("access"), settings)) as server:
            each = [ask(server, "OPTIONS", "/health", **headers) for headers in (*names, *origins)]
            answers.append([(answer.status, answer.headers) for answer in each])
    assert answers[1][:-1] == answers[0][:-1]
    assert [each[-1][0] for each in answers] == [200, 403]


def test_debug_variables_have_etcds_names(etcd: Server, subject: Server) -> None:
    """/debug/vars is JSON with etcd's names, and has the state of raft."""
    theirs, ours = (json.loads(ask(server, "GET", "/debug/vars").body) for server in (etcd, subject))
    assert theirs.keys() == ours.keys()
    assert theirs["raft.status"].keys() - {"leadtransferee"} == ours["raft.status"].keys()
    assert ours["raft.status"]["raftState"] == "StateLeader"


def test_checks_can_be_selected_and_excluded(subject: Server) -> None:
    """Checks can be requested as Kubernetes does: all, one, or all but one, with a line for each."""
    assert ask(subject, "GET", "/livez").body == b"ok\n"
    assert ask(subject, "GET", "/livez?verbose").body == b"[+]serializable_read ok\nok\n"
    verbose = ask(subject, "GET", "/readyz?verbose&exclude=linearizable_read").body.decode().splitlines()
    assert verbose == [
        "[+]data_corruption ok",
        "[+]serializable_read ok",
        "[+]non_learner ok",
        "ok",
    ]
    assert ask(subject, "GET", "/readyz/linearizable_read").status == 200
    assert ask(subject, "GET", "/livez/linearizable_read").status == 404
    assert ask(subject, "POST", "/readyz").status == 405


def test_profiles_are_served_if_enabled(tmp_path_factory: pytest.TempPathFactory) -> None:
    """With enable-pprof, the pages show the stacks of all threads and a CPU profile. They are off by default."""
    with running(Server(actcd(), tmp_path_factory.mktemp("profiles"), {"enable-pprof": True})) as server:
        assert b"profile" in ask(server, "GET", "/debug/pprof/").body
        assert b"thread MainThread" in ask(server, "GET", "/debug/pprof/goroutine").body
        assert (b"ServeActor" if USES_THREADS else b"Core;") in ask(
            server, "GET", "/debug/pprof/profile?seconds=1"
        ).body
        assert b"PYTHONTRACEMALLOC" in ask(server, "GET", "/debug/pprof/heap").body
        assert b"actcd" in ask(server, "GET", "/debug/pprof/cmdline").body
        assert ask(server, "GET", "/debug/pprof/nothing").status == 404


def test_pages_of_traces_exist_at_log_level_debug(tmp_path: Path) -> None:
    """As in etcd, the pages of traces exist only at log level debug, because they show clients and log messages."""
    with running(Server(actcd(), tmp_path, {"log-level": "debug"})) as server, connect(server.endpoint) as client:
        client.kv.Put(rpc_pb2.PutRequest(key=b"secret-key", value=b"secret-value"), timeout=10.0)
        client.kv.Range(rpc_pb2.RangeRequest(key=b"secret-key"), timeout=10.0)
        requests, events = (ask(server, "GET", f"/debug/{name}") for name in ("requests", "events"))
        assert (requests.status, events.status) == (200, 200)
        assert b"<td>etcdserverpb.KV/Put</td><td>[0 active]</td><td>[1 ok]</td>" in requests.body
        assert b"<td>Range</td><td>ok</td>" in requests.body
        assert b"actors/publisher.py" in events.body
        assert b"published" in ask(server, "GET", "/debug/events?fam=actors%2Fpublisher.py").body
        assert b"secret" not in requests.body + events.body
        assert ask(server, "POST", "/debug/requests").status == 405


def test_without_cors_no_listener_serves_another_site(tmp_path):
    names = {"advertise-client-urls": "http://advertised:1", "host-whitelist": "*,listed"}
    with running(Server(actcd(), tmp_path, names)) as server:
        for host, status in (("advertised", 200), ("listed", 200), ("rebound", 403)):
            assert ask(server, "GET", "/version", Host=host, Origin=f"http://{host}").status == status
        for port, path in ((server.client_port, "/v3/kv/put"), (server.peer_port, "/members/promote/1")):
            with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60.0)) as connection:
                connection.request("POST", path, b'{"key": "YQ=="}', {"Origin": "https://site"})
                answer = connection.getresponse()
                text = answer.read()
                assert (answer.status, b"a member's setting cors" in text, b"grpc-proxy" in text) == (403, True, True)
