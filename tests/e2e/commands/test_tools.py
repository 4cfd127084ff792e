"""Tools on the data of real servers, actcd and etcd 3.5.1.

Their output equals the server's own answers, and they change nothing that they were not asked to change.
"""

import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from actcd.proto.rpc_pb2 import CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, PutRequest
from tests.e2e.client import connect
from tests.e2e.commands.tool_runs import run_tool
from tests.e2e.harness import Server, actcd, etcd_tool, real_etcd, run_etcdctl, running

pytestmark = pytest.mark.e2e

READERS = (
    ("hashkv", "{}"),
    ("dump-log", "{}"),
    ("dump-log", "{}", "--raw"),
    ("dump-db", "list-bucket", "{}"),
    ("dump-db", "hash", "{}"),
)


def told(*arguments: object) -> str:
    """Run a tool that must succeed, and return its output."""
    done = run_tool(*arguments)
    assert (done.returncode, done.stderr) == (0, ""), (arguments, done.stderr)
    return done.stdout


def ctl(server: Server, *arguments: str, stdin: str = "") -> str:
    """Run etcdctl, which must succeed, and return its output."""
    done = run_etcdctl(server, *arguments, stdin=stdin)
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout


def fill(server: Server) -> None:
    """Write data of every kind: keys with history, a lease, a user, a role. Compact at revision 20."""
    with connect(server.endpoint) as client:
        for number in range(25):
            client.kv.Put(PutRequest(key=b"key%d" % (number % 10), value=b"secret-value-%d" % number))
        lease = client.lease.LeaseGrant(LeaseGrantRequest(TTL=600)).ID
        client.kv.Put(PutRequest(key=b"leased", value=b"secret-value", lease=lease))
        client.kv.DeleteRange(DeleteRangeRequest(key=b"key3"))
        client.kv.Compact(CompactionRequest(revision=20))
    ctl(server, "txn", stdin='mod("key1") > "0"\n\nput key1 secret-value\ndel key2\n\nget key1\n\n')
    ctl(server, "user", "add", "alice:secret-value")
    ctl(server, "role", "add", "reader")
    ctl(server, "role", "grant-permission", "reader", "read", "key", "kez")
    ctl(server, "user", "grant-role", "alice", "reader")


def hash_of(server: Server, revision: int = 0) -> dict[str, int]:
    """The server's HashKV response, with the names that the tool uses."""
    answer: dict[str, Any] = json.loads(ctl(server, "endpoint", "hashkv", f"--rev={revision}", "-w", "json"))[0]
    hashed = answer["HashKV"]
    revision = revision or hashed["header"]["revision"]
    return {"hash": hashed["hash"], "hashRevision": revision, "compactRevision": hashed["compact_revision"]}


def fingerprint(folder: Path) -> dict[str, str]:
    """Times and hashes of all files below *folder*, by name."""
    return {
        str(path.relative_to(folder)): f"{path.stat().st_mtime_ns} {hashlib.sha256(path.read_bytes()).hexdigest()}"
        for path in sorted(folder.rglob("*"))
        if path.is_file()
    }


@pytest.fixture(scope="module", params=["actcd", "etcd"])
def stopped(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A stopped server with data. The file `hashes` in its directory has the server's own hashes."""
    program = actcd() if request.param == "actcd" else real_etcd()
    server = Server(program, tmp_path_factory.mktemp("tools"))
    with running(server):
        fill(server)
        for words in READERS[3:]:
            done = run_tool(*(word.format(server.data_dir) for word in words), "--timeout=10ms")
            assert done.returncode == 1, words
            assert "in use by another process" in done.stderr
        assert "entries shown" in told("dump-log", server.data_dir), "a log can be read while its member runs"
        hashes = [hash_of(server), hash_of(server, 25)]
        (server.directory / "hashes").write_text(json.dumps(hashes))
        server.stop()
        yield server


def test_hashkv_equals_the_servers_hash(stopped: Server) -> None:
    """The tool's hash equals the server's, for data of etcd and actcd, at any revision.

    It is used to compare a stopped member with running ones.
    """
    newest, older = json.loads((stopped.directory / "hashes").read_text())
    assert json.loads(told("hashkv", stopped.data_dir, "-w", "json")) == newest
    assert json.loads(told("hashkv", stopped.data_dir, "--rev=25", "-w", "json")) == older
    compacted = run_tool("hashkv", stopped.data_dir, "--rev=5")
    assert compacted.returncode == 1
    assert "required revision has been compacted" in compacted.stderr


def test_the_log_is_readable(stopped: Server) -> None:
    """The tool shows terms, indexes, membership changes and requests with their keys.

    Of values it shows only the sizes, and of passwords nothing.
    """
    text = told("dump-log", stopped.data_dir)
    rows = [line.split("\t") for line in text.splitlines() if line.count("\t") == 4][1:]
    assert [int(index) for _, index, *_ in rows] == list(range(1, len(rows) + 1))
    assert rows[0][2:4] == ["conf", "conf_change"]
    assert "method=ConfChangeAddNode" in rows[0][4]
    requests = [row[3] for row in rows]
    assert requests.count("put") == 26
    assert requests[-6:] == [
        "compaction",
        "txn",
        "auth_user_add",
        "auth_role_add",
        "auth_role_grant_permission",
        "auth_user_grant_role",
    ]
    assert 'put:<key:"key4" value:<15 bytes>>' in text
    assert 'success:<request_put:<key:"key1" value:<12 bytes>>>' in text
    assert "secret-value" not in text
    assert 'value:"secret-value-24"' in told("dump-log", stopped.data_dir, "--values")
    lines = [json.loads(line) for line in told("dump-log", stopped.data_dir, "-w", "json").splitlines()]
    assert lines[0]["term"] == int(rows[-1][0])
    assert len(lines) == len(rows) + 1


def test_the_buckets_are_shown(stopped: Server) -> None:
    """The data of both programs is shown in readable form, as etcd's buckets."""
    shown = json.loads(told("dump-db", "list-bucket", stopped.data_dir, "-w", "json"))
    counts = {each["bucket"]: each["items"] for each in shown}
    assert list(counts) == [
        "alarm", "auth", "authRoles", "authUsers", "cluster", "key", "lease", "members", "members_removed", "meta",
    ]  # fmt: skip
    assert [counts[name] for name in ("authRoles", "authUsers", "lease", "members")] == [1, 1, 1, 1]

    def items(bucket: str, *more: str) -> str:
        return told("dump-db", "iterate-bucket", stopped.data_dir, bucket, *more)

    newest = items("key", "--reverse", "--limit=2").splitlines()
    assert newest[0] == 'rev=29/1 key="key2" deleted'
    assert newest[1].startswith('rev=29/0 key="key1" value=<12 bytes> created=3 version=')
    assert "consistent_index=" in items("meta")
    assert "finishedCompactRev=20" in items("meta")
    assert items("authRoles") == 'role="reader" permissions=[READ "key".."kez"]\n'
    assert items("authUsers") == 'user="alice" roles=reader password=<hidden>\n'
    assert "ttl=600" in items("lease")


def test_readers_change_nothing(stopped: Server) -> None:
    """Reading tools change no byte, time or file name, because the data may be evidence."""
    before = fingerprint(stopped.data_dir)
    for words in READERS:
        told(*(word.format(stopped.data_dir) for word in words))
    assert fingerprint(stopped.data_dir) == before


def test_damage_is_reported_and_not_repaired(stopped: Server, tmp_path: Path) -> None:
    """Tools show a damaged log up to the damage, and exit with 1. They do not repair logs or stores."""
    data_dir = tmp_path / "damaged"
    shutil.copytree(stopped.data_dir, data_dir)
    (log,) = (data_dir / "member" / "wal").glob("*.wal")
    content = bytearray(log.read_bytes())
    at = content.index(b"secret-value-9")
    content[at : at + 1] = b"S"
    if stopped.program.name == "actcd":
        # LevelDB's own log may legitimately be torn, so the damage has to be in a table.
        assert run_tool("defrag", f"--data-dir={data_dir}").returncode == 0
        damaged = max((data_dir / "member" / "db").glob("*.ldb"), key=lambda table: table.stat().st_size)
    else:
        damaged = data_dir / "member" / "snap" / "db"
    log.write_bytes(content)
    store = bytearray(damaged.read_bytes())
    store[:4096] = bytes(4096)
    store[4096:8192] = bytes(len(store[4096:8192]))
    damaged.write_bytes(store)
    before = fingerprint(data_dir)
    done = run_tool("dump-log", data_dir)
    assert done.returncode == 1
    assert "is corrupt at offset" in done.stderr
    assert 'put:<key:"key8"' in done.stdout
    assert 'put:<key:"leased"' not in done.stdout
    for words in (("hashkv", data_dir), ("dump-db", "hash", data_dir)):
        done = run_tool(*words)
        assert (done.returncode, done.stdout) == (1, ""), words
        assert done.stderr.startswith("Error: "), done.stderr
        assert str(data_dir) in done.stderr
        assert "Traceback" not in done.stderr
    assert fingerprint(data_dir) == before


def test_data_migrate_from_etcd_to_actcd_and_back(tmp_path: Path) -> None:
    """Data migrate from etcd to actcd and back with the same member, revisions, leases and users, and accept writes."""
    etcd = Server(real_etcd(), tmp_path / "etcd")
    with running(etcd):
        fill(etcd)
        expected = hash_of(etcd)
        etcd.stop()
        there = tmp_path / "actcd" / "data"
        there.parent.mkdir()
        done = run_tool("migrate", f"--data-dir={etcd.data_dir}", "--to=actcd", f"--output-dir={there}")
        assert done.returncode == 0, done.stderr
        again = run_tool("migrate", f"--data-dir={etcd.data_dir}", "--to=actcd", f"--output-dir={there}")
        assert again.returncode == 1
        assert "exists" in again.stderr
        # At level 3.7 it would raise the cluster's version, and an etcd 3.5 does not start on such data.
        settings = {"emulated-version": "3.5"}
        ours = replace(etcd, program=actcd(), directory=tmp_path / "actcd", process=None, settings=settings)
        ours.start()
        try:
            assert hash_of(ours) == expected
            assert ctl(ours, "user", "get", "alice") == "User: alice\nRoles: reader\n"
            assert len(json.loads(ctl(ours, "lease", "list", "-w", "json"))["leases"]) == 1
            ctl(ours, "put", "from-actcd", "x")
            expected = hash_of(ours)
        finally:
            ours.kill()  # entries that only the log has must be migrated, too
        back = tmp_path / "back" / "data"
        back.parent.mkdir()
        done = run_tool("migrate", f"--data-dir={there}", "--to=etcd", f"--output-dir={back}")
        assert done.returncode == 0, done.stderr
        home = replace(etcd, directory=tmp_path / "back", process=None)
        home.start()
        try:
            assert hash_of(home) == expected
            assert ctl(home, "get", "from-actcd", "--print-value-only") == "x\n"
            assert len(json.loads(ctl(home, "lease", "list", "-w", "json"))["leases"]) == 1
            ctl(home, "put", "from-etcd", "x")
        finally:
            home.kill()


@pytest.mark.parametrize("snapshot_count", [2, 10_000], ids=["in-the-snapshot", "in-the-log"])
def test_data_with_v2_keys_is_converted_only_by_force(tmp_path: Path, snapshot_count: int) -> None:
    etcd = Server(real_etcd(), tmp_path, {"enable-v2": True, "snapshot-count": snapshot_count})
    with running(etcd):
        command = [etcd_tool("etcdctl"), f"--endpoints=http://{etcd.endpoint}", "set", "/service/leader", "a"]
        subprocess.run(command, env={"ETCDCTL_API": "2"}, capture_output=True, check=True, timeout=20)
        for _ in range(4):
            ctl(etcd, "put", "key", "value")
        etcd.stop()
        before, words = fingerprint(etcd.data_dir), ("migrate", f"--data-dir={etcd.data_dir}", "--to=actcd")
        done = run_tool(*words)
        assert done.returncode == 1
        assert "v2 API (1, such as '/service/leader')" in done.stderr
        assert fingerprint(etcd.data_dir).keys() == before.keys()
        assert run_tool(*words, "--force").returncode == 0


def test_defrag_frees_space(tmp_path: Path) -> None:
    """Deleted and compacted values are removed from the disk, and the member starts with its data unchanged."""
    server = Server(actcd(), tmp_path)
    with running(server):
        with connect(server.endpoint) as client:
            for number in range(40):
                client.kv.Put(PutRequest(key=b"key%d" % (number % 4), value=b"%03d" % number * 20_000))
        ctl(server, "compaction", "41")
        expected = hash_of(server)
        server.stop()
        other = run_tool("defrag", "--data-dir", tmp_path / "nothing")
        assert other.returncode == 1
        sizes = json.loads(told("defrag", "--data-dir", server.data_dir, "-w", "json"))
        assert sizes["sizeAfter"] < sizes["sizeBefore"] / 2
        server.start()
        assert hash_of(server) == expected
        locked = run_tool("defrag", "--data-dir", server.data_dir, "--timeout=10ms")
        assert locked.returncode == 1
        assert "in use by another process" in locked.stderr
