"""Snapshots between actcd and the real etcd, both ways: a restored server gives the same answers as its origin."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack, closing
from typing import TYPE_CHECKING, Final

import grpc
import pytest

from actcd.proto.rpc_pb2 import (
    AuthEnableRequest,
    AuthRoleAddRequest,
    AuthUserAddRequest,
    AuthUserGrantRoleRequest,
    HashKVRequest,
    MemberListRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    SnapshotRequest,
    StatusRequest,
    TxnRequest,
    WatchCreateRequest,
    WatchRequest,
)
from actcd.storage.bbolt.pages import TRAILER_SIZE_BYTES
from actcd.storage.bbolt.reader import BoltFile
from tests.e2e.client import CALL_TIMEOUT_S, CHANNEL_OPTIONS, connect, stubs
from tests.e2e.cluster import TIMING
from tests.e2e.harness import (
    ROOT,
    SHORT_TIMEOUTS,
    Server,
    actcd,
    etcd_tool,
    real_etcd,
    running,
)
from tests.e2e.recovery.snapshots import (
    EVERY_KEY,
    MAKERS,
    PROGRAMS,
    _run,
    fill,
    keys_state,
    restored,
    run_actcd,
    saved,
    state,
)
from tests.support.linux import needs_linux
from tests.support.samples import sampled

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = pytest.mark.e2e

SLOW_CLIENT_MEMORY_BYTES_MAX: Final = 24 << 20


def run_etcdutl(*arguments: str) -> subprocess.CompletedProcess[str]:
    """Run etcdutl 3.5.1. The caller checks the return code."""
    return _run([etcd_tool("etcdutl"), *arguments])


@pytest.fixture(scope="module", params=sampled(MAKERS, "actcd"))
def origin(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A server of each program with data, and a snapshot saved by etcdctl."""
    directory = tmp_path_factory.mktemp(f"origin-{request.param}")
    with running(Server(PROGRAMS[request.param](), directory, SHORT_TIMEOUTS)) as server:
        with connect(server.endpoint) as client:
            fill(client)
        saved(server, directory / "backup.db")
        yield server


@pytest.mark.parametrize("taker", MAKERS)
def test_a_restored_server_answers_as_its_origin(origin: Server, tmp_path: Path, taker: str) -> None:
    """Keys at every revision, leases with their keys, and hashes equal the origin's, for each pair of programs."""
    server, _ = restored(PROGRAMS[taker](), origin.directory / "backup.db", tmp_path / "taker")
    with running(server), connect(server.endpoint) as client, connect(origin.endpoint) as before:
        assert state(client) == state(before)
        written = client.kv.Put(PutRequest(key=b"k/3", value=b"after")).header.revision
        assert written == state(before)["revision"] + 1


def test_data_restored_by_etcdutl_can_be_migrated_before_the_first_start(origin: Server, tmp_path: Path) -> None:
    """Raft does not know the new cluster's members yet. A check with the old ones would wait forever."""
    server, _ = restored(real_etcd(), origin.directory / "backup.db", tmp_path / "taker")
    moved = run_actcd("migrate", f"--data-dir={server.data_dir}", "--to=actcd")
    assert moved.returncode == 0, moved.stderr
    server.program = actcd()
    with running(server), connect(server.endpoint) as client, connect(origin.endpoint) as before:
        assert state(client) == state(before)


def test_status_agrees_with_etcdutl(origin: Server) -> None:
    """Both tools report the same hash, revision and size, so that operators can use either."""
    path = str(origin.directory / "backup.db")
    ours, theirs = (
        run_actcd("snapshot", "status", path, "-w", "json"),
        run_etcdutl("snapshot", "status", path, "-w", "json"),
    )
    assert ours.returncode == theirs.returncode == 0, ours.stderr + theirs.stderr
    found, expected = json.loads(ours.stdout), json.loads(theirs.stdout)
    assert {name: found[name] for name in ("hash", "revision", "totalSize")} == {
        name: expected[name] for name in ("hash", "revision", "totalSize")
    }
    with connect(origin.endpoint) as client:
        assert (
            found["totalKey"]
            == client.kv.Range(RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY, count_only=True)).count
        )


def test_both_tools_restore_the_same_member(origin: Server, tmp_path: Path) -> None:
    """Ids depend only on names, addresses and the token, so members restored by different tools find each other."""
    listed = []
    path = origin.directory / "backup.db"
    for name in MAKERS:
        server, _ = restored(PROGRAMS[name](), path, tmp_path / name, "--initial-cluster-token=moved")
        with running(server), connect(server.endpoint) as client:
            answer = client.cluster.MemberList(MemberListRequest())
            listed.append((server.config()["initial-cluster"], answer))
            assert [member.name for member in answer.members] == ["default"]
            assert client.maintenance.Status(StatusRequest()).leader == answer.members[0].ID
    # The peer ports differ, so the ids are compared with those that each tool must derive from them.
    for initial_cluster, answer in listed:
        done = run_actcd(
            *("snapshot", "restore", str(path), f"--data-dir={tmp_path / f'{answer.header.member_id}'}"),
            *(f"--initial-cluster={initial_cluster}", "--initial-cluster-token=moved"),
            f"--initial-advertise-peer-urls={str(initial_cluster).partition('=')[2]}",
        )
        assert f"member {answer.members[0].ID:x} of cluster {answer.header.cluster_id:x}" in done.stdout


def test_a_watch_from_a_later_revision_ends_after_a_restore(origin: Server, tmp_path: Path) -> None:
    """A watch from a revision later than the snapshot ends with a compaction, instead of waiting forever."""
    bump = 1_000_000
    with connect(origin.endpoint) as client:
        before = state(client)
    flags = (f"--bump-revision={bump}", "--mark-compacted")
    server, _ = restored(actcd(), origin.directory / "backup.db", tmp_path / "bumped", *flags)
    with running(server), connect(server.endpoint) as client:
        now = client.kv.Range(RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY))
        assert now.header.revision == before["revision"] + bump
        assert list(now.kvs) == before["ranges"][before["revision"]]
        request = WatchRequest(
            create_request=WatchCreateRequest(key=EVERY_KEY, range_end=EVERY_KEY, start_revision=before["revision"] + 5)
        )
        answers = client.watch.Watch(iter([request]), timeout=CALL_TIMEOUT_S)
        assert next(answers).created
        assert next(answers).compact_revision == before["revision"] + bump
        answers.cancel()
        client.kv.Put(PutRequest(key=b"after", value=b"v"))
        bumped = [
            client.maintenance.HashKV(HashKVRequest()).hash,
            list(client.kv.Range(RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY)).kvs),
        ]
        path = saved(server, tmp_path / "bumped.db")
    taker, _ = restored(real_etcd(), path, tmp_path / "etcd")
    with running(taker), connect(taker.endpoint) as client:
        assert [
            client.maintenance.HashKV(HashKVRequest()).hash,
            list(client.kv.Range(RangeRequest(key=EVERY_KEY, range_end=EVERY_KEY)).kvs),
        ] == bumped


@pytest.mark.parametrize(
    "programs", [pytest.param(("actcd", "actcd", "actcd"), marks=pytest.mark.extended), ("etcd", "etcd", "actcd")]
)
def test_a_whole_cluster_is_restored(origin: Server, tmp_path: Path, programs: tuple[str, ...]) -> None:
    """After the loss of a cluster, each member is restored separately from one file, and they form one cluster."""
    servers = [
        Server(PROGRAMS[program](), tmp_path / name, name=name)
        for program, name in zip(programs, ("one", "two", "three"), strict=True)
    ]
    urls = {server.name: server.config()["listen-peer-urls"] for server in servers}
    cluster = ",".join(f"{name}={url}" for name, url in urls.items())
    with ExitStack() as stack:
        for server in servers:
            stack.callback(server.close)
            server.settings = {**TIMING, "initial-cluster": cluster, "initial-cluster-token": "again"}
            tool = run_actcd if server.program.name == "actcd" else run_etcdutl
            done = tool(
                *("snapshot", "restore", str(origin.directory / "backup.db"), f"--data-dir={server.data_dir}"),
                *(f"--name={server.name}", f"--initial-advertise-peer-urls={urls[server.name]}"),
                *(f"--initial-cluster={cluster}", "--initial-cluster-token=again"),
                *["--bump-revision=0"] * (tool is run_actcd),  # as in etcdutl
            )
            assert done.returncode == 0, done.stderr
            server.launch()
        clients = [stack.enter_context(connect(server.endpoint)) for server in servers]
        with connect(origin.endpoint) as before:
            expected = keys_state(before)
        for client in clients:
            request = RangeRequest(key=b"k/3")
            assert client.kv.Range(request, timeout=CALL_TIMEOUT_S, wait_for_ready=True).header.revision
            assert keys_state(client) == expected
        clients[0].kv.Put(PutRequest(key=b"k/3", value=b"again one cluster"))
        for client in clients:
            assert client.kv.Range(RangeRequest(key=b"k/3")).kvs[0].value == b"again one cluster"
        assert len({client.maintenance.HashKV(HashKVRequest()).hash for client in clients}) == 1


@pytest.mark.parametrize("engine", sampled(["native", "grpcio"], "native"))
@needs_linux
def test_a_slow_snapshot_is_consistent(tmp_path: Path, engine: str) -> None:
    """A slow client gets a consistent snapshot in spite of writes, and costs the server little memory."""
    value = os.urandom(1 << 16)
    engine_setting = {"engine": engine} if actcd().name == "actcd" else {}
    server = Server(actcd(), tmp_path / "actcd", {**SHORT_TIMEOUTS, **engine_setting})
    with closing(server), connect(server.endpoint) as client:
        server.start()
        for hundred in range(0, 1000, 100):
            requests = [PutRequest(key=b"k%d" % number, value=value) for number in range(hundred, hundred + 100)]
            for put in [client.kv.Put.future(request) for request in requests]:
                put.result()
        revision = client.kv.Range(RangeRequest(key=b"k1")).header.revision
        memory_bytes = server.memory_bytes("RssAnon")
        options = (*CHANNEL_OPTIONS, ("grpc.http2.lookahead_bytes", 1 << 16))
        with grpc.insecure_channel(server.endpoint, options=options) as channel:
            chunks = stubs(channel).maintenance.Snapshot(SnapshotRequest(), timeout=60.0)
            first = next(chunks)
            assert first.remaining_bytes > 60 << 20
            for number in range(200):
                client.kv.Put(PutRequest(key=b"k%d" % number, value=b"later"))
            assert server.memory_bytes("RssAnon") - memory_bytes < SLOW_CLIENT_MEMORY_BYTES_MAX
            content = first.blob + b"".join(chunk.blob for chunk in chunks)
    path = tmp_path / "backup.db"
    path.write_bytes(content)
    done = run_etcdutl("snapshot", "status", str(path), "-w", "json")
    assert json.loads(done.stdout)["revision"] == revision
    with BoltFile(path) as file:
        values = [kv for _, kv in file.items(b"key")]
    assert len(values) == 1000
    assert not any(b"later" in kv for kv in values)


def test_snapshots_under_writes_are_consistent(tmp_path: Path) -> None:
    """Transactions write two keys alike, and no snapshot may have different values of them."""
    with running(Server(actcd(), tmp_path / "actcd", SHORT_TIMEOUTS)) as server, connect(server.endpoint) as client:
        stop = threading.Event()

        def write() -> None:
            number = 0
            while not stop.is_set():
                number += 1
                both = [RequestOp(request_put=PutRequest(key=key, value=b"%d" % number)) for key in (b"a", b"b")]
                client.kv.Txn(TxnRequest(success=both))

        writer = threading.Thread(target=write)
        writer.start()
        try:
            for round_number in range(8):
                path = tmp_path / f"{round_number}.db"
                path.write_bytes(b"".join(chunk.blob for chunk in client.maintenance.Snapshot(SnapshotRequest())))
                with BoltFile(path) as file:
                    records = [kv for _, kv in file.items(b"key")]
                assert len(records) % 2 == 0
                assert [kv[-5:] for kv in records[::2]] == [kv[-5:] for kv in records[1::2]]
        finally:
            stop.set()
            writer.join()


def test_save_works_with_both_servers(origin: Server, tmp_path: Path) -> None:
    """`actcd snapshot save` works with both servers, and leaves only a complete file."""
    path = tmp_path / "saved.db"
    done = run_actcd("snapshot", "save", str(path), f"--endpoints={origin.endpoint}")
    assert done.returncode == 0, done.stderr
    assert run_etcdutl("snapshot", "status", str(path)).returncode == 0
    with connect(origin.endpoint) as client:
        revision = client.kv.Range(RangeRequest(key=b"k")).header.revision
    assert f" {revision}, " in run_actcd("snapshot", "status", str(path)).stdout
    failed = run_actcd("snapshot", "save", str(tmp_path / "other.db"), "--endpoints=127.0.0.1:1", "--dial-timeout=1s")
    assert failed.returncode == 1
    assert "no endpoint can be reached (127.0.0.1:1: Connection refused)" in failed.stderr
    assert [found.name for found in tmp_path.iterdir()] == ["saved.db"]


def test_an_interrupted_save_leaves_nothing(tmp_path: Path) -> None:
    """Ctrl-C during `snapshot save` removes the partial file. Other client commands simply end."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        where = f"--endpoints=127.0.0.1:{silent.getsockname()[1]}"
        command = [sys.executable, "-m", "actcd", "snapshot", "save", str(tmp_path / "saved.db"), where]
        with subprocess.Popen([*command, "--dial-timeout=30s"], cwd=ROOT, stderr=subprocess.PIPE, text=True) as save:
            silent.settimeout(CALL_TIMEOUT_S)
            with silent.accept()[0] as connection:
                assert connection.recv(1)  # its imports are over, during which Python can ignore an interrupt
                assert any(tmp_path.iterdir())
                save.send_signal(signal.SIGINT)
                assert save.communicate(timeout=CALL_TIMEOUT_S)[1].endswith("Error: interrupted\n")
    assert save.returncode == 1
    assert not list(tmp_path.iterdir())


def test_save_needs_root_if_auth_is_on(tmp_path: Path) -> None:
    """With auth on, only root may save a snapshot. The command accepts a name and a password."""
    path = tmp_path / "saved.db"
    with running(Server(actcd(), tmp_path / "actcd", SHORT_TIMEOUTS)) as server:
        with connect(server.endpoint) as client:
            client.auth.UserAdd(AuthUserAddRequest(name="root", password="of all evil"))
            client.auth.RoleAdd(AuthRoleAddRequest(name="root"))
            client.auth.UserGrantRole(AuthUserGrantRoleRequest(user="root", role="root"))
            client.auth.AuthEnable(AuthEnableRequest())
        save = ("snapshot", "save", str(path), f"--endpoints={server.endpoint}")
        refused = run_actcd(*save)
        assert (refused.returncode, path.exists()) == (1, False)
        assert "etcdserver: user name is empty" in refused.stderr
        assert run_actcd(*save, "--user=root:of all evil", "--dial-timeout=20s").returncode == 0
        path.unlink()
        where = {"ETCDCTL_ENDPOINTS": server.endpoint, "ETCDCTL_USER": "root:of all evil", "ETCDCTL_WRITE_OUT": "json"}
        assert run_actcd("snapshot", "save", str(path), **where).returncode == 0
        path.unlink()
        assert run_actcd("--endpoints", server.endpoint, "--user=root:of all evil", *save[:3]).returncode == 0
    assert run_etcdutl("snapshot", "status", str(path)).returncode == 0


def test_a_damaged_snapshot_leaves_nothing(origin: Server, tmp_path: Path) -> None:
    """A flipped bit is detected before anything is written, and a truncated file leaves nothing behind."""
    damaged = bytearray((origin.directory / "backup.db").read_bytes())
    damaged[len(damaged) // 2] ^= 4
    path = tmp_path / "damaged.db"
    path.write_bytes(damaged)
    server, done = restored(actcd(), path, tmp_path / "taker", expect_code=1)
    server.close()
    assert "damaged.db is damaged: expected sha256 " in done.stderr
    path.write_bytes(damaged[: len(damaged) // 2])
    server, done = restored(actcd(), path, tmp_path / "other", "--skip-hash-check", expect_code=1)
    server.close()
    assert "damaged.db is damaged at offset " in done.stderr
    assert not list((tmp_path / "taker").iterdir()) + list((tmp_path / "other").iterdir())


def test_a_database_without_a_hash_needs_a_flag(origin: Server, tmp_path: Path) -> None:
    """A file without a hash may have any content, so it needs --skip-hash-check, as with etcdutl."""
    path = tmp_path / "copied.db"
    path.write_bytes((origin.directory / "backup.db").read_bytes()[:-TRAILER_SIZE_BYTES])
    refused, done = restored(actcd(), path, tmp_path / "refused", expect_code=1)
    refused.close()
    assert "use --skip-hash-check" in done.stderr
    server, _ = restored(actcd(), path, tmp_path / "taker", "--skip-hash-check")
    with running(server), connect(server.endpoint) as client, connect(origin.endpoint) as before:
        assert state(client) == state(before)
