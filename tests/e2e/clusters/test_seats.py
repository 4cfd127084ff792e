"""Clusters of processes that follow the list `members`. Numbers are the failures in docs/internals/seats.md."""

import json
import shutil
import signal
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection, HTTPSConnection

import grpc
import pytest

from actcd import Client
from actcd.archive.buckets.objects import Folder, open_objects
from actcd.archive.format.catalog import Catalog
from actcd.core.seats.report import State
from actcd.daemon.seats.folder import SeatFolder
from actcd.daemon.seats.process import HOLD_POLL_S
from actcd.net.tls.context import trusting_context
from actcd.proto import rpc_pb2 as rpc
from tests.age.probed import add_probe
from tests.e2e import small_disks
from tests.e2e.client import connect
from tests.e2e.clusters.seat_keys import fill, get
from tests.e2e.corrupt import change_one_byte
from tests.e2e.forked import run_command
from tests.e2e.harness import Server, actcd, real_etcd, reserve_port, wait_for
from tests.e2e.seats import PATIENCE_S, Seats
from tests.support.archives import Source
from tests.support.pki import Authority
from tests.support.samples import sampled

pytestmark = [pytest.mark.e2e, pytest.mark.long]


@pytest.fixture
def seats(tmp_path):
    with closing(Seats(tmp_path)) as made:
        yield made


def overview(seat):
    with closing(HTTPConnection(seat.endpoint, timeout=PATIENCE_S)) as connection:
        connection.request("POST", "/console/api/overview", "{}", {"content-type": "application/json"})
        return json.loads(connection.getresponse().read())


def complete(seats):
    rows = [[seat["name"], seat["role"], True] for seat in seats.status()["seats"]]
    return {"tolerance": 1, "waiting": "", "seats": rows}


def test_a_wiped_member_votes_again_under_writes(seats):
    """5, 6 and 33: founding waits for all seats, alive. A wiped member returns with a new id. A renamed one waits."""
    seats.settings["extensions"] = [{"actor": "actcd.extensions.console.actor:ConsoleActor"}]
    with reserve_port() as probes:
        port = probes.getsockname()[1]
        seats["a"].settings["listen-metrics-urls"] = f"http://127.0.0.1:{port}"
        seats.write_list("abc")
        seats.launch("ab")
        wait_for(
            lambda: "c does not report" in get(HTTPConnection("127.0.0.1", port), "/readyz")[1], PATIENCE_S, "it waits"
        )
        assert [get(HTTPConnection("127.0.0.1", port), path)[0] for path in ("/livez", "/readyz")] == [200, 503]
        assert "actcd_cluster_failure_tolerance -1" in get(HTTPConnection("127.0.0.1", port), "/metrics")[1]
        assert not list(seats["a"].data_dir.rglob("*.wal"))
    seats.launch("c")
    before = seats.complete()
    wiped = seats.follower()
    with seats.writing("abc".replace(wiped.name, "")) as (acknowledged, errors):
        wiped.wipe()
        wiped.launch()
        after = seats.complete(without=[before[wiped.name]])
    assert {name for name in before if before[name] != after[name]} == {wiped.name}
    assert acknowledged
    assert not errors or any(seat.logged("lost leader") for seat in seats.by_name.values()), "only a busy machine"
    assert set(acknowledged) <= seats.values(wiped.name).keys()
    assert "Failure tolerance: 1 of 3 voters may fail" in wiped.command("status").stdout
    wait_for(lambda: overview(wiped).get("list") == complete(seats), PATIENCE_S, "the console shows the seats")
    added = run_command(["member", "add", "d", "--peer-urls=http://127.0.0.1:1", f"--endpoints={wiped.endpoint}"], {})
    assert "follows the list" in added.stderr
    assert wiped.stop() == -signal.SIGTERM
    wiped.data_dir.rename(seats["d"].data_dir)
    seats.write_list("abcd".replace(wiped.name, ""), to="d")
    seats.launch("d")
    seats["d"].wait_for_log(f'"state":"removed","reason":"its data is that of {wiped.name}')


@pytest.mark.extended
def test_an_audit_log_that_crashes_in_a_loop_shows_in_the_status_and_in_the_metric_of_its_alert(seats, tmp_path):
    audit = {"actor": "actcd.extensions.audit:AuditActor", "options": {"path": str(tmp_path / "folder" / "audit")}}
    seats.settings["extensions"] = [audit]
    seats.found("a")
    (tmp_path / "folder").rename(tmp_path / "former")
    (tmp_path / "folder").write_text("a file is in the way")
    with Client(seats["a"].endpoint, timeout=60) as client:
        client.put("recorded", "")
    status = seats.wait_until(lambda status: status["seats"][0]["failingExtensions"], "the status has the extension")
    assert [each["name"] for each in status["seats"][0]["failingExtensions"]] == ["AuditActor"]
    assert "The extension AuditActor of a does not run" in seats["a"].command("status").stdout
    endpoint = seats["a"].endpoint
    assert 'actcd_extension_failing{extension="AuditActor"} 1' in get(HTTPConnection(endpoint), "/metrics")[1]
    assert get(HTTPConnection(endpoint), "/readyz")[0] == 503


@pytest.mark.extended
def test_grows_and_shrinks_and_grows_with_old_volumes(seats):
    """10, 24 and 25. Bad lists change nothing."""
    before = seats.found("abc")
    with seats.writing("abc") as (acknowledged, _):
        seats.write_list("abcde")
        seats.launch("de")
        grown = seats.complete()
        for bad, cause in (("abcd", "needs an odd number"), ("aab", "names a twice")):
            seats.write_list(bad, to="abcde")
            seats["a"].wait_for_log(cause)
        seats.write_list("abc", to="a")
        seats.wait_until(lambda status: "the same list on all members" in status["waitingFor"], "it names the lists")
        seats.write_list("abc")
        assert seats.complete() == before
        seats["d"].wait_for_log("seat-not-member")
        assert seats["d"].process.poll() is None
        assert not (seats["d"].data_dir / "aside").exists()
        seats["e"].kill()
        seats.write_list("abcde")
        seats["e"].launch()
        again = seats.complete(without=[grown["d"], grown["e"]])
    assert before.items() <= again.items()
    assert list((seats["e"].data_dir / "aside").glob("*/member/db/CURRENT"))
    assert set(acknowledged) <= seats.values("e").keys()


@pytest.mark.extended
def test_shrinks_to_one_and_grows_again(seats):
    seats.settings["members-min"] = 1
    seats.found("a")
    values = fill(seats)
    seats.write_list("abc")
    seats.launch("bc")
    grown = seats.complete()
    seats.write_list("c")  # the leader has to leave
    for name in "ab":  # their votes are still needed
        seats[name].kill()
    seats.launch("ab")
    assert seats.complete() == {"c": grown["c"]}
    seats.write_list("abc")
    seats.complete(without=[grown["a"], grown["b"]])
    assert seats.values("a") == values


@pytest.mark.extended
def test_a_rolling_restart_keeps_the_ids(seats):
    """11 and 36."""
    before = seats.found("abc")
    with seats.writing("abc") as (acknowledged, _):
        for name, other in ("ab", "bc", "ca"):
            assert seats[name].command("wait", "--safe-to-stop", name).returncode == 0
            seats[name].stop()
            second = seats[other].command("wait", "--safe-to-stop", other, "--timeout", "1s")
            assert (second.returncode, "a majority is 2 of 3" in second.stderr or "no leader" in second.stderr) == (
                1,
                True,
            )
            seats[name].launch()
        assert seats.complete() == before
    assert set(acknowledged) <= seats.values("a").keys()


def lose_log(data):
    shutil.rmtree(data / "member" / "wal")


def flip_log(data):
    [path] = (data / "member" / "wal").glob("*.wal")
    with path.open("r+b") as file:
        file.seek(300)
        file.write(b"\xff" * 16)


def lose_current(data):
    (data / "member" / "db" / "CURRENT").unlink()


def flip_record(data):
    for path in (data / "member" / "db" / "records").glob("*.records"):
        path.write_bytes(path.read_bytes().replace(b"value 0003", b"VALUE 0003"))


@pytest.mark.parametrize("damage", sampled([lose_log, flip_log, lose_current, flip_record], lose_log))
def test_a_damaged_member_is_rebuilt_once_a_day(seats, damage):
    """13, 31 and 32."""
    before = seats.found("abc")
    values = fill(seats)
    seat = seats.follower()
    seats.values(seat.name)
    seat.stop()
    damage(seat.data_dir)
    seat.launch()
    if damage is flip_record:  # it may be found only when it is read
        wait_for(lambda: seat.is_ready() or seat.logged("seat-not-member"), PATIENCE_S, "it has started")
        run_command(["get", "k3", f"--endpoints={seat.endpoint}"], {})
    seats.complete(without=[before[seat.name]])
    assert seats.values(seat.name) == values
    assert list(seat.data_dir.glob("aside/*/member/db/records/*.records"))
    if damage is lose_log:
        seat.stop()
        damage(seat.data_dir)
        seat.launch()
        seat.wait_for_log("rebuilt less than a day ago")
        # The command refuses while another member is behind.
        wait_for(lambda: "--yes" in seat.command("rejoin").stderr, PATIENCE_S, "it asks for consent")
        wait_for(lambda: seat.command("rejoin", "--yes").returncode == 0, PATIENCE_S, "it rejoins")
        seats.complete()
        assert len(list(seat.data_dir.glob("aside/*"))) == 2


@pytest.mark.extended
def test_a_member_that_was_put_back_is_rebuilt(seats, tmp_path):
    """29, with the log on a path of its own."""
    for name in "abc":
        seats[name].settings["wal-dir"] = str(tmp_path / name / "wal")
    before = seats.found("abc")
    seat = seats.follower()
    seat.stop()
    for name in ("data", "wal"):
        shutil.copytree(seat.directory / name, tmp_path / name)
    seat.launch()
    values = fill(seats)
    seats.values(seat.name)
    seat.kill()
    for name in ("data", "wal"):
        shutil.rmtree(seat.directory / name)
        (tmp_path / name).rename(seat.directory / name)
    seat.launch()
    seats.complete(without=[before[seat.name]])
    assert seats.values(seat.name) == values
    assert "has lost entries" in next(seat.data_dir.glob("aside/*/member/damaged")).read_text()
    assert list(seat.data_dir.glob("aside/*/member/wal/*.wal"))


@pytest.mark.extended
@pytest.mark.parametrize("leads", [False, True])
def test_a_member_with_another_hash_is_rebuilt(seats, leads):
    """30 and 31: the majority decides, also against the leader. The alarm ends."""
    seats.settings["corrupt-check-time"] = "2s"
    before = seats.found("abc")
    values = fill(seats)
    seat = seats.follower()
    seats.values(seat.name)
    seat.stop()
    assert change_one_byte(seat.data_dir, b"value 0003", b"VALUE 0003")
    for other in seats.by_name.values():
        other.kill()
        other.settings["election-timeout"] = 1000 if (other is seat) == leads else 5000
    seats.launch("abc")
    after = seats.complete(without=[before[seat.name]])
    assert {name for name in before if before[name] != after[name]} == {seat.name}
    assert seats.values(seat.name) == values
    fill(seats)


@pytest.mark.extended
def test_two_wiped_members_wait_until_a_person_recovers_the_third(seats):
    """1, 3, 12 and 28."""
    seats.found("abc")
    values, former = fill(seats), seats.status()["clusterID"]
    assert "nothing to recover" in seats["c"].command("recover", "--yes").stderr
    seats.values("c")
    for name in "ab":
        seats[name].wipe()
    seats.launch("ab")
    seats.wait_until(lambda status: "a is empty; b is empty" in status["waitingFor"], "it says what it waits for")
    seats.wait_until(lambda status: status["leader"] is None, "c does not lead")
    assert "c has the most advanced log" in seats["a"].command("recover", "--yes").stderr
    asked = seats["c"].command("recover")
    assert (asked.returncode, "Writes that only a, b had stored are lost" in asked.stdout) == (1, True)
    assert not list(seats["a"].data_dir.rglob("*.wal"))
    recovered = seats["c"].command("recover", "--yes")
    assert recovered.returncode == 0, recovered.stderr
    seats.complete()
    assert seats.status()["clusterID"] != former
    assert seats.status()["seats"][0]["revision"] > 10**9
    assert seats.values("a") == values


@pytest.mark.extended
def test_members_of_a_cluster_that_was_given_up_wait_for_a_person(seats):
    seats.found("abc")
    for name in "bc":
        seats[name].kill()
    seats.wait_until(lambda status: status["leader"] is None, "there is no leader")
    recovered = seats["a"].command("recover", "--yes")
    assert "b, c did not answer" in recovered.stdout
    seats.wait_until(lambda status: status["leader"] == "a", "a leads")
    values = fill(seats)
    seats.launch("bc")
    seats.wait_until(lambda status: [it["role"] for it in status["seats"][1:]] == ["superseded"] * 2, "they stop")
    for name in "abc":
        seats[name].kill()
    seats.launch("bc")
    seats.wait_until(lambda status: [it["role"] for it in status["seats"]] == ["silent", *["superseded"] * 2], "still")
    seats.launch("a")
    seats.wait_until(lambda status: status["leader"] == "a", "a leads again")
    for name in "bc":
        assert seats[name].command("rejoin", "--yes").returncode == 0
        seats.wait_until(lambda status, name=name: status["seats"]["abc".index(name)]["role"] == "voter", "it votes")
    assert seats.values("c") == values


@pytest.mark.extended
@pytest.mark.parametrize("wanted", ["the snapshot", "the others' data"])
def test_a_seat_that_was_restored_beside_a_majority_waits_for_a_person(seats, tmp_path, wanted):
    """13."""
    seats.found("abc")
    values, restored, snapshot = fill(seats), seats["a"], str(tmp_path / "snapshot")
    assert run_command(["snapshot", "save", snapshot, "--endpoints", restored.endpoint], {}).returncode == 0
    with seats.client() as client:
        client.put("later", "x")
    restored.wipe()
    done = run_command(
        [
            *("snapshot", "restore", snapshot, "--name=a", f"--data-dir={restored.data_dir}", "--bump-revision=100"),
            *(f"--initial-cluster=a={restored.peer_url}", f"--initial-advertise-peer-urls={restored.peer_url}"),
            "--mark-compacted",
        ],
        {},
    )
    assert f"{len(values)} keys" in done.stdout + done.stderr
    restored.launch()
    seats.wait_until(lambda status: status["seats"][0]["role"] == "superseded", "it stops")
    if wanted == "the snapshot":
        for name in "bc":
            seats[name].wipe()
        seats.launch("bc")
    else:
        seats.wait_until(lambda status: status["failureTolerance"] == 0, "the others serve")
        assert restored.command("rejoin", "--yes").returncode == 0
        values["later"] = b"x"
    seats.complete()
    assert [seats.values(name) for name in "abc"] == [values] * 3


@pytest.mark.extended
def test_all_addresses_change_at_once_under_tls(seats, tmp_path):
    """35. The reports need a peer's certificate. A volume of another seat is refused."""
    authority = Authority(tmp_path)
    issued = authority.issue("peer")
    files = {"cert-file": issued.pem, "key-file": issued.key, "trusted-ca-file": authority.pem}
    seats.settings["peer-transport-security"] = {"client-cert-auth": True} | {it: str(files[it]) for it in files}
    seats.scheme = "https"
    before = seats.found("abc")
    values = fill(seats)
    context = trusting_context(authority.pem)
    port = seats["a"].peer_port
    assert get(HTTPSConnection("127.0.0.1", port, context=context), "/actcd/seat")[0] == 0
    context.load_cert_chain(issued.pem, issued.key)
    assert get(HTTPSConnection("127.0.0.1", port, context=context), "/actcd/seat")[0] == 200
    for seat in seats.by_name.values():
        seat.kill()
        with seat.peer_reservation:
            seat.peer_reservation = reserve_port()
    seats.write_list("abc")
    seats["a"].settings["data-dir"] = str(seats["b"].data_dir)
    assert seats["a"].launch().wait(PATIENCE_S) == 1
    assert seats["a"].logged("has the data of b, but this member is a")
    del seats["a"].settings["data-dir"]
    seats.launch("abc")
    assert seats.complete() == before
    assert seats.values("b") == values

    def stored():
        return run_command(["member", "list", f"--endpoints={seats['a'].endpoint}"], {}).stdout

    wait_for(lambda: all(seats[name].peer_url in stored() for name in "abc"), PATIENCE_S, "the addresses are stored")


@pytest.mark.extended
def test_a_running_cluster_with_an_etcd_adopts_the_list(seats):
    """Nothing changes until the etcd is replaced, for which its seat is emptied."""
    initial = ",".join(f"{name}={seats[name].peer_url}" for name in "abc")
    old = {
        name: Server(
            real_etcd() if name == "c" else actcd(),
            seats[name].directory,
            {"initial-cluster": initial},
            name,
            client_reservation=seats[name].client_reservation,
            peer_reservation=seats[name].peer_reservation,
        )
        for name in "abc"
    }
    try:
        for server in old.values():
            server.launch()
        seats.listed = "abc"
        for server in old.values():
            server.wait_until_ready(PATIENCE_S)
        with seats.writing("abc") as (acknowledged, _):
            for name in "ab":
                old[name].stop()
                seats.write_list("abc", to=name)
                seats[name].start(PATIENCE_S)
            seats.wait_until(lambda status: "c is an etcd" in status["waitingFor"], "it names the etcd")
            old["c"].stop()
            shutil.rmtree(old["c"].data_dir)
            seats.write_list("abc")
            seats.launch("c")
            seats.complete()
    finally:
        for server in old.values():
            server.kill()
    assert set(acknowledged) <= seats.values("c").keys()


@pytest.mark.extended
def test_an_archive_prevents_an_empty_cluster_or_restores_it(seats, tmp_path):
    """8 and 9."""
    options = {"to": (tmp_path / "archive").as_uri(), "every-s": 0.1}
    seats.settings["extensions"] = [{"actor": "actcd.extensions.archive:ArchiveActor", "options": options}]
    seats.found("abc")
    values = fill(seats)

    def is_archived():
        catalog = Catalog.of(open_objects(options["to"]).list())
        return bool(catalog.timelines) and catalog.latest() == len(values) + 1

    wait_for(is_archived, PATIENCE_S, "all is archived")
    for seat in seats.by_name.values():
        seat.stop()
        seat.wipe()
    seats.launch("abc")
    seats.wait_until(lambda status: "but its archive" in status["waitingFor"], "it names the archive")
    seats["a"].stop()
    options["restore-on-start"] = True
    seats.launch("a")
    seats.complete()
    assert seats.values("c") == values
    wait_for(lambda: seats["c"].log_path.read_text().count("started an extension") == 2, PATIENCE_S, "c archives")
    assert not seats["c"].logged("not supported for learner")


@pytest.mark.extended
def test_a_member_without_a_majority_is_alive_but_not_ready(seats):
    """33."""
    with reserve_port() as probes:
        port = probes.getsockname()[1]
        seats["a"].settings["listen-metrics-urls"] = f"http://127.0.0.1:{port}"
        seats.found("abc")
        wait_for(lambda: get(HTTPConnection("127.0.0.1", port), "/readyz")[0] == 200, PATIENCE_S, "it is ready")
        for name in "abc":
            seats[name].kill()
        seats.launch("a")
        wait_for(lambda: get(HTTPConnection("127.0.0.1", port), "/livez")[0] == 200, PATIENCE_S, "it is alive")
        assert "does not serve clients yet" in get(HTTPConnection("127.0.0.1", port), "/readyz")[1]


@pytest.mark.extended
def test_the_status_shows_a_full_store(seats):
    seats.found("a")
    assert seats.status()["noSpace"] is False
    with connect(seats["a"].endpoint) as stubs:
        stubs.maintenance.Alarm(rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=1, alarm=rpc.NOSPACE))
    seats.wait_until(lambda status: status["noSpace"], "the alarm is shown")
    assert "NOSPACE" in run_command(["cluster", "status", f"--config-file={seats['a'].file}"], {}).stdout


@pytest.mark.extended
def test_the_status_shows_a_full_disk(seats):
    with small_disks.small_disk(seats["a"].data_dir) as disk:
        seats.found("a")
        assert seats.status()["seats"][0]["diskFull"] is False
        small_disks.fill(disk)
        seats.wait_until(lambda status: status["seats"][0]["diskFull"], "the disk is shown")
        assert "disk is full" in run_command(["cluster", "status", f"--config-file={seats['a'].file}"], {}).stdout
        seats["a"].stop()


def test_a_name_that_is_not_listed_is_refused(seats):
    seats["d"].settings["members"] = [f"a={seats['a'].peer_url}"]
    assert seats["d"].launch().wait(PATIENCE_S) == 1
    assert seats["d"].logged("name, d, is not in members (a)")
    assert not seats["d"].data_dir.exists()


def wait_for_damage(seats):
    seats.wait_until(lambda it: it["seats"][0]["role"] == "damaged" or seats["a"].process.poll(), "a is damaged")
    assert seats["a"].process.poll() is None


def test_damage_that_a_running_member_finds_is_remembered(seats):
    seats.found("a")
    seat = seats["a"]
    fill(seats)
    seat.stop()  # which writes the records
    seat.start(PATIENCE_S)
    flip_record(seat.data_dir)
    with connect(seat.endpoint) as stubs, pytest.raises(grpc.RpcError):
        stubs.maintenance.HashKV(rpc.HashKVRequest(), timeout=PATIENCE_S)
    wait_for_damage(seats)
    assert ".records" in SeatFolder(seat.data_dir).reason_for(State.DAMAGED)


def empty_store(data):
    shutil.rmtree(data / "member" / "db")
    (data / "member" / "db").mkdir()


@pytest.mark.parametrize("damage", sampled([lose_current, empty_store], empty_store))
def test_a_seat_with_damaged_restored_data_waits(seats, tmp_path, damage):
    source = Source(Folder(tmp_path / "archive"))
    source.write((b"a", b"1"))
    source.save()
    run_command(["archive", "restore", source.objects.url, f"--data-dir={seats['a'].data_dir}"], {})
    damage(seats["a"].data_dir)
    seats.write_list("a")
    seats.launch("a")
    wait_for_damage(seats)


def test_a_member_stops_for_a_command_after_a_failed_look_at_its_files(seats):
    seats.found("a")
    folder = SeatFolder(seats["a"].data_dir)
    folder.recovered.symlink_to(folder.recovered)  # each stat() fails
    time.sleep(4 * HOLD_POLL_S)
    folder.recovered.unlink()
    with folder.hold():
        seats.wait_until(lambda status: status["seats"][0]["role"] == "held", "a has stopped")
    seats.complete()


@pytest.mark.parametrize("end", sampled(["held", "damaged"], "damaged"))
def test_the_earlier_member_of_a_seat_is_freed(seats, end):
    """A member's objects form cycles, and are frozen while it runs."""
    seat, folder = seats["a"], SeatFolder(seats["a"].data_dir)
    with ExitStack() as stack:
        probe = add_probe(stack, seat)
        seats.found("a")
        if end == "damaged":
            fill(seats)
            seat.stop()  # which writes the records
            seat.start(PATIENCE_S)
            flip_record(seat.data_dir)
            with connect(seat.endpoint) as stubs, pytest.raises(grpc.RpcError):
                stubs.maintenance.HashKV(rpc.HashKVRequest(), timeout=PATIENCE_S)
            wait_for_damage(seats)
        with folder.hold():
            seats.wait_until(lambda status: status["seats"][0]["role"] == "held", "a has stopped")
            if end == "damaged":
                shutil.rmtree(folder.member)
                folder.unmark(State.DAMAGED)
        seats.complete()
        assert probe("members") == 1


def test_no_cluster_is_bootstrapped_during_a_restore(seats):
    seats.write_list("a")
    seats["a"].data_dir.mkdir()
    with (folder := SeatFolder(seats["a"].data_dir)).staging():
        seats.launch("a")
        seats.wait_until(lambda status: "restore is under way" in status["waitingFor"], "it names the restore")
    assert not folder.has_data


@pytest.mark.extended
def test_a_member_under_a_new_name_joins_again(seats):
    before = seats.found("abc")
    values, old = fill(seats, 1), seats.follower()
    seats.values(old.name)
    old.stop()
    old.data_dir.rename(seats["d"].data_dir)
    seats.write_list("abcd".replace(old.name, ""))
    seats.launch("d")
    seats.complete(without=[before[old.name]])
    assert seats.values("d") == values
    assert list(seats["d"].data_dir.glob("aside/*/member/db/CURRENT"))
