"""Restores that are refused, interrupted or undone, and snapshots of stopped members."""

import asyncio
import shlex
import signal
import threading
from contextlib import chdir, closing
from datetime import UTC, datetime
from http.client import HTTPConnection
from pathlib import Path

import pytest

from actcd import AsyncClient
from actcd.client.blocking import renewer
from actcd.proto import raft_pb2
from tests.e2e.clusters.seat_keys import fill
from tests.e2e.forked import ForkedProcess, run_command
from tests.e2e.harness import wait_for
from tests.e2e.recovery.backups import put, restore_by_hand, saved, wait_until_archived, with_archive
from tests.e2e.seats import PATIENCE_S, Seats

pytestmark = [pytest.mark.e2e, pytest.mark.long, pytest.mark.extended]

UNKNOWN_REQUEST = b"\xa2\x06\x02\x08\x01\xfa\x7f\x00"
"""A header, and the empty field 2047."""


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path)) as made:
        yield made


def run_last_line(output, *flags):
    line = output.splitlines()[-1]
    done = run_command([*shlex.split(line[line.index("actcd ") :])[1:], *flags], {}, PATIENCE_S)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_moment_after_the_archive_is_refused_and_a_restore_of_its_end_is_undone(seats, tmp_path):
    archive, seat = with_archive(seats)["to"], seats["a"]
    seat.settings["wal-dir"] = str(tmp_path / "wal")
    seats.found("a")
    wait_until_archived(seats, "first", 1)
    seat.stop()
    extensions = seat.settings.pop("extensions")
    seats.found("a")
    values = fill(seats) | {"first": b"x"}
    moment = f"--at={datetime.now(UTC).isoformat()}"
    assert "does not reach that moment" in seat.command("restore", archive, moment, "--yes").stderr
    seat.settings["extensions"] = extensions
    seats.write_list("a")
    wait_until_archived(seats, "later", 1)
    values["later"] = b"x"
    refused = seat.command("restore", archive, moment, "--yes")
    assert "was interrupted at that moment" in refused.stderr
    assert seats.values("a") == values
    output = run_last_line(refused.stderr)
    assert seats.values("a") == {"first": b"x"}
    run_last_line(output, "--yes")
    assert seats.values("a") == values


def test_a_restore_of_a_recent_moment_waits_for_the_writer(seats):
    options = with_archive(seats)
    options["every-s"] = 5
    seats.found("a")
    wait_until_archived(seats, "first", 1)
    put(seats, "second")
    assert "2 keys" in seats["a"].command("restore", options["to"], "--at=now").stdout


def test_the_last_deletion_is_awaited_or_refused_and_a_disaster_only_gets_a_note(seats):
    def put_and_delete(value):
        with seats.client() as client:
            client.put("key", value)
            client.delete("key")

    options, seat = with_archive(seats), seats["a"]
    options["every-s"] = 5
    seats.found("a")
    put_and_delete("old")
    wait_until_archived(seats, "first", 1)
    put_and_delete("newer")
    assert "2 keys" in seat.command("restore", options["to"], "--before-delete=key").stdout
    seat.stop()
    del seat.settings["extensions"]
    seats.found("a")
    put_and_delete("newest")
    refused = seat.command("restore", options["to"], "--before-delete=key", "--yes")
    assert (refused.returncode, "lacks the newest changes" in refused.stderr) == (1, True)
    seat.stop()
    done = seat.command("restore", options["to"], "--before-delete=key", "--yes")
    assert (done.returncode, "may have been deleted again" in done.stderr) == (0, True)
    seat.launch()
    assert seats.values("a") == {"first": b"x", "key": b"newer"}


def test_a_copy_to_staging_warns_and_all_members_log_its_source_and_ask_for_no_person(seats, tmp_path):
    archive = with_archive(seats)["to"]
    seats.found("p")
    wait_until_archived(seats, "order", 1)
    production = seats.status()["clusterID"]
    source = f"the archive {archive} (cluster {production}, revision 2 of "
    with chdir(Path(archive).parent):
        own = seats["p"].command("restore", Path(archive).name).stdout
    assert (source in own, "another cluster" in own) == (True, False), own
    (tmp_path / "staging").mkdir()
    with closing(Seats(tmp_path / "staging")) as staging:
        staging.found("abc")
        fill(staging)
        assert f"add --from-cluster={production}" in staging["b"].command("restore", archive, "--yes").stderr
        done = staging["b"].command("restore", archive, "--yes", f"--from-cluster={production}")
        assert (done.returncode, source in done.stdout) == (0, True), done
        assert f"WARNING: this is the archive of another cluster, {production}." in done.stdout
        for name in "abc":
            assert staging.values(name) == {"order": b"x"}
            assert (staging[name].logged(source), staging[name].logged("a person")) == (True, False)


def test_an_interrupted_restore_says_that_it_goes_on_and_needs_no_other_extension(seats, tmp_path):
    seats.found("abc")
    values, snapshot, output = fill(seats), saved(seats), tmp_path / "output"
    put(seats, "later")
    file = tmp_path / "file.yaml"
    file.write_text(seats["b"].file.read_text().replace("{", '{"extensions": [{"actor": "missing:Actor"}], ', 1))
    command = ForkedProcess(["cluster", "restore", str(snapshot), "--yes", f"--config-file={file}"], {}, output)
    wait_for(lambda: "take it over" in output.read_text(), PATIENCE_S, "the restore is decided")
    command.send_signal(signal.SIGINT)
    assert command.wait(PATIENCE_S) == 1
    for text in ("ignores the extension missing:Actor", "To undo", "interrupted, but the restore goes on"):
        assert text in output.read_text()
    wait_for(lambda: len(list(tmp_path.glob("?/data/aside"))) == 3, PATIENCE_S, "all seats follow")
    seats.complete()
    assert seats.values("c") == values


def test_two_restored_seats_serve_without_the_first(seats):
    seats.found("e")
    values, snapshot = fill(seats), saved(seats, "e")
    seats["e"].kill()
    for name in "bc":
        restore_by_hand(seats[name], snapshot, [seats[each] for each in "abc"])
    seats.found("abc")
    assert seats.values("a") == values


def test_idle_holders_notice_that_a_restore_has_ended_their_locks_and_older_leases_stay(seats):
    async def hold(snapshot):
        lost = asyncio.Event()
        async with AsyncClient(seats["a"].endpoint, timeout=PATIENCE_S) as client:
            await client.lock("second", ttl=3000, on_lost=lost.set).acquire()
            await asyncio.to_thread(seats["a"].command, "restore", str(snapshot), "--yes")
            await asyncio.wait_for(lost.wait(), PATIENCE_S)

    seats.found("a")
    with seats.client() as client, client.lease(3000) as older:
        snapshot, lost = saved(seats), threading.Event()
        client.lock("first", ttl=3000, on_lost=lost.set).acquire()
        asyncio.run(hold(snapshot))
        assert lost.wait(PATIENCE_S)
        assert not older.lost


def test_another_cluster_id_makes_a_client_check_its_leases(seats, monkeypatch):
    """Behind a proxy, no connection is closed."""
    monkeypatch.setattr(renewer, "POLL_S", 3000.0)
    seats.found("a")
    snapshot = saved(seats)
    with seats.client() as client, client.lease(3000) as lease:
        seats["a"].command("restore", str(snapshot), "--yes")
        client.get("key")
        wait_for(lambda: lease.lost, PATIENCE_S, "the lease is lost")


def test_a_cluster_whose_entry_cannot_be_applied_is_restored_from_a_stopped_member(seats, tmp_path):
    own = seats.found("abc")
    values, status = fill(seats), seats.status()
    seat, snapshot = seats[status["leader"]], str(tmp_path / "rescued.db")
    save = ["snapshot", "save", snapshot, f"--data-dir={seat.data_dir}"]
    assert "stop its member first" in run_command(save, {}).stderr
    ids = dict.fromkeys(("to", "from"), int(own[seat.name], 16))
    proposal = raft_pb2.Message(type=raft_pb2.MsgProp, entries=[{"Data": UNKNOWN_REQUEST}] * 2, **ids)
    with closing(HTTPConnection(seat.peer_url.removeprefix("http://"), timeout=PATIENCE_S)) as peer:
        headers = {"x-etcd-cluster-id": status["clusterID"], "x-server-version": "3.7.4"}
        peer.request("POST", "/raft", proposal.SerializeToString(), headers)
        assert seat.process.wait(PATIENCE_S) == 1
    for each in seats.by_name.values():
        each.kill()
    files = {path: path.stat().st_mtime_ns for path in seat.data_dir.rglob("*")}
    assert "must be higher" in run_command([*save, "--end-index=1"], {}).stderr
    done = run_command(save, {})
    assert ("cannot be applied" in done.stdout, ": 2 unknown" in done.stdout) == (True, True), done
    run_last_line(done.stdout)
    assert files == {path: path.stat().st_mtime_ns for path in seat.data_dir.rglob("*")}
    assert seat.command("restore", snapshot, "--yes").returncode == 0
    seat.launch()
    assert seats.values(seat.name) == values
    seats.launch(set("abc") - {seat.name})
    seats.complete()
    assert [seats.values(name) for name in "abc"] == [values] * 3
