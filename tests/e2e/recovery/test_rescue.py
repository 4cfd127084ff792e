"""Members whose files an operator has deleted or exchanged."""

import re
import shutil

import pytest

from actcd import Client
from tests.e2e.harness import START_TIMEOUT_S, initial_cluster, wait_for
from tests.e2e.recovery.snapshots import run_actcd

pytestmark = pytest.mark.e2e


@pytest.fixture
def stopped(make_server):
    server = make_server(settings={"snapshot-count": 5, "max-snapshots": 1})
    with Client(server.endpoint) as client:
        for number in range(30):
            client.put(f"k{number}", "v" * 1000)
    wait_for(lambda: any(server.data_dir.rglob("*.snap")), START_TIMEOUT_S, "a raft snapshot")
    server.stop()
    return server


def keys_count(server):
    server.start()
    with Client(server.endpoint, timeout=120) as client:
        return len(list(client.range(prefix="k")))


def refusal(server):
    assert server.launch().wait(START_TIMEOUT_S) == 1
    return server.log_tail()


def rescue(server):
    """Replace the data directory by a restore of its store, and return the former one."""
    path = str(server.directory / "rescued.db")
    saved = run_actcd("snapshot", "save", path, f"--data-dir={server.data_dir}", "--without-log")
    assert "It has revision 31. Later writes may be lost" in saved.stdout
    former = server.data_dir.rename(server.directory / "former")
    peers = f"--initial-cluster={initial_cluster([server])}", f"--initial-advertise-peer-urls={server.peer_url}"
    words = "snapshot", "restore", path, f"--data-dir={server.data_dir}", "--bump-revision=0"
    assert run_actcd(*words, *peers).returncode == 0
    return former


def delete_logs(server):
    for path in server.data_dir.rglob("*.log"):
        path.unlink()


def test_the_error_of_a_lost_raft_log_leads_to_all_keys(stopped):
    shutil.rmtree(stopped.data_dir / "member/wal")
    assert f"snapshot save rescued.db --data-dir {stopped.data_dir} --without-log" in refusal(stopped)
    rescue(stopped)
    assert keys_count(stopped) == 30


def test_a_deleted_log_of_leveldb_is_replayed_also_after_record_files_were_rewritten(stopped):
    (old,) = stopped.data_dir.rglob("*.records")
    stopped.start()
    with Client(stopped.endpoint) as client:
        for number in range(20):
            client.delete(f"k{number}")
        client.compact(51)
        wait_for(lambda: not old.exists(), START_TIMEOUT_S, "the file is rewritten")
        for number in range(15):
            client.put(f"k{number}", "new")
    stopped.kill()
    delete_logs(stopped)
    assert keys_count(stopped) == 25


def test_a_restored_store_is_never_replaced_by_a_replay_of_its_log(stopped):
    rescue(stopped)
    shutil.rmtree(stopped.data_dir / "member/db")
    assert "they do not match" in refusal(stopped)


def test_a_member_whose_folder_is_exchanged_stops_and_both_folders_stay_whole(stopped):
    other, own = rescue(stopped) / "member", stopped.data_dir / "member"
    stopped.start()
    aside = own.rename(stopped.directory / "aside")
    other.rename(own)
    assert stopped.process.wait(START_TIMEOUT_S) == 1
    assert keys_count(stopped) == 30
    stopped.stop()
    shutil.rmtree(own)
    aside.rename(own)
    assert keys_count(stopped) == 30


def test_the_log_from_before_a_restore_is_not_applied_to_the_restored_store(stopped):
    stopped.settings["wal-dir"] = str(rescue(stopped) / "member/wal")
    assert "is that of other data" in refusal(stopped)


def save(server, *flags):
    return run_actcd("snapshot", "save", str(server.directory / "saved.db"), f"--data-dir={server.data_dir}", *flags)


def test_a_graceful_stop_and_a_restore_leave_nothing_in_the_log_of_leveldb(stopped):
    delete_logs(stopped)
    rescue(stopped)
    delete_logs(stopped)
    assert keys_count(stopped) == 30


@pytest.mark.long
def test_the_log_of_leveldb_is_not_needed_for_entries_that_raft_has_dropped(make_server):
    server = make_server(settings={"max-wals": 1})
    [first] = server.data_dir.rglob("*.wal")
    with Client(server.endpoint, timeout=60) as client:
        for number in range(110):
            client.put(f"k{number}", b"v" * 1_000_000)
    wait_for(lambda: not first.exists(), START_TIMEOUT_S, "the first segment is deleted")
    server.kill()
    delete_logs(server)
    assert keys_count(server) == 110


def test_a_damaged_value_is_rescued_from_a_log_that_has_all_writes(stopped):
    def damage_a_value():
        [path] = stopped.data_dir.rglob("*.records")
        path.write_bytes(path.read_bytes().replace(b"vvvv", b"vvvw", 1))

    def status():
        return run_actcd("snapshot", "status", str(stopped.directory / "saved.db")).stdout

    assert save(stopped).returncode == 0
    expected, sound = status(), shutil.copytree(stopped.data_dir, stopped.directory / "sound")
    damage_a_value()
    assert "from the raft log alone" in save(stopped).stdout
    assert status() == expected
    shutil.copytree(sound, stopped.data_dir, dirs_exist_ok=True)
    rescue(stopped)
    damage_a_value()
    refused = save(stopped)
    assert (refused.returncode, "does not reach back" in refused.stderr) == (1, True)
    assert "snapshot save" not in refused.stderr


def test_a_hole_in_the_log_is_cut_only_at_a_persons_word_or_without_syncs(make_server):
    server = make_server()
    with Client(server.endpoint) as client:
        for number in range(30):
            client.put(f"k{number}", "v" * 2000)
    server.kill()
    delete_logs(server)  # the store loses its writes, as in a power loss
    [segment] = server.data_dir.rglob("*.wal")
    with segment.open("r+b") as file:
        file.seek((file.read(100_000).index(b"k10") // 512 + 1) * 512)
        file.write(bytes(512))
    [flag] = set(re.findall(r"--end-index=\d+", refusal(server)))
    assert run_actcd("dump-log", str(server.data_dir)).returncode == 1
    assert f"--data-dir {server.data_dir} {flag}" in save(server).stderr
    assert "The log has a hole" in save(server, flag).stdout
    server.settings = {"unsafe-no-fsync": True}
    assert keys_count(server) == 10
