"""The programs `etcd`, `etcdctl` and `etcdutl`, as scripts call them, and the flags that select a cluster or a user."""

import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from actcd import Client, Node
from actcd.core.version import SERVER_VERSION
from actcd.net import dns_srv
from actcd.proto.rpc_pb2 import AuthenticateRequest
from tests.e2e import releases
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.commands.client_runs import run_client, told
from tests.e2e.harness import Server, actcd, running_together
from tools.genfeatures import ETCD

pytestmark = pytest.mark.e2e

LINES = (
    "etcdctl endpoint --cluster health",
    "etcdctl -w table endpoint --cluster=true status",
    "etcdctl --cluster=true endpoint hashkv",
    "ETCDCTL_CLUSTER=true etcdctl --endpoints=$B endpoint health",
    "etcdctl --endpoints=$B endpoint status",
    "etcdctl member --endpoints $B list -wtable",
    "etcdctl --debug --keepalive-time=20s --keepalive-timeout=9s --limit 1 get k",
    "etcdctl --max-recv-bytes=9000000 get k",
    "etcdctl --max-recv-bytes=9 get k",
    "etcdctl --max-request-bytes=9 put k 0123456789",
    "etcdctl get '' --prefix --stream",
    "etcdctl endp stat",
    "etcdctl del /nothing/ --prefix=true",
    "etcdctl -w table snapshot --hex save one.db && etcdutl --timeout 5s --write-out=table snapshot status one.db",
    "ETCDCTL_WRITE_OUT=json etcdctl snapshot save two.db && etcdutl -w json snapshot restore two.db > /dev/null",
)
"""Each etcdctl also gets a first --endpoints, which has no host."""


@pytest.fixture(scope="module")
def links(tmp_path_factory):
    folder = tmp_path_factory.mktemp("bin")
    for name in ("etcd", "etcdctl", "etcdutl"):
        (folder / name).symlink_to(Path(sys.executable).with_name("actcd"))
    return folder


@pytest.fixture(scope="module")
def members(tmp_path_factory):
    servers = [Server(actcd(), tmp_path_factory.mktemp("member")) for _ in range(2)]
    with running_together(*servers):
        yield servers


def output(*command):
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def test_the_first_line_of_the_version_is_etcds_under_that_name(links):
    assert output(links / "etcd", "--version").startswith(f"etcd Version: {SERVER_VERSION}\nGit SHA: ")
    assert output((links / "etcd").readlink(), "--version").startswith("actcd Version: ")


@pytest.mark.reference
@pytest.mark.parametrize("line", LINES)
def test_a_line_ends_and_prints_as_with_etcds_programs(line, links, members, tmp_path):
    first, second = members
    told("put", "k", "v", ETCDCTL_ENDPOINTS=first.endpoint, ETCDCTL_COMMAND_TIMEOUT="30s")
    line = line.replace("etcdctl", f"etcdctl --endpoints=:{first.client_port} --dial-timeout=30s --command-timeout=30s")
    results = []
    for programs in (Path(releases.tool("etcdctl")).parent, links):
        (folder := tmp_path / programs.name).mkdir()
        environment = {"PATH": str(programs), "B": second.endpoint, "ACTCD_PURE": "1"}
        done = subprocess.run(["/bin/sh", "-c", line], cwd=folder, env=environment, capture_output=True, check=False)
        results.append((done.returncode, done.stdout.count(b"\n")))
    assert results[1] == results[0], done.stderr


def flags_in(text):
    return sorted(set(re.findall(r"^ +(?:-\w, )?--([\w-]+)", text, re.MULTILINE)) - {"help"})


def leaves(program, *path):
    """Yield the name and the flags of each command below *path*, as the help shows them."""
    text = output(program, *path, "--help")
    lists = re.findall(r"^[\w -]+ commands:?\n((?:  .*\n)+)", text, re.MULTILINE | re.IGNORECASE)
    names = [line.split()[0] for each in lists for line in each.splitlines()]
    if not names:
        yield " ".join(path), flags_in(text)
    for name in sorted(set(names) - {"help"}):
        yield from leaves(program, *path, name)


@pytest.mark.reference
def test_the_list_behind_the_compatibility_page_has_all_commands_and_flags():
    listed = json.loads(ETCD.read_text())
    assert listed["global flags"] == flags_in(output(releases.tool("etcdctl"), "options"))
    for name in ("etcdctl", "etcdutl"):
        assert listed[name] == dict(leaves(releases.tool(name)))


@pytest.fixture
def records(members, monkeypatch):
    """DNS lists the second member for example.test, without TLS."""

    def lookup(service, domain):
        if (service, domain) != ("etcd-client", "example.test"):
            raise dns_srv.LookupFailed("no such host")
        return [dns_srv.Srv("localhost", members[1].client_port)]

    find = dns_srv.find_clients
    monkeypatch.setattr(dns_srv, "find_clients", lambda domain, suffix: find(domain, suffix, lookup))


@pytest.mark.usefixtures("records")
@pytest.mark.parametrize(
    ("flags", "variables", "is_deleted"),
    [
        ("", {"ETCDCTL_DISCOVERY_SRV": "example.test"}, True),
        ("-d example.test", {}, True),
        ("-d other.test", {}, False),
        ("-d example.test", {"ETCDCTL_DISCOVERY_SRV_NAME": "other"}, False),
        ("-d example.test --insecure-discovery=false", {}, False),
    ],
)
def test_a_deletion_reaches_the_discovered_cluster_or_fails(members, flags, variables, is_deleted):
    with Client(members[0].endpoint, timeout=30) as local, Client(members[1].endpoint, timeout=30) as named:
        for client in (local, named):
            client.put("doomed", "v")
        done = run_client(*flags.split(), "del", "doomed", ETCDCTL_ENDPOINTS=members[0].endpoint, **variables)
        assert (done.returncode == 0, named.get("doomed") is None) == (is_deleted, is_deleted), done.stderr
        assert local.get("doomed") is not None


def test_a_token_is_the_identity():
    with Node() as node, Client(node.endpoint, timeout=30) as client, connect(node.endpoint) as stubs:
        client.admin.add_user("root", "secret")
        client.admin.enable_auth()
        token = stubs.auth.Authenticate(
            AuthenticateRequest(name="root", password="secret"), timeout=CALL_TIMEOUT_S
        ).token
        assert told("put", "a", "1", ETCDCTL_ENDPOINTS=node.endpoint, ETCDCTL_AUTH_JWT_TOKEN=token) == "OK\n"
        assert (
            "invalid auth token" in run_client("get", "a", "--auth-jwt-token=x", f"--endpoints={node.endpoint}").stderr
        )
