"""Data directories of earlier versions of actcd can always be opened, with all their data."""

import json
from pathlib import Path

import google_crc32c
import pytest

from actcd.cli.client.connection import CommandClient
from actcd.cli.client.du_sources import count_running
from actcd.cli.tools.output import ProgressLine
from actcd.client.settings import Settings
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.hashing import hash_kv
from actcd.core.progress import ignore_progress
from actcd.daemon.bootstrap.kept_history import KeptHistory
from actcd.daemon.seats.folder import Ids, SeatFolder
from actcd.files.filesystem import DISK
from actcd.proto.rpc_pb2 import CompactionRequest, HashKVRequest, PutRequest, SnapshotRequest, StatusRequest
from actcd.proto.usage_pb2 import DiskUsageRequest
from actcd.storage.bbolt.load import import_into
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.bbolt.status import verify_received
from actcd.storage.received_snapshot import replace_store, snapshot_path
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
    compacted = then.get("compacted", layouts.COMPACTED)
    server = Server(actcd(), tmp_path, {"log-level": "info"})
    layouts.unpack(then["files"], server.data_dir)
    with running(server):
        with connect(server.endpoint) as client:
            assert json.loads(json.dumps(layouts.answers(client, compacted))) == then["holds"]
            client.kv.Put(PutRequest(key=b"more", value=b"now"))
            now = layouts.answers(client, compacted)
        server.kill()
        server.start()
        with connect(server.endpoint) as client:
            assert layouts.answers(client, compacted) == now
    conversions_count = server.log_path.read_text().count("converting a store of an earlier release")
    assert conversions_count == (kept.stem in {"store-layout-1", "store-mixed", "store-layout-2"})
    assert "derived the key index again" not in server.log_path.read_text()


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
            usage = count_running(asking, DiskUsageRequest(), ProgressLine()).usage
    import_into(tmp_path / "db", copy := MemoryBackend())
    assert data_bytes == recount(copy)
    assert usage.total == counted(Store.open(copy).view().revisions(), compact_revision=revision - back)[b""]
    assert hash_kv(Store.open(copy).view(), 0, google_crc32c.extend).hash == expected


@pytest.fixture
def seat(tmp_path: Path) -> SeatFolder:
    layouts.unpack(json.loads((layouts.FOLDER / "store-layout-2.json").read_text())["files"], tmp_path)
    return SeatFolder(tmp_path)


def test_the_small_files_of_a_seat_are_read(seat: SeatFolder) -> None:
    assert (seat.id(Ids.CLUSTER), seat.id(Ids.FORMER)) == (0x1048541071E7B08F, 0xDA4CC45E71E7B08F)
    assert seat.source.endswith("10 keys at revision 33, restored as the cluster 1048541071e7b08f")
    files = layouts.pack(seat.path)
    KeptHistory(str(seat.path)).record(is_kept=True)  # is_kept() is also true for a file that it does not find
    assert layouts.pack(seat.path) == files


def test_a_received_snapshot_is_installed_and_its_checksums_are_used(seat: SeatFolder) -> None:
    path = snapshot_path(seat.snap, 1)
    content = path.read_bytes()
    replace_store(path, copy := MemoryBackend(), b"{}")
    assert (Store.open(copy).revision, Store.open(copy).view().count(b"\0", b"\0")) == (33, 10)
    path.write_bytes(content.replace(b"value 29", b"value 92"))
    with pytest.raises(BoltError, match="differs from the one that was received"):
        verify_received(path, DISK, ignore_progress)
