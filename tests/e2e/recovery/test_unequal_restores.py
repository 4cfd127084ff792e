"""Members that were restored from different files or with other flags serve no clients, and none is blamed."""

import subprocess
from contextlib import ExitStack, closing

import pytest

from actcd import Client
from actcd.proto.rpc_pb2 import AlarmRequest, AlarmType
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import FOUND_TIMEOUT_S, TIMING
from tests.e2e.harness import Server, actcd, etcd_tool, initial_cluster, real_etcd, running, wait_for
from tests.e2e.recovery.backups import restore_by_hand
from tests.e2e.recovery.snapshots import run_actcd, saved
from tests.e2e.seats import Seat, Seats

pytestmark = pytest.mark.e2e

BUMP = ("--bump-revision=1000", "--mark-compacted")
RAISED = 10**9
OTHERS = f"b has revision {RAISED + 3}, c has revision {RAISED + 4}"


@pytest.fixture(scope="module")
def backups(tmp_path_factory):
    """Snapshots of one store, by their revisions."""
    server, found = Server(actcd(), tmp_path_factory.mktemp("origin")), {}
    with running(server), Client(server.endpoint) as client:
        for revision in (2, 3, 4):
            client.put(f"key{revision}", "x")
            found[revision] = saved(server, server.directory / f"{revision}.db")
    return found


@pytest.fixture
def members(tmp_path):
    with ExitStack() as stack:
        servers = [stack.enter_context(closing(Server(actcd(), tmp_path / name, name=name))) for name in "abc"]
        for server in servers:
            server.settings = {**TIMING, "initial-cluster": initial_cluster(servers), "log-level": "info"}
        yield servers


def restore(member, path, *flags):
    done = run_actcd(
        *("snapshot", "restore", str(path), f"--data-dir={member.data_dir}", f"--name={member.name}"),
        *(flags or [f"--bump-revision={RAISED}"]),
        *(
            f"--initial-advertise-peer-urls={member.peer_url}",
            f"--initial-cluster={member.settings['initial-cluster']}",
        ),
    )
    assert done.returncode == 0, done.stderr


def start(members):
    for member in members:
        member.launch()
    for member in members:
        member.wait_until_ready(FOUND_TIMEOUT_S)


def expect_no_service(member, revisions):
    wait_for(lambda: revisions in member.log_path.read_text(), FOUND_TIMEOUT_S, "the revisions are logged")
    assert "restore the same file" in member.log_path.read_text()
    assert "ready to serve client requests" not in member.log_path.read_text()


def alarms(member):
    with connect(member.endpoint) as client:
        found = client.maintenance.Alarm(AlarmRequest(), timeout=CALL_TIMEOUT_S)
    return [(each.memberID, each.alarm) for each in found.alarms]


@pytest.mark.parametrize("flags", [(), pytest.param(BUMP, marks=pytest.mark.extended)], ids=["plain", "oldest-bumped"])
def test_members_with_their_own_backups_serve_only_after_a_restore_of_one_file(members, backups, flags):
    for member, revision in zip(members, backups, strict=True):
        restore(member, backups[revision], *(flags if revision == 2 else ()))
    for member in members:
        member.launch()
    for member in members:
        expect_no_service(member, f"a has revision {1002 if flags else RAISED + 2}, {OTHERS}")
    for member in members:
        member.stop()
        member.data_dir.rename(member.directory / "aside")
        restore(member, backups[4], *flags)
    start(members)
    for member in members:
        with Client(member.endpoint) as client:
            client.put("later", client.get("key4").text)
        assert alarms(member) == []


def test_members_that_restore_one_file_with_different_flags_do_not_serve(members, backups):
    for member in members:
        restore(member, backups[4], *["--bump-revision=0"] * (member.name == "c"))
    for member in members:
        member.launch()
    for member in members:
        expect_no_service(member, f"b has revision {RAISED + 4}, c has revision 4")


@pytest.mark.parametrize("has_list", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_a_member_does_not_serve_beside_etcds_that_have_kept_the_revision(members, backups, has_list):
    """An etcd cannot be asked whether it lags, but none falls behind the restore."""
    ours, *etcds = members
    restore(ours, backups[4])
    for member in etcds:
        member.program = real_etcd()
        flags = [f"--{name}={member.config()[name]}" for name in ("name", "data-dir", "initial-cluster")]
        words = ["snapshot", "restore", backups[4], *flags, f"--initial-advertise-peer-urls={member.peer_url}"]
        subprocess.run([etcd_tool("etcdutl"), *words], check=True, capture_output=True)
    start(etcds)
    with ExitStack() as stack:
        if has_list:
            listed = {"members": ours.settings["initial-cluster"].split(",")}
            ours = stack.enter_context(closing(Seat(actcd(), ours.directory, listed, "a")))
        ours.launch()
        expect_no_service(ours, f"a has revision {RAISED + 4}, b has revision 4, c has revision 4")
        wait_for(lambda: alarms(etcds[0]) == [(0, AlarmType.CORRUPT)], FOUND_TIMEOUT_S, "the alarm stops the etcds")


def test_a_member_with_other_keys_at_the_same_raised_revision_ends(members, backups, tmp_path):
    with running(server := Server(actcd(), tmp_path / "other")), Client(server.endpoint) as client:
        client.put("other", "x")
        other = saved(server, tmp_path / "other.db")
    *agreeing, odd = members
    for member in agreeing:
        restore(member, backups[2])
    start(agreeing)
    restore(odd, other)
    assert odd.launch().wait(FOUND_TIMEOUT_S) == 1
    assert "found data inconsistency with peers" in odd.log_path.read_text()


def test_a_restored_member_that_meets_two_empty_ones_is_not_blamed(members, backups):
    """The empty ones have served while it was silent, so the alarm has to stop their writes."""
    restored, *empty = members
    restore(restored, backups[4])
    for member in empty:
        member.settings["corrupt-check-time"] = "1s"
    start(empty)
    restored.launch()
    expect_no_service(restored, f"a has revision {RAISED + 4}, b has revision 1, c has revision 1")
    for member in empty:
        wait_for(lambda log=member.log_path: "members-unequal" in log.read_text(), FOUND_TIMEOUT_S, "it is noticed")
    wait_for(lambda: alarms(empty[0]), FOUND_TIMEOUT_S, "the alarm is active")
    assert alarms(empty[0]) == [(0, AlarmType.CORRUPT)]


@pytest.mark.parametrize("is_first", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_an_empty_member_stops_beside_restored_ones_and_raises_no_alarm(members, backups, is_first):
    """Its founding log has the same indexes and terms as their snapshot, so raft would take it for equal."""
    *restored, empty = members
    for member in restored:
        restore(member, backups[4])
    if is_first:
        empty.launch()
        wait_for(lambda: any(empty.data_dir.glob("member/wal/*.wal")), FOUND_TIMEOUT_S, "it has founded its log")
    start(restored)
    assert (empty.process if is_first else empty.launch()).wait(FOUND_TIMEOUT_S) == 1
    assert "was restored from a backup" in empty.log_path.read_text()
    assert alarms(restored[0]) == []
    empty.data_dir.rename(empty.directory / "aside")
    if is_first:
        restore(empty, backups[4])
    else:
        empty.settings["initial-cluster-state"] = "existing"
    start([empty])
    with Client(empty.endpoint) as client:
        client.put("later", client.get("key4").text)
    assert alarms(empty) == []


@pytest.mark.extended
def test_seats_with_their_own_backups_wait_for_a_restore_of_one_file(tmp_path, backups):
    with closing(Seats(tmp_path)) as seats:
        cluster = [seats[name] for name in "abc"]
        for seat, path in zip(cluster, backups.values(), strict=True):
            restore_by_hand(seat, path, cluster)
        seats.write_list("abc")
        seats.launch("abc")
        for seat in cluster:
            seat.wait_for_log(f"a has revision {RAISED + 2}, {OTHERS}")
            assert not (seat.data_dir / "aside").exists()
        done = seats["b"].command("restore", str(backups[4]), "--yes")
        assert done.returncode == 0, done.stderr
        seats.complete()
        assert "key4" in seats.values("a")
