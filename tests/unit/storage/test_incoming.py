"""Snapshots from other members: only complete and valid ones are kept, and they replace the store atomically."""

from __future__ import annotations

import errno
import sys
from itertools import count
from pathlib import Path

import pytest
import structlog
from structlog.testing import capture_logs

from actcd.actors.snapshot_progress import EVERY_S, SnapshotProgress
from actcd.core.alarms.needed_space import RECEIVING_MARGIN_BYTES
from actcd.core.membership.member import Member
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.types import MemberId
from actcd.storage.bbolt.export import export
from actcd.storage.bbolt.load import import_into
from actcd.storage.bbolt.pages import BoltError
from actcd.storage.received_snapshot import (
    LOOK_EVERY_BYTES,
    CorruptSnapshotError,
    SnapshotFile,
    replace_store,
    snapshot_path,
)
from tests.support.memory_filesystem import MemoryFileSystem


def store_with(**keys: str) -> Store:
    """Return a store that has applied one entry per key."""
    store = Store.open(MemoryBackend())
    for name, value in keys.items():
        transaction = store.transaction()
        transaction.put(name.encode(), value.encode(), 0)
        transaction.end()
    store.bucket_put(Bucket.MEMBERS, b"a1", b"{}")
    store.advance(len(keys) + 7, 3)
    store.flush(sync=True)
    return store


def received(store: Store, folder: Path, index: int) -> Path:
    """Export *store* and receive the file."""
    source = folder / "exported"
    export(store.view(), source)
    data = source.read_bytes()
    file = SnapshotFile(folder, index, 1)
    for at in range(0, len(data), 5000):
        file.write(data[at : at + 5000])
    file.finish()
    file.keep()
    return snapshot_path(folder, index)


def live(backend: MemoryBackend) -> set[bytes]:
    """Return which of the tests' keys *backend* holds."""
    view = Store.open(backend).view()
    return {key for key in (b"a", b"b", b"old") if view.count(key, b"")}


def test_a_snapshot_replaces_the_store(tmp_path: Path) -> None:
    """Nothing of the old store remains, and the applied index is the sender's."""
    path = received(store_with(a="1", b="2"), tmp_path, 9)
    backend = store_with(old="x").backend
    assert isinstance(backend, MemoryBackend)
    replace_store(path, backend, b'{"voters":[1],"auto_leave":false}')
    store = Store.open(backend)
    assert (store.applied_index, store.applied_term, store.revision) == (9, 3, 3)
    assert live(backend) == {b"a", b"b"}
    assert store.bucket_get(Bucket.MEMBERS, b"a1") == b"{}"
    assert store.bucket_get(Bucket.META, b"confState") == b'{"voters":[1],"auto_leave":false}'
    assert not path.exists()


def test_members_come_from_the_raft_snapshot(tmp_path: Path) -> None:
    """A store from etcd 3.5.1 describes a member only as it was when it was added."""
    path = received(store_with(a="1"), tmp_path, 8)
    backend = MemoryBackend()
    Store.open(backend)
    member = Member(MemberId(0xA1), ("http://a:2380",), name="a", client_urls=("http://a:2379",))
    replace_store(path, backend, b"{}", [member])
    assert Store.open(backend).bucket_get(Bucket.MEMBERS, b"a1") == member.to_json()


def test_an_interrupted_replacement_has_no_applied_index(tmp_path: Path) -> None:
    """At the next start, the file still exists, and the store has no applied index."""
    path = received(store_with(a="1"), tmp_path, 8)
    whole = path.read_bytes()
    path.write_bytes(whole[: len(whole) // 2])
    backend = store_with(old="x").backend
    with pytest.raises(BoltError):
        replace_store(path, backend, b"{}")
    assert Store.open(backend).applied_index == 0
    path.write_bytes(whole)
    replace_store(path, backend, b"{}")
    assert Store.open(backend).applied_index == 8


def test_a_damaged_file_is_not_kept(tmp_path: Path) -> None:
    """Raft must not learn of a snapshot that cannot be loaded."""
    file = SnapshotFile(tmp_path, 9, 1)
    file.write(b"no database" * 1000)
    file.finish()
    with pytest.raises(CorruptSnapshotError):
        file.keep()
    assert list(tmp_path.iterdir()) == []


def test_a_snapshot_without_space_for_the_store_is_rejected() -> None:
    """The file alone would fit, but loading it would fill the disk of a running member."""
    fs, folder = MemoryFileSystem(RECEIVING_MARGIN_BYTES + 2 * LOOK_EVERY_BYTES), Path("snap")
    fs.make_folder(folder)
    file = SnapshotFile(folder, 9, 1, fs)
    file.write(bytes(LOOK_EVERY_BYTES))
    with pytest.raises(OSError, match="No space left"):
        file.write(bytes(LOOK_EVERY_BYTES))
    file.discard()
    assert fs.list(folder) == []
    fs.capacity_bytes = RECEIVING_MARGIN_BYTES - 1
    with pytest.raises(OSError, match="No space left"):
        SnapshotFile(folder, 9, 2, fs)
    assert fs.list(folder) == []


@pytest.mark.skipif(sys.platform == "darwin", reason="macOS has no fdatasync")
def test_a_file_is_not_kept_after_a_failed_sync(tmp_path: Path, monkeypatch) -> None:
    """The next sync would succeed without the lost pages."""

    def fail(_descriptor):
        raise OSError(errno.EIO, "lost pages")

    file = SnapshotFile(tmp_path, 9, 1)
    with monkeypatch.context() as patch:
        patch.setattr("os.fdatasync", fail)
        file.sync()
    with pytest.raises(OSError, match="lost pages"):
        file.write(b"more")
    with pytest.raises(OSError, match="lost pages"):
        file.keep()
    file.discard()


def test_a_transfer_that_breaks_off_leaves_nothing(tmp_path: Path) -> None:
    """Interrupted transfers must not fill the disk."""
    file = SnapshotFile(tmp_path, 9, 1)
    file.write(b"half")
    file.discard()
    assert list(tmp_path.iterdir()) == []


def test_a_snapshot_is_hashed_only_while_it_arrives(tmp_path, monkeypatch):
    monkeypatch.setattr("actcd.storage.bbolt.reader.sha256", lambda: pytest.fail("hashed again"))
    backend = MemoryBackend()
    replace_store(received(store_with(a="1"), tmp_path, 8), backend, b"{}")
    assert live(backend) == {b"a"}


def test_a_received_file_is_an_ordinary_database(tmp_path):
    """An earlier release can complete its installation."""
    backend = MemoryBackend()
    import_into(received(store_with(a="1"), tmp_path, 8), backend)
    assert live(backend) == {b"a"}


@pytest.mark.parametrize(
    "table_at", [None, -532, -20, -12, -5, -4], ids=["intact", "sum", "mark", "size", "huge size", "crc"]
)
def test_a_value_that_changes_after_its_arrival_is_not_installed(tmp_path, table_at):
    """That holds also if the table of checksums is damaged."""
    path = received(store_with(a="right"), tmp_path, 8)
    content = bytearray(path.read_bytes().replace(b"right", b"wrong"))
    if table_at is not None:
        content[table_at] ^= 1
    path.write_bytes(content)
    backend = MemoryBackend()
    with pytest.raises(BoltError, match=path.name):
        replace_store(path, backend, b"{}")
    assert Store.open(backend).applied_index == 0


def test_each_stage_is_logged_with_its_total_but_not_each_report(tmp_path):
    size_bytes = export(store_with(**{str(key): "x" * 100_000 for key in range(60)}).view(), tmp_path / "sent")
    seconds = count()
    with capture_logs() as lines:
        progress = SnapshotProgress(9, seconds.__next__, structlog.get_logger())
        file = SnapshotFile(tmp_path, 9, 1, progress=progress)
        with (tmp_path / "sent").open("rb") as sent:
            file.write(sent.read(20))
            while piece := sent.read(50_000):
                file.write(piece)
        file.keep()
        replace_store(snapshot_path(tmp_path, 9), MemoryBackend(), b"{}", progress=progress)
    assert {line["stage"] for line in lines} == {"bytes received", "bytes checked", "bytes imported"}
    assert all(0 < line["done"] <= line["total"] == size_bytes for line in lines)
    assert len(lines) <= next(seconds) / EVERY_S
