"""Rules for etcd's log match ours. etcd is the control."""

import json
import os
import re
import signal
from contextlib import closing, suppress

import grpc
import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster
from tests.e2e.forked import run_command
from tests.e2e.harness import Server, actcd, real_etcd, running, wait_for

pytestmark = pytest.mark.e2e
PROGRAMS = pytest.mark.parametrize("program", [actcd, pytest.param(real_etcd, marks=pytest.mark.extended)])
DURATION = r"[\d.m]+[nµm]?s"


def wait_for_line(servers, message, **fields):
    """Wait for a line whose message and fields match these patterns. Hyphens are written as underscores."""
    patterns = {"msg": message} | {name.replace("_", "-"): pattern for name, pattern in fields.items()}

    def matching():
        texts = (text for server in servers for text in re.findall(r"(?m)^\{.*\}\n", server.log_path.read_text()))
        return [it for it in map(json.loads, texts) if all(re.search(p, it.get(n, "")) for n, p in patterns.items())]

    wait_for(matching, 60, f"a line with {patterns}")
    return matching()[0]


@PROGRAMS
def test_changes_of_users_and_failed_logins(program, tmp_path):
    steps = {
        "user add ann:first-secret": "added a user",
        "role add clerk": "created a role",
        "role grant-permission clerk read a": "granted/updated a permission",
        "user grant-role ann clerk": "granted a role to a user",
        "user revoke-role ann clerk": "revoked a role from a user",
        "role revoke-permission clerk a": "revoked a permission",
        "role delete clerk": "deleted a role",
        "user delete ann": "deleted a user",
    }
    with running(Server(program(), tmp_path, {"log-level": "info", "bcrypt-cost": 4})) as server:
        flags = [f"--endpoints={server.endpoint}", "--dial-timeout=60s", "--command-timeout=60s"]
        for line in (*steps, "user add root:right-secret", "auth enable"):
            assert run_command([*line.split(), *flags], {}).returncode == 0
        for user in ("root", "nobody"):
            assert run_command(["get", "a", f"--user={user}:wrong-secret", *flags], {}).returncode
            wait_for_line([server], "invalid authentication was requested", user=user)
        wait_for_line([server], "invalid password", user_name="root")
        for message in steps.values():
            wait_for_line([server], message)
        wait_for_line([server], "revoked a role", user_name="ann")
        assert "-secret" not in server.log_path.read_text()


@pytest.mark.extended
@PROGRAMS
def test_elections_and_stalls(program, tmp_path):
    with closing(Cluster(tmp_path, [program()] * 3, {"election-timeout": 2000})) as cluster:
        cluster.found(3)
        leader = cluster.leader()
        others = [each for each in cluster.members if each is not leader]
        with connect(others[0].endpoint) as client:
            client.kv.Range(pb.RangeRequest(key=b"a"))
            for each in (leader, others[1]):
                os.kill(each.pid, signal.SIGSTOP)
            try:
                with suppress(grpc.RpcError):
                    while True:  # the leader's threads may run for a moment after the signal
                        client.kv.Range(pb.RangeRequest(key=b"a"), timeout=3)
                wait_for_line(others, r"\w+ lost leader \w+ at term \d+")
                os.kill(others[1].pid, signal.SIGCONT)
                for phrase in ("is starting a new election", "became leader", r"elected leader \w+"):
                    wait_for_line(others, rf"\w+ {phrase} at term \d+")
            finally:
                for each in cluster.members:
                    os.kill(each.pid, signal.SIGCONT)
        wait_for_line(others, "waiting for ReadIndex response took too long", retry_timeout=DURATION)
        leader.kill()
        lost = wait_for_line(others, "lost TCP streaming connection", local_member_id=".", remote_peer_id=".")
        if program is actcd:
            assert lost["peer_name"] in {each.name for each in cluster.members}
