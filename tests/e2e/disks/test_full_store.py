"""A full store recovers as in etcd's documentation: compact, defragment, disarm the alarm, and write again."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, Final

import pytest

from actcd.proto import rpc_pb2 as pb
from tests.e2e.auth_client import CHEAP, AuthClient
from tests.e2e.client import connect
from tests.e2e.cluster import cluster_of
from tests.e2e.harness import Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e

FULL: Final = "RESOURCE_EXHAUSTED: etcdserver: mvcc: database space exceeded"
QUOTA: Final = {"quota-backend-bytes": 16 << 20}
IN_USE_BYTES_MAX: Final = 2 << 20
"""Ten values of 64 KiB, and the rest of a store."""


def fill(client: AuthClient) -> None:
    """Overwrite ten keys until the store is full."""
    ends = (
        client.end("root", "kv", "Put", pb.PutRequest(key=b"k%d" % (number % 10), value=os.urandom(64 << 10)))
        for number in range(1000)
    )
    assert any(end == FULL for end in ends)


def make_room(*members: AuthClient) -> int:
    """Compact, defragment, disarm and write without pauses. Returns the largest size, in Status or on disk.

    Every member is defragmented before the alarms are cleared, because one that is still full raises its alarm again
    with the next write.
    """
    maintenance, client = ("root", "maintenance"), members[0]
    revision = client.call(*maintenance, "Status", pb.StatusRequest()).header.revision
    client.call("root", "kv", "Compact", pb.CompactionRequest(revision=revision, physical=True))
    for member in members:
        member.call(*maintenance, "Defragment", pb.DefragmentRequest())
    for alarm in client.call(*maintenance, "Alarm", pb.AlarmRequest()).alarms:
        disarm = pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=alarm.memberID, alarm=alarm.alarm)
        client.call(*maintenance, "Alarm", disarm)
    client.call("root", "kv", "Put", pb.PutRequest(key=b"after", value=b"v"))
    assert not client.call(*maintenance, "Alarm", pb.AlarmRequest()).alarms
    reported = [member.call(*maintenance, "Status", pb.StatusRequest()).dbSize for member in members]
    return max(*reported, *(member.server.store_files_bytes() for member in members))


def watch(client: AuthClient, **fields: Any) -> Iterator[Any]:
    """Watch everything. The caller makes a slow watcher by not reading."""
    create = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"\0", range_end=b"\0", **fields))
    answers: Iterator[Any] = client.stubs.watch.Watch(iter([create]), metadata=client.metadata("root"))
    assert next(answers).created
    return answers


@pytest.mark.parametrize(
    ("program", "settings"),
    [(real_etcd, {}), (actcd, {}), (actcd, {"engine": "grpcio"})],
    ids=["etcd", "native", "grpcio"],
)
def test_a_full_store_accepts_writes_after_a_defragmentation(
    tmp_path: Path, program: Any, settings: dict[str, object]
) -> None:
    """The store accepts writes at once, and is as small as its content, as in etcd."""
    server = Server(program(), tmp_path, {**QUOTA, **settings})
    with closing(server), connect(server.endpoint) as stubs:
        server.start()
        client = AuthClient(server, stubs)
        fill(client)
        assert make_room(client) < IN_USE_BYTES_MAX


def test_watchers_and_logins_do_not_prevent_the_release_of_space(tmp_path: Path) -> None:
    """A watcher that reads, one that does not, one far behind, and logins do not keep the store full."""
    with running(Server(actcd(), tmp_path, {**CHEAP, **QUOTA})) as server, connect(server.endpoint) as stubs:
        client = AuthClient(server, stubs)
        client.set_up()
        reading = watch(client)
        others = [watch(client), watch(client, start_revision=1)]
        fill(client)
        assert next(reading).events
        assert make_room(client) < IN_USE_BYTES_MAX
        assert all(next(other).watch_id == 0 for other in others)


@pytest.mark.extended
def test_each_member_of_a_full_cluster_frees_its_space(tmp_path: Path) -> None:
    """The leader and the followers all free their space."""
    with cluster_of(3, tmp_path, QUOTA) as cluster, ExitStack() as stack:
        clients = [AuthClient(member, stack.enter_context(connect(member.endpoint))) for member in cluster.members]
        fill(clients[0])
        assert make_room(*clients) < IN_USE_BYTES_MAX
