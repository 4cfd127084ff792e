"""A start needs a log that continues the store. Otherwise it changes nothing, and says how to save the data."""

import pytest

from actcd.core.mvcc.key_encoding import APPLIED_INDEX, APPLIED_TERM, Bucket
from actcd.core.raft.messages import ConfState, HardState
from actcd.daemon.bootstrap.continuity import check_continuity, how_to_rescue
from actcd.daemon.bootstrap.errors import InconsistentData
from actcd.daemon.bootstrap.first_log import first_entries, membership_changes, write_log
from actcd.files.filesystem import SECTOR_SIZE_BYTES
from actcd.storage.received_snapshot import snapshot_path
from actcd.wal.codec import Metadata
from actcd.wal.errors import WalHole
from actcd.wal.recovery import read_log
from tests.unit.daemon.bootstrap.data import DIRECTORY, MEMBERS, A, B, Backend, Data, configured, founded

SAVE_THE_STORE = "--without-log"
NO_FSYNC = configured(unsafe={"unsafe_no_fsync": True})


def refusal(data, kind=InconsistentData, config=None):
    before = data.everything()
    with pytest.raises(kind) as refused:
        data.start(config)
    assert data.everything() == before
    assert not data.backend.is_open
    assert not data.backend.is_accepted
    return str(refused.value)


def keys_count(data):
    return len(list(data.member.applier.store.view().range(b"\0", b"\0")))


def with_a_hole_in_entry_7(applied):
    data = founded(applied=applied)
    path = DIRECTORY.wal / data.fs.list(DIRECTORY.wal)[0]
    sector = data.read(path).index(b"key7") // SECTOR_SIZE_BYTES + 1
    data.write(path, bytes(SECTOR_SIZE_BYTES), sector * SECTOR_SIZE_BYTES)
    return data


def with_a_snapshot_at_7(synced):
    """The power has failed, and the store has lost the entries after *synced*."""
    data = founded(applied=synced)
    data.apply(7, sync=False)
    data.save_snapshot()
    data.lose_power()
    return data


def restored(store_of=None, *, has_log=True):
    """Return a directory into which the store of another cluster was restored, for the members a and b."""
    data, start = Data(), first_entries([A, B])
    data.backend = (store_of or founded()).backend
    data.backend.write(list(membership_changes(data.backend, [A, B], start)), sync=True)
    if has_log:
        write_log(DIRECTORY.wal, DIRECTORY.snap, data.fs, Metadata(A.id, 7), start, b"")
    return data


@pytest.fixture(autouse=True)
def no_preallocation(monkeypatch):
    """The log of a restore would take 64 MiB of memory."""
    monkeypatch.setattr("actcd.wal.log.reserve", lambda *_: None)


@pytest.mark.parametrize("applied", [0, 8, 9])
def test_the_store_may_be_anywhere_up_to_the_end_of_the_log(applied):
    member = founded(last=9, applied=applied).start()
    assert (member.applier.store.applied_index, member.last_index) == (applied, 9)


def test_a_store_one_entry_ahead_of_the_log_is_refused():
    data = founded(last=8, applied=8)
    data.backend = founded(last=9, applied=9).backend
    assert SAVE_THE_STORE in refusal(data)


def test_a_store_without_a_log_is_refused():
    data = founded()
    for name in data.fs.list(DIRECTORY.wal):
        data.fs.remove(DIRECTORY.wal / name)
    assert SAVE_THE_STORE in refusal(data)


@pytest.mark.parametrize("applied", [0, 5, 6])
def test_synced_entries_after_a_hole_are_not_cut_off(applied):
    assert "--end-index=7" in refusal(with_a_hole_in_entry_7(applied), WalHole)


@pytest.mark.parametrize("config", [None, NO_FSYNC], ids=["syncs", "no syncs"])
def test_a_store_that_has_the_entry_in_the_hole_is_the_better_copy(config):
    assert SAVE_THE_STORE in refusal(with_a_hole_in_entry_7(applied=7), config=config)


def test_the_check_of_commands_refuses_a_hole_too():
    data = with_a_hole_in_entry_7(applied=6)
    data.fs.end_process()
    log = read_log(DIRECTORY.wal, data.fs, data.member.snapshots)
    with pytest.raises(WalHole):
        check_continuity(data.backend, DIRECTORY.path, DIRECTORY.wal, data.fs, *log)
    assert SAVE_THE_STORE in how_to_rescue(DIRECTORY.path)


def test_without_syncs_a_hole_is_a_torn_write():
    assert with_a_hole_in_entry_7(applied=6).start(NO_FSYNC).last_index == 6


@pytest.mark.parametrize("synced", [0, 3, 5, 6, 7])
def test_a_store_behind_the_snapshot_durably_gets_its_entries_again(synced):
    """The member may delete these entries as soon as it runs."""
    data = with_a_snapshot_at_7(synced)
    member = data.start()
    assert (member.applier.store.applied_index, keys_count(data), len(member.applier.cluster.members)) == (7, 4, 3)
    assert member.applier.take_changes() == []
    repaired = data.everything()
    data.backend.crash()
    assert data.everything() == repaired


@pytest.mark.parametrize(("applied", "has_advice"), [(0, False), (6, True)])
def test_a_store_is_refused_if_the_log_no_longer_has_its_missing_entries(applied, has_advice):
    data = founded(last=60, applied=applied)
    data.apply(60, sync=False)
    data.save_snapshot()
    data.lose_power()
    data.fs.remove(DIRECTORY.wal / data.fs.list(DIRECTORY.wal)[0])
    assert (SAVE_THE_STORE in refusal(data)) is has_advice


@pytest.mark.parametrize("applied", [7, 8])
def test_a_received_snapshot_does_not_replace_a_store_that_has_reached_it(applied):
    data = with_a_snapshot_at_7(synced=7)
    data.start()
    data.apply(applied)
    data.write(received := snapshot_path(DIRECTORY.snap, 7), b"never read")
    assert data.start().applier.store.applied_index == applied
    assert not data.fs.exists(received)


def test_a_received_snapshot_is_no_excuse_for_a_store_ahead_of_the_log():
    data = with_a_snapshot_at_7(synced=7)
    data.backend = founded(last=10, applied=10).backend
    data.write(snapshot_path(DIRECTORY.snap, 7), b"never read")
    assert SAVE_THE_STORE in refusal(data)


def test_a_restored_store_has_its_keys_and_only_its_new_members():
    old = founded()
    for bucket in (Bucket.MEMBERS_REMOVED, Bucket.MEMBERS):
        old.backend.write([(bucket.prefix + member.hex_id.encode(), member.to_json()) for member in MEMBERS])
    data = restored(old)
    data.lose_power()
    member = data.start()
    assert keys_count(data) == 6
    assert (set(member.applier.cluster.members), set(member.applier.cluster.removed)) == ({A, B}, set())
    assert member.applier.conf_state == ConfState(tuple(sorted((A.id, B.id))))
    assert [data.backend.get(key) for key in (APPLIED_INDEX, APPLIED_TERM)] == [(2).to_bytes(8), (1).to_bytes(8)]


def test_a_restored_store_continues_with_its_own_log_after_an_election():
    data = restored()
    data.start()
    data.append(4)
    assert data.start().last_index == 4


@pytest.mark.parametrize("has_snapshot", [False, True])
def test_a_restored_store_is_refused_beside_the_log_of_other_data(has_snapshot):
    """The indexes fit, so the member would apply the old entries to the restored keys."""
    data = with_a_snapshot_at_7(synced=7) if has_snapshot else founded()
    data.backend = restored(has_log=False).backend
    assert "--wal-dir" in refusal(data)


def test_a_restored_store_continues_beside_a_log_that_has_seen_no_election():
    data = founded(last=3, applied=0)
    data.backend = restored(has_log=False).backend
    data.start()
    assert keys_count(data) == 6


@pytest.mark.parametrize("applied", [pytest.param(3, id="no keys"), pytest.param(4, id="a key from a leader")])
def test_a_store_from_before_the_last_election_is_not_mistaken_for_a_restored_one(applied):
    data = founded(applied=applied)
    data.member.wal.append((), HardState(3, 0, 9))
    data.member.wal.sync()
    assert data.start().last_index == 9


@pytest.mark.parametrize("has_later_snapshot", [False, True])
def test_the_log_of_a_restore_is_refused_without_its_store(has_later_snapshot):
    """The restored keys are in none of its entries, so a replay would serve a part of the data."""
    data = restored()
    data.start()
    data.append(4)
    if has_later_snapshot:
        data.apply(4)
        data.save_snapshot()
    data.backend = Backend()
    assert SAVE_THE_STORE not in refusal(data)


@pytest.mark.parametrize(
    ("make", "is_founder", "is_restored"),
    [
        pytest.param(lambda: founded(last=3, applied=3), True, False, id="before the first leader"),
        pytest.param(lambda: founded(last=4, applied=3), False, False, id="after its first entry"),
        pytest.param(lambda: with_a_snapshot_at_7(synced=7), False, False, id="with a snapshot"),
        pytest.param(lambda: restored(founded(last=3, applied=3)), False, False, id="restore without a write"),
        pytest.param(lambda: restored(founded(last=4, applied=4)), False, True, id="restore with one write"),
    ],
)
def test_a_start_knows_how_its_cluster_began(make, is_founder, is_restored):
    member = make().start()
    assert (member.is_founder, member.is_restored) == (is_founder, is_restored)
