"""`actcd snapshot`: its flags and its output. A failed restore leaves nothing behind."""

from __future__ import annotations

import errno
import json
import os
from contextlib import closing
from hashlib import sha256
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.cli.client import program
from actcd.cli.data.new_directory import NewDirectory
from actcd.cli.serve.arguments import RunTool, parse
from actcd.cli.tools import programs
from actcd.cli.tools.programs import EXIT_BAD_ARGUMENTS, EXIT_FAILED
from actcd.cli.tools.snapshot import SNAPSHOT, format_status
from actcd.core.apply.applier import Applier
from actcd.core.mvcc.backend import MemoryBackend
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import Entry, EntryType, HardState
from actcd.core.restores import EPOCH_S
from actcd.core.sizes import human_size
from actcd.core.wire.varint import field
from actcd.daemon.bootstrap.datadir import RESTORE_WORK, take
from actcd.files.filesystem import PosixFileSystem
from actcd.files.unfinished import Unfinished
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.storage.bbolt.export import export
from actcd.storage.bbolt.status import Status, read_status
from actcd.storage.leveldb import open_leveldb
from actcd.wal.codec import Metadata
from actcd.wal.log import WriteAheadLog, valid_snapshots
from tests.support.data_sizes import recount

if TYPE_CHECKING:
    from pathlib import Path

TABLE = """\
+----------+----------+------------+------------+---------+
|   HASH   | REVISION | TOTAL KEYS | TOTAL SIZE | VERSION |
+----------+----------+------------+------------+---------+
| fe01cf57 |       10 |          7 |     2.1 MB |   3.6.0 |
+----------+----------+------------+------------+---------+"""

STATUS = Status(hash=0xFE01CF57, revision=10, key_count=7, size_bytes=2_125_824, version="3.6.0")


def run(arguments: list[str]) -> int:
    return programs.run(SNAPSHOT, arguments)


def save(path, flag):
    return program.run(["snapshot", "save", str(path), flag], {})


@pytest.fixture
def snapshot(tmp_path: Path) -> Path:
    """Return a small snapshot with its hash, at revision 3, with two keys."""
    return make_snapshot(tmp_path)


def make_snapshot(directory: Path, buckets: dict[Bucket, tuple[bytes, bytes]] | None = None) -> Path:
    """Return a snapshot with two keys and one more item in each of *buckets*."""
    store = Store.open(MemoryBackend())
    for index, key in enumerate((b"a", b"b"), 1):
        transaction = store.transaction()
        transaction.put(key, b"v")
        transaction.end()
        store.advance(index, 9)
    for bucket, (key, value) in (buckets or {}).items():
        store.bucket_put(bucket, key, value)
    store.flush()
    path = directory / "backup.db"
    export(store.view(), path)
    content = path.read_bytes()
    path.write_bytes(content + sha256(content).digest())
    return path


def test_the_tool_parses_its_own_arguments() -> None:
    """Flags after `snapshot` are the tool's own, not the server's."""
    assert parse(["snapshot", "status", "x", "-w", "json"], {}) == RunTool("snapshot", ("status", "x", "-w", "json"))


@pytest.mark.parametrize(
    ("how", "text"),
    [
        ("simple", "fe01cf57, 10, 7, 2.1 MB, 3.6.0"),
        ("json", '{"hash":4261531479,"revision":10,"totalKey":7,"totalSize":2125824,"version":"3.6.0"}'),
        ("fields", '"Hash" : 4261531479\n"Revision" : 10\n"Keys" : 7\n"Size" : 2125824\n"Version" : "3.6.0"'),
        (
            "table",
            TABLE,
        ),
    ],
)
def test_status_formats(how: str, text: str) -> None:
    """Scripts read etcdutl's formats."""
    assert format_status(STATUS, how) == text


@pytest.mark.parametrize(
    ("size_bytes", "text"),
    [(0, "0 B"), (999, "999 B"), (1000, "1.0 kB"), (20480, "20 kB"), (9_960_000, "10 MB"), (1_500_000_000, "1.5 GB")],
)
def test_sizes_are_those_of_etcdutl(size_bytes: int, text: str) -> None:
    """Units are powers of a thousand, with one decimal below ten."""
    assert human_size(size_bytes) == text


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        ([], "one of save, status and restore is needed"),
        (["frobnicate"], "expected one of save, status, restore"),
        (["status"], "'actcd snapshot status' needs FILE, 0 given"),
        (["status", "x", "-w", "xml"], "expected one of simple, json, fields, table"),
        (["restore", "x", "--mark-compacted=false"], "except with --bump-revision=0"),
        (["restore", "x", "--mark-compacted", "--bump-revision=0"], "leave out --mark-compacted"),
        (["restore", "x", "--mark-compacted=maybe", "--bump-revision=5"], 'invalid argument "maybe"'),
        (["restore", "x", "--initial-cluster=default=ftp://h:1"], "URL scheme must be http"),
        (["save", "x", "--endpoints=a:1,b:2"], "one selected node, not multiple"),
        (["save", "x", "--endpoints="], "give one endpoint"),
        (["save", "x", "--dial-timeout=soon"], "--dial-timeout"),
    ],
)
def test_bad_arguments(arguments: list[str], text: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is etcd's for invalid arguments, and no file is read."""
    assert run(arguments) == EXIT_BAD_ARGUMENTS
    assert text in capsys.readouterr().err


def test_a_restored_directory_is_complete(snapshot: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Store, raft snapshot and log agree on the start of the new cluster: one entry per member."""
    data_dir, wal_dir = tmp_path / "data", tmp_path / "elsewhere" / "wal"
    cluster = "a=http://127.0.0.1:1,b=http://127.0.0.1:2,c=http://127.0.0.1:3"
    arguments = ["restore", str(snapshot), f"--data-dir={data_dir}", f"--wal-dir={wal_dir}", "--name=b"]
    urls = "--initial-advertise-peer-urls=http://127.0.0.1:2"
    assert run([*arguments, f"--initial-cluster={cluster}", urls, "--bump-revision=1000000000"]) == 0
    printed = capsys.readouterr()
    assert "2 keys, 0 leases, revision 1000000003" in printed.out
    assert valid_snapshots(wal_dir, PosixFileSystem()) == {(0, 0), (3, 1)}
    assert [path.name for path in (data_dir / "member" / "snap").iterdir()] == [
        "0000000000000001-0000000000000003.snap"
    ]
    backend = open_leveldb(data_dir / "member" / "db")
    store = Store.open(backend)
    assert (store.revision, store.applied_index, store.applied_term) == (1_000_000_003, 3, 1)
    names = [json.loads(value)["name"] for _, value in store.bucket_items(Bucket.MEMBERS)]
    backend.close()
    assert sorted(names) == ["a", "b", "c"]


TWO_MEMBERS = "--initial-cluster=default=http://localhost:2380,b=http://b:1"


@pytest.mark.parametrize(("elapsed_s", "revision"), [(70, 7_000_000), (71, 7_100_000)])
def test_several_members_get_a_number_by_which_each_restore_rises_above_the_last(
    snapshot, tmp_path, monkeypatch, capsys, elapsed_s, revision
):
    monkeypatch.setattr("actcd.cli.data.restore.time", SimpleNamespace(time=lambda: EPOCH_S + elapsed_s))
    words, flag = (
        ["restore", str(snapshot), f"--data-dir={tmp_path / 'data'}", TWO_MEMBERS],
        f"--bump-revision={revision - 3}",
    )
    assert run(words) == EXIT_FAILED
    assert f"{flag}," in capsys.readouterr().err
    assert run([*words, flag]) == 0
    assert f"revision {revision}\n" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "flags", "revision"),
    [
        ("actcd", "", 7_000_000),
        ("actcd", "--mark-compacted", 7_000_000),
        ("actcd", f"{TWO_MEMBERS} --bump-revision=0", 3),
        ("etcdutl", TWO_MEMBERS, 3),
        ("actcd", "--bump-revision=5", 8),
        ("actcd", "--bump-revision=5 --mark-compacted", 8),
        ("actcd", "--bump-revision=0", 3),
        ("actcd", "--bump-revision=0 --mark-compacted=false", 3),
        ("not-etcdutl", "", 7_000_000),
        ("etcdutl", "", 3),
        ("etcdctl", "", 3),
        ("etcdutl", "--bump-revision=5 --mark-compacted", 8),
    ],
)
def test_the_revision_rises_except_by_request_or_under_etcds_names(
    snapshot, tmp_path, monkeypatch, name, flags, revision
):
    monkeypatch.setattr("sys.argv", [f"/usr/bin/{name}"])
    monkeypatch.setattr("actcd.cli.data.restore.time", SimpleNamespace(time=lambda: EPOCH_S + 70))
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'data'}", *flags.split()]) == 0
    with closing(open_leveldb(tmp_path / "data" / "member" / "db")) as backend:
        store = Store.open(backend)
        assert (store.revision, store.compact_revision) == (revision, -1 if revision == 3 else revision)


@pytest.mark.parametrize("flag", ["--bump-revision=5", "--mark-compacted"])
def test_etcdutl_needs_both_flags_to_raise_the_revision(monkeypatch, capsys, flag):
    monkeypatch.setattr("sys.argv", ["etcdutl"])
    assert run(["restore", "x", flag]) == EXIT_BAD_ARGUMENTS
    assert "--mark-compacted required if --bump-revision > 0" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["--name=x"], 'couldn\'t find local name "x"'),
        (["--initial-advertise-peer-urls=http://127.0.0.1:7"], "missing from"),
        (["--bump-revision=9223372036854775807", "--mark-compacted"], "the highest is 9223372036854775807"),
        (["--bump-revision=9223372036854775000", "--mark-compacted"], "new writes need room below it"),
    ],
)
def test_a_failed_restore_leaves_nothing(
    snapshot: Path, tmp_path: Path, arguments: list[str], text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """A second attempt must not find remains of the first."""
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'data'}", *arguments]) == EXIT_FAILED
    assert text in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["backup.db"]


@pytest.mark.parametrize("bucket", [Bucket.LEASE, Bucket.MEMBERS, Bucket.ALARM])
def test_content_that_would_prevent_a_start_is_rejected(
    tmp_path: Path, bucket: Bucket, capsys: pytest.CaptureFixture[str]
) -> None:
    """The result is opened in the same way as by a member, so invalid items are found immediately, not at the start."""
    path = make_snapshot(tmp_path, {bucket: (b"\xff", b"\xff")})
    code = run(["restore", str(path), f"--data-dir={tmp_path / 'data'}"])
    if bucket is Bucket.MEMBERS:  # these are replaced by the members of the new cluster
        assert code == 0
    else:
        assert code == EXIT_FAILED
        assert "contains an invalid" in capsys.readouterr().err
        assert not (tmp_path / "data").exists()


def test_a_directory_in_use_is_left_alone(snapshot: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """No existing file is overwritten or removed."""
    data_dir = tmp_path / "data"
    data_dir.mkdir()
    (data_dir / "precious").touch()
    assert run(["restore", str(snapshot), f"--data-dir={data_dir}"]) == EXIT_FAILED
    assert "is not empty" in capsys.readouterr().err
    wal_dir = tmp_path / "wal"
    wal_dir.mkdir()
    (wal_dir / "precious.wal").touch()
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'other'}", f"--wal-dir={wal_dir}"]) == EXIT_FAILED
    assert f"is not empty: choose another one, or move {wal_dir / 'precious.wal'} away" in capsys.readouterr().err
    assert sorted(path.name for path in tmp_path.iterdir()) == ["backup.db", "data", "wal"]
    assert [path.name for path in data_dir.iterdir()] == ["precious"]


@pytest.mark.parametrize("wal", ["log", "data/log", "data/member/wal"])
def test_a_restore_onto_empty_volumes(snapshot: Path, tmp_path: Path, wal: str) -> None:
    """They contain lost+found, and the data's may contain the snapshot. A failed restore leaves them as they were."""
    data_dir, wal_dir = tmp_path / "data", tmp_path / wal
    for volume in (data_dir, wal_dir):
        (volume / "lost+found").mkdir(parents=True)
    (data_dir / "backup.db").write_bytes(b"damaged" * 2000)
    before = sorted(tmp_path.rglob("*"))
    arguments = ["restore", str(data_dir / "backup.db"), f"--data-dir={data_dir}", f"--wal-dir={wal_dir}"]
    assert run([*arguments, "--skip-hash-check"]) == EXIT_FAILED
    assert sorted(tmp_path.rglob("*")) == before
    (data_dir / "backup.db").write_bytes(snapshot.read_bytes())
    assert run(arguments) == 0
    assert sorted(path.suffix or path.name for path in wal_dir.iterdir()) == [".wal", "lost+found"]
    assert run(arguments) == EXIT_FAILED


def test_a_store_is_not_restored_over_itself(snapshot: Path, tmp_path: Path) -> None:
    """The store in a data directory of etcd is a valid snapshot."""
    store = tmp_path / "data" / "member" / "snap" / "db"
    store.parent.mkdir(parents=True)
    store.write_bytes(snapshot.read_bytes())
    assert run(["restore", str(store), f"--data-dir={tmp_path / 'data'}"]) == EXIT_FAILED
    assert store.read_bytes() == snapshot.read_bytes()


@pytest.mark.parametrize("version", ["3.8.0", "next"])
def test_a_newer_cluster_version_is_dropped(tmp_path, capsys, version):
    """Members agree on a version that all of them know.

    A snapshot of a newer etcd would have one that none of them knows.
    """
    path = make_snapshot(
        tmp_path, {Bucket.CLUSTER: (b"clusterVersion", version.encode()), Bucket.META: (b"storageVersion", b"3.8.0")}
    )
    assert read_status(path).version == "3.8.0"
    assert run(["restore", str(path), f"--data-dir={tmp_path / 'data'}"]) == 0
    assert f"from a cluster of version {version}" in capsys.readouterr().err
    backend = open_leveldb(tmp_path / "data" / "member" / "db")
    store = Store.open(backend)
    left = (store.bucket_get(Bucket.CLUSTER, b"clusterVersion"), store.bucket_get(Bucket.META, b"storageVersion"))
    backend.close()
    assert left == (None, None)


def test_a_store_is_not_saved_with_the_log_of_another(snapshot, tmp_path, capsys):
    data_dir, wal_dir, saved = tmp_path / "aside", tmp_path / "wal", tmp_path / "saved.db"
    assert run(["restore", str(snapshot), f"--data-dir={data_dir}"]) == 0
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'new'}", f"--wal-dir={wal_dir}"]) == 0
    assert run(["save", str(saved), f"--data-dir={data_dir}", f"--wal-dir={wal_dir}"]) == EXIT_BAD_ARGUMENTS
    assert "has its own log" in capsys.readouterr().err
    assert not saved.exists()
    assert run(["save", str(saved), f"--data-dir={data_dir}", f"--wal-dir={data_dir}/member/wal"]) == 0
    assert run(["save", str(saved), f"--data-dir={tmp_path / 'new'}", f"--wal-dir={wal_dir}"]) == 0


def test_missing_files_are_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A misspelt name is the most common mistake."""
    assert run(["status", str(tmp_path / "none")]) == EXIT_FAILED
    assert capsys.readouterr().err == f"Error: {tmp_path / 'none'}: No such file or directory\n"
    assert save(tmp_path / "none" / "s.db", "--endpoints=127.0.0.1:1") == EXIT_FAILED
    assert capsys.readouterr().err == f"Error: {tmp_path / 'none'}: No such file or directory\n"


def test_a_running_restore_is_not_disturbed_by_a_second_one(snapshot, tmp_path, capsys):
    data = tmp_path / "data"
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'model'}"]) == 0
    with NewDirectory(data, data / "member/wal", None).building() as work:
        (tmp_path / "model/member/db").rename(work / "db")
        for name in ("snap", "wal"):
            (tmp_path / "model/member" / name).replace(data / "member" / name)
        assert run(["restore", str(snapshot), f"--data-dir={data}"]) == EXIT_FAILED
    assert "another restore" in capsys.readouterr().err
    assert sorted(path.name for path in data.glob("*/*")) == ["db", "snap", "wal"]


def test_a_restore_writes_nothing_beside_an_existing_member_folder(snapshot, tmp_path):
    """In a container with a volume at that folder, the data directory itself may be read-only."""
    (tmp_path / "data" / "member").mkdir(parents=True)
    os.utime(tmp_path / "data", (0, 0))
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path}/data"]) == 0
    assert (tmp_path / "data").stat().st_mtime == 0


@pytest.mark.parametrize("folder", ["", "member"])
@pytest.mark.parametrize("term", [1, 2])
def test_a_repeated_restore_removes_no_log_that_a_member_has_used(snapshot, tmp_path, term, folder):
    data, wal = tmp_path / "data", tmp_path / "wal"
    (data / folder).mkdir(parents=True)
    os.close(Unfinished(data / folder, RESTORE_WORK)._descriptor)  # killed
    WriteAheadLog.create(wal, PosixFileSystem(), Metadata(1, 1), hard_state=HardState(term, 1, 0)).close()
    assert run(["restore", str(snapshot), f"--data-dir={data}", f"--wal-dir={wal}"]) == (
        0 if term == 1 else EXIT_FAILED
    )
    assert any(wal.glob("*.wal"))


def test_du_names_a_file_with_an_invalid_record(tmp_path, capsys):
    store = Store.open(MemoryBackend())
    transaction = store.transaction()
    transaction.put(b"key", b"value")
    transaction.end()
    store.flush()
    export(store.view(), path := tmp_path / "db")
    ((_, record),) = store.view().revisions()
    path.write_bytes(path.read_bytes().replace(record, b"\xff" * len(record)))
    assert program.run(["du", f"--from={path}"], {}) == EXIT_FAILED
    assert f"{path} contains an invalid record" in capsys.readouterr().err


@pytest.fixture
def stopped(snapshot, tmp_path):
    """A data directory at revision 3, whose log ends with entry 1."""
    assert run(["restore", str(snapshot), f"--data-dir={tmp_path / 'data'}", "--bump-revision=0"]) == 0
    return tmp_path / "data"


def append(data_dir, *requests):
    wal, _ = WriteAheadLog.open(data_dir / "member" / "wal", PosixFileSystem(), (1, 1))
    with closing(wal):
        entries = [Entry(1, index, EntryType.NORMAL, each) for index, each in enumerate(requests, 2)]
        wal.append(entries, HardState(1, 0, entries[-1].index))


@pytest.mark.parametrize(
    ("error", "revision", "text"),
    [
        (KeyError("a bug"), 4, "Entry 3 cannot be applied: KeyError: 'a bug'.\nThe snapshot lacks the entries 3 to 4"),
        (OSError(errno.EIO, "the disk fails"), None, "the disk fails"),
        (MemoryError(), None, "too little memory to apply entry 3"),
    ],
)
def test_a_save_leaves_out_entries_only_for_their_own_fault(stopped, monkeypatch, capsys, error, revision, text):
    """The entry fails after its change, which must not reach the snapshot."""
    append(stopped, *[InternalRaftRequest(put={"key": b"k"}).SerializeToString()] * 3)
    apply, saved = Applier.apply, stopped.with_name("saved")

    def fail_at_3(applier, entries, term):
        apply(applier, entries, term)
        if entries[0].index == 3:
            raise error

    monkeypatch.setattr(Applier, "apply", fail_at_3)
    assert save(saved, f"--data-dir={stopped}") == (0 if revision else EXIT_FAILED)
    assert text in "".join(capsys.readouterr())
    assert (read_status(saved).revision if saved.exists() else None) == revision


def test_a_running_member_is_not_saved_from_its_files(stopped, monkeypatch, capsys):
    monkeypatch.setattr("actcd.cli.data.recover._LOCK_TIMEOUT_S", 0.001)
    with closing(take(stopped, "", structlog.get_logger())):
        assert save(stopped.with_name("saved"), f"--data-dir={stopped}") == EXIT_FAILED
    assert "is in use: stop its member first" in capsys.readouterr().err


def migrate(data_dir, target):
    return programs.run(programs.TOOLS["migrate"], [f"--data-dir={data_dir}", f"--to={target}"])


def test_a_restore_and_a_migration_print_the_size_and_warn_from_the_default_quota_on(
    snapshot, tmp_path, capsys, monkeypatch
):
    """At etcd, the whole file counts."""

    def reported(quota_bytes, command, *arguments):
        monkeypatch.setattr("actcd.cli.data.store_size.DEFAULT_QUOTA_BYTES", quota_bytes)
        assert command(*arguments) == 0
        out, err = capsys.readouterr()
        return out.splitlines()[1].partition(" count against the quota")[0], "exceeds the default quota" in err

    def restore(name):
        return run(["restore", str(snapshot), f"--data-dir={tmp_path / name}"])

    size, is_warned = reported(1 << 20, restore, "data")
    with closing(open_leveldb(tmp_path / "data/member/db")) as backend:
        data_bytes = recount(backend)
    assert (size, is_warned) == (f"size: {data_bytes} B", False)
    assert reported(data_bytes + 1, restore, "fits") == (size, False)
    assert reported(data_bytes, restore, "full") == (size, True)
    at_etcd = reported(data_bytes + 1, migrate, tmp_path / "data", "etcd")
    assert at_etcd == (f"size: {human_size((tmp_path / 'data/member/snap/db').stat().st_size)}", True)
    assert reported(data_bytes + 1, migrate, tmp_path / "data", "actcd") == (size, False)


def test_a_request_of_the_v2_api_is_not_taken_for_a_cluster_version(stopped):
    """Its id contains the bytes of that field's tag."""
    append(stopped, b"\x08\xa2\x51" + field(b"\x12", b"QGET") + field(b"\x1a", b"/1/a"))
    with closing(Store.open(open_leveldb(stopped / "member" / "db"))) as store:
        store.advance(2, 1)
        store.flush()
    assert migrate(stopped, "etcd") == 0


@pytest.mark.parametrize(
    ("target", "bucket", "key", "text"),
    [
        ("actcd", Bucket.MEMBERS, b"1", "invalid member"),
        ("etcd", Bucket.MEMBERS, b"1", "invalid member"),
        ("actcd", Bucket.CLUSTER, b"clusterVersion", "its version is odd"),
    ],
)
def test_invalid_data_is_not_migrated(stopped, capsys, target, bucket, key, text):
    own, etcds = stopped / "member" / "db", stopped / "member" / "snap" / "db"
    with closing(Store.open(open_leveldb(own))) as store:
        store.bucket_put(bucket, key, b"odd")
        store.flush()
        if target == "actcd":
            export(store.view(), etcds)
    assert migrate(stopped, target) == EXIT_FAILED
    assert text in capsys.readouterr().err
    assert etcds.exists() == (target == "actcd")


def test_an_older_store_is_not_used_if_etcds_cannot_be_examined(stopped, capsys):
    (etcds := stopped / "member" / "snap" / "db").symlink_to(etcds)
    assert programs.run(programs.TOOLS["hashkv"], [str(stopped)]) == EXIT_FAILED
    assert (
        program.run(["snapshot", "save", f"{stopped}.db", f"--data-dir={stopped}", "--without-log"], {}) == EXIT_FAILED
    )
    assert capsys.readouterr().err.count(f"{etcds}: Too many levels") == 2


@pytest.mark.parametrize("folder", ["member", "member/snap"])
def test_a_restore_and_a_return_to_etcd_rename_nothing_across_a_mount_point(snapshot, tmp_path, monkeypatch, folder):
    data, rename = tmp_path / "data", os.rename
    (data / folder / "lost+found").mkdir(parents=True)

    def rename_in_volume(old, new):
        if old.is_relative_to(data / folder) != new.is_relative_to(data / folder):
            raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))
        rename(old, new)

    monkeypatch.setattr(os, "rename", rename_in_volume)
    assert run(["restore", str(snapshot), f"--data-dir={data}"]) == 0
    assert migrate(data, "etcd") == 0
    assert not list(data.rglob("*.part"))


def test_the_outdated_hash_of_a_snapshot_that_etcd_has_used_as_its_store_is_ignored(stopped):
    assert migrate(stopped, "etcd") == 0
    with (stopped / "member" / "snap" / "db").open("ab") as file:
        file.write(sha256(b"earlier contents").digest())
    assert programs.run(programs.TOOLS["hashkv"], [str(stopped)]) == 0
    assert migrate(stopped, "actcd") == 0


@pytest.mark.parametrize("words", [["defrag"], ["migrate", "--target-version=3.6"]])
@pytest.mark.parametrize("program_name", ["actcd", "etcdutl"])
@pytest.mark.parametrize("has_folder", [False, True])
def test_a_store_is_not_changed_without_its_log(stopped, monkeypatch, capsys, words, program_name, has_folder):
    """The log may also be lost, and the store is then the only copy of the data. etcdutl has no flag for the log."""
    monkeypatch.setattr("sys.argv", [f"/usr/bin/{program_name}"])
    wal, tool = stopped / "member" / "wal", programs.TOOLS[words[0]]
    moved, flags = wal.rename(stopped.with_name("moved")), [f"--data-dir={stopped}", *words[1:]]
    if has_folder:
        wal.mkdir()
    files = sorted((stopped / "member" / "db").rglob("*.ldb"))
    if program_name == "etcdutl" and not has_folder:
        assert programs.run(tool, flags) == 0
    else:
        assert programs.run(tool, flags) == EXIT_FAILED
        assert "set --wal-dir" in capsys.readouterr().err
        assert sorted((stopped / "member" / "db").rglob("*.ldb")) == files
    assert programs.run(tool, [*flags, f"--wal-dir={moved}-not"]) == EXIT_FAILED
    assert programs.run(tool, [*flags, f"--wal-dir={moved}"]) == 0
