"""Data directories of earlier versions of actcd can always be opened, with all their data."""

import json
from pathlib import Path

import google_crc32c
import pytest

from actcd.cli.client.connection import CommandClient
from actcd.cli.client.du_sources import count_running
from actcd.cli.tools.output import Progress
from actcd.client.settings import Settings
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.proto.rpc_pb2 import CompactionRequest, HashKVRequest, PutRequest, SnapshotRequest, StatusRequest
from actcd.proto.usage_pb2 import DiskUsageRequest
from actcd.storage.bbolt.load import import_into
from tests.e2e import layouts
from tests.e2e.client import connect
from tests.e2e.harness import Server, actcd, running
from tests.support.data_sizes import recount
from tests.support.usage_model import counted

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("kept", sorted(layouts.FOLDER.glob("*.json")), ids=lambda path: path.stem)
def test_data_of_earlier_versions_can_be_opened(tmp_path: Path, kept: Path) -> None:
    """Data of an earlier version, left by a kill and partly only in the log, can be read, written and opened again."""
    then = json.loads(kept.read_text())
    server = Server(actcd(), tmp_path)
    layouts.unpack(then["files"], server.data_dir)
    with running(server):
        with connect(server.endpoint) as client:
            assert json.loads(json.dumps(layouts.answers(client))) == then["holds"]
            client.kv.Put(PutRequest(key=b"more", value=b"now"))
            now = layouts.answers(client)
        server.kill()
        server.start()
        with connect(server.endpoint) as client:
            assert layouts.answers(client) == now


@pytest.mark.parametrize("back", [0, 3])
@pytest.mark.parametrize("kept", sorted(layouts.FOLDER.glob("*.json")), ids=lambda path: path.stem)
def test_a_snapshot_has_the_old_and_the_new_records(tmp_path: Path, kept: Path, back: int) -> None:
    server = Server(actcd(), tmp_path)
    layouts.unpack(json.loads(kept.read_text())["files"], server.data_dir)
    with running(server), connect(server.endpoint) as client:
        revision = client.kv.Put(PutRequest(key=b"key2", value=b"now")).header.revision
        client.kv.Compact(CompactionRequest(revision=revision - back, physical=True))
        client.kv.Put(PutRequest(key=b"key3", value=b"now"))
        (tmp_path / "db").write_bytes(b"".join(each.blob for each in client.maintenance.Snapshot(SnapshotRequest())))
        expected = client.maintenance.HashKV(HashKVRequest()).hash
        data_bytes = client.maintenance.Status(StatusRequest()).dbSize
        with CommandClient([server.endpoint], Settings(timeout_s=60)) as asking:
            usage = count_running(asking, DiskUsageRequest(), Progress()).usage
    import_into(tmp_path / "db", copy := MemoryBackend())
    assert data_bytes == recount(copy)
    assert usage.total == counted(Store.open(copy).view().revisions())[b""]
    assert hash_kv(Store.open(copy).view(), 0, google_crc32c.extend).hash == expected
