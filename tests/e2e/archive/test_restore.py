"""Archives of actcd and etcd, restored into both: at any moment, the new server gives the answers of the source."""

from __future__ import annotations

import json
import random
import subprocess

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from actcd.cli.client import program
from actcd.proto.rpc_pb2 import HashKVRequest
from tests.e2e import releases
from tests.e2e.archive.recordings import WAIT_S, random_change, recording
from tests.e2e.archive.restores import restore
from tests.e2e.client import connect
from tests.e2e.harness import LONG_TIMEOUTS, actcd, running, wait_for
from tests.e2e.recovery.snapshots import MAKERS, PROGRAMS, fill, state
from tests.support.samples import sampled

pytestmark = pytest.mark.e2e


def record(source, folder, seed=1, count=40):
    """Record random changes after `fill`, and return the hash of the source at each revision."""
    objects, chance, hashes = Folder(folder), random.Random(seed), {}
    with connect(source.endpoint) as stubs, Client(source.endpoint) as client:
        fill(stubs)
        with client.lease(5000) as lease, recording(source, objects):  # the revocation must not be recorded
            for _ in range(count):
                random_change(client, chance, lease)
                found = stubs.maintenance.HashKV(HashKVRequest())
                hashes[found.header.revision] = found.hash, found.compact_revision
            revision = client.revision()
            wait_for(lambda: Catalog.of(objects.list()).latest() >= revision, WAIT_S, "all changes are in the archive")
            return hashes, state(stubs)


@pytest.mark.parametrize("maker", sampled(MAKERS, "actcd"))
def test_a_restored_server_answers_as_the_source(maker, make_server, tmp_path):
    """Keys at every revision, leases, users and roles, and hashes; and the keys of an earlier moment."""
    folder = tmp_path / "archive"
    hashes, last = record(make_server(PROGRAMS[maker]()), folder)
    for taker in MAKERS:
        with (
            running(restore(folder, (tmp_path / taker, PROGRAMS[taker]()))) as server,
            connect(server.endpoint) as stubs,
        ):
            assert state(stubs) == last
    revision = random.Random(maker).choice(sorted(hashes)[:-1])
    server = restore(folder, (tmp_path / "earlier", actcd()), f"--revision={revision}")
    with running(server), connect(server.endpoint) as stubs:
        found = stubs.maintenance.HashKV(HashKVRequest())
        assert (found.hash, found.compact_revision) == hashes[revision]
        assert found.header.revision == revision


@pytest.mark.reference
def test_twenty_moments_of_the_newest_etcd(make_server, tmp_path, capsys):
    """The hashes that etcdutl finds in the files are those of the source, also after a compaction."""
    folder, newest = tmp_path / "archive", releases.etcd()
    source = make_server(newest)
    hashes, _ = record(source, folder, count=300)
    for number, revision in enumerate(random.Random(7).sample(sorted(hashes), 20)):
        path = tmp_path / f"{number}.db"
        assert (
            program.run(["archive", "restore", str(folder), f"--snapshot-file={path}", f"--revision={revision}"], {})
            == 0
        )
        command = [releases.tool("etcdutl"), "hashkv", str(path), "-w", "json"]
        found = json.loads(subprocess.run(command, check=True, capture_output=True, timeout=60).stdout)
        assert (found["hash"], found["compactRevision"]) == hashes[revision], revision
        assert found["hashRevision"] == revision
    with Client(source.endpoint) as client:
        client.compact(max(hashes) - 5)
        assert client.put("after", "the compaction") > max(hashes)
    assert program.run(["archive", "verify", str(folder), f"--endpoints={source.endpoint}"], LONG_TIMEOUTS) == 0
    with running(restore(folder, (tmp_path / "last", newest))) as server, Client(server.endpoint) as client:
        client.compact(max(hashes) - 5)
        assert program.run(["archive", "verify", str(folder), f"--endpoints={server.endpoint}"], LONG_TIMEOUTS) == 0
        assert "the cluster and the archive are equal" in capsys.readouterr().out
