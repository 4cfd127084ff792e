"""Members that panic before or after every kind of write keep everything that they acknowledged."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from typing import TYPE_CHECKING, Any, Final

import grpc
import pytest

from actcd.proto import rpc_pb2
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.cluster import BEHIND_ENTRIES, Cluster, MemberProcess, Writer, expect_all, lengthen_log
from tests.e2e.failpoints import set_point, wait_for_panic
from tests.e2e.harness import SHORT_TIMEOUTS, Server, actcd, reserve_port, wait_for

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.e2e, pytest.mark.long, pytest.mark.timeout(600)]

BY_WRITING: Final = (
    "raftBeforeSave", "walBeforeSync", "walAfterSync", "raftAfterSave", "beforeCommit", "afterCommit",
    "storeBeforeSync", "storeAfterSync", "snapshotBeforeSave", "snapshotAfterSave", "raftBeforeLeaderSend",
)  # fmt: skip
BY_COMPACTING: Final = (
    "compactBeforeCommitScheduledCompact", "compactAfterCommitScheduledCompact", "compactBeforeCommitBatch",
    "compactAfterCommitBatch", "compactBeforeSetFinishedCompact", "compactAfterSetFinishedCompact",
)  # fmt: skip
BY_DEFRAGMENTING: Final = ("defragBeforeCopy", "defragBeforeRename")
OVERWRITTEN: Final = 10

WRITES_MIN: Final = 5
"""Minimum number of writes with which a store is replaced."""


@pytest.fixture
def address() -> Iterator[str]:
    with reserve_port() as reserved:
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def compact(client: Any) -> None:
    """Overwrite a key, and compact so that there are revisions to remove."""
    put = rpc_pb2.PutRequest(key=b"over and over")
    revisions = [client.kv.Put(put, timeout=CALL_TIMEOUT_S).header.revision for _ in range(OVERWRITTEN)]
    client.kv.Compact(rpc_pb2.CompactionRequest(revision=revisions[-1], physical=True), timeout=CALL_TIMEOUT_S)


def test_a_panic_at_any_write_loses_no_acknowledged_write(tmp_path: Path, address: str) -> None:
    """A panic before or after any kind of write loses no acknowledged write.

    The writes are those of the log, the raft snapshot, the store, a compaction, and a defragmentation.
    """
    settings = {**SHORT_TIMEOUTS, "snapshot-count": 20, "compaction-batch-limit": 2}
    server = MemberProcess(actcd(), tmp_path, settings, environment={"GOFAIL_HTTP": address})
    with ExitStack() as stack:
        stack.callback(server.close)
        server.start()
        writer = Writer([server.endpoint])
        stack.callback(writer.stop)
        for name in (*BY_WRITING, *BY_COMPACTING, *BY_DEFRAGMENTING):
            writer.wait_for_more(5)
            set_point(address, name, "panic")
            with suppress(grpc.RpcError), connect(server.endpoint) as client:
                if name in BY_COMPACTING:
                    compact(client)
                elif name in BY_DEFRAGMENTING:
                    client.maintenance.Defragment(rpc_pb2.DefragmentRequest(), timeout=CALL_TIMEOUT_S)
            wait_for_panic(server, name)
            server.start()
            expect_all(server, dict(writer.acknowledged))


@pytest.mark.extended
def test_a_panic_during_the_installation_of_a_snapshot_is_recovered(tmp_path: Path) -> None:
    """A member that panics at each write of a snapshot's installation has the complete store in the end.

    Each start panics one write later. A member that took half a store for a complete one would serve it.
    """
    patient = {"heartbeat-interval": 200, "election-timeout": 4000}
    cluster = Cluster(tmp_path, settings={"snapshot-catchup-entries": 5, **patient}, proxied=False)
    with ExitStack() as stack:
        stack.callback(cluster.close)
        cluster.found(3)
        lagging = cluster.followers()[0]
        others = [member for member in cluster.members if member is not lagging]
        writer = Writer([member.endpoint for member in others])
        stack.callback(writer.stop)
        writer.wait_for_more(5)
        lagging.kill()
        writer.wait_for_more(20)
        writer.stop()
        lengthen_log(others[0], BEHIND_ENTRIES)
        for name in ("raftBeforeSaveSnap", "raftAfterSaveSnap", "raftBeforeApplySnap", "applyBeforeOpenSnapshot"):
            assert dies(lagging, name), name
        count = 0
        while dies(lagging, "installAfterWrite", f"{count}*off->panic"):
            count += 1
        assert count > WRITES_MIN
        expect_all(lagging, writer.acknowledged)
        cluster.wait_until_equal()


def dies(member: MemberProcess, name: str, terms: str = "panic") -> bool:
    """Start *member* with a failpoint. Returns whether it panics there instead of serving."""
    member.environment = {"GOFAIL_FAILPOINTS": f"{name}={terms}"}
    process = member.launch()
    wait_for(lambda: process.poll() is not None or member.is_ready(), 120.0, "it dies, or serves")
    if process.poll() is None:
        return False
    wait_for_panic(member, name)
    return True


@pytest.mark.parametrize(("name", "leads"), [("raftBeforeLeaderSend", True), ("raftBeforeFollowerSend", False)])
def test_a_panic_before_a_message_is_sent_is_recovered(tmp_path: Path, address: str, name: str, *, leads: bool) -> None:
    """A leader or follower panics before it sends a message: the others go on, and it recovers."""
    cluster = Cluster(tmp_path, proxied=False)
    with ExitStack() as stack:
        stack.callback(cluster.close)
        cluster.found(3)
        victim = cluster.followers()[0]
        victim.kill()
        victim.environment = {"GOFAIL_HTTP": address}
        cluster.restart(victim)
        if leads:
            leader = cluster.leader()
            with connect(leader.endpoint) as client:
                move = rpc_pb2.MoveLeaderRequest(targetID=cluster.member_id(victim))
                client.maintenance.MoveLeader(move, timeout=CALL_TIMEOUT_S)
        writer = Writer([member.endpoint for member in cluster.members])
        stack.callback(writer.stop)
        writer.wait_for_more(5)
        set_point(address, name, "panic")
        wait_for_panic(victim, name)
        writer.wait_for_more(20)
        cluster.restart(victim)
        expect_all(victim, dict(writer.acknowledged))


def test_failpoints_need_environment_variables(tmp_path: Path, address: str) -> None:
    """Failpoints need their environment variables, and variables with invalid terms prevent the start."""
    server = Server(actcd(), tmp_path / "plain", SHORT_TIMEOUTS)
    with ExitStack() as stack:
        stack.callback(server.close)
        server.start()
        with pytest.raises(OSError, match="refused"):
            set_point(address, "raftAfterSave", "panic")
        assert "failpoints" not in server.log_tail()
        server.stop()
        server.environment = {"GOFAIL_FAILPOINTS": "raftAfterSave=explode"}
        assert server.launch().wait(30.0) == 1
        assert "could not parse terms" in server.log_tail()
