"""Members of actcd in clusters with real etcds of each release. docs/levels.md describes them.

Tested are joins in both directions, leadership, and the import and export of data. A member of actcd works at the level
of its cluster. In a cluster that actcd started, the setting `emulated-version` must name the release, because an older
etcd can neither join a newer cluster nor open its data.
"""

import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import Cluster, MemberProcess, Writer, expect_all, make_leader, members_of, put_many
from tests.e2e.commands.tool_runs import run_tool
from tests.e2e.harness import Program, Server, actcd, real_etcd, run_etcdctl, running, wait_for
from tests.e2e.recovery.snapshots import fill, restored, saved, state
from tests.e2e.releases import RELEASES, etcd, tool

pytestmark = [pytest.mark.e2e, pytest.mark.reference]

BUMP: Final = 1_000_000


def settings_for(release: str) -> Mapping[str, object]:
    """Make 100 missing entries need a snapshot, and allow membership changes with new connections."""
    behind = "experimental-snapshot-catchup-entries" if release == "3.5" else "snapshot-catchup-entries"
    return {"snapshot-count": 200, behind: 100, "strict-reconfig-check": False}


@contextmanager
def founded(directory: Path, program: Program, settings: Mapping[str, object]) -> Iterator[Cluster]:
    """A cluster of one member, which others can join."""
    cluster = Cluster(directory, programs=[program], settings=settings)
    try:
        cluster.found(1)
        yield cluster
    finally:
        cluster.close()


def lead_in_turn(cluster: Cluster) -> None:
    """Let every member lead once. Under each, all members accept writes, and hold the same in the end."""
    for leader in cluster.members:
        make_leader(cluster, leader)
        for writer in cluster.members:
            with connect(writer.endpoint) as client:
                lease = client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(TTL=600), timeout=CALL_TIMEOUT_S).ID
                put = rpc_pb2.PutRequest(key=b"led", value=f"{leader.name} {writer.name}".encode(), lease=lease)
                revision = client.kv.Put(put, timeout=CALL_TIMEOUT_S).header.revision
            for reader in cluster.members:
                with connect(reader.endpoint) as client:
                    [found] = client.kv.Range(rpc_pb2.RangeRequest(key=b"led"), timeout=CALL_TIMEOUT_S).kvs
                    assert (found.value, found.mod_revision) == (put.value, revision)
        cluster.wait_until_equal()


def expect_one_view(cluster: Cluster, release: str) -> None:
    """Assert that all members report the same member list and cluster version."""
    lists = {str(sorted(members_of(member), key=str)) for member in cluster.members}
    assert len(lists) == 1, lists
    assert {member.versions()["etcdcluster"] for member in cluster.members} == {f"{release}.0"}


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", RELEASES)
def test_actcd_joins_a_cluster_of_etcd(tmp_path: Path, release: str) -> None:
    """Members of actcd join a cluster of etcd through its snapshot, lead and follow, and restart after a kill."""
    with founded(tmp_path, etcd(release), settings_for(release)) as cluster:
        theirs = cluster.members[0]
        put_many(theirs, 1500)
        with connect(theirs.endpoint) as client:
            client.kv.Compact(rpc_pb2.CompactionRequest(revision=700), timeout=CALL_TIMEOUT_S)
        joined = []
        for _ in range(2):
            joined.append(cluster.join())
            joined[-1].wait_until_ready()
        cluster.wait_until_equal()
        expect_one_view(cluster, release)
        layout = "3.5.0" if release == "3.5" else f"{release}.0"
        assert {member.versions()["storage"] for member in joined} == {layout}
        lead_in_turn(cluster)
        for member in cluster.members:
            member.kill()
            cluster.restart(member)
        cluster.wait_until_equal()


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", RELEASES)
def test_etcd_joins_a_cluster_of_actcd(tmp_path: Path, release: str) -> None:
    """Members of etcd join a cluster of actcd through its snapshot, lead and follow, and go on after actcd has left."""
    settings = {**settings_for(release), "emulated-version": release}
    with founded(tmp_path, actcd(), settings) as cluster:
        ours = cluster.members[0]
        put_many(ours, 1500)
        with connect(ours.endpoint) as client:
            client.kv.Compact(rpc_pb2.CompactionRequest(revision=700), timeout=CALL_TIMEOUT_S)
        for _ in range(2):
            cluster.join(program=etcd(release)).wait_until_ready()
        cluster.wait_until_equal()
        expect_one_view(cluster, release)
        lead_in_turn(cluster)
        with connect(cluster.members[1].endpoint) as client:
            removal = rpc_pb2.MemberRemoveRequest(ID=cluster.member_id(ours))
            client.cluster.MemberRemove(removal, timeout=CALL_TIMEOUT_S)
        assert ours.process is not None
        ours.process.wait(20.0)
        with connect(cluster.members[1].endpoint) as client:
            client.kv.Put(rpc_pb2.PutRequest(key=b"after", value=b"ours"), timeout=CALL_TIMEOUT_S)
        cluster.wait_until_equal()


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("way", ["in", "out"])
def test_snapshots_are_restored_by_the_other_program(tmp_path: Path, release: str, way: str) -> None:
    """A snapshot of one program, restored by the other's tool, gives the same answers, also with a raised revision."""
    makers = [etcd(release), actcd()]
    maker, taker = makers if way == "in" else reversed(makers)
    with running(Server(maker, tmp_path / "maker", {"emulated-version": release})) as origin:
        with connect(origin.endpoint) as client:
            fill(client)
            before = state(client)
        backup = saved(origin, tmp_path / "backup.db")
    server, _ = restored(taker, backup, tmp_path / "taker")
    with running(server), connect(server.endpoint) as client:
        assert state(client) == before
    raised, _ = restored(taker, backup, tmp_path / "raised", f"--bump-revision={BUMP}", "--mark-compacted")
    with running(raised), connect(raised.endpoint) as client:
        now = client.kv.Range(rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0"))
        assert now.header.revision == before["revision"] + BUMP
        assert list(now.kvs) == before["ranges"][before["revision"]]


def everything(server: Server) -> dict[str, Any]:
    """The data and the ids that *server* reports."""
    with connect(server.endpoint) as client:
        header = client.kv.Range(rpc_pb2.RangeRequest(key=b"x"), timeout=CALL_TIMEOUT_S).header
        return {**state(client), "ids": (header.cluster_id, header.member_id)}


@pytest.mark.parametrize("release", RELEASES)
def test_a_member_migrates_in_both_directions(tmp_path: Path, release: str) -> None:
    """On an etcd's data directory, actcd names the migration command.

    The same member goes on with all its data, and back.
    """
    with running(Server(etcd(release), tmp_path, {"emulated-version": release})) as server:
        with connect(server.endpoint) as client:
            fill(client)
        before = everything(server)
        server.kill()
        server.program = actcd()
        assert server.launch().wait(20.0) == 1
        [command] = set(re.findall(r"`actcd (migrate .*?)`", server.log_path.read_text()))
        done = run_tool(*shlex.split(command))
        assert done.returncode == 0, done.stderr
        server.start()
        assert everything(server) == before
        put_many(server, 100)
        before = everything(server)
        server.kill()  # entries that only the log has must be migrated, too
        done = run_tool("migrate", f"--data-dir={server.data_dir}", "--to=etcd")
        assert f"for etcd {release} or later" in done.stdout, done.stderr
        server.program = etcd(release)
        server.start()
        assert everything(server) == before


@pytest.mark.long
@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", ["3.5.1", *RELEASES])
def test_a_cluster_migrates_member_by_member(tmp_path: Path, release: str) -> None:
    """Members move from etcd to actcd and back, one by one under load: no write and no member is lost.

    The store of 3.5.1 lacks some of the attributes that its members have published, so it is tested as well.
    """
    theirs = real_etcd() if release == "3.5.1" else etcd(release)
    cluster = Cluster(tmp_path, [theirs] * 3, {"snapshot-count": 300, "emulated-version": release[:3]})
    writer = None
    try:
        cluster.found(3)
        writer = Writer([member.endpoint for member in cluster.members])
        writer.wait_for_more(400)  # makes sure that there is a snapshot
        members = {str(members_of(member)) for member in cluster.members}
        for to, program in (("actcd", actcd()), ("etcd", theirs)):
            for member in cluster.members:
                member.stop()
                done = run_tool("migrate", f"--data-dir={member.data_dir}", f"--to={to}")
                assert done.returncode == 0, done.stderr
                member.program = program
                cluster.restart(member)
                writer.wait_for_more(50)
            assert {str(members_of(member)) for member in cluster.members} == members
        writer.stop()
        cluster.wait_until_equal()
        for member in cluster.members:
            expect_all(member, writer.acknowledged)
    finally:
        if writer is not None:
            writer.stop()
        cluster.close()


def start_as(cluster: Cluster, member: MemberProcess, release: str) -> None:
    """Restart *member* as another release of the same program."""
    member.stop()
    if member.program.name != "actcd":
        member.program = etcd(release)
    member.settings = {**member.settings, "emulated-version": release}
    cluster.restart(member)


def expect_equal_so_far(cluster: Cluster) -> None:
    """Assert that all members hold the same keys up to the current revision, while more are written."""
    revision = cluster.revision()

    def hashes() -> set[tuple[int, int] | None]:
        return {hash_at(member, revision) for member in cluster.members}

    wait_for(lambda: None not in hashes(), 20.0, f"all have reached revision {revision}")
    assert len(hashes()) == 1


def hash_at(member: MemberProcess, revision: int) -> tuple[int, int] | None:
    """The hash of the keys up to *revision*, and the compact revision; None if *member* has not reached *revision*."""
    try:
        with connect(member.endpoint) as client:
            answer = client.maintenance.HashKV(rpc_pb2.HashKVRequest(revision=revision), timeout=CALL_TIMEOUT_S)
    except grpc.RpcError:
        return None
    return answer.hash, answer.compact_revision


def wait_for_version(cluster: Cluster, release: str) -> None:
    """Wait until all members report the same version, and have stored it. Releases of 3.5 do not store it."""

    def told() -> set[str]:
        pages = [member.versions() for member in cluster.members]
        return {page["etcdcluster"] for page in pages} | {page.get("storage", f"{release}.0") for page in pages}

    wait_for(lambda: told() == {f"{release}.0"}, 30.0, f"all tell {release}")


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_cluster_is_upgraded_and_downgraded_under_load(tmp_path: Path) -> None:
    """Two members of actcd and one of etcd go from 3.5 to 3.7 and back, one by one, and no write is lost.

    Each keeps its data. After an upgrade the cluster version rises automatically. A downgrade is requested with
    etcdctl, and is over when the last member has followed.
    """
    oldest = RELEASES[0]
    settings = {"snapshot-count": 500, "emulated-version": oldest, "downgrade-check-time": 1_000_000_000}
    cluster = Cluster(tmp_path, [actcd(), etcd(oldest), actcd()], settings)
    writer = None
    try:
        cluster.found(3)
        wait_for_version(cluster, oldest)
        writer = Writer([member.endpoint for member in cluster.members])
        for release in RELEASES[1:]:
            for member in cluster.members:
                start_as(cluster, member, release)
                writer.wait_for_more(50)
                expect_equal_so_far(cluster)
            wait_for_version(cluster, release)
        for release in reversed(RELEASES[:-1]):
            done = run_etcdctl(cluster.members[0], "downgrade", "enable", release, tool=tool("etcdctl"))
            assert done.returncode == 0, done.stderr
            wait_for_version(cluster, release)
            for member in cluster.members:
                start_as(cluster, member, release)
                writer.wait_for_more(50)
                expect_equal_so_far(cluster)
            wait_for(lambda: not downgrades(cluster.members[0]), 30.0, f"the way to {release} is over")
            wait_for_version(cluster, release)
        writer.stop()
        cluster.wait_until_equal()
        for member in cluster.members:
            expect_all(member, writer.acknowledged)
    finally:
        if writer is not None:
            writer.stop()
        cluster.close()


def downgrades(member: MemberProcess) -> bool:
    """Whether *member* reports a downgrade in progress."""
    with connect(member.endpoint) as client:
        status = client.maintenance.Status(rpc_pb2.StatusRequest(), timeout=CALL_TIMEOUT_S)
    return bool(status.downgradeInfo.enabled)
