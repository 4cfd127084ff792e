"""A lone member of actcd goes back to an older etcd: with data that it took over, and step by step with its own."""

from pathlib import Path

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.commands.tool_runs import run_tool
from tests.e2e.harness import Program, Server, actcd, real_etcd, running, wait_for
from tests.e2e.releases import RELEASES, etcd

pytestmark = pytest.mark.e2e

QUICK = {"downgrade-check-time": "100ms"}


def move(server: Server, program: Program) -> None:
    """Have *server* stop, and go on as *program* with the same data."""
    server.stop()
    to = "actcd" if program.name == "actcd" else "etcd"
    done = run_tool("migrate", f"--data-dir={server.data_dir}", f"--to={to}")
    assert done.returncode == 0, done.stderr
    server.program = program
    server.start()


def put(server: Server, key: bytes) -> None:
    with connect(server.endpoint) as client:
        client.kv.Put(pb.PutRequest(key=key), timeout=CALL_TIMEOUT_S)


def keys(server: Server) -> list[bytes]:
    with connect(server.endpoint) as client:
        answer = client.kv.Range(pb.RangeRequest(key=b"\0", range_end=b"\0"), timeout=CALL_TIMEOUT_S)
    return [kv.key for kv in answer.kvs]


def enable(server: Server, release: str) -> None:
    """Enable a downgrade, and wait until the cluster has that version."""
    request = pb.DowngradeRequest(action=pb.DowngradeRequest.ENABLE, version=release)
    with connect(server.endpoint) as client:
        client.maintenance.Downgrade(request, timeout=CALL_TIMEOUT_S)
    wait_for(lambda: server.versions()["etcdcluster"] == f"{release}.0", 20.0, f"the version {release}")


@pytest.mark.parametrize(
    "release", ["3.5.1", *[pytest.param(release, marks=pytest.mark.reference) for release in RELEASES]]
)
def test_data_of_an_older_etcd_can_go_back_to_it(tmp_path: Path, release: str) -> None:
    """A trial of actcd without any setting does not keep the data from the etcd that they come from."""
    theirs = real_etcd() if release == "3.5.1" else etcd(release)
    settings = {} if release == "3.5.1" else {"downgrade-check-time": 100_000_000}
    with running(Server(theirs, tmp_path, settings)) as server:
        put(server, b"theirs")
        wait_for(lambda: server.versions()["etcdcluster"] == f"{release[:3]}.0", 20.0, "the cluster's version")
        server.settings = QUICK
        move(server, actcd())
        put(server, b"ours")
        server.kill()
        server.start()
        put(server, b"ours too")
        assert server.versions()["etcdcluster"] == f"{release[:3]}.0"
        server.settings = settings
        move(server, theirs)
        assert keys(server) == [b"ours", b"ours too", b"theirs"]


def test_the_version_rises_when_the_way_back_is_given_up(tmp_path: Path) -> None:
    """Data that were taken over stay at their version only until a client cancels the downgrade that keeps them."""
    with running(Server(real_etcd(), tmp_path)) as server:
        put(server, b"k")
        wait_for(lambda: server.versions()["etcdcluster"] == "3.5.0", 20.0, "the cluster's version")
        server.settings = QUICK
        move(server, actcd())
        with connect(server.endpoint) as client:
            cancel = pb.DowngradeRequest(action=pb.DowngradeRequest.CANCEL)
            client.maintenance.Downgrade(cancel, timeout=CALL_TIMEOUT_S)
        wait_for(lambda: server.versions()["etcdcluster"] == "3.7.0", 20.0, "the rise of the version")


@pytest.mark.reference
@pytest.mark.parametrize("killed", [False, True])
def test_a_lone_member_goes_down_step_by_step(tmp_path: Path, killed: bool) -> None:
    """The data of a new member of actcd can move to an etcd 3.6, and one step later to an etcd 3.5."""
    with running(Server(actcd(), tmp_path, QUICK)) as server:
        put(server, b"3.7")
        for release in ("3.6", "3.5"):
            wait_for(lambda: server.versions()["etcdcluster"] != "not_decided", 20.0, "the cluster's version")
            enable(server, release)
            put(server, release.encode())
            if killed:
                server.kill()
            server.settings = {}
            move(server, etcd(release))
            put(server, b"etcd " + release.encode())
            server.settings = QUICK
            move(server, actcd())
        assert keys(server) == [b"3.5", b"3.6", b"3.7", b"etcd 3.5", b"etcd 3.6"]


@pytest.mark.reference
def test_two_steps_at_once(tmp_path: Path) -> None:
    """A lone member works at each level, so it need not be started again between the steps."""
    with running(Server(actcd(), tmp_path, QUICK)) as server:
        put(server, b"k")
        wait_for(lambda: server.versions()["etcdcluster"] == "3.7.0", 20.0, "the cluster's version")
        enable(server, "3.6")
        enable(server, "3.5")
        server.settings = {}
        move(server, etcd("3.5"))
        assert keys(server) == [b"k"]


@pytest.mark.reference
def test_data_without_snapshot_files_goes_to_actcd_and_back(tmp_path: Path) -> None:
    """Etcd 3.8 writes no such files. 3.7 writes them, but starts without."""
    with running(Server(etcd("3.7"), tmp_path, {"snapshot-count": 5})) as server:
        written = [b"%02d" % number for number in range(20)]
        for key in written:
            put(server, key)
        server.stop()
        assert [path.unlink() for path in server.data_dir.glob("member/snap/*.snap")]
        server.start()
        server.settings = {}
        for program in (actcd(), etcd("3.7")):
            move(server, program)
            assert keys(server) == written
