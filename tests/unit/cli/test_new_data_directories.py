"""A command that makes a data directory has opened it once. `migrate` converts the data of etcd 3.8."""

from contextlib import closing

import pytest

from actcd.cli.data import convert, restore
from actcd.cli.data.member_log import member_log
from actcd.cli.tools import programs
from actcd.cli.tools.programs import EXIT_FAILED, TOOLS
from actcd.core.membership.cluster import Cluster
from actcd.core.membership.v2store import members_in
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.mvcc.store import Store
from actcd.core.raft.messages import Entry, EntryType, HardState, Snapshot, SnapshotMetadata
from actcd.files.filesystem import DISK
from actcd.proto.raft_internal_pb2 import InternalRaftRequest
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.wal.log import WriteAheadLog
from tests.support.archives import Source

ALONE, PAIR = "default=http://localhost:2380", "default=http://localhost:2380,b=http://localhost:2390"


def run(tool, *arguments):
    return programs.run(TOOLS[tool], list(map(str, arguments)))


def make_snapshot(folder, version=b"3.7.0"):
    source = Source()
    source.store.bucket_put(Bucket.CLUSTER, b"clusterVersion", version)
    source.write((b"key", b"value"))
    export(source.store.view(), folder / "backup.db")
    return folder / "backup.db"


def restore_to(data, snapshot, *flags):
    return run("snapshot", "restore", snapshot, f"--data-dir={data}", "--skip-hash-check", *flags)


def opened(data):
    return closing(Store.open(open_leveldb(data / "member" / "db")))


def log_of(data):
    return member_log(data / "member" / "wal", data / "member" / "snap")


def version_set(version):
    return InternalRaftRequest(cluster_version_set={"ver": version}).SerializeToString()


@pytest.fixture
def etcds(tmp_path):
    """Make the directory of an etcd that was restored, and then has applied *requests*, except the last *unapplied*."""

    def make(cluster="3.7.0", storage="3.7.0", members=ALONE, requests=(b"",), unapplied=0, received=False):
        data = tmp_path / "data"
        assert restore_to(data, make_snapshot(tmp_path), f"--initial-cluster={members}", "--bump-revision=1000") == 0
        first = log_of(data).snapshot.metadata
        wal, _ = WriteAheadLog.open(data / "member" / "wal", DISK, (first.index, first.term))
        with closing(wal):
            if received:
                first = SnapshotMetadata(first.conf_state, 50, 2)
                wal.append((), HardState(2, 0, 50), Snapshot(first))
            entries = [Entry(2, at, EntryType.NORMAL, each) for at, each in enumerate(requests, first.index + 1)]
            wal.append(entries, HardState(2, 0, entries[-1].index))
        with opened(data) as store:
            store.bucket_put(Bucket.CLUSTER, b"clusterVersion", cluster.encode())
            store.bucket_delete(Bucket.META, b"storageVersion")
            if storage:
                store.bucket_put(Bucket.META, b"storageVersion", storage.encode())
            store.advance(entries[-1].index - unapplied, 2)
            store.flush()
            export(store.view(), data / "member" / "snap" / "db")
        for path in data.glob("member/snap/*.snap"):
            path.unlink()
        return data

    return make


@pytest.mark.parametrize("in_place", [True, False])
@pytest.mark.parametrize(("received", "index"), [(False, 1), (True, 50)])
def test_data_without_snapshot_files_continues_from_the_logs_last_snapshot(etcds, in_place, received, index):
    """The log of a restore can also be read from its start. But a leader would then send it without the keys."""
    data = etcds(received=received)
    result = data if in_place else data.with_name("new")
    assert run("migrate", f"--data-dir={data}", "--to=actcd", *([] if in_place else [f"--output-dir={result}"])) == 0
    log = log_of(result)
    assert (log.first_index, [entry.index for entry in log.entries]) == (index, [index + 1])
    assert [member.id for member in members_in(log.snapshot.data)] == list(log.snapshot.metadata.conf_state.voters)
    assert in_place or not list(data.glob("member/snap/*.snap"))


def test_an_older_snapshot_file_does_not_hide_the_logs_last_snapshot(etcds, tmp_path):
    """An upgrade to 3.8 may leave the files of 3.7."""
    assert restore_to(tmp_path / "other", make_snapshot(tmp_path)) == 0
    (tmp_path / "backup.db").unlink()
    data = etcds(received=True)
    (older,) = tmp_path.glob("other/member/snap/*.snap")
    older.rename(data / "member" / "snap" / older.name)
    assert run("migrate", f"--data-dir={data}", "--to=actcd") == 0
    assert log_of(data).first_index == 50


def test_data_of_etcd_3_5_needs_its_snapshot_file(etcds, capsys):
    """Only that file has its members, and its keys of the v2 API."""
    data = etcds(cluster="3.5.0", storage="", received=True)
    assert run("migrate", f"--data-dir={data}", "--to=actcd", "--force") == EXIT_FAILED
    assert "the snapshot of index 50" in capsys.readouterr().err
    assert [path.name for path in data.glob("member/snap/*")] == ["db"]


@pytest.mark.parametrize(
    ("options", "force_helps", "text"),
    [
        ({"cluster": "3.8.0"}, True, "downgrade enable 3.7"),
        ({"members": PAIR}, True, "downgrade enable 3.7"),
        ({"cluster": "3.8.0", "members": PAIR}, False, "cannot run beside the other members"),
        ({"storage": "3.7.0", "requests": [b"", version_set("3.8.0")], "unapplied": 1}, False, "start etcd once"),
    ],
    ids=["alone", "downgraded", "with-others", "unapplied"],
)
def test_newer_data_is_refused_and_force_is_offered_only_where_it_helps(etcds, capsys, options, force_helps, text):
    data = etcds(**{"storage": "3.8.0"} | options)
    assert run("migrate", f"--data-dir={data}", "--to=actcd") == EXIT_FAILED
    error = capsys.readouterr().err.partition("Error: ")[2]
    assert (text in error, "--force" in error) == (True, force_helps)
    assert [path.name for path in data.glob("member/snap/*")] == ["db"]
    assert run("migrate", f"--data-dir={data}", "--to=actcd", "--force") == (0 if force_helps else EXIT_FAILED)
    assert (data / "member/snap/db").exists() != force_helps


def test_a_lowered_version_does_not_return_from_the_log(etcds, capsys):
    """A new member would apply that entry, unless a snapshot covers it."""
    data = etcds("3.8.0", "3.8.0", requests=[version_set("3.8.0"), b"", b""], unapplied=1)
    assert run("migrate", f"--data-dir={data}", "--to=actcd", "--force") == 0
    assert "the data had version 3.8.0, and now has 3.7.0" in capsys.readouterr().err
    assert [entry.index for entry in log_of(data).entries] == [4]
    with opened(data) as store:
        assert Cluster.load(store.bucket_items).version == "3.7.0"
        assert store.bucket_get(Bucket.META, b"storageVersion") == b"3.7.0"


def test_a_version_that_was_lowered_by_a_downgrade_needs_no_force(etcds):
    data = etcds(members=PAIR, requests=[version_set("3.8.0"), version_set("3.7.0")])
    assert run("migrate", f"--data-dir={data}", "--to=actcd") == 0


@pytest.mark.parametrize("flags", [[], ["--output-dir=new"]])
def test_a_conversion_on_which_no_member_can_start_leaves_the_data_to_etcd(etcds, monkeypatch, capsys, flags):
    data = etcds("3.8.0")
    monkeypatch.chdir(data.parent)
    monkeypatch.setattr(convert, "_newer_version", lambda *_: "")
    assert run("migrate", f"--data-dir={data}", "--to=actcd", *flags) == EXIT_FAILED
    assert "actcd cannot start on this data: invalid downgrade" in capsys.readouterr().err
    assert (data / "member/snap/db").exists()
    assert not [*data.parent.glob("new"), *data.parent.rglob("*.part")]


def test_a_conversion_whose_file_cannot_be_read_leaves_the_data_to_actcd(etcds, monkeypatch, capsys):
    data = etcds()
    assert run("migrate", f"--data-dir={data}", "--to=actcd") == 0
    monkeypatch.setattr(convert, "export", lambda _view, path, **_: path.write_bytes(bytes(20_000)))
    assert run("migrate", f"--data-dir={data}", "--to=etcd") == EXIT_FAILED
    assert "tmp-db" in capsys.readouterr().err
    assert ((data / "member/db").exists(), (data / "member/snap/db").exists()) == (True, False)


def test_a_restore_on_which_no_member_can_start_leaves_nothing(tmp_path, monkeypatch, capsys):
    snapshot = make_snapshot(tmp_path, b"3.8.0")
    monkeypatch.setattr(restore, "_newer_version", lambda _: "")
    assert restore_to(tmp_path / "data", snapshot) == EXIT_FAILED
    assert "a member cannot start on this data: invalid downgrade" in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == [snapshot]


def test_the_trial_does_not_apply_the_default_limit_of_learners(etcds):
    data = etcds()
    with opened(data) as store:
        for number in (1, 2):
            learner = b'{"id":%d,"peerURLs":["http://learner-%d:2380"],"isLearner":true}' % (number, number)
            store.bucket_put(Bucket.MEMBERS, b"%d" % number, learner)
        store.flush()
        (data / "member/snap/db").unlink()
        export(store.view(), data / "member/snap/db")
    assert run("migrate", f"--data-dir={data}", "--to=actcd") == 0
