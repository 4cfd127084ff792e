"""The console without a browser: which requests it serves, and that none of them crashes it."""

from __future__ import annotations

import json
from contextlib import closing
from http.client import HTTPConnection
from typing import TYPE_CHECKING, Any

import pytest

from actcd.proto import rpc_pb2 as pb
from actcd.release import VERSION
from actcd.testing import Node
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tests.e2e.extensions.helpers import logged
from tests.e2e.harness import Server, actcd, real_etcd, running, wait_for

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.e2e

JSON = "application/json"
MALFORMED: dict[str, list[dict[str, Any]]] = {
    "login": [{"name": 7}, {"name": "\ud800"}, {"name": {"a": []}}, {"password": 1}],
    "tail": [{"key": "é"}, {"key": 5}, {"key": "YQ"}, {"revision": 5}, {"revision": "-1"}, {"revision": "9" * 19}],
    "overview": [{"since": "now"}, {"since": None}, {"since": []}],
    "KV/Range": [{"limit": 1e400}, {"limit": "\ud800"}, {"limit": {}}, {"limit": "9" * 30}],
    "KV/Txn": [{"success": [{"request_put": {"key": "YQ=="}}]}],
    "KV/Compact": [{"revision": "1"}],
    "leases": [{"start": -1}, {"start": "x"}],
    "lease": [{}, {"id": "x"}, {"id": "9" * 19}, {"id": []}, {"id": "\ud800"}, {"id": "1", "start": None}],
    "revoke": [{"id": "1"}],
    "nothing": [{}],
}


def test_requests_from_other_pages_are_rejected(tmp_path: Path) -> None:
    """Requests from other pages and malformed ones are rejected, and the console stays up."""
    settings = {"extensions": [{"actor": "actcd.extensions.console.actor:ConsoleActor"}]}
    with running(Server(actcd(), tmp_path, settings)) as server:

        def ask(method: str, path: str, body: str = "", **headers: str) -> tuple[int, dict[str, str], bytes]:
            connection = HTTPConnection("127.0.0.1", server.client_port, timeout=30.0)
            named = {name.replace("_", "-"): value for name, value in headers.items()}
            connection.request(method, path, body, named)
            answer = connection.getresponse()
            told = answer.status, {name.lower(): value for name, value in answer.getheaders()}, answer.read()
            connection.close()
            return told

        def question(name: str, fields: object, **headers: str) -> tuple[int, Any]:
            status, _, body = ask("POST", f"/console/api/{name}", json.dumps(fields), content_type=JSON, **headers)
            return status, json.loads(body) if status == 200 else body.decode()

        wait_for(lambda: ask("GET", "/console/")[0] == 200, 20.0, "the console runs")
        _, headers, page = ask("GET", "/console/")
        assert "default-src 'none'" in headers["content-security-policy"]
        assert b"console.js" in page
        assert ask("GET", "/console")[1]["location"] == "/console/"
        assert ask("GET", "/console/../../../etc/passwd")[0] in {307, 404}
        assert ask("GET", "/console/", host="evil.example")[0] == 421
        assert question("overview", {}, sec_fetch_site="same-site")[0] == 403
        assert question("overview", {}, origin="http://127.0.0.1:1")[0] == 403
        assert ask("POST", "/console/api/overview", "{}", content_type="text/plain")[0] == 405
        assert ask("POST", "/console/api/overview", "[" * 100_000, content_type=JSON)[0] == 400
        for name, questions in MALFORMED.items():
            for fields in questions:
                assert 400 <= question(name, fields)[0] < 500, (name, fields)
        status, overview = question("overview", {})
        assert (status, [member["role"] for member in overview["members"]]) == (200, ["leader"])
        assert overview["release"].startswith(VERSION)
        _, found = question("actors", {})
        assert [each["restarts"] for each in found["extensions"]] == [0]
        with connect(server.endpoint) as client:
            assert client.kv.Range(pb.RangeRequest(key=b"a", count_only=True)).count == 0


@pytest.mark.parametrize("other", [actcd, pytest.param(real_etcd, marks=pytest.mark.extended)])
def test_the_overview_needs_no_login_at_the_other_member(other, tmp_path):
    settings = {"extensions": [{"actor": "actcd.extensions.console.actor:ConsoleActor"}], "bcrypt-cost": 4}
    with closing(Cluster(tmp_path, [actcd(), other()], settings | {"election-timeout": 2000})) as cluster:
        cluster.found(2)
        own = cluster.members[0]
        with connect(own.endpoint) as client:
            client.auth.UserAdd(pb.AuthUserAddRequest(name="root", password="secret"))
            client.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user="root", role="root"))
            client.auth.AuthEnable(pb.AuthEnableRequest())
            token = client.auth.Authenticate(pb.AuthenticateRequest(name="root", password="secret")).token

        def roles():
            with closing(HTTPConnection("127.0.0.1", own.client_port, timeout=30.0)) as connection:
                connection.request(
                    "POST", "/console/api/overview", "{}", {"content-type": JSON, "authorization": token}
                )
                answer = connection.getresponse()
                return {each["role"] for each in json.load(answer)["members"]} if answer.status == 200 else set()

        wait_for(lambda: roles() == {"leader", "follower"}, 60.0, "both members have their roles")
        cluster.members[1].kill()
        wait_for(lambda: "unknown" in roles(), 60.0, "the other member is missed")


def test_a_failed_login_is_logged_with_the_address_of_the_browser():
    with (
        Node(extensions=[{"actor": "actcd.extensions.console.actor:ConsoleActor"}], auth=True) as node,
        closing(HTTPConnection(node.endpoint, timeout=30.0)) as connection,
    ):
        connection.request("POST", "/console/api/login", '{"name": "root", "password": "?"}', {"content-type": JSON})
        port = connection.sock.getsockname()[1]
        assert b"authentication failed" in connection.getresponse().read()
        wait_for(lambda: logged(node, "login-failed"), 30.0, "the failure is logged")
        assert f"127.0.0.1:{port}" in logged(node, "login-failed")[0]
