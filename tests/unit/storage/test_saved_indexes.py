"""The saved index is a cache: a start uses it only if it is intact, and its files take no space that is needed."""

import errno
import os
from contextlib import closing
from random import Random

import pytest

from actcd.core.mvcc.backend import JobCancelled
from actcd.core.mvcc.index.deriving import DERIVING
from actcd.core.mvcc.index.saving import SAVED_INDEX, encode_index
from actcd.core.mvcc.store import Store
from actcd.core.mvcc.upkeep.integrity_check import check_integrity_steps
from actcd.core.progress import ignore_progress
from actcd.core.steps import finish
from actcd.files.errors import finds_space
from actcd.files.filesystem import DISK
from actcd.storage import saved_indexes
from actcd.storage.bbolt.export import export
from actcd.storage.leveldb import open_leveldb
from actcd.storage.received_snapshot import replace_store
from actcd.storage.saved_indexes import SavedIndexes
from tests.support.crash_points import Moments
from tests.support.linux import needs_linux

PIECES = [b"first", b"2", b"the third"]


def opened(folder, *, durable=False):
    return closing(Store.open(open_leveldb(folder, durable=durable)))


def write(store, seed):
    random = Random(seed)
    for _ in range(20):
        transaction, key = store.transaction(), b"key%d" % random.randrange(8)
        if random.random() < 0.3:
            transaction.delete_range(key, b"")
        else:
            transaction.put(key, b"%d" % seed, lease=random.choice([0, 7]))
        transaction.end()
    store.advance(store.applied_index + 1, 1)
    store.flush()


def save(store):
    """Save the index as a running member does, and return the name of its file."""
    pieces = encode_index(store.key_index, store.compaction.finished)
    name = store.backend.save_index(pieces, store.key_index.size_bytes, in_background=True)
    store.staging.change(SAVED_INDEX, name)
    store.flush(sync=True)
    return name.decode()


def served(store):
    view = store.view()
    assert finish(check_integrity_steps(view)) == ""
    revisions = range(max(store.compact_revision, 1), store.revision + 1)
    return [view.range(b"\0", b"\0", revision) for revision in revisions], list(store.attached_keys())


def names_in(folder):
    return {path.name for path in folder.glob("*.keys")}


@pytest.fixture
def store(tmp_path):
    with opened(tmp_path / "db") as made:
        write(made, 1)
        yield made


def test_a_change_of_any_byte_or_of_the_size_yields_no_wrong_piece(tmp_path):
    files = SavedIndexes(tmp_path)
    name = files.save(PIECES, lambda: None, durable=False)
    intact = (tmp_path / name).read_bytes()
    flipped = [
        intact[:at] + bytes([intact[at] ^ bit]) + intact[at + 1 :] for at in range(len(intact)) for bit in (1, 128)
    ]
    cut = [intact[:at].ljust(size, b"\0") for at in range(len(intact)) for size in (at, len(intact))]
    errors = []
    for content in [*flipped, *cut, intact + bytes(8), intact + intact]:
        (tmp_path / name).write_bytes(content)
        pieces = []
        try:
            pieces.extend(files.load(name, ignore_progress))
        except ValueError as error:
            errors.append(str(error))
            assert pieces == PIECES[: len(pieces)]
        else:  # only the size of the last piece has grown
            assert pieces == PIECES
    assert len(errors) > len(flipped) + len(cut) - 8
    assert all(name in text for text in errors)


def damage_at_random(path, _others):
    content = bytearray(path.read_bytes())
    content[Random(1).randrange(len(content))] ^= 1
    path.write_bytes(content)


FAULTS = {
    "missing": lambda path, _: path.unlink(),
    "empty": lambda path, _: path.write_bytes(b""),
    "truncated": lambda path, _: os.truncate(path, path.stat().st_size - 1),
    "only its head": lambda path, _: os.truncate(path, 88),
    "damaged": damage_at_random,
    "a folder": lambda path, _: (path.unlink(), path.mkdir()),
    "an older one": lambda path, others: path.write_bytes(others[0]),
    "of another store": lambda path, others: path.write_bytes(others[1]),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_an_unusable_index_is_derived_again_once(tmp_path, store, fault):
    folder = tmp_path / "db"
    others = [(folder / save(store)).read_bytes()]
    with opened(tmp_path / "other") as other:
        write(other, 2)
        others.append((tmp_path / "other" / save(other)).read_bytes())
    write(store, 3)
    name, expected = save(store), served(store)
    store.close()
    FAULTS[fault](folder / name, others)
    with opened(folder) as again:
        assert again.index_fault.startswith("the saved key index is unusable: ")
        assert name in again.index_fault
        assert served(again) == expected
    with opened(folder) as again:
        assert (again.index_fault, served(again)) == ("", expected)
    assert names_in(folder) == ({name} if fault == "a folder" else set())


def test_an_index_of_another_format_is_derived_again(store, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr("actcd.core.mvcc.index.saving.FORMAT", 0)
        save(store)
    again = Store.open(store.backend)
    assert (again.index_fault.endswith("another version of actcd has written it"), served(again)) == (
        True,
        served(store),
    )


@pytest.mark.parametrize("removed_count_max", [0, 10, 1000])
def test_an_old_index_is_completed_by_the_later_records(tmp_path, store, removed_count_max):
    size_bytes, saved_at = (tmp_path / "db" / save(store)).stat().st_size, store.revision
    write(store, 2)
    store.begin_compaction(store.revision - 5)
    while store.compaction.running and store.compaction.removed_count < removed_count_max:
        store.compaction_step(1)
    store.flush()
    reports = {}
    again = Store.open(store.backend, lambda stage, done, total: reports.update({stage: (done, total)}))
    assert (again.index_fault, served(again)) == ("", served(store))
    later_bytes = sum(len(at) + len(kv) for at, kv in store.view().revisions(saved_at + 1))
    assert reports == {"bytes of the saved index read": (size_bytes,) * 2, DERIVING: (later_bytes,) * 2}


@pytest.mark.long
@needs_linux
@pytest.mark.parametrize("is_stopping", [False, True], ids=["in the background", "at a stop"])
def test_a_kill_during_the_saving_leaves_a_usable_index_and_a_power_loss_a_whole_store(
    tmp_path, monkeypatch, is_stopping
):
    monkeypatch.setattr("actcd.core.mvcc.index.saving.UNSAVED_BYTES_MIN", 1)
    store, faults = Store.open(open_leveldb(tmp_path / "disk" / "db")), []
    write(store, 1)
    older = save(store)
    write(store, 2)
    expected = served(store)

    def look(moment, left):
        with closing(open_leveldb(left / "db", durable=False)) as backend:
            again = Store.open(backend)
            assert served(again) == expected, moment
            assert again.key_index.saved_bytes or (is_stopping and "everything" not in moment), moment
            assert names_in(left / "db") == {backend.get(SAVED_INDEX).decode()} or again.index_fault, moment
            faults.append(again.index_fault)

    moments = Moments(tmp_path / "disk", look, monkeypatch)
    if not is_stopping:
        save(store)
        store.backend.collect_garbage()
        store.key_index.unsaved_bytes = 0
    store.close()
    moments.end()
    assert len(faults) > 3
    assert len(names_in(tmp_path / "disk" / "db") - {older}) == len(names_in(tmp_path / "disk" / "db")) == 1


def test_a_stop_during_the_installation_of_a_snapshot_saves_no_index_of_the_old_store(tmp_path, store, monkeypatch):
    """Its row would be written to the new store, together with the old applied index."""
    monkeypatch.setattr("actcd.core.mvcc.index.saving.UNSAVED_BYTES_MIN", 1)
    with opened(tmp_path / "leader") as leader:
        for seed in (2, 3):
            write(leader, seed)
        export(leader.view(), tmp_path / "snapshot")
        expected = served(leader)
    store.frozen = store.view().pin()
    replace_store(tmp_path / "snapshot", store.backend, b"{}")
    store.close()
    with opened(tmp_path / "db") as again:
        assert (again.applied_index, served(again)) == (2, expected)


def test_a_file_is_deleted_when_the_row_names_a_newer_one(tmp_path, store):
    backend, older = store.backend, save(store)
    newer = backend.save_index(PIECES, 0)
    backend.collect_garbage()
    assert names_in(tmp_path / "db") == {older, newer.decode()}
    backend.write([(SAVED_INDEX, newer)])
    before_bytes, older_bytes = backend.files_bytes(), (tmp_path / "db" / older).stat().st_size
    backend.collect_garbage()
    assert (names_in(tmp_path / "db"), backend.files_bytes()) == ({newer.decode()}, before_bytes - older_bytes)


def test_only_an_accepted_start_deletes_the_files_that_a_kill_has_left(tmp_path, store):
    folder, name = tmp_path / "db", save(store)
    store.close()
    left = {"index-unfinished.keys", "index-0000000a.keys"}
    for each in (*left, "index-0000000a.keys.mine"):
        (folder / each).write_bytes(b"left")
    open_leveldb(folder, on_trial=True).close()
    assert names_in(folder) == {name, *left}
    with opened(folder):
        assert (names_in(folder), (folder / "index-0000000a.keys.mine").exists()) == ({name}, True)


@pytest.mark.parametrize("has_failed", [False, True], ids=["LevelDB works", "LevelDB needs the space to open again"])
def test_all_files_are_deleted_when_writes_lack_space(tmp_path, store, has_failed):
    save(store)
    store.backend.save_index(PIECES, 0)
    if has_failed:
        store.backend._leveldb.close()
    store.backend.delete_indexes()
    assert names_in(tmp_path / "db") == set()
    assert served(Store.open(store.backend)) == served(store)


def test_a_cleared_store_has_no_file(tmp_path, store):
    save(store)
    store.backend.clear()
    assert names_in(tmp_path / "db") == set()


def test_a_file_that_cannot_be_deleted_does_not_keep_the_others(tmp_path):
    files = SavedIndexes(tmp_path)
    names = [files.save([piece], lambda: None, durable=False) for piece in PIECES]
    assert files.size_bytes == SavedIndexes(tmp_path).size_bytes == sum(8 + len(piece) for piece in PIECES)
    (tmp_path / names[1]).unlink()
    files.delete_all()
    assert (names_in(tmp_path), files.size_bytes) == (set(), 0)


@pytest.mark.parametrize(("missing_bytes", "is_saved"), [(0, True), (1, False)])
def test_no_index_is_saved_in_the_space_that_leveldb_needs(store, monkeypatch, missing_bytes, is_saved):
    monkeypatch.setattr(DISK, "free_bytes", lambda _: 2000 + (64 << 10) - missing_bytes)
    assert finds_space(lambda: store.backend.save_index(PIECES, 1000)) == is_saved


@pytest.mark.parametrize("error", [OSError(errno.ENOSPC, "full"), JobCancelled()])
def test_a_saving_that_fails_leaves_only_the_earlier_file(tmp_path, error):
    def fail():
        raise error

    files = SavedIndexes(tmp_path)
    name = files.save([b"earlier"], lambda: None, durable=False)
    with pytest.raises(type(error)):
        files.save(PIECES, fail, durable=False)
    files.delete_others("")
    assert (names_in(tmp_path), list(files.load(name, ignore_progress))) == ({name}, [b"earlier"])


def test_an_unfinished_file_is_replaced_and_not_written_through(tmp_path):
    """In the temporary copy that a command reads, it is a link into the data directory."""
    (tmp_path / "original").write_bytes(b"original")
    (tmp_path / "index-unfinished.keys").symlink_to("original")
    SavedIndexes(tmp_path).save(PIECES, lambda: None, durable=False)
    assert (tmp_path / "original").read_bytes() == b"original"


@pytest.mark.parametrize(("durable", "synced_counts"), [(True, [3, 5, 6]), (False, [])])
def test_a_durable_file_is_synced_in_parts_and_at_its_end(tmp_path, monkeypatch, durable, synced_counts):
    sizes_bytes, piece_bytes = [], 1 << 18
    monkeypatch.setattr(saved_indexes, "SYNCED_BYTES", piece_bytes * 5 // 2)
    monkeypatch.setattr(saved_indexes, "datasync", lambda descriptor: sizes_bytes.append(os.fstat(descriptor).st_size))
    SavedIndexes(tmp_path).save([bytes(piece_bytes - 8)] * 5 + [b"end"], lambda: None, durable=durable)
    assert [-(-size_bytes // piece_bytes) for size_bytes in sizes_bytes] == synced_counts
