"""What each alarm forbids: every call under NOSPACE, under CORRUPT and without an alarm, on actcd and etcd 3.5.1."""

from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple

import pytest

from actcd.proto import auth_pb2, election_pb2, lock_pb2
from actcd.proto import rpc_pb2 as pb
from tests.e2e.api.alarms import CORRUPT, FULL
from tests.e2e.auth_client import CHEAP, AuthClient
from tests.e2e.auth_table import CREATED, OK, delete, get, put, txn
from tests.e2e.client import CALL_TIMEOUT_S, connect
from tests.e2e.harness import Program, Server, actcd, real_etcd, running

pytestmark = pytest.mark.e2e

PHASES: Final = (pb.NOSPACE, pb.CORRUPT, pb.NONE)
"""The last phase shows that each call is valid without an alarm, and that a cleared alarm forbids nothing."""


class Setup(NamedTuple):
    """Inputs for the request of a row in one phase: its own lease and name, and the id of another member."""

    lease: int
    name: str
    other: int
    """Id of the added member; 0 before."""


class Row(NamedTuple):
    """One call and its result in each of PHASES. Where 3.5.1 differs, *old* has its results and *why* the reason."""

    service: str
    method: str
    make: Callable[[Setup], Any]
    ends: tuple[str, str, str] = (OK, OK, OK)
    old: tuple[str, str, str] | None = None
    why: str = ""


GROWS: Final = (FULL, CORRUPT, OK)
WRITES: Final = (OK, CORRUPT, OK)


def in_each_phase(end: str) -> tuple[str, str, str]:
    """Return *end* as the result of each phase."""
    return end, end, end


def auth(method: str, make: Callable[[Setup], Any], end: str = OK) -> Row:
    """Return a row of the Auth service. No alarm blocks it: it must stay possible to take permissions away."""
    return Row("auth", method, make, in_each_phase(end))


def reads(method: str, request: Any, end: str = OK) -> Row:
    """Return a row of a method that reports or maintains. No alarm blocks these."""
    return Row("maintenance", method, lambda _: request, in_each_phase(end))


def read_permission(key: bytes) -> auth_pb2.Permission:
    return auth_pb2.Permission(permType=auth_pb2.Permission.READ, key=key)


def url(setup: Setup, number: int) -> str:
    """Return an unused address. The id of a member is made from its address and the time in seconds."""
    return f"http://127.0.0.1:{setup.lease // 1000 * 10 + number}"


def leads(setup: Setup) -> election_pb2.LeaderKey:
    return election_pb2.LeaderKey(name=b"e", key=b"e/none", rev=1, lease=setup.lease)


_NO_STREAMS: Final = in_each_phase("UNIMPLEMENTED: unknown method RangeStream for service etcdserverpb.KV")
_COMPOSED_FULL: Final = "UNKNOWN: etcdserver: mvcc: database space exceeded"
_COMPOSED_CORRUPT: Final = "UNKNOWN: etcdserver: corrupt cluster"
COMPOSED_GROWS: Final = (_COMPOSED_FULL, _COMPOSED_CORRUPT, OK)
COMPOSED_WRITES: Final = (OK, _COMPOSED_CORRUPT, OK)
"""Locks and elections call other services, and lose the status codes of their errors (in etcd, too)."""

TABLE: Final = (
    Row("kv", "Put", lambda _: pb.PutRequest(key=b"a", value=b"v"), GROWS),
    Row("kv", "Put", lambda setup: pb.PutRequest(key=b"a", value=b"v", lease=setup.lease), GROWS),
    Row("kv", "Range", lambda _: pb.RangeRequest(key=b"a")),
    Row("kv", "Range", lambda _: pb.RangeRequest(key=b"a", serializable=True)),
    Row("kv", "RangeStream", lambda _: pb.RangeRequest(key=b"a"), old=_NO_STREAMS, why="it is new in 3.7"),
    Row("kv", "DeleteRange", lambda _: pb.DeleteRangeRequest(key=b"a"), WRITES),
    Row("kv", "Txn", lambda _: txn(put(b"a")), GROWS),
    Row("kv", "Txn", lambda _: txn(get(b"a"), compare=(b"a",))),
    Row("kv", "Txn", lambda _: txn(delete(b"a")), WRITES),
    Row("kv", "Txn", lambda _: txn(get(b"a"), failure=(put(b"a"),)), GROWS),
    Row("kv", "Compact", lambda setup: pb.CompactionRequest(revision=setup.lease // 1000), WRITES),
    Row("watch", "Watch", lambda _: pb.WatchCreateRequest(key=b"a"), in_each_phase(CREATED)),
    Row("lease", "LeaseGrant", lambda setup: pb.LeaseGrantRequest(ID=setup.lease + 500, TTL=600), GROWS),
    Row("lease", "LeaseKeepAlive", lambda setup: pb.LeaseKeepAliveRequest(ID=setup.lease)),
    Row("lease", "LeaseTimeToLive", lambda setup: pb.LeaseTimeToLiveRequest(ID=setup.lease, keys=True)),
    Row("lease", "LeaseLeases", lambda _: pb.LeaseLeasesRequest()),
    Row("lease", "LeaseRevoke", lambda setup: pb.LeaseRevokeRequest(ID=setup.lease), WRITES),
    reads("Alarm", pb.AlarmRequest()),
    reads("Status", pb.StatusRequest()),
    reads("Defragment", pb.DefragmentRequest()),
    reads("Hash", pb.HashRequest()),
    reads("HashKV", pb.HashKVRequest()),
    reads("Snapshot", pb.SnapshotRequest()),
    reads("MoveLeader", pb.MoveLeaderRequest(targetID=7), "FAILED_PRECONDITION: etcdserver: bad leader transferee"),
    reads(
        "Downgrade",
        pb.DowngradeRequest(action=pb.DowngradeRequest.VALIDATE, version="3.3.0"),
        "INVALID_ARGUMENT: etcdserver: invalid downgrade target version",
    ),
    Row("cluster", "MemberList", lambda _: pb.MemberListRequest(linearizable=True)),
    Row("cluster", "MemberAdd", lambda g: pb.MemberAddRequest(peerURLs=[url(g, 1)], isLearner=True)),
    Row(
        "cluster",
        "MemberPromote",
        lambda setup: pb.MemberPromoteRequest(ID=setup.other),
        in_each_phase(
            "FAILED_PRECONDITION: etcdserver: can only promote a learner member which is in sync with leader"
        ),
    ),
    Row("cluster", "MemberUpdate", lambda g: pb.MemberUpdateRequest(ID=g.other, peerURLs=[url(g, 2)])),
    Row("cluster", "MemberRemove", lambda setup: pb.MemberRemoveRequest(ID=setup.other)),
    auth("UserAdd", lambda setup: pb.AuthUserAddRequest(name=setup.name, password="p")),
    auth("UserGet", lambda setup: pb.AuthUserGetRequest(name=setup.name)),
    auth("UserList", lambda _: pb.AuthUserListRequest()),
    auth("UserChangePassword", lambda g: pb.AuthUserChangePasswordRequest(name=g.name, password="q")),
    auth("RoleAdd", lambda setup: pb.AuthRoleAddRequest(name=setup.name)),
    auth("RoleGrantPermission", lambda g: pb.AuthRoleGrantPermissionRequest(name=g.name, perm=read_permission(b"a"))),
    auth("RoleGet", lambda setup: pb.AuthRoleGetRequest(role=setup.name)),
    auth("RoleList", lambda _: pb.AuthRoleListRequest()),
    auth("UserGrantRole", lambda setup: pb.AuthUserGrantRoleRequest(user=setup.name, role=setup.name)),
    auth("UserRevokeRole", lambda setup: pb.AuthUserRevokeRoleRequest(name=setup.name, role=setup.name)),
    auth("RoleRevokePermission", lambda setup: pb.AuthRoleRevokePermissionRequest(role=setup.name, key=b"a")),
    auth("RoleDelete", lambda setup: pb.AuthRoleDeleteRequest(role=setup.name)),
    auth("UserDelete", lambda setup: pb.AuthUserDeleteRequest(name=setup.name)),
    auth("AuthStatus", lambda _: pb.AuthStatusRequest()),
    auth("AuthEnable", lambda _: pb.AuthEnableRequest(), "FAILED_PRECONDITION: etcdserver: root user does not exist"),
    auth("AuthDisable", lambda _: pb.AuthDisableRequest()),
    auth(
        "Authenticate",
        lambda _: pb.AuthenticateRequest(name="x", password="y"),
        "FAILED_PRECONDITION: etcdserver: authentication is not enabled",
    ),
    Row("lock", "Lock", lambda setup: lock_pb2.LockRequest(name=b"l", lease=setup.lease), COMPOSED_GROWS),
    Row("lock", "Unlock", lambda _: lock_pb2.UnlockRequest(key=b"l/none"), COMPOSED_WRITES),
    Row("election", "Campaign", lambda g: election_pb2.CampaignRequest(name=b"e", lease=g.lease), COMPOSED_GROWS),
    Row(
        "election",
        "Proclaim",
        lambda setup: election_pb2.ProclaimRequest(leader=leads(setup)),
        (_COMPOSED_FULL, _COMPOSED_CORRUPT, "UNKNOWN: election: not leader"),
    ),
    Row("election", "Resign", lambda setup: election_pb2.ResignRequest(leader=leads(setup)), COMPOSED_WRITES),
    Row(
        "election",
        "Leader",
        lambda _: election_pb2.LeaderRequest(name=b"f"),
        in_each_phase("UNKNOWN: election: no leader"),
    ),
)


@pytest.fixture(params=[actcd, real_etcd], ids=["actcd", "etcd"], scope="module")
def client(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[AuthClient]:
    """A server with auth off and a few revisions."""
    program: Program = request.param()
    settings = {**CHEAP, "strict-reconfig-check": False}
    with (
        running(Server(program, tmp_path_factory.mktemp("alarms"), settings)) as server,
        connect(server.endpoint) as stubs,
    ):
        for _ in range(8):
            stubs.kv.Put(pb.PutRequest(key=b"start", value=b"v"), timeout=CALL_TIMEOUT_S)
        yield AuthClient(server, stubs)


def switch(client: AuthClient, alarm: int, *, on: bool) -> None:
    """Raise or clear *alarm* for member 7."""
    if alarm != pb.NONE:
        action = pb.AlarmRequest.ACTIVATE if on else pb.AlarmRequest.DEACTIVATE
        client.call("", "maintenance", "Alarm", pb.AlarmRequest(action=action, memberID=7, alarm=alarm))


def other_member(client: AuthClient) -> int:
    """Return the id of the member that is not the server itself; 0 if there is none."""
    answer = client.call("", "cluster", "MemberList", pb.MemberListRequest())
    return next((member.ID for member in answer.members if answer.header.member_id != member.ID), 0)


def test_each_alarm_forbids_what_the_table_says(client: AuthClient) -> None:
    """NOSPACE blocks calls that make the store grow, CORRUPT all writes of keys and leases. Repairs stay possible."""
    ends: dict[int, list[str]] = {number: [] for number in range(len(TABLE))}
    for phase, alarm in enumerate(PHASES, 2):
        leases = [1000 * phase + number for number in ends]
        for lease in leases:
            client.call("", "lease", "LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=600))
        switch(client, alarm, on=True)
        for number, row in enumerate(TABLE):
            other = other_member(client) if row.service == "cluster" else 0
            request = row.make(Setup(leases[number], f"n{phase}", other))
            ends[number].append(client.end_with_retry("", row.service, row.method, request))
        switch(client, alarm, on=False)
    is_ours = client.server.program.name == "actcd"
    wrong = []
    for number, row in enumerate(TABLE):
        want = row.ends if is_ours else row.old or row.ends
        if tuple(ends[number]) != want:
            wrong.append(f"{number} {row.method}: {ends[number]}, not {want}")
    assert not wrong, "\n".join(wrong)


def test_every_method_has_a_row() -> None:
    """Every method has a row, so that new ones must state the effect of alarms.

    Observe is left out: it writes nothing, and waits while there is no leader.
    """
    rows = {(row.service, row.method.lower()) for row in TABLE}
    services = [
        *pb.DESCRIPTOR.services_by_name.values(),
        *lock_pb2.DESCRIPTOR.services_by_name.values(),
        *election_pb2.DESCRIPTOR.services_by_name.values(),
    ]
    missing = {
        method.full_name
        for service in services
        for method in service.methods
        if (service.name.lower(), method.name.lower()) not in rows and method.name != "Observe"
    }
    assert not missing
