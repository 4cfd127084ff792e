"""Tests of extensions need no sleep, and do not reach into each other."""

import logging
import subprocess
import sys

import pytest

from actcd.extension import ExtensionActor, RetryLater
from actcd.testing import Cluster, ExtensionError, Node

pytestmark = pytest.mark.e2e


class Reader(ExtensionActor):
    def on_start(self):
        self.seen = []
        self.node.follow("/r/", self.read)

    def read(self, changes):
        for event in changes.events:
            if event.value == b"stuck":
                raise RetryLater("not now", float("inf"))
            if event.value == b"crash":
                raise ValueError("a bug")
            self.node.logger.info("a key has changed", event="reader-read", key=event.key, name="reserved by logging")
            self.seen.append("reload" if changes.is_reload else (event.previous and event.previous.text, event.text))

    def on_receive(self, message):
        return message(self)


class LeadingReader(Reader):
    leader_only = True


@pytest.fixture
def node():
    with Node(extensions=[{"actor": Reader}]) as node:
        node.catch_up()
        yield node


def seen(node, name="Reader"):
    return node.extension(name).proxy().seen.get()


def test_catch_up_waits_for_changes_with_their_previous_values_and_for_quiet_prefixes(node):
    for value in range(50):
        node.client.put("/r/k", value)
    node.client.delete("/r/k")
    node.client.put("/other", "")
    node.catch_up()
    assert seen(node) == [(None, "0"), *((str(value), str(value + 1)) for value in range(49)), ("49", "")]


def test_a_compacted_previous_value_causes_a_reload(node):
    """The change itself is still in the history, but an index could not remove the old entry."""
    node.client.put("/r/k", "old")
    node.client.put("/r/k", "new")
    node.catch_up()
    revision = node.history("/r/k")[-1].revision
    node.client.compact(revision)

    def follow_late(reader):
        reader.node.follow("/r/", reader.read, cursor=None).revision = revision - 1

    node.extension("Reader").ask(follow_late)
    node.catch_up()
    assert seen(node) == [(None, "old"), ("old", "new"), "reload"]


def test_catch_up_names_an_extension_that_is_stuck(node):
    node.client.put("/r/k", "stuck")
    with pytest.raises(TimeoutError, match="Reader of the node default has not caught up"):
        node.catch_up(0.3)


def test_catch_up_reports_a_bug_of_a_handler():
    node = Node(extensions=[{"actor": Reader}], data={"/r/k": "crash"}).start()
    try:
        with pytest.raises(ExtensionError, match="a bug"):
            node.catch_up()
    finally:
        node.close()


def test_a_cluster_catches_up_at_all_members_that_reach_the_leader():
    with Cluster(extensions=[{"actor": Reader}, {"actor": LeadingReader}]) as cluster:
        cluster.catch_up()
        leader, (follower, cut_off) = cluster.leader, cluster.followers
        with cluster.partition({cut_off}):
            leader.client.put("/r/k", "1")
            cluster.catch_up()
            assert seen(leader) == seen(follower) == [(None, "1")]
            assert len(seen(cluster.leader, "LeadingReader")) == 1


def test_caplog_has_the_lines_of_an_extension_with_their_fields(node, caplog):
    caplog.set_level(logging.INFO, "actcd.extension")
    node.client.put("/r/k", "1")
    node.catch_up()
    assert caplog.record_tuples == [("actcd.extension.Reader", logging.INFO, "a key has changed")]
    assert (caplog.records[0].key, caplog.records[0].event) == ("/r/k", "reader-read")


SUITE = """
import threading

import pytest

from actcd.extension import ExtensionActor

LEFT = {}


class Idle(ExtensionActor):
    pass


@pytest.mark.etcd(extensions=[{"actor": Idle}])
def test_leaves_an_extension(etcd):
    LEFT["extension"] = etcd.extension("Idle")


def test_leaves_a_cache_and_a_lease(etcd):
    def register(*_):
        etcd.client.create("/service", "here")

    LEFT["client"], LEFT["threads"] = etcd.client, set(threading.enumerate())
    etcd.client.cache("/service", on_change=register)
    etcd.client.lease(ttl=60, on_lost=register)
    etcd.refuse("LeaseRevoke")
    etcd.pause()


def test_begins_without_them(etcd):
    assert LEFT["client"].is_closed
    assert not LEFT["extension"].is_alive()
    assert not [each for each in set(threading.enumerate()) - LEFT["threads"] if each.name.startswith("etcd")]
    assert etcd.dump() == {}
    etcd.client.put("k", "v")
"""


@pytest.mark.extended
def test_the_client_and_the_extensions_of_the_shared_node_end_with_their_test(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    command = [sys.executable, "-m", "pytest", "-q", "-W", "error", "-p", "no:randomly"]
    ran = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=200, check=False)
    assert "3 passed" in ran.stdout.splitlines()[-1], ran.stdout
    assert ran.returncode == 0, ran.stdout


def test_an_exception_in_teardown_fails_its_own_test_and_not_the_next():
    class Untidy(ExtensionActor):
        def teardown(self):
            raise ValueError("a bug")

    with Node(extensions=[{"actor": Untidy}]) as node:
        node.stop()  # unlike end_test, it waits long enough for teardown on a busy machine
        with pytest.raises(ExtensionError, match="a bug"):
            node.end_test()
        node.wipe()
        node.check_extensions()
