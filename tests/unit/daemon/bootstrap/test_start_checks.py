"""A start's checks of marks, names and versions, its removal of leftovers, and the first log of a member."""

from contextlib import suppress
from itertools import count

import pytest

from actcd.core.membership.lost_data import DIVERGED
from actcd.core.membership.member import Member
from actcd.core.mvcc.index.key_index import KeyIndex
from actcd.core.mvcc.index.saving import REBUILD_MARK, SAVED_INDEX, encode_index
from actcd.core.mvcc.key_encoding import Bucket
from actcd.core.seats.cause import Cause
from actcd.core.seats.own_step import Begin
from actcd.core.seats.report import State
from actcd.daemon.bootstrap.diverged import is_diverged, mark_diverged
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.existing_cluster import JoinError, RemoteCluster
from actcd.daemon.bootstrap.marks import write_mark
from actcd.daemon.bootstrap.storage import Renamed
from actcd.storage.received_snapshot import discard_received, snapshot_path
from actcd.wal.errors import WalError
from tests.unit.daemon.bootstrap.data import DIRECTORY, FORCED, MEMBERS, A, B, C, Data, configured, founded


def listing(*names):
    return configured(seats={"members": tuple((name, f"http://{name}:1") for name in names)})


def diverged():
    data = founded()
    mark_diverged(DIRECTORY.member, data.fs)
    data.lose_power()
    return data


def test_a_diverged_member_does_not_start():
    with pytest.raises(BootstrapError, match="member/superseded"):
        diverged().start()


@pytest.mark.parametrize("note", [Cause.REPLACED.value, f"not {Cause.DIVERGED.value}", ""])
def test_a_mark_with_any_note_stops_a_start_and_ends_with_a_forced_cluster(note):
    data = founded()
    write_mark(DIRECTORY.member, State.SUPERSEDED, note, data.fs)
    with pytest.raises(BootstrapError, match="keeps this member stopped"):
        data.start()
    data.start(FORCED)
    assert "superseded" not in data.fs.list(DIRECTORY.member)


@pytest.mark.parametrize("note", ["its hash differs from that of a majority", ""])
def test_a_damaged_seat_does_not_start_without_its_list_unless_it_is_forced(note):
    """The start itself cannot see this damage."""
    data = founded()
    write_mark(DIRECTORY.member, State.DAMAGED, note, data.fs)
    with pytest.raises(BootstrapError, match=f"member/damaged keeps this member stopped: {note}.*list members again"):
        data.start()
    data.start(FORCED)
    assert "damaged" not in data.fs.list(DIRECTORY.member)


def test_a_mark_keeps_its_note_on_a_full_disk():
    data = diverged()
    data.fs.capacity_bytes = data.fs.used_bytes()
    names = data.fs.list(DIRECTORY.member)
    with pytest.raises(OSError, match="No space"):
        write_mark(DIRECTORY.member, State.SUPERSEDED, "another note", data.fs)
    with pytest.raises(BootstrapError, match=DIVERGED):
        data.start()
    assert data.fs.list(DIRECTORY.member) == names


def test_a_refused_force_keeps_the_mark_and_the_log():
    """The member may have the only copy of some writes."""
    data = diverged()
    before, running = data.everything(), RemoteCluster(data.member.metadata.cluster_id, MEMBERS)
    with pytest.raises(JoinError, match="majority"):
        data.start(FORCED, fetch_cluster=lambda _urls: running)
    assert is_diverged(DIRECTORY.member, data.fs)
    assert data.everything() == before


def test_the_mark_ends_only_when_the_forced_cluster_is_durable():
    """The power fails at each change of the start, and after it. Entries 10 and 11 remove b and c."""
    for changes_count in count():
        data = diverged()
        with suppress(OSError, WalError):
            data.start(FORCED, changes_count=changes_count)
            break
        data.lose_power()
        assert is_diverged(DIRECTORY.member, data.fs) or data.start().last_index == 11
    data.lose_power()
    assert data.start().last_index == 11


@pytest.mark.parametrize(
    ("stored_name", "others", "refusal"),
    [
        pytest.param("a", [B], None, id="its own"),
        pytest.param("", [B], None, id="not published yet"),
        pytest.param("b", [C], BootstrapError, id="of another seat"),
        pytest.param("A", [B], Renamed, id="unlisted, so that the other member removes it"),
        pytest.param("A", [], BootstrapError, id="unlisted, with the only copy"),
    ],
)
def test_a_seat_starts_only_with_data_of_its_name(stored_name, others, refusal):
    data, own = Data(), Member((1 << 64) - 1, ("http://a:1",), name=stored_name)
    data.start(listing("a", "b"), begin=Begin(own.id, 7, (*others, own), is_founder=True))
    data.apply(1 + len(others))
    if refusal is None:
        assert data.start(listing("a", "b")).metadata == (own.id, 7)
        return
    with pytest.raises(BootstrapError, match=f"of {stored_name}") as refused:
        data.start(listing("a", "b"))
    assert refused.type is refusal
    assert refusal is not Renamed or refused.value.metadata == (own.id, 7)


@pytest.mark.parametrize(("is_founder", "term", "last_index"), [(True, 1, 3), (False, 0, 0)])
def test_only_a_founder_begins_with_entries(is_founder, term, last_index):
    data = Data()
    for begin in (Begin(A.id, 7, MEMBERS, is_founder), None):
        member = data.start(listing("a"), begin=begin)
        raft = member.raft
        assert (raft.term, raft.log.last_term, raft.log.last, raft.commit) == (term, term, last_index, last_index)
        assert (member.snapshot_index, raft.log.term(0)) == (0, 0)
        data.lose_power()


@pytest.mark.parametrize(
    ("config", "found"),
    [
        pytest.param(listing("a"), None, id="a seat without a decision"),
        pytest.param(None, RemoteCluster(7, (A._replace(client_urls=("http://m1:2",)), B)), id="a lost disk"),
    ],
)
def test_a_refused_first_start_creates_no_log(config, found):
    data = Data()
    with pytest.raises((BootstrapError, JoinError)):
        data.start(config, found=found)
    assert not data.fs.exists(DIRECTORY.wal)


@pytest.mark.parametrize(("agreed", "starts"), [("3.5.0", True), ("3.6.0", True), ("3.6.99", True), ("3.7.0", False)])
def test_a_member_must_not_be_older_than_its_cluster(agreed, starts):
    data = founded()
    data.backend.write([(Bucket.CLUSTER.prefix + b"clusterVersion", agreed.encode())])
    config = configured(own={"emulated_version": "3.6"})
    if starts:
        assert data.start(config).applier.cluster.version == agreed
    else:
        with pytest.raises(BootstrapError, match="invalid downgrade"):
            data.start(config)


@pytest.mark.parametrize(
    ("name", "stays"),
    [
        ("0000000000000001.snap.db", False),
        ("ffffffffffffffff.snap.db", False),
        ("tmp-incoming-0000000000000001-1", False),
        ("backup.snap.db", True),
        ("2026-01-31.snap.db", True),
        ("0000000000000001 copy.snap.db", True),
        ("00000000000000001.snap.db", True),
        ("0000000000000001.snap.db.bak", True),
    ],
)
def test_a_start_deletes_only_its_own_leftovers(name, stays):
    data = founded()
    data.write(DIRECTORY.snap / name, b"content")
    data.start()
    assert data.fs.list(DIRECTORY.snap) == [name] * stays


def test_received_snapshots_are_deleted_up_to_an_index():
    data = Data()
    for index in (9, 10, 11):
        data.write(snapshot_path(DIRECTORY.snap, index), b"content")
    discard_received(DIRECTORY.snap, 10, data.fs)
    assert data.fs.list(DIRECTORY.snap) == [snapshot_path(DIRECTORY.snap, 11).name]


def test_a_start_frees_the_reserve():
    data = founded()
    data.member.reserve.grow(10_000)
    data.start()
    assert not data.fs.exists(DIRECTORY.reserve)


def test_a_start_defragments_the_store_if_that_is_set(monkeypatch):
    data, unused_bytes = founded(), [1 << 20]
    monkeypatch.setattr(data.backend, "files_in_use_bytes", lambda: 0)
    monkeypatch.setattr(data.backend, "files_bytes", lambda: sum(unused_bytes))
    monkeypatch.setattr(data.backend, "compact", lambda _progress: unused_bytes.clear())
    data.start(configured(features={"bootstrap_defrag_threshold_megabytes": 1}))
    assert not unused_bytes


def test_a_start_derives_an_index_again_that_a_check_has_found_wrong():
    data, wrong = founded(), KeyIndex()
    wrong.revision = 100
    data.backend.write([(SAVED_INDEX, data.backend.save_index(encode_index(wrong, -1), 0)), (REBUILD_MARK, b"")])
    store = data.start().applier.store
    assert len(store.view().range(b"\0", b"\0")) == 6
    store.flush()
    assert (data.backend.get(SAVED_INDEX), data.backend.get(REBUILD_MARK)) == (None, None)


def test_applied_entries_count_towards_the_next_snapshot():
    data = founded(last=9, applied=8)
    assert data.start().unsaved_bytes == sum(len(entry.data) for entry in data.entries[:8])
