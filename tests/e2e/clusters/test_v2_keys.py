"""A member joins a cluster of etcd 3.5 only while it has no keys of the v2 API."""

import subprocess
from contextlib import closing

import pytest

from tests.e2e.cluster import Cluster, put_many
from tests.e2e.harness import START_TIMEOUT_S, etcd_tool, real_etcd, wait_for
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e

LOG_KEPT = 5000
"""Entries that etcd keeps before its snapshot."""


def v2(member, *words):
    command = [etcd_tool("etcdctl"), f"--endpoints=http://{member.endpoint}", "--no-sync", "--total-timeout=60s"]
    done = subprocess.run([*command, *words], env={"ETCDCTL_API": "2"}, capture_output=True, check=True, timeout=90)
    return done.stdout


@pytest.mark.parametrize("source", sampled(["log", "snapshot"], "log"))
def test_a_join_is_refused_until_the_v2_keys_are_deleted(tmp_path, source):
    program = real_etcd()
    settings = (*program.settings, ("enable-v2", True), ("snapshot-count", 1000))
    with closing(Cluster(tmp_path, [program._replace(settings=settings)], proxied=False)) as cluster:
        cluster.found(1)
        [etcd] = cluster.members
        for command in ("set /deleted a", "rm /deleted", "set /expired a --ttl 1", "mkdir /empty", "set /app/key a"):
            v2(etcd, *command.split())
        wait_for(lambda: b"expired" not in v2(etcd, "ls"), 60.0, "the key expires")
        if source == "snapshot":
            put_many(etcd, LOG_KEPT + 2000)
        member = cluster.add(learner=True)
        for _ in range(2):
            assert member.launch().wait(START_TIMEOUT_S) == 1
            assert "v2 API (1, such as '/app/key')" in member.log_tail().splitlines()[-1]
        log = member.log_path.read_text()
        assert ("applied a snapshot" in log, "ready to serve" in log) == (source == "snapshot", False)
        v2(etcd, "rm", "--recursive", "/app")
        member.launch()
        wait_for(lambda: "ready to serve" in member.log_path.read_text(), START_TIMEOUT_S, "the member serves")
