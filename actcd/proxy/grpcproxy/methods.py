"""The gRPC methods that the proxy forwards, by kind."""

from __future__ import annotations

from typing import Final

RANGE: Final = "/etcdserverpb.KV/Range"
RANGE_STREAM: Final = "/etcdserverpb.KV/RangeStream"
PUT: Final = "/etcdserverpb.KV/Put"
DELETE_RANGE: Final = "/etcdserverpb.KV/DeleteRange"
TXN: Final = "/etcdserverpb.KV/Txn"
REVOKE: Final = "/etcdserverpb.Lease/LeaseRevoke"
COMPACT: Final = "/etcdserverpb.KV/Compact"
MEMBER_LIST: Final = "/etcdserverpb.Cluster/MemberList"
STATUS: Final = "/etcdserverpb.Maintenance/Status"
WATCH: Final = "/etcdserverpb.Watch/Watch"
KEEP_ALIVE: Final = "/etcdserverpb.Lease/LeaseKeepAlive"
HEALTH_CHECK: Final = "/grpc.health.v1.Health/Check"


def paths(service: str, names: str) -> tuple[str, ...]:
    """Return the full paths of a service's methods."""
    return tuple(f"/{service}/{name}" for name in names.split())


UNARY: Final = (
    *paths("etcdserverpb.Lease", "LeaseGrant LeaseRevoke LeaseTimeToLive LeaseLeases"),
    *paths("etcdserverpb.Cluster", "MemberAdd MemberRemove MemberUpdate MemberPromote"),
    *paths("etcdserverpb.Maintenance", "Alarm Status Defragment Hash HashKV MoveLeader Downgrade"),
    *paths(
        "etcdserverpb.Auth",
        "AuthEnable AuthDisable AuthStatus Authenticate UserAdd UserGet UserList UserDelete UserChangePassword "
        "UserGrantRole UserRevokeRole RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission",
    ),
    *paths("v3electionpb.Election", "Campaign Proclaim Leader Resign"),
    *paths("v3lockpb.Lock", "Lock Unlock"),
)
"""Unary methods that are forwarded unchanged, except for the namespace."""

STREAMS: Final = (
    RANGE_STREAM,
    "/etcdserverpb.Maintenance/Snapshot",
    "/v3electionpb.Election/Observe",
)
"""Streams that are not shared: each has its own stream to a member."""

READS: Final = frozenset(
    {
        RANGE,
        MEMBER_LIST,
        WATCH,
        HEALTH_CHECK,
        "/grpc.health.v1.Health/Watch",
        RANGE_STREAM,
        "/etcdserverpb.Maintenance/Snapshot",
        "/v3electionpb.Election/Observe",
        "/v3electionpb.Election/Leader",
        *paths("etcdserverpb.Lease", "LeaseTimeToLive LeaseLeases"),
        *paths("etcdserverpb.Maintenance", "Status Hash HashKV"),
        *paths("etcdserverpb.Auth", "AuthStatus Authenticate UserGet UserList RoleGet RoleList"),
    }
)
"""Methods that change nothing.  A read-only proxy forwards only these; transactions and alarms are checked one by
one."""

REPEATABLE: Final = READS - {WATCH, *STREAMS, "/etcdserverpb.Auth/Authenticate"}
"""Calls that can be repeated at another member."""

RESUMABLE: Final = frozenset({WATCH, KEEP_ALIVE})
"""Streams that the proxy's actors open again after a failure."""

AUTH_CHANGES: Final = frozenset(path for path in UNARY if path.startswith("/etcdserverpb.Auth/") and path not in READS)
"""Calls that change permissions, and therefore clear the cache."""
