"""Data, archives and programs of the previous release work, and a rolling upgrade from it and back loses nothing."""

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.steps import finish
from actcd.proto.rpc_pb2 import PutRequest
from actcd.storage.leveldb import open_leveldb
from tests.e2e import layouts
from tests.e2e.archive.restores import restore
from tests.e2e.client import connect
from tests.e2e.cluster import Cluster, Writer, expect_all
from tests.e2e.harness import LONG_TIMEOUTS, actcd, running, wait_for
from tests.e2e.life.life import Life
from tests.e2e.recovery.snapshots import run_actcd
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
HALF_COMPACTED = """
import json, pathlib, random, shutil, sys
from actcd.core.mvcc.store import Store
from actcd.storage.leveldb import open_leveldb
from actcd.storage.records import log
folder, log.SEGMENT_SIZE_BYTES = pathlib.Path(sys.argv[1]), 2000
random.seed(sys.argv[2])
store = Store.open(open_leveldb(folder / "finished"))
for steps_count in (1000, random.randrange(1, 50)):
    store.backend.compact()
    for _ in range(100):
        transaction = store.transaction()
        for key in random.sample([b"k%d" % number for number in range(30)], 2):
            transaction.put(key, b"value") if random.random() < 0.6 else transaction.delete_range(key, b"")
        transaction.end()
    store.begin_compaction(store.revision - 10)
    for _ in range(steps_count):
        store.compaction_step(1)
    store.advance(store.applied_index + 1, 1)
    store.flush()
store.backend.sync()
shutil.copytree(folder / "finished", folder / "begun")
while not store.compaction_step(1000):
    pass
(folder / "records.json").write_text(json.dumps([[at.hex(), kv.hex()] for at, kv in store.view().revisions()]))
store.close()
"""
RESTORE_SETTINGS = ("name", "initial-cluster", "initial-advertise-peer-urls")
NEW_IDS = {"cluster": 0, "member": 0}
"""A restore founds a new cluster."""


def answers(server):
    with connect(server.endpoint) as client:
        return layouts.answers(client)


def put_some(server):
    with connect(server.endpoint) as client:
        for number in range(30):
            client.kv.Put(PutRequest(key=b"key%d" % number, value=server.program.name.encode()))


def files_of(server):
    """Return the contents of all files that a start needs."""
    return layouts.pack(server.data_dir)


def test_the_data_of_a_killed_member_opens_here_and_goes_back_only_by_a_snapshot(make_server, tmp_path):
    old = release(PREVIOUS)
    server = make_server(old, layouts.SETTINGS)
    with connect(server.endpoint) as client:
        layouts.fill(client)
    put_some(server)
    before = answers(server)
    server.kill()
    server.program = layouts.SAVING_EARLY
    server.start()
    assert answers(server) == before
    put_some(server)
    before = answers(server)
    assert (
        run_actcd(
            "snapshot", "save", str(tmp_path / "running.db"), f"--endpoints={server.endpoint}", **LONG_TIMEOUTS
        ).returncode
        == 0
    )
    server.kill()

    files, server.program = files_of(server), old
    assert server.launch().wait(PATIENCE_S) == 1
    assert "has layout 3, which was written by a newer actcd" in server.log_tail()
    assert files_of(server) == files

    assert run_actcd("snapshot", "save", str(tmp_path / "stopped.db"), f"--data-dir={server.data_dir}").returncode == 0
    flags = [f"--{name}={server.config()[name]}" for name in RESTORE_SETTINGS]
    for name in ("running", "stopped"):
        server.data_dir.rename(tmp_path / f"before-{name}")
        words = "snapshot", "restore", tmp_path / f"{name}.db", f"--data-dir={server.data_dir}", "--bump-revision=0"
        subprocess.run([*old.command, *words, *flags], check=True)
        server.start()
        assert answers(server) | NEW_IDS == before | NEW_IDS
        server.kill()


@pytest.mark.parametrize("seed", range(4))
def test_a_store_in_the_middle_of_a_compaction_is_converted(tmp_path, seed):
    """The previous release then finishes that compaction in a copy."""
    subprocess.run([*python_of(PREVIOUS), "-c", HALF_COMPACTED, tmp_path, str(seed)], check=True)
    with (
        closing(Store.open(open_leveldb(tmp_path / "begun"))) as begun,
        closing(Store.open(open_leveldb(tmp_path / "finished"))) as finished,
    ):
        assert (begun.compaction.running, finished.compaction.running) == (True, False)
        for revision in range(begun.compact_revision, finished.revision + 1):
            assert begun.view().range(b"k", b"l", revision) == finished.view().range(b"k", b"l", revision)
        assert finish(check_integrity_steps(begun.view())) == ""
        while not begun.compaction_step(1000):
            pass
        records = [[at.hex(), kv.hex()] for at, kv in begun.view().revisions()]
        assert records == json.loads((tmp_path / "records.json").read_text())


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


def rejoin(cluster, member, program, meanwhile):
    """Remove *member*, empty its data directory, and add it again as *program*."""
    others = "--endpoints=" + ",".join(each.endpoint for each in cluster.members if each is not member)

    def change(*words):
        """A change is rejected until every connection has been up for five seconds."""
        wait_for(lambda: run_actcd("member", *words, others, **LONG_TIMEOUTS).returncode == 0, PATIENCE_S, words[0])

    member_id = cluster.member_id(member)
    member.stop()
    meanwhile()
    change("remove", f"{member_id:x}")
    shutil.rmtree(member.data_dir)
    change("add", member.name, f"--peer-urls={member.peer_url}")
    member.id, member.program = 0, program
    member.settings = {**member.settings, "initial-cluster-state": "existing"}
    cluster.restart(member)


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
        for member in cluster.members:
            member.stop()
            writer.wait_for_more(20, PATIENCE_S)
            member.program = actcd()
            cluster.restart(member)
            expect_all(member, dict(writer.acknowledged))
        for member in cluster.members:
            rejoin(cluster, member, release(PREVIOUS), lambda: writer.wait_for_more(20, PATIENCE_S))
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
