# Generated from actcd/client/aio/admin.py by `make generate`; do not edit.
"""Administration: members, alarms, snapshots, users and roles.  A client's namespace does not apply to it."""

from __future__ import annotations

import math
from functools import partial
from typing import TYPE_CHECKING, Any, Final, Literal

from actcd.client.blocking.grants import grant_exactly
from actcd.client.blocking.membership import listed, only_at
from actcd.client.blocking.stream import Stream
from actcd.client.drivers.blocking import complete, run_blocking
from actcd.client.errors import EtcdError, InvalidRequest, Unavailable
from actcd.client.items import decode, strict_interval
from actcd.client.log import warn_of_slash
from actcd.client.members import Alarm, Member, Permission, Snapshot, member_of
from actcd.client.methods import METHODS
from actcd.proto import auth_pb2
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from os import PathLike

    from google.protobuf.message import Message

    from actcd.client.blocking.caller import Caller
    from actcd.client.durations import Duration
    from actcd.client.items import Text
    from actcd.client.snapshot_file import SnapshotReceiver

ROOT: Final = "root"
NO_LEADER_ENDPOINT: Final = "no leader endpoint given"
_LIST_ALARMS: Final = METHODS["Alarm"]._replace(verb="list alarms")


class Admin:
    """The administration of a cluster.  Changes, except disarm(), are sent once, and may raise OutcomeUnknown."""

    def __init__(self, caller: Caller) -> None:
        self._caller = caller

    def _call(self, name: str, request: Message, about: str = "") -> Any:
        return self._caller.call(METHODS[name], request, about.encode(errors="replace"))

    # -- members -------------------------------------------------------------------------------------------------------

    def members(self) -> list[Member]:
        """Return all members."""
        answer = self._call("MemberList", rpc.MemberListRequest(linearizable=True))
        return [member_of(each) for each in answer.members]

    def add_member(self, peer_urls: str | Iterable[str], *, learner: bool = False) -> Member:
        """Add a member, which then has to be started.  A *learner* has no vote until it is promoted."""
        request = rpc.MemberAddRequest(peerURLs=_urls(peer_urls), isLearner=learner)
        return member_of((self._call("MemberAdd", request)).member)

    def update_member(self, member_id: int, peer_urls: str | Iterable[str]) -> None:
        """Change the peer URLs of a member."""
        request = rpc.MemberUpdateRequest(ID=member_id, peerURLs=_urls(peer_urls))
        self._call("MemberUpdate", request, f"{member_id:x}")

    def promote_member(self, member_id: int) -> None:
        """Make a learner that has caught up a voter."""
        self._call("MemberPromote", rpc.MemberPromoteRequest(ID=member_id), f"{member_id:x}")

    def remove_member(self, member_id: int) -> None:
        """Remove a member, which stops it."""
        self._call("MemberRemove", rpc.MemberRemoveRequest(ID=member_id), f"{member_id:x}")

    def move_leader(self, member_id: int) -> int:
        """Make a member the leader, and return the id of the former one, which must be at one of the endpoints."""
        endpoints, failure = listed(self._caller, None), None
        for endpoint in endpoints:
            with only_at(self._caller, endpoint) as alone:
                try:
                    timeout_s = alone.settings.connect_timeout_s
                    status = alone.call(METHODS["Status"], rpc.StatusRequest(), timeout_s=timeout_s)
                except Unavailable as error:
                    failure = error
                    continue
                if status.leader == status.header.member_id:
                    alone.call(METHODS["MoveLeader"], rpc.MoveLeaderRequest(targetID=member_id))
                    return int(status.leader)
        raise failure or InvalidRequest(f"{NO_LEADER_ENDPOINT} at [{' '.join(map(str, endpoints))}]")

    # -- maintenance ---------------------------------------------------------------------------------------------------

    def alarms(self) -> list[Alarm]:
        """Return the active alarms."""
        answer = self._caller.call(_LIST_ALARMS, rpc.AlarmRequest(action=rpc.AlarmRequest.GET))
        return [Alarm(each.memberID, rpc.AlarmType.Name(each.alarm)) for each in answer.alarms]

    def disarm(self, *alarms: Alarm) -> list[Alarm]:
        """Disarm *alarms*, or all of them; return those that were active."""
        ended = []
        for alarm in alarms or self.alarms():
            request = rpc.AlarmRequest(action=rpc.AlarmRequest.DEACTIVATE, memberID=alarm.member_id, alarm=alarm.kind)
            if (self._call("Alarm", request)).alarms:
                ended.append(alarm)
        return ended

    def defragment(self, *endpoints: str, timeout: Duration | None = None) -> None:
        """Free the space of compacted keys at *endpoints*, or at all of the client, one after the other.

        *timeout* is for each member.  By default there is none, because a large store takes minutes.
        """
        caller = self._caller
        for endpoint in caller.settings.endpoints_of(endpoints) if endpoints else listed(caller, None):
            with only_at(caller, endpoint) as alone:
                alone.connect(alone.deadline(timeout), "defragment")
                limit_s = math.inf if timeout is None else timeout
                alone.call(METHODS["Defragment"], rpc.DefragmentRequest(), timeout_s=limit_s)

    def snapshot(
        self,
        path: str | PathLike[str] | SnapshotReceiver,
        *,
        on_progress: Callable[[int, int], object] | None = None,
        timeout: Duration | None = None,
    ) -> Snapshot:
        """Save a snapshot of one member at *path*; after a failure, *path* is unchanged.  Also raises OSError.

        *path* must be new, or a regular file.
        *on_progress* gets the received and the total bytes.  *timeout* is for the whole download; none by default.
        """
        from pathlib import Path  # short commands start faster without it

        from actcd.client.snapshot_file import SnapshotFile, SnapshotReceiver

        file, version = path if isinstance(path, SnapshotReceiver) else SnapshotFile(Path(path)), ""
        try:
            with Stream(self._caller, METHODS["Snapshot"], rpc.SnapshotRequest(), timeout) as chunks:
                for chunk in chunks:
                    file.write(chunk.blob)
                    version = chunk.version or version
                    if on_progress is not None:
                        complete(on_progress(file.size_bytes, file.size_bytes + chunk.remaining_bytes))
            run_blocking(file.commit)
        finally:
            file.discard()
        return Snapshot(file.size_bytes, version)

    # -- users and roles -----------------------------------------------------------------------------------------------

    def is_auth_enabled(self) -> bool:
        """Return whether calls need a user."""
        return bool((self._call("AuthStatus", rpc.AuthStatusRequest())).enabled)

    def enable_auth(self) -> None:
        """Enable authentication.  The user root must exist, and gets the role root if it lacks it."""
        try:
            self._call("AuthEnable", rpc.AuthEnableRequest())
        except EtcdError as error:
            if "root user does not have root role" not in error.server_text:
                raise
            if ROOT not in self.roles():
                self.add_role(ROOT)
            self.grant_role(ROOT, ROOT)
            self._call("AuthEnable", rpc.AuthEnableRequest())

    def disable_auth(self) -> None:
        """Disable authentication."""
        self._call("AuthDisable", rpc.AuthDisableRequest())

    def users(self) -> list[str]:
        """Return the names of all users."""
        return list((self._call("UserList", rpc.AuthUserListRequest())).users)

    def add_user(self, name: str, password: str | None) -> None:
        """Create a user.  With the *password* None, it can log in only by a certificate."""
        if password is not None and not password:
            raise ValueError("the password is empty: for a user who logs in only by a certificate, pass None")
        options = auth_pb2.UserAddOptions(no_password=password is None)
        self._call("UserAdd", rpc.AuthUserAddRequest(name=name, password=password, options=options), name)

    def change_password(self, name: str, password: str) -> None:
        """Change the password of a user."""
        if not password:
            raise ValueError("the password is empty: for a user without one, call delete_user and add_user(NAME, None)")
        self._call("UserChangePassword", rpc.AuthUserChangePasswordRequest(name=name, password=password), name)

    def delete_user(self, name: str) -> None:
        """Delete a user."""
        self._call("UserDelete", rpc.AuthUserDeleteRequest(name=name), name)

    def roles(self, user: str | None = None) -> list[str]:
        """Return the names of all roles, or those of *user*."""
        if user is None:
            return list((self._call("RoleList", rpc.AuthRoleListRequest())).roles)
        return list((self._call("UserGet", rpc.AuthUserGetRequest(name=user), user)).roles)

    def add_role(self, name: str) -> None:
        """Create a role without permissions."""
        self._call("RoleAdd", rpc.AuthRoleAddRequest(name=name), name)

    def delete_role(self, name: str) -> None:
        """Delete a role, and take it from its users."""
        self._call("RoleDelete", rpc.AuthRoleDeleteRequest(role=name), name)

    def grant_role(self, user: str, role: str) -> None:
        """Give *role* to *user*."""
        self._call("UserGrantRole", rpc.AuthUserGrantRoleRequest(user=user, role=role), user)

    def revoke_role(self, user: str, role: str) -> None:
        """Take *role* from *user*."""
        self._call("UserRevokeRole", rpc.AuthUserRevokeRoleRequest(name=user, role=role), user)

    def permissions(self, role: str) -> list[Permission]:
        """Return the permissions of *role*."""
        answer = self._call("RoleGet", rpc.AuthRoleGetRequest(role=role), role)
        return [
            Permission(auth_pb2.Permission.Type.Name(each.permType).lower(), decode(each.key), decode(each.range_end))
            for each in answer.perm
        ]

    def grant_permission(
        self,
        role: str,
        access: Literal["read", "write", "readwrite"],
        key: Text | None = None,
        *,
        prefix: Text | None = None,
        end: Text | None = None,
    ) -> None:
        """Let *role* access a key, a prefix or a range.  This replaces its earlier permission for the same range."""
        kind = access.strip().upper()
        if kind not in {"READ", "WRITE", "READWRITE"}:
            raise ValueError(f"access must be 'read', 'write' or 'readwrite', not {access!r}")
        start, stop = strict_interval(key, prefix, end)
        warn_of_slash("grant_permission", start, stop)
        permission = auth_pb2.Permission(permType=kind, key=start, range_end=stop)
        request = rpc.AuthRoleGrantPermissionRequest(name=role, perm=permission)
        grant_exactly(partial(self._call, about=role), request)

    def revoke_permission(
        self, role: str, key: Text | None = None, *, prefix: Text | None = None, end: Text | None = None
    ) -> None:
        """Revoke the permission that was granted for the same key, prefix or range."""
        start, stop = strict_interval(key, prefix, end)
        request = rpc.AuthRoleRevokePermissionRequest(role=role, key=start, range_end=stop)
        try:
            self._call("RoleRevokePermission", request, role)
        except InvalidRequest:
            warn_of_slash("revoke_permission", start, stop)
            raise


def _urls(given: str | Iterable[str]) -> list[str]:
    return [url.strip() for url in (given.split(",") if isinstance(given, str) else given) if url.strip()]
