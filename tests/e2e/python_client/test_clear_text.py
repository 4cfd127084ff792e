"""A client or command with TLS sends no login to an endpoint without it."""

import json
from contextlib import closing

import pytest

from actcd import Client
from actcd.cli.client.connection import CommandClient
from actcd.cli.client.errors import CommandError
from actcd.client import EtcdError, Unavailable
from actcd.client.methods import METHODS
from actcd.client.settings import Settings
from actcd.proto.rpc_pb2 import MemberListResponse, RangeRequest
from tests.e2e.python_client.balancers import Relay
from tests.e2e.python_client.waiting import WAIT_S

pytestmark = pytest.mark.e2e

REFUSED = "does not send its login there"


@pytest.mark.parametrize("login", [{"user": "root:secret"}, {"token": "secret"}])
@pytest.mark.parametrize(("others", "options"), [([], {"verify": False}), (["unixs:///absent"], {})])
def test_the_login_does_not_go_to_http_beside_tls(member, make_client, login, others, options):
    with closing(Relay(member)) as relay:
        relay.cuts_answer_to = b"secret"
        endpoints = [f"http://{relay.endpoint}", *others]
        with pytest.raises(Unavailable, match=REFUSED):
            make_client(endpoints, timeout=0.2, **login, **options).get("a")
        assert relay.cuts_answer_to == b"secret"
    assert make_client(f"http://{member.endpoint}", verify=False, timeout=WAIT_S).revision(), "without a login"


def test_a_client_with_tls_takes_only_the_secure_addresses_of_members(secure_options, monkeypatch):
    def announce(*urls):
        monkeypatch.setattr(client._caller, "call", lambda *_, **__: MemberListResponse(members=[{"clientURLs": urls}]))
        return client.sync_endpoints()

    with Client(**json.loads(secure_options)) as client:
        assert announce("http://127.0.0.1:1", "https://127.0.0.1:2") == ["https://127.0.0.1:2"]
        with pytest.raises(EtcdError, match="no addresses for clients with TLS"):
            announce("http://127.0.0.1:1")
        assert client.endpoints == ["https://127.0.0.1:2"]


@pytest.mark.parametrize("name", ["actcd", "etcdctl"])
def test_only_etcdctl_logs_in_at_a_member_without_tls(member, monkeypatch, name):
    monkeypatch.setattr("sys.argv", [name])
    settings = Settings(user="root", password="secret", connect_timeout_s=WAIT_S, timeout_s=WAIT_S)
    with CommandClient(["https://127.0.0.1:1"], settings).at(f"http://{member.endpoint}") as client:
        if name == "etcdctl":
            client.call(METHODS["Range"], RangeRequest(key=b"a"))
        else:
            with pytest.raises(CommandError, match=REFUSED):
                client.call(METHODS["Range"], RangeRequest(key=b"a"))


def test_a_command_with_tls_skips_http_also_at_the_first_place(member, secure_options):
    options = json.loads(secure_options)
    files = {name: options.get(name) for name in ("ca", "cert", "key")}
    settings = Settings(user="root", password="secret", connect_timeout_s=WAIT_S, timeout_s=WAIT_S, **files)
    with CommandClient([f"http://{member.endpoint}", options["endpoints"]], settings) as client:
        client.call(METHODS["Range"], RangeRequest(key=b"a"))
