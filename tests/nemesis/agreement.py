"""Checks that the members of one cluster, actcd and real etcds, reach the same state after the same random requests.

Each round has another leader and a burst of seeded requests: by root and by users with few permissions, valid and
invalid, one at a time or many at once, and some in unusual encodings.  Now and then a member is paused or killed, the
version is lowered, or the whole cluster is restored from a snapshot with a raised revision.  After the round all
members must hold the same keys, leases, users and roles, and none may have raised an alarm.

    python -m tests.nemesis.agreement --programs actcd,etcd-3.6,etcd-3.7 --seed 7 --rounds 100
"""

from __future__ import annotations

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any, Final

import grpc
from google.protobuf.message import DecodeError

from actcd.core.apply.foreign_entry import decode_any
from actcd.core.auth.permissions import is_valid_range
from actcd.proto import auth_pb2
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import CALL_TIMEOUT_S, CHANNEL_OPTIONS, connect
from tests.e2e.cluster import Cluster, MemberProcess
from tests.e2e.differential import operations
from tests.e2e.harness import ROOT, wait_for
from tests.e2e.kv_requests import LEASE_IDS, RequestMaker
from tests.fuzz.mutations import nested, unusual
from tests.nemesis.__main__ import PROGRAMS

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from tests.e2e.client import Stubs
    from tests.e2e.harness import Program

CHECK_NS: Final = 500_000_000
SETTINGS: Final = {
    "snapshot-count": 200,
    "snapshot-catchup-entries": 50,
    "bcrypt-cost": 4,
    "corrupt-check-time": CHECK_NS,
    "compact-hash-check-time": CHECK_NS,
    "downgrade-check-time": CHECK_NS,
    "feature-gates": "CompactHashCheck=true",
}
"""A member that was away needs a snapshot, and the leader constantly compares the members' hashes."""

ROOT_USER: Final = "root"
LIMITED: Final = ("ann", "bob")
ROLES: Final = ("one", "two")
PASSWORD: Final = "p"
OWN_RANGE: Final = (b"k/", b"k0")
"""Each role permits it at least, so that limited users write often."""
GRANTS_MAX: Final = 12
"""Go's sort may change the order of permissions that begin with the same key if a role has more than this many."""

UNUSUAL_REQUESTS: Final = 6
"""For each member and round."""

SETTLE_S: Final = 60.0
POLL_S: Final = 0.1
BUMP: Final = 1000
LEASE_TTL_S: Final = 3600
FINISHED_CHECK: Final = "finished peer corruption check"
"""The message that a leading etcd logs after each comparison."""


class Disagreement(AssertionError):
    """Members differ, or one has raised an alarm."""


class Agreement:
    """One cluster and its seeded requests."""

    def __init__(self, cluster: Cluster, seed: int, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._random = Random(seed)
        self._make = RequestMaker(self._random, LEASE_IDS)
        self._say = say
        self._is_old = any(member.program.name == "etcd" for member in cluster.members)
        """Whether an etcd 3.5.1 takes part, which differs from later ones.

        It names tokens differently, checks no permissions in nested transactions and on leases in transactions, refuses
        root's old tokens, grants permissions on ranges without keys, and may lose data when it is killed.
        """
        self._is_before_3_7 = any(member.program.name not in {"actcd", "etcd-3.7"} for member in cluster.members)
        """Whether an etcd up to 3.6 takes part.

        There, only the member that receives a writing transaction checks its ranges. If it rejects one, its store
        differs from the others' afterwards, so such transactions have no ranges.
        """
        self._range_ends = dict([OWN_RANGE])
        """With an etcd up to 3.6: the one end of all permissions that begin with a key.

        Later releases order such permissions by their ends, which changes some verdicts on reversed ranges.
        """
        self._auth_is_on = False
        self._tokens: dict[tuple[str, str], str] = {}
        self._connections = ExitStack()
        self._clients: dict[str, Stubs] = {}
        self._restores_count = 0
        self._grants = dict.fromkeys(ROLES, 1)
        """For each role, an upper bound of the number of its permissions."""
        self._members = list(cluster.members)
        self._keeps_members = False
        """Whether no member may restart: after a compaction at 0, an etcd that has forgotten its hash misses it."""

    def run(self, rounds: int) -> None:
        """Run *rounds*; raises Disagreement."""
        with self._connections:
            self._connect()
            self._set_up()
            for number in range(rounds):
                self._round(number)

    # -- a round -------------------------------------------------------------------------------------------------------

    def _round(self, number: int) -> None:
        leader = self._members[number % len(self._members)]
        self._lead(leader)
        if not self._is_old and number % 10 == 4:
            self._restore_with_later_revisions()
            self._check(f"round {number}: restored")
            return
        paused = self._members[(number + 1) % len(self._members)] if self._chance(0.5) else None
        killed = not self._is_old and not self._keeps_members and self._chance(0.2)
        lowered = self._can_downgrade() and self._chance(0.2)
        notes = [f"{leader.program.name} leads", f"auth is {'on' if self._auth_is_on else 'off'}"]
        if paused is not None:
            notes.append(f"{paused.program.name} is {'killed' if killed else 'paused'}")
        if lowered:
            notes.append("the version is lowered")
        full = not self._is_old and not killed and self._chance(0.25)  # it fails the health check
        if full:
            notes.append("one member has no space")
        self._say(f"round {number}: {', '.join(notes)}")
        if lowered:
            self._downgrade(pb.DowngradeRequest.ENABLE, "3.6")
        if full:
            self._set_no_space(pb.AlarmRequest.ACTIVATE)
        if paused is not None:
            if killed:
                paused.kill()
            else:
                self._signal(paused, signal.SIGSTOP)
        try:
            self._burst([member for member in self._members if member is not paused])
            self._send_unusual([member for member in self._members if member is not paused])
            if paused is not None:
                self._renew_leases(leader)
        finally:
            if paused is not None:
                if killed:
                    self._cluster.restart(paused)
                else:
                    self._signal(paused, signal.SIGCONT)
        if full:
            self._set_no_space(pb.AlarmRequest.DEACTIVATE)
        if lowered:
            self._downgrade(pb.DowngradeRequest.CANCEL, "3.7")
        if self._chance(0.3):
            self._switch_auth()
        self._check(f"round {number}")

    def _burst(self, members: Sequence[MemberProcess]) -> None:
        in_flight_max = self._random.choice((1, 8, 40))
        in_flight: deque[Any] = deque()
        for _ in range(self._random.choice((20, 60, 150))):
            user, service, method, request = self._request()
            if service == "auth" and self._is_old:
                _wait(in_flight)
            if len(in_flight) >= in_flight_max:
                _wait(in_flight, leave=in_flight_max - 1)
            member = self._random.choice(members)
            call = getattr(getattr(self._client(member), service), method)
            in_flight.append(call.future(request, timeout=CALL_TIMEOUT_S, metadata=self._metadata(user, member)))
            if service == "auth" and self._is_old:
                _wait(in_flight)
                for each in members:  # a member that has not applied the change would propose with the old revision
                    with suppress(grpc.RpcError):  # etcd 3.5.1 can reject this read for the same reason, after waiting
                        self._call(each, "kv", "Range", pb.RangeRequest(key=b"none"))
            elif method == "UserChangePassword":
                # The user's tokens end.  Without a new login, no later request would reach the check of permissions.
                _wait(in_flight)
                self._tokens = {owner: token for owner, token in self._tokens.items() if owner[0] != request.name}
        _wait(in_flight)

    def _send_unusual(self, members: Sequence[MemberProcess]) -> None:
        """Send each member requests that only some protobuf libraries accept.  All must apply what one has accepted."""
        random = self._random
        for member in members:
            requests = [("KV/Txn", nested(random.choice((49, 50, 100)), value=self._make.value()))]
            for _ in range(0 if self._accepts_more_than_an_etcd(member) else UNUSUAL_REQUESTS):
                method, request = self._writing_request()
                requests.append((method, unusual(random, request.SerializeToString(), request.DESCRIPTOR)))
            with grpc.insecure_channel(member.endpoint, options=CHANNEL_OPTIONS) as channel:
                for method, payload in requests:
                    if method == "KV/Txn" and self._is_before_3_7 and _has_ranges_with_options(payload):
                        continue
                    call = channel.unary_unary(f"/etcdserverpb.{method}")
                    with suppress(grpc.RpcError):
                        call(payload, timeout=CALL_TIMEOUT_S, metadata=self._metadata(ROOT_USER, member))

    def _writing_request(self) -> tuple[str, Any]:
        put = pb.PutRequest(key=b"k/%d" % self._random.randrange(8), value=self._make.value())
        compare = pb.Compare(key=put.key, result=pb.Compare.GREATER)
        return self._random.choice(
            [
                ("KV/Put", put),
                ("KV/DeleteRange", pb.DeleteRangeRequest(key=put.key)),
                ("KV/Txn", pb.TxnRequest(compare=[compare], failure=[pb.RequestOp(request_put=put)])),
                ("KV/Txn", pb.TxnRequest.FromString(nested(40, put.key))),
                ("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=self._make.lease_id())),
                ("Auth/UserDelete", pb.AuthUserDeleteRequest(name="nobody")),
            ]
        )

    def _accepts_more_than_an_etcd(self, member: MemberProcess) -> bool:
        """Whether *member* is an etcd beside one of another release, which panics at some bytes that it accepts."""
        names = {each.program.name for each in self._members} - {"actcd"}
        return member.program.name in names and len(names) > 1

    def _renew_leases(self, member: MemberProcess) -> None:
        """Revoke leases and grant their ids again.  A paused member later applies this in one batch."""
        for lease in LEASE_IDS[:3]:
            with suppress(grpc.RpcError):  # there may be none
                self._call(member, "lease", "LeaseRevoke", pb.LeaseRevokeRequest(ID=lease))
            with suppress(grpc.RpcError):  # a member may have no space
                self._call(member, "lease", "LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=LEASE_TTL_S))

    def _request(self) -> tuple[str, str, str, Any]:
        """Return the user, service, method and message of a random request."""
        make, random = self._make, self._random
        user = random.choice((ROOT_USER, *LIMITED, *LIMITED))
        match random.randrange(22):
            case 0 | 1 | 2 | 3:
                return user, "kv", "Put", make.put()
            case 4:
                return user, "kv", "DeleteRange", make.delete_range()
            case 5:
                return user, "kv", "Range", make.range()
            case 6 | 7 | 8:
                return ROOT_USER if self._is_old else user, "kv", "Txn", self._txn()
            case 9 | 10 | 11 | 12:
                return user, "kv", "Txn", self._read_and_put()
            case 13 | 14:
                return ROOT_USER, "lease", "LeaseGrant", make.lease_grant()
            case 15 | 16:
                user = ROOT_USER if self._is_old else user
                return user, "lease", "LeaseRevoke", pb.LeaseRevokeRequest(ID=make.lease_id())
            case 17:
                request = make.compaction()
                request.revision = request.revision or 1  # _compact_at_zero covers 0
                return ROOT_USER, "kv", "Compact", request
            case _:
                return ROOT_USER, "auth", *self._administration()

    def _txn(self) -> pb.TxnRequest:
        request = self._make.txn()
        if any(each.HasField("request_delete_range") for each in operations(request)):
            for each in operations(request):  # etcd panics where the delete leaves nothing to keep
                if each.HasField("request_put"):
                    each.request_put.ignore_value = each.request_put.ignore_lease = False
        if self._is_before_3_7:
            for each in operations(request):
                if each.HasField("request_range"):
                    each.request_put.key = b"k/0"
        return request

    def _read_and_put(self) -> pb.TxnRequest:
        """Read or compare one range, often a reversed one, and put a key: only the verdict on the range matters."""
        own = b"k/%d" % self._random.randrange(8)
        key, range_end = self._make.interval()
        if self._chance(0.5):
            key, range_end = max(own, key), min(own, key)
        put = pb.RequestOp(request_put=pb.PutRequest(key=own, value=self._make.value()))
        if self._is_before_3_7 or self._chance(0.3):
            compare = pb.Compare(key=key, range_end=range_end, target=pb.Compare.VERSION, result=pb.Compare.GREATER)
            return pb.TxnRequest(compare=[compare], success=[put], failure=[put])
        return pb.TxnRequest(success=[pb.RequestOp(request_range=pb.RangeRequest(key=key, range_end=range_end)), put])

    def _administration(self) -> tuple[str, Any]:
        random = self._random
        role, (key, range_end) = random.choice(ROLES), self._make.interval()
        if self._is_old and not is_valid_range(key, range_end):
            key, range_end = b"m", b""
        if self._is_before_3_7:
            range_end = self._range_ends.setdefault(key, range_end)
        match random.randrange(9):
            case 0 | 1 | 2 if self._grants[role] < GRANTS_MAX:
                self._grants[role] += 1
                kind = random.choice(auth_pb2.Permission.Type.values())
                permission = auth_pb2.Permission(permType=kind, key=key, range_end=range_end)
                return "RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name=role, perm=permission)
            case 0 | 1 | 2 | 3 | 4 if (key, range_end) != OWN_RANGE:
                return "RoleRevokePermission", pb.AuthRoleRevokePermissionRequest(
                    role=role, key=key, range_end=range_end
                )
            case 0 | 1 | 2 | 3 | 4 | 5 | 6:
                return "UserGrantRole", pb.AuthUserGrantRoleRequest(user=random.choice(LIMITED), role=role)
            case 7:
                return "UserRevokeRole", pb.AuthUserRevokeRoleRequest(name=random.choice(LIMITED), role=role)
            case _:
                return "UserChangePassword", pb.AuthUserChangePasswordRequest(
                    name=random.choice(LIMITED), password=PASSWORD
                )

    # -- operations on the whole cluster -----------------------------------------------------------------------------

    def _set_up(self) -> None:
        """Add users with a few permissions, and perhaps compact the new store at 0."""
        for user in (ROOT_USER, *LIMITED):
            self._ask("auth", "UserAdd", pb.AuthUserAddRequest(name=user, password=PASSWORD))
        self._ask("auth", "UserGrantRole", pb.AuthUserGrantRoleRequest(user=ROOT_USER, role=ROOT_USER))
        for user, role in zip(LIMITED, ROLES, strict=True):
            self._ask("auth", "RoleAdd", pb.AuthRoleAddRequest(name=role))
            self._ask("auth", "UserGrantRole", pb.AuthUserGrantRoleRequest(user=user, role=role))
            permission = auth_pb2.Permission(
                permType=auth_pb2.Permission.READWRITE, key=OWN_RANGE[0], range_end=OWN_RANGE[1]
            )
            grant = pb.AuthRoleGrantPermissionRequest(name=role, perm=permission)
            self._ask("auth", "RoleGrantPermission", grant)
        if not self._is_old and self._chance(0.5):
            self._compact_at_zero()
        self._switch_auth()
        self._check("users added")

    def _compact_at_zero(self) -> None:
        """Compact at revision 0, which only a new store permits, and let an etcd compare the members afterwards."""
        etcds = [member for member in self._members if member.program.name != "actcd"]
        if len(etcds) != 1:  # an etcd forgets the hash of this compaction, and another one then takes it for corrupt
            return
        [leader] = etcds
        self._say("compaction at 0")
        self._keeps_members = True
        self._lead(leader)
        self._ask("kv", "Compact", pb.CompactionRequest(revision=0, physical=True))
        self._ask("kv", "Put", pb.PutRequest(key=b"a"))
        checks = leader.log_path.read_text(errors="replace").count(FINISHED_CHECK)
        wait_for(
            lambda: leader.log_path.read_text(errors="replace").count(FINISHED_CHECK) > checks + 1,
            SETTLE_S,
            "the leader has compared the members",
        )
        self._check("compaction at 0")

    def _switch_auth(self) -> None:
        if self._auth_is_on:
            self._ask("auth", "AuthDisable", pb.AuthDisableRequest())
        else:
            self._ask("auth", "AuthEnable", pb.AuthEnableRequest())
        self._auth_is_on = not self._auth_is_on
        self._tokens.clear()

    def _set_no_space(self, action: pb.AlarmRequest.AlarmAction) -> None:
        """Set or clear an alarm under which all members refuse requests that grow the data."""
        self._ask("maintenance", "Alarm", pb.AlarmRequest(action=action, memberID=1, alarm=pb.NOSPACE))

    def _can_downgrade(self) -> bool:
        return all(member.program.name in {"actcd", "etcd-3.7"} for member in self._members)

    def _downgrade(self, action: pb.DowngradeRequest.DowngradeAction, release: str) -> None:
        """Enable a downgrade or cancel it, and wait until all members have the version."""
        version = release if action == pb.DowngradeRequest.ENABLE else ""
        self._ask("maintenance", "Downgrade", pb.DowngradeRequest(action=action, version=version))
        wait_for(
            lambda: {member.versions()["etcdcluster"] for member in self._cluster.running} == {f"{release}.0"},
            SETTLE_S,
            f"the cluster has version {release}",
        )

    def _restore_with_later_revisions(self) -> None:
        """Restore each member by its own tool, from one snapshot and with a raised revision."""
        origin = self._random.choice(self._members)
        self._restores_count += 1
        path = self._cluster.directory / f"backup{self._restores_count}.db"
        self._say(f"all restored from a snapshot of {origin.program.name}, with a raised revision")
        parts = self._client(origin).maintenance.Snapshot(
            pb.SnapshotRequest(), timeout=SETTLE_S, metadata=self._metadata(ROOT_USER, origin)
        )
        path.write_bytes(b"".join(part.blob for part in parts))
        initial = ",".join(f"{member.name}={member.peer_url}" for member in self._members)
        token = f"restored{self._restores_count}"
        for member in self._members:
            member.kill()
            shutil.rmtree(member.data_dir)
            is_actcd = member.program.name == "actcd"
            etcdutl = str(Path(member.program.command[0]).with_name("etcdutl"))
            _run(
                *(member.program.command if is_actcd else (etcdutl,)),
                *("snapshot", "restore", str(path), f"--data-dir={member.data_dir}", f"--name={member.name}"),
                *(f"--initial-cluster={initial}", f"--initial-cluster-token={token}"),
                f"--initial-advertise-peer-urls={member.peer_url}",
                *(f"--bump-revision={BUMP}", "--mark-compacted"),
            )
            member.settings = {**member.settings, "initial-cluster-token": token}
        for member in self._members:
            member.launch()
        for member in self._members:
            member.wait_until_ready()
        self._keeps_members = False
        self._tokens.clear()

    def _leader(self) -> MemberProcess:
        """Return the leader, as soon as the running members agree on one."""
        found: list[MemberProcess] = []
        statuses: dict[str, Any] = {}

        def agreed() -> bool:
            for member in self._cluster.running:
                try:
                    statuses[member.name] = self._call(member, "maintenance", "Status", pb.StatusRequest())
                except grpc.RpcError as error:
                    statuses[member.name] = error
                    return False
            leaders = {status.leader for status in statuses.values()}
            found[:] = [each for each in self._cluster.running if {statuses[each.name].header.member_id} == leaders]
            return bool(found)

        try:
            wait_for(agreed, SETTLE_S, "one leader")
        except AssertionError:
            raise Disagreement(f"no leader: {statuses}") from None
        return found[0]

    def _lead(self, member: MemberProcess) -> None:
        def leads() -> bool:
            leader = self._leader()
            if leader is not member:
                status = self._call(member, "maintenance", "Status", pb.StatusRequest())
                request = pb.MoveLeaderRequest(targetID=status.header.member_id)
                with suppress(grpc.RpcError):  # the target may be behind
                    self._call(leader, "maintenance", "MoveLeader", request)
            return leader is member

        wait_for(leads, SETTLE_S, f"{member.name} leads")

    @staticmethod
    def _signal(member: MemberProcess, number: signal.Signals) -> None:
        os.kill(member.pid, number)

    # -- the comparison ----------------------------------------------------------------------------------------------

    def _check(self, when: str) -> None:
        """Wait until all members have applied all entries, and compare their states."""
        answer = self._ask("kv", "Range", pb.RangeRequest(key=b"none"))
        self._make.saw(answer.header.revision)
        # Hashes first: unlike the other queries they add no entries, so a member that needs a snapshot can catch up.
        self._wait_until_equal(when, lambda member: self._hash(member, answer.header.revision))
        state = self._wait_until_equal(when, self._state)
        self._grants = {role: len(state["roles"][role]) for role in ROLES}
        alarms = state["alarms"]
        if alarms:
            raise Disagreement(f"{when}: alarms {alarms}")
        self._check_tokens(when)

    def _wait_until_equal(self, when: str, read: Callable[[MemberProcess], dict[str, Any]]) -> dict[str, Any]:
        """Wait until *read* returns the same for all members, and return that."""
        states: dict[str, dict[str, Any]] = {}

        def equal() -> bool:
            for member in self._members:
                try:
                    states[f"{member.name} ({member.program.name})"] = read(member)
                except grpc.RpcError as error:
                    states[f"{member.name} ({member.program.name})"] = {"error": str(error)}
            first, *others = states.values()
            if "error" not in first and all(other == first for other in others):
                return True
            time.sleep(POLL_S)
            return False

        try:
            wait_for(equal, SETTLE_S, "all members are equal")
        except AssertionError:
            raise Disagreement(f"{when}: {_differences(states)}") from None
        return next(iter(states.values()))

    def _hash(self, member: MemberProcess, revision: int) -> dict[str, Any]:
        # An old etcd refuses the compact revision, which may be the newest, too.
        request = pb.HashKVRequest(revision=0 if self._is_old else revision)
        made = self._call(member, "maintenance", "HashKV", request)
        return {"hash": made.hash, "compact revision": made.compact_revision, "revision": made.header.revision}

    def _state(self, member: MemberProcess) -> dict[str, Any]:
        """Return the local state of *member*."""

        def call(service: str, method: str, request: Any) -> Any:
            return self._call(member, service, method, request)

        every = pb.RangeRequest(key=b"\0", range_end=b"\0", serializable=True)
        kvs = call("kv", "Range", every)
        status = call("auth", "AuthStatus", pb.AuthStatusRequest())
        roles = {
            role: [str(each) for each in call("auth", "RoleGet", pb.AuthRoleGetRequest(role=role)).perm]
            for role in call("auth", "RoleList", pb.AuthRoleListRequest()).roles
        }
        return {
            "revision": kvs.header.revision,
            "keys": [each.SerializeToString() for each in kvs.kvs],
            "leases": sorted(each.ID for each in call("lease", "LeaseLeases", pb.LeaseLeasesRequest()).leases),
            "auth": (status.enabled, status.authRevision),
            "roles": roles,
            "users": {
                user: list(call("auth", "UserGet", pb.AuthUserGetRequest(name=user)).roles)
                for user in (ROOT_USER, *LIMITED)
            },
            "alarms": [
                str(each) for each in call("maintenance", "Alarm", pb.AlarmRequest(action=pb.AlarmRequest.GET)).alarms
            ],
        }

    def _check_tokens(self, when: str) -> None:
        """Use a token of each member at all others."""
        if not self._auth_is_on or self._is_old:
            return
        for issuer in self._members:
            request = pb.AuthenticateRequest(name=ROOT_USER, password=PASSWORD)
            token = self._client(issuer).auth.Authenticate(request, timeout=CALL_TIMEOUT_S).token
            for member in self._members:

                def accepted(member: MemberProcess = member, token: str = token) -> bool:
                    metadata = (("token", token),)
                    try:
                        self._client(member).kv.Range(
                            pb.RangeRequest(key=b"a"), timeout=CALL_TIMEOUT_S, metadata=metadata
                        )
                    except grpc.RpcError:  # etcd does not wait for the entry that makes the token
                        return False
                    return True

                try:
                    wait_for(accepted, 3.0, "the token is valid")
                except AssertionError:
                    raise Disagreement(
                        f"{when}: {member.program.name} rejects a token of {issuer.program.name}"
                    ) from None

    # -- calls -------------------------------------------------------------------------------------------------------

    def _chance(self, share: float) -> bool:
        return self._random.random() < share

    def _connect(self) -> None:
        self._clients = {
            member.name: self._connections.enter_context(connect(member.endpoint)) for member in self._members
        }

    def _client(self, member: MemberProcess) -> Stubs:
        return self._clients[member.name]

    def _ask(self, service: str, method: str, request: Any) -> Any:
        """Make a call as root at the leader, which must succeed; a new leader may need a moment."""
        end_s = time.monotonic() + SETTLE_S
        while True:
            try:
                return self._call(self._leader(), service, method, request)
            except grpc.RpcError as error:
                if error.code() is not grpc.StatusCode.UNAVAILABLE or time.monotonic() > end_s:
                    raise

    def _call(self, member: MemberProcess, service: str, method: str, request: Any) -> Any:
        """Make a call as root, with a new token if the last one has ended."""
        call = getattr(getattr(self._client(member), service), method)
        for _ in range(3):
            try:
                return call(request, timeout=CALL_TIMEOUT_S, metadata=self._metadata(ROOT_USER, member))
            except grpc.RpcError as error:
                if error.code() is not grpc.StatusCode.UNAUTHENTICATED:
                    raise
                self._tokens.clear()
        return call(request, timeout=CALL_TIMEOUT_S, metadata=self._metadata(ROOT_USER, member))

    def _metadata(self, user: str, member: MemberProcess) -> tuple[tuple[str, str], ...]:
        """Return the token of *user*, logging in at *member* if there is none."""
        if not self._auth_is_on:
            return ()
        if (user, member.name) not in self._tokens:
            request = pb.AuthenticateRequest(name=user, password=PASSWORD)
            self._tokens[user, member.name] = (
                self._client(member).auth.Authenticate(request, timeout=CALL_TIMEOUT_S).token
            )
        return (("token", self._tokens[user, member.name]),)


def _has_ranges_with_options(txn: bytes) -> bool:
    """Whether an etcd up to 3.6 could reject a range in *txn* at only one member, or panic at its way of sorting."""
    try:
        ranges = [op.request_range for op in operations(decode_any(pb.TxnRequest, txn))]
    except DecodeError:
        return False
    return any(each.revision or each.sort_order or each.sort_target for each in ranges)


def _wait(in_flight: deque[Any], leave: int = 0) -> None:
    while len(in_flight) > leave:
        in_flight.popleft().exception()


def _run(*command: str) -> None:
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=SETTLE_S, check=False)
    assert done.returncode == 0, done.stderr


def _differences(states: dict[str, dict[str, Any]]) -> str:
    """Return the parts in which the members differ, from a little before the first difference."""
    lines = []
    for part in sorted({part for state in states.values() for part in state}):
        values = {name: str(state.get(part)) for name, state in states.items()}
        if len(set(values.values())) > 1:
            letters = enumerate(zip(*values.values(), strict=False))
            start = max(0, next((at for at, found in letters if len(set(found)) > 1), 0) - 60)
            lines += [f"{part} of {name}: {value[start : start + 300]}" for name, value in values.items()]
    return "\n".join(lines)


def run(
    directory: Path,
    *,
    programs: Sequence[Program],
    seed: int,
    rounds: int,
    say: Callable[[str], None],
) -> None:
    """Run *rounds* in a new cluster of *programs*; raises Disagreement."""
    cluster = Cluster(directory, programs=programs, settings=SETTINGS, proxied=False)
    try:
        cluster.found(len(programs))
        Agreement(cluster, seed, say).run(rounds)
    finally:
        cluster.close()


def main() -> int:
    """Run what the command line asks for."""
    parser = argparse.ArgumentParser(prog="python -m tests.nemesis.agreement", description=__doc__)
    parser.add_argument("--programs", default="actcd,etcd-3.7,etcd-3.7", help="one for each member, comma separated")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=30)
    options = parser.parse_args()
    programs = [PROGRAMS[name]() for name in options.programs.split(",")]
    directory = Path(tempfile.mkdtemp(prefix=f"agreement-{options.seed}-"))
    try:
        run(directory, programs=programs, seed=options.seed, rounds=options.rounds, say=print)
    except AssertionError as failure:
        print(f"seed {options.seed} failed, data and logs are in {directory}: {failure}")
        return 1
    shutil.rmtree(directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
