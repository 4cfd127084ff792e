"""Data, archives and programs of the previous release work, and a rolling upgrade from it and back loses nothing."""

import shutil
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.proto.rpc_pb2 import PutRequest
from tests.e2e import layouts
from tests.e2e.archive.restores import restore
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster, Writer, expect_all
from tests.e2e.harness import actcd, running, wait_for
from tests.e2e.life.life import Life
from tests.e2e.upgrades.released import PREVIOUS, PREVIOUS_VERSION, folder_of, python_of, release

pytestmark = [pytest.mark.e2e, pytest.mark.upgrade]

PATIENCE_S = 90.0
OLD_CLIENT = """
import sys
from actcd import Client
from actcd.release import VERSION
with Client(sys.argv[1], timeout=60) as client, client.watch("a") as watch, client.lock("lock"):
    client.put("a", VERSION, lease=client.lease(60))
    print(watch.next(timeout=60).key, client.get("a").text)
"""


def answers(server):
    with connect(server.endpoint) as client:
        return layouts.answers(client)


def test_the_data_of_a_killed_member_opens_here_and_there_again(make_server):
    server = make_server(release(PREVIOUS), layouts.SETTINGS)
    with connect(server.endpoint) as client:
        layouts.fill(client)
    for program in (actcd(), release(PREVIOUS)):
        with connect(server.endpoint) as client:
            for number in range(30):
                client.kv.Put(PutRequest(key=b"key%d" % number, value=server.program.name.encode()))
        before = answers(server)
        server.kill()
        server.program = program
        server.start()
        assert answers(server) == before


def test_an_archive_restores_each_revision(make_server, tmp_path):
    objects = Folder(tmp_path / "archive")
    extension = {"actor": "actcd.extensions.archive:ArchiveActor", "options": {"to": objects.url}}
    server = make_server(release(PREVIOUS), {"extensions": [extension]})
    with Client(server.endpoint, timeout=PATIENCE_S) as client:
        for _ in range(2):  # the second round cannot be part of the first base
            for number in range(10):
                client.put(f"key{number % 4}", str(number))
            client.delete("key1")
            wait_for(lambda: Catalog.of(objects.list()).latest() == client.revision(), PATIENCE_S, "all is archived")
        states = {at: list(client.range(prefix="", revision=at)) for at in range(2, client.revision() + 1)}
    server.kill()
    with running(restore(objects.url, (tmp_path / "new", actcd()))) as new, Client(new.endpoint) as client:
        assert {at: list(client.range(prefix="", revision=at)) for at in states} == states


def test_its_client_works_with_this_server(make_server):
    output = subprocess.check_output([*python_of(PREVIOUS), "-c", OLD_CLIENT, make_server().endpoint], text=True)
    assert output.split() == ["a", PREVIOUS_VERSION]


def test_its_example_suites_and_extensions_pass_with_this_package(tmp_path):
    shutil.copytree(folder_of(PREVIOUS) / "examples", tmp_path / "examples")
    command = [sys.executable, "-m", "pytest", "-q", f"--basetemp={tmp_path / 'temporary'}", "examples"]
    subprocess.run(command, cwd=tmp_path, check=True)


@pytest.mark.long
def test_a_rolling_upgrade_and_its_rollback_keep_each_write_and_event(tmp_path):
    with ExitStack() as stack:
        settings = {"election-timeout": 1000, "snapshot-count": 50}
        cluster = stack.enter_context(closing(Cluster(tmp_path, [release(PREVIOUS)] * 3, settings, proxied=False)))
        cluster.found(3)
        endpoints = [member.endpoint for member in cluster.members]
        client = stack.enter_context(Client(endpoints, timeout=PATIENCE_S))
        first = client.put("leased", "kept", lease=client.lease(60)) + 1
        watch, writer = stack.enter_context(client.watch(prefix="w")), Writer(endpoints, timeout_s=5.0)
        stack.callback(writer.stop)
        for program in (actcd(), release(PREVIOUS)):
            for member in cluster.members:
                member.stop()
                writer.wait_for_more(20, PATIENCE_S)
                member.program = program
                cluster.restart(member)
                expect_all(member, dict(writer.acknowledged))
        writer.stop()
        cluster.wait_until_equal(PATIENCE_S)
        expect_all(cluster.leader(), writer.acknowledged)
        revisions = list(range(first, cluster.revision() + 1))
        assert [watch.next(timeout=PATIENCE_S).revision for _ in revisions] == revisions
        assert client.get("leased").text == "kept"


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_full_cluster_with_every_feature_keeps_its_archive_through_an_upgrade_and_a_rollback(tmp_path):
    with Life(tmp_path, seed=0, is_full=True) as life:
        life.run([life.upgrade, life.roll_back])
