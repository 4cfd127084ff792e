"""The ways back of a cluster with the list, one at a time. tests/e2e/life/ combines them."""

import json
import shutil
import time
from contextlib import closing

import pytest

from actcd import Client
from actcd.cli.cluster.asking import ask_cluster
from actcd.config.load import load_file
from actcd.daemon.process.system import THIS_MACHINE
from tests.e2e.clusters.seat_keys import fill
from tests.e2e.corrupt import change_one_byte
from tests.e2e.forked import ForkedProcess, run_command
from tests.e2e.harness import actcd, wait_for
from tests.e2e.recovery.backups import put, restore_by_hand, saved, wait_until_archived, with_archive
from tests.e2e.seats import PATIENCE_S, Seat, Seats
from tests.support.pki import Authority

pytestmark = [pytest.mark.e2e, pytest.mark.long, pytest.mark.extended]


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path)) as made:
        yield made


def test_a_restore_checks_and_asks_first_and_raises_the_revision_each_time(seats, tmp_path):
    for name in "abc":
        seats[name].settings["wal-dir"] = str(tmp_path / name / "wal")
    before = seats.found("abc")
    values, snapshot = fill(seats), saved(seats)
    (tmp_path / "torn").write_bytes(snapshot.read_bytes().replace(b"value 0003", b"VALUE 0003"))
    for arguments, cause in (
        ([tmp_path / "missing", "--yes"], "neither a snapshot file"),
        ([tmp_path / "torn", "--yes"], "torn"),
        ([tmp_path / "a", "--yes"], "contains no archive"),
        ([snapshot, "--at=now", "--yes"], "--at needs an archive"),
        ([snapshot], "repeat the command with --yes"),
    ):
        refused = seats["b"].command("restore", *map(str, arguments))
        assert (bool(refused.returncode), cause in refused.stderr) == (True, True), refused.stderr
    assert "20 keys" in refused.stdout
    assert "exceeds its quota" not in refused.stdout
    small = tmp_path / "small.yaml"
    small.write_text(json.dumps(json.loads(seats["b"].file.read_text()) | {"quota-backend-bytes": 100}))
    asked = run_command(["cluster", "restore", str(snapshot), f"--config-file={small}"], {})
    assert "exceeds its quota of 100 B" in asked.stdout
    status = json.loads(seats["b"].command("status", "-w", "json").stdout)
    assert all(seat["filesBytes"] > 0 for seat in status["seats"])
    survey, _ = ask_cluster(load_file(str(small), THIS_MACHINE).config)
    assert all(0 < report.files_bytes < report.needed_bytes for report in survey.heard)
    assert seats.complete() == before
    for name in "bc":
        revision = put(seats, "later")
        done = seats[name].command("restore", str(snapshot), "--yes")
        assert "is served by a, b, c" in done.stdout, done.stderr
        assert [seats.values(each) for each in "abc"] == [values] * 3
        assert put(seats, "later") > revision + 10_000
    assert len(list(tmp_path.glob("?/data/aside/*/member/db"))) == 6


@pytest.mark.parametrize(
    "sign",
    [
        "b/data/recovering/*/new",
        "b/data/member/hold",
        "b/data/recovered",
        "b/data/aside",
        "?/data/member/superseded",
        "[ac]/data/aside",
    ],
)
def test_a_restore_is_whole_or_undone_if_all_processes_are_killed_at_a_step(seats, tmp_path, sign):
    seats.found("abc")
    values, snapshot, seat = fill(seats), saved(seats), seats["b"]
    put(seats, "later")
    arguments = ["cluster", "restore", str(snapshot), "--yes", f"--config-file={seat.file}"]
    command = ForkedProcess(arguments, {}, tmp_path / "output")
    wait_for(lambda: any(tmp_path.glob(sign)) or command.poll() is not None, PATIENCE_S, sign)
    for process in (command, *(each.process for each in seats.by_name.values())):
        process.kill()
        process.wait(PATIENCE_S)
    is_decided = (seat.data_dir / "recovered").exists() or (seat.data_dir / "aside").exists()
    seats.launch("abc")
    seats.complete()
    assert [seats.values(name) for name in "abc"] == [values if is_decided else values | {"later": b"x"}] * 3


@pytest.mark.parametrize("restored", ["a", "abc"])
def test_a_late_member_has_no_part_in_a_second_restore_by_hand(seats, restored):
    """39."""
    cluster = [seats[name] for name in restored]
    seats.found("e")
    snapshot = saved(seats, "e")
    seats["e"].kill()
    for seat in cluster:
        restore_by_hand(seat, snapshot, cluster)
    first = seats.found("abc")
    fill(seats)
    seats["c"].kill()
    for name in "ab":
        seats[name].wipe()
    for seat in cluster[:2]:
        restore_by_hand(seat, snapshot, cluster)
    seats.launch("abc")
    seats.wait_until(lambda status: status["seats"][1]["role"] == "voter", "b has joined")
    put(seats, "later", "ab")
    seats.wait_until(lambda status: "c has the data of another cluster" in status["waitingFor"], "c is named")
    assert seats["c"].command("rejoin", "--yes").returncode == 0
    seats.complete(without=first.values())
    assert seats.values("c") == {"later": b"x"}


def test_the_archive_continues_after_a_restore_by_hand_and_an_empty_start(seats):
    """40."""
    options = with_archive(seats)
    seats.found("abc")
    wait_until_archived(seats, "first", 1)
    snapshot = saved(seats)
    for timeline in (2, 3):
        for name in "abc":
            seats[name].wipe()
        if timeline == 2:
            restore_by_hand(seats["b"], snapshot)
        else:
            options["start-anew"] = True
        seats.found("abc")
        wait_until_archived(seats, f"in {timeline}", timeline)
    seats.wait_until(lambda status: "actcd archive adopt" in str(status["archives"]), "it asks for a choice")


@pytest.mark.parametrize("on_start", [False, True])
def test_a_drill_gets_no_archive_whose_writer_is_down_until_its_cluster_is_gone(seats, tmp_path, on_start):
    options = with_archive(seats)
    seats.found("a")
    wait_until_archived(seats, "first", 1)
    wait_for((tmp_path / "archive/0001/members.json").exists, PATIENCE_S, "the archive has the addresses")
    seats["a"].stop()
    extensions = seats.settings.pop("extensions")
    del seats["a"].settings["extensions"]
    seats.found("a")
    options["restore-on-start"] = on_start
    for name in ("drill", "recovery"):
        (tmp_path / name).mkdir()
        with closing(Seats(tmp_path / name)) as other:
            other.settings["extensions"] = extensions
            other.write_list("a")
            other.launch("a")
            if not on_start:
                other["a"].wait_for_log("actcd cluster restore")
                done = other["a"].command("restore", options["to"], "--yes")
                assert ("becomes a copy" in done.stdout) == (name == "drill"), done.stderr
            other["a"].wait_for_log("is the archive of cluster" if name == "drill" else "began a new timeline")
            assert (tmp_path / "archive/0002").exists() == (name == "recovery")
        seats["a"].kill()


def test_a_client_whose_login_reaches_a_learner_tries_the_next_member(seats, tmp_path):
    """Learners join after each recovery, when all clients log in again."""
    (tmp_path / "password").write_text("secret")
    seats.settings["initial-root-password-file"] = str(tmp_path / "password")
    seats.found("a")
    seats.write_list("abc")
    seats.launch("b")
    seats["b"].wait_for_log("ready to serve")
    with Client([seats[name].endpoint for name in "ba"], user="root", password="secret", timeout=60.0) as client:
        assert client.put("key", "x") == 2


def test_an_expired_certificate_is_named(seats, tmp_path):
    authority = Authority(tmp_path)
    issued = authority.issue("peer")
    files = {"cert-file": issued.pem, "key-file": issued.key, "trusted-ca-file": authority.pem}
    seats.settings["peer-transport-security"], seats.scheme = {it: str(files[it]) for it in files}, "https"
    seats.found("a")
    put(seats, "key")
    metric = 'actcd_certificate_expiry_timestamp_seconds{setting="peer-cert-file"}'
    assert seats["a"].metric(metric) == seats.status()["seats"][0]["certificatesExpire"]["peer-cert-file"] > time.time()
    authority.issue("peer", valid=False)
    assert seats["a"].metric(metric) < time.time()
    shown = seats["a"].command("status")
    assert "a does not report: " in shown.stdout
    assert "peer-cert-file of this machine has expired" in shown.stdout
    assert (shown.returncode, "majority" in shown.stdout + shown.stderr) == (1, False)
    authority.issue("peer")
    assert "certificate" not in seats["a"].command("status").stdout


def test_a_clone_does_not_start_raft(seats, tmp_path):
    """38."""
    before = seats.found("abc")
    original = seats["a"]
    with closing(Seat(actcd(), tmp_path / "clone", dict(original.settings), "a")) as clone:
        clone.settings["listen-peer-urls"] = clone.peer_url
        original.stop()
        shutil.copytree(original.data_dir, clone.data_dir)
        original.launch()
        seats.complete()
        clone.launch()
        clone.wait_for_log("may be a clone. Stop this process")
        assert "another data directory" in clone.command("restore", str(saved(seats)), "--yes").stderr
        fill(seats)
        assert not clone.logged("restarting local member")
        assert seats.complete() == before


def test_a_renamed_seat_joins_by_itself(seats):
    seats.found("abc")
    values = fill(seats)
    seat = seats.by_name["d"] = seats.by_name.pop("c")
    seat.stop()
    seat.name = "d"
    seats.write_list("abd")
    seat.launch()
    assert seats.complete().keys() == set("abd")
    assert seats.values("d") == values


def test_a_copy_of_a_diverged_leader_does_not_outvote_the_intact_member(seats):
    """41."""
    seats.settings["feature-gates"] = "InitialCorruptCheck=false"
    seats.found("abc")
    values = fill(seats)
    for name in "ab":
        seats.values(name)
    for name in "bca":
        seats[name].stop()
    assert change_one_byte(seats["a"].data_dir, b"value 0003", b"VALUE 0003")
    seats["c"].wipe()
    seats["b"].settings["election-timeout"] = 30000
    seats["b"].settings["initial-election-tick-advance"] = False
    seats.launch("abc")
    status = seats.wait_until(lambda status: "hashes of a, b, c differ" in status["waitingFor"], "it waits")
    assert [seat["role"] for seat in status["seats"]] == ["leader", "voter", "learner"]
    seats["b"].kill()
    del seats["b"].settings["feature-gates"], seats["b"].settings["election-timeout"]
    seats.launch("b")
    seats["b"].wait_for_log("and not ")
    for name in "ac":
        seats[name].kill()
    seats.wait_until(lambda status: status["leader"] is None, "b is alone")
    assert not seats["b"].logged("seat-not-member")
    assert seats["b"].command("recover", "--yes").returncode == 0
    assert seats.values("b") == values


@pytest.mark.parametrize("diverged", ["a", "b"])
def test_the_hash_of_a_voter_that_got_a_snapshot_counts_only_after_a_comparison(seats, diverged):
    """41. a leads, and c gets its snapshot: after a has diverged, or before b does."""
    seats.settings |= {"snapshot-count": 100, "snapshot-catchup-entries": 50}
    seats.settings["feature-gates"] = "InitialCorruptCheck=false"
    before = seats.found("abc")
    seats["c"].stop()
    with seats.client("ab") as client:
        for number in range(120):
            client.put(f"key {number}", f"value {number:04}")
    values = seats.values("a")
    assert seats.values("b") == values
    for name in "ba":
        seats[name].stop()
    if diverged == "a":
        assert change_one_byte(seats["a"].data_dir, b"value 0003", b"VALUE 0003")
    seats.launch("ac")
    seats["c"].wait_for_log("applied a snapshot from the leader")
    if diverged == "b":
        seats.launch("b")
        seats["c"].wait_for_log('"copy"')
        seats["b"].stop()
        assert change_one_byte(seats["b"].data_dir, b"value 0003", b"VALUE 0003")
    seats["c"].stop()
    seats.launch("c")
    seats.values("c")
    del seats["b"].settings["feature-gates"]
    seats.launch("b")
    if diverged == "b":
        seats.complete(without=[before["b"]])
    else:
        wait_for(lambda: seats["b"].log_path.read_text().count("and not ") > 2, PATIENCE_S, "b has compared twice")
        assert not seats["b"].logged("seat-not-member")
        seats.wait_until(lambda status: "hashes of a, b, c differ" in status["waitingFor"], "it asks for a person")
        for name in "ac":
            seats[name].kill()
        seats.wait_until(lambda status: status["leader"] is None, "b is alone")
        assert seats["b"].command("recover", "--yes").returncode == 0
    assert seats.values("b") == values


def test_a_quiet_compacted_cluster_repairs_a_member_with_the_help_of_a_replaced_one(seats):
    seats.settings |= {"snapshot-count": 10, "snapshot-catchup-entries": 5}
    before = seats.found("abc")
    values = fill(seats)
    compaction = ["compaction", str(len(values) + 1), "--physical", "--endpoints", seats["b"].endpoint]
    assert run_command(compaction, {}).returncode == 0
    seats["c"].wipe()
    seats.launch("c")
    seats.complete(without=[before["c"]])
    seats["c"].wait_for_log('"copy"')
    seats["b"].stop()
    assert change_one_byte(seats["b"].data_dir, b"value 0003", b"VALUE 0003")
    seats.launch("b")
    seats.complete(without=[before["b"]])
    assert seats.values("b") == values
