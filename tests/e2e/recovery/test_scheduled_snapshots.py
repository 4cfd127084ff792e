"""Scheduled snapshots outlast the loss of a disk, an empty start and a restore."""

import json
import re
import shlex
import shutil
from contextlib import closing

import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder
from actcd.archive.format.catalog import Catalog
from tests.e2e.forked import run_command
from tests.e2e.harness import wait_for
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = pytest.mark.e2e


def backup(folder, **options):
    options = {"folder": str(folder), "every-s": 1, "keep-count": 1, **options}
    return {"actor": "actcd.extensions.backup:BackupActor", "options": options}


def put_and_save(endpoints, folder, value):
    """Put a key, and wait until the folder has a snapshot with it."""
    with Client(endpoints, timeout=PATIENCE_S) as client:
        revision = client.put("key", value)
    wait_for(lambda: any(folder.rglob(f"*-rev{revision}.db")), PATIENCE_S, "a snapshot has the key")


def wait_for_pruning(server):
    """Wait until a whole round of pruning has passed."""

    def count():
        return server.log_path.read_text().count("took a backup")

    before = count()
    wait_for(lambda: count() >= before + 2, PATIENCE_S, "two more snapshots are taken")


def lose_disk(server):
    server.kill()
    shutil.rmtree(server.data_dir)


def test_a_member_is_restored_by_the_command_of_its_refusal_and_later_starts_anew(make_server, tmp_path):
    """Its cluster has the same id each time, and its revision overtakes that of the old snapshots."""
    folder = tmp_path / "backups"
    entry = backup(folder)
    server = make_server(settings={"extensions": [entry], "log-level": "info"})
    put_and_save(server.endpoint, folder, "precious")
    lose_disk(server)
    precious = set(folder.glob("*.db"))
    assert server.launch().wait(PATIENCE_S) == 1
    [command] = re.findall(r"`actcd (snapshot restore .*?)`", json.loads(server.log_tail().splitlines()[-1])["error"])
    shutil.rmtree(server.data_dir)
    assert run_command(shlex.split(command), {}).returncode == 0
    server.start(PATIENCE_S)
    with Client(server.endpoint, timeout=PATIENCE_S) as client:
        assert client.get("key").text == "precious"
    wait_for_pruning(server)
    lose_disk(server)
    kept = set(folder.glob("*.db"))
    assert precious < kept

    entry["options"]["start-anew"] = True
    server.start(PATIENCE_S)
    for value in ("one", "two"):
        put_and_save(server.endpoint, folder, value)
    wait_for_pruning(server)
    server.stop()
    own = set(folder.glob("*.db")) - kept
    server.start(PATIENCE_S)
    wait_for(lambda: not any(each.exists() for each in own), PATIENCE_S, "a restart continues the history")
    assert kept < set(folder.glob("*.db"))


@pytest.mark.long
def test_a_seat_rejoins_beside_its_snapshots_and_prunes_them(tmp_path):
    folder = tmp_path / "shared"
    with closing(Seats(tmp_path, {"extensions": [backup(folder, **{"only-on-leader": False})]})) as seats:
        ids = seats.found("abc")
        wait_for(lambda: any(folder.glob("snapshot-a-*.db")), PATIENCE_S, "a has a snapshot")
        seats["a"].wipe()
        before = list(folder.glob("snapshot-a-*.db"))
        seats.launch("a")
        seats.complete(without=[ids["a"]])
        wait_for(lambda: not any(each.exists() for each in before), PATIENCE_S, "a continues the history")


HANGING = """
import os, time
from actcd.extension import ExtensionActor

class Hanging(ExtensionActor):
    @classmethod
    def local_backup(cls, options, member_name):
        while os.path.exists(__file__ + ".hangs"):
            time.sleep(0.1)
        return ""
"""


@pytest.mark.long
def test_a_backup_folder_that_hangs_delays_a_bootstrap_but_no_return(tmp_path):
    entries = [backup(tmp_path / "backups", **{"every-s": 3600}), {"actor": "hanging:Hanging"}]
    with closing(Seats(tmp_path, {"extensions": entries})) as seats:
        for name in "abc":
            (seats[name].directory / "hanging.py").write_text(HANGING)
        hangs = seats["b"].directory / "hanging.py.hangs"
        hangs.touch()
        seats.write_list("abc")
        seats.launch("abc")
        seats.wait_until(lambda status: "b:(unknown" in status["waitingFor"], "the seats wait")
        assert f"`actcd cluster restore FILE --config-file={seats['a'].file}`" in seats["a"].command("status").stdout
        hangs.unlink()
        seats["a"].stop()  # instead of a wait for its next attempt
        seats.launch("a")
        ids = seats.complete()
        seats["b"].wipe()
        hangs.touch()
        seats.launch("b")
        seats.complete(without=[ids["b"]])


@pytest.mark.long
@pytest.mark.extended
def test_empty_seats_wait_although_the_first_has_never_saved_a_snapshot(tmp_path):
    """Each has a folder of its own. The first seat by name joins last, so it follows."""
    with closing(Seats(tmp_path)) as seats:
        entries = {name: backup(tmp_path / "backups" / name) for name in "abc"}
        for name in "abc":
            seats[name].settings["extensions"] = [entries[name]]
        seats.found("b")
        wait_for(lambda: any(tmp_path.glob("backups/b/*.db")), PATIENCE_S, "b has a snapshot")
        seats.write_list("abc")
        seats.launch("ac")
        seats.complete()
        wait_for((tmp_path / "backups/a/.snapshot-a.follower").exists, PATIENCE_S, "a has followed")
        for name in "abc":
            seats[name].wipe()
        shutil.rmtree(tmp_path / "backups/a")  # its machine is new
        seats.launch("abc")
        seats.wait_until(lambda status: "have snapshots: b:" in status["waitingFor"], "the seats wait")
        entries["a"]["options"]["start-anew"] = True
        seats["a"].stop()
        seats.launch("a")
        seats.complete()


def test_restore_on_start_waits_for_its_archive_and_is_not_hindered_by_snapshots(make_server, tmp_path):
    folder, archive = tmp_path / "backups", tmp_path / "archive"
    options = {"to": str(archive), "restore-on-start": True, "start-anew": True}
    extensions = [backup(folder), {"actor": "actcd.extensions.archive:ArchiveActor", "options": options}]
    server = make_server(settings={"extensions": extensions})
    put_and_save(server.endpoint, folder, "precious")

    def is_archived():
        catalog = Catalog.of(Folder(archive).list())
        return any(timeline.bases and timeline.last_revision == 2 for timeline in catalog.timelines)

    wait_for(is_archived, PATIENCE_S, "the key is archived")
    server.stop()
    shutil.rmtree(server.data_dir)
    del options["start-anew"]
    options["to"] = str(tmp_path / "unmounted")
    assert server.launch().wait(PATIENCE_S) == 1
    assert "restore-on-start finds no archive" in server.log_tail()
    options["to"] = str(archive)
    server.start(PATIENCE_S)
    with Client(server.endpoint, timeout=PATIENCE_S) as client:
        assert client.get("key").text == "precious"
