"""The log and the real etcd: etcd starts from a log of actcd, and actcd reads a log of etcd."""

from __future__ import annotations

import base64
import hashlib
import json
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest
from google.protobuf.message import DecodeError

from actcd.core.raft.messages import (
    ConfChange,
    ConfChangeType,
    ConfState,
    Entry,
    EntryType,
    HardState,
    Snapshot,
    SnapshotMetadata,
)
from actcd.core.types import Index, MemberId, Term
from actcd.files.errors import FileLocked
from actcd.files.filesystem import PosixFileSystem
from actcd.proto import raft_internal_pb2, rpc_pb2
from actcd.wal.codec import Metadata, decode_conf_change, encode_conf_change
from actcd.wal.log import WriteAheadLog, valid_snapshots
from actcd.wal.segment import segment_names
from tests.e2e.harness import Server, real_etcd, run_etcdctl, running

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.e2e

TERM = Term(2)
FROM_THE_START = (Index(0), Term(0))
KEYS = tuple(f"key-{number:04}" for number in range(300))
SEGMENT_SIZE_BYTES = 16_384


def first_eight_bytes(*parts: bytes) -> int:
    """Derive an id like etcd: the start of a SHA-1."""
    return int.from_bytes(hashlib.sha1(b"".join(parts)).digest()[:8], "big")


def peer_url(server: Server) -> str:
    """The only peer URL of a single-member cluster."""
    return str(server.config()["initial-advertise-peer-urls"])


def identity(server: Server) -> Metadata:
    """Member id and cluster id of a new single-member cluster with etcd's default token."""
    member = first_eight_bytes(peer_url(server).encode(), b"etcd-cluster")
    return Metadata(MemberId(member), first_eight_bytes(member.to_bytes(8, "big")))


def put(key: str, value: str) -> bytes:
    """The data of an entry that puts a key."""
    request = rpc_pb2.PutRequest(key=key.encode(), value=value.encode())
    return raft_internal_pb2.InternalRaftRequest(
        header=raft_internal_pb2.RequestHeader(ID=1), put=request
    ).SerializeToString()


def first_entries(server: Server) -> list[Entry]:
    """The entries of a new single-member cluster before the first request."""
    member = identity(server).node_id
    context = json.dumps({"id": member, "peerURLs": [peer_url(server)], "name": server.name})
    change = ConfChange(ConfChangeType.ADD_NODE, member, context=context.encode())
    return [
        Entry(Term(1), Index(1), EntryType.CONF_CHANGE, encode_conf_change(change)),
        Entry(TERM, Index(2), EntryType.NORMAL, b""),
    ]


def write_log(server: Server) -> None:
    """Write a log with all KEYS in several segments, in batches of different sizes."""
    folder = server.data_dir / "member" / "wal"
    fs = PosixFileSystem()
    fs.make_folder(folder.parent / "snap")
    metadata = identity(server)
    entries = first_entries(server)
    entries += [
        Entry(TERM, Index(3 + number), EntryType.NORMAL, put(key, f"value of {key} " * (number % 9)))
        for number, key in enumerate(KEYS)
    ]
    log = WriteAheadLog.create(folder, fs, metadata, segment_size_bytes=SEGMENT_SIZE_BYTES)
    written = 0
    for size in [1, 1, 7, 40, 100, 13, len(entries)]:
        batch = entries[written : written + size]
        written += len(batch)
        log.append(batch, HardState(TERM, metadata.node_id, batch[-1].index))
        log.sync()
    log.close()
    assert len(segment_names(folder, fs)) > 2


def keys_served(server: Server) -> dict[str, str]:
    """All keys and values as etcdctl reads them."""
    result = run_etcdctl(server, "get", "", "--prefix", "--write-out=json")
    assert result.returncode == 0, result.stderr
    response = json.loads(result.stdout)
    assert int(response["header"]["cluster_id"]) == identity(server).cluster_id
    assert int(response["header"]["member_id"]) == identity(server).node_id

    def text(field: str) -> str:
        return base64.b64decode(field).decode()

    return {text(kv["key"]): text(kv.get("value", "")) for kv in response["kvs"]}


def read_log(folder: Path) -> dict[str, str]:
    """The puts in a log, and its membership changes under the member's id."""
    log, replay = WriteAheadLog.open(folder, PosixFileSystem(), FROM_THE_START)
    log.close()
    found = {}
    for entry in replay.entries:
        if entry.type is EntryType.CONF_CHANGE:
            change = decode_conf_change(entry.data)
            found[f"member {change.node_id:x}"] = change.context.decode()
            continue
        # etcd 3.5 publishes a member's attributes through its retired v2 API, in a different message.
        with suppress(DecodeError):
            request = raft_internal_pb2.InternalRaftRequest.FromString(entry.data)
            if request.HasField("put"):
                found[request.put.key.decode()] = request.put.value.decode()
    return found


def test_etcd_starts_from_a_log_of_actcd(tmp_path: Path) -> None:
    """The real etcd replays segments of actcd without a database, and serves their keys under the same ids."""
    server = Server(real_etcd(), tmp_path)
    write_log(server)
    with running(server):
        served = keys_served(server)
    assert served == {key: f"value of {key} " * (number % 9) for number, key in enumerate(KEYS)}


def test_actcd_reads_a_log_that_etcd_has_continued(tmp_path: Path) -> None:
    """After etcd has appended to a log of actcd and was killed, actcd reads the whole log as one chain."""
    server = Server(real_etcd(), tmp_path)
    write_log(server)
    with running(server):
        for number in range(5):
            assert run_etcdctl(server, "put", f"later-{number}", "x" * 700).returncode == 0
        server.kill()
        found = read_log(server.data_dir / "member" / "wal")
    assert {*KEYS, *(f"later-{number}" for number in range(5))} <= set(found)


def test_actcd_reads_a_log_of_etcd(tmp_path: Path) -> None:
    """The log of a killed etcd has every put that etcd acknowledged."""
    server = Server(real_etcd(), tmp_path)
    with running(server):
        for number in range(20):
            assert run_etcdctl(server, "put", f"key-{number}", f"value-{number}" * number).returncode == 0
        server.kill()
        folder = server.data_dir / "member" / "wal"
        found = read_log(folder)
        metadata = identity(server)
        log, replay = WriteAheadLog.open(folder, PosixFileSystem(), FROM_THE_START)
        log.close()
        url = peer_url(server)
    assert replay.metadata == metadata
    assert replay.hard_state.vote == metadata.node_id
    assert replay.hard_state.commit >= replay.entries[-1].index - 1
    assert [entry.index for entry in replay.entries] == list(range(1, len(replay.entries) + 1))
    member = json.loads(found.pop(f"member {metadata.node_id:x}"))
    assert member == {"id": metadata.node_id, "peerURLs": [url], "name": server.name}
    expected = {f"key-{number}": f"value-{number}" * number for number in range(20)}
    assert expected.items() <= found.items()


def test_snapshot_records_of_etcd_are_valid(tmp_path: Path) -> None:
    """The snapshot records in etcd's log are valid, and the entries after the newest snapshot are read."""
    server = Server(real_etcd(), tmp_path, {"snapshot-count": 20})
    fs = PosixFileSystem()
    with running(server):
        for number in range(60):
            assert run_etcdctl(server, "put", f"key-{number}", "value").returncode == 0
        server.kill()
        folder = server.data_dir / "member" / "wal"
        newest = max(valid_snapshots(folder, fs))
        log, replay = WriteAheadLog.open(folder, fs, newest)
        log.close()
    assert newest[0] > 20
    assert replay.entries[0].index == newest[0] + 1


def test_etcd_reads_a_snapshot_record_of_actcd(tmp_path: Path) -> None:
    """A snapshot record with its conf state, appended by actcd to a log of etcd, does not disturb etcd."""
    server = Server(real_etcd(), tmp_path)
    with running(server):
        assert run_etcdctl(server, "put", "before", "1").returncode == 0
        server.stop()
        metadata = identity(server)
        log, replay = WriteAheadLog.open(server.data_dir / "member" / "wal", PosixFileSystem(), FROM_THE_START)
        last = replay.entries[-1]
        snapshot = Snapshot(SnapshotMetadata(ConfState((metadata.node_id,)), last.index, last.term))
        log.append([], replay.hard_state._replace(commit=last.index), snapshot)
        log.close()
        server.start()
        assert keys_served(server) == {"before": "1"}


def test_a_log_in_use_by_etcd_is_locked(tmp_path: Path) -> None:
    """A log that etcd uses is locked, because two servers on one log would destroy it."""
    with running(Server(real_etcd(), tmp_path)) as server, pytest.raises(FileLocked, match="file already locked"):
        WriteAheadLog.open(server.data_dir / "member" / "wal", PosixFileSystem(), FROM_THE_START)
