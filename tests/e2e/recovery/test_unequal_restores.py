"""Members that were restored from different files serve no clients, and none of them is blamed."""

from contextlib import ExitStack, closing

import pytest

from actcd import Client
from actcd.proto.rpc_pb2 import AlarmRequest, AlarmType
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import FOUND_TIMEOUT_S, TIMING
from tests.e2e.harness import Server, actcd, initial_cluster, running, wait_for
from tests.e2e.recovery.backups import restore_by_hand
from tests.e2e.recovery.snapshots import run_actcd, saved
from tests.e2e.seats import Seats

pytestmark = pytest.mark.e2e

BUMP = ("--bump-revision=1000", "--mark-compacted")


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
        *("snapshot", "restore", str(path), f"--data-dir={member.data_dir}", f"--name={member.name}", *flags),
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
        expect_no_service(member, f"a has revision {1002 if flags else 2}, b has revision 3, c has revision 4")
    for member in members:
        member.stop()
        member.data_dir.rename(member.directory / "aside")
        restore(member, backups[4], *flags)
    start(members)
    for member in members:
        with Client(member.endpoint) as client:
            client.put("later", client.get("key4").text)
        assert alarms(member) == []


def test_a_restored_member_that_meets_two_empty_ones_is_not_blamed(members, backups):
    """The empty ones have served while it was silent, so the alarm has to stop their writes."""
    restored, *empty = members
    restore(restored, backups[4])
    for member in empty:
        member.settings["corrupt-check-time"] = "1s"
    start(empty)
    restored.launch()
    expect_no_service(restored, "a has revision 4, b has revision 1, c has revision 1")
    for member in empty:
        wait_for(lambda log=member.log_path: "members-unequal" in log.read_text(), FOUND_TIMEOUT_S, "it is noticed")
    wait_for(lambda: alarms(empty[0]), FOUND_TIMEOUT_S, "the alarm is active")
    assert alarms(empty[0]) == [(0, AlarmType.CORRUPT)]


@pytest.mark.extended
def test_seats_with_their_own_backups_wait_for_a_restore_of_one_file(tmp_path, backups):
    with closing(Seats(tmp_path)) as seats:
        cluster = [seats[name] for name in "abc"]
        for seat, path in zip(cluster, backups.values(), strict=True):
            restore_by_hand(seat, path, cluster)
        seats.write_list("abc")
        seats.launch("abc")
        for seat in cluster:
            seat.wait_for_log("a has revision 2, b has revision 3, c has revision 4")
            assert not (seat.data_dir / "aside").exists()
        done = seats["b"].command("restore", str(backups[4]), "--yes")
        assert done.returncode == 0, done.stderr
        seats.complete()
        assert "key4" in seats.values("a")
