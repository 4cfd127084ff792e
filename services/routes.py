"""The table of all methods that a client listener serves, by full path."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.rpc import Routes
from actcd.proto.paths import PATHS
from actcd.services.concurrency.runner import concurrency_methods, concurrency_streams
from actcd.services.interceptors.auth import is_known, is_root, require, require_stream
from actcd.services.interceptors.availability import availability_interceptor
from actcd.services.rpc.auth import AuthService
from actcd.services.rpc.cluster import ClusterService
from actcd.services.rpc.health import Health
from actcd.services.rpc.kv import KvService
from actcd.services.rpc.lease import KeepAliveStream, LeaseService
from actcd.services.rpc.maintenance import MaintenanceService
from actcd.services.rpc.range_stream import RangeStream
from actcd.services.rpc.snapshot import SnapshotStream
from actcd.services.rpc.watch import WatchStream

if TYPE_CHECKING:
    from actcd.services.server import EtcdServer


def client_routes(node: EtcdServer, health: Health | None = None) -> Routes:
    """Return the routes of one client listener of *node*, with the state of *health*.

    Required permissions are listed here, except where they depend on the request and are checked by the method or when
    the entry is applied: keys for reads, watches and writes, the action for alarms, the URLs for new members, and
    administration of auth.
    """
    health = health or Health()
    kv, lease = KvService(node), LeaseService(node)
    cluster, maintenance = ClusterService(node), MaintenanceService(node, health)
    routes = Routes(
        unary={
            PATHS["Range"]: kv.range,
            PATHS["Put"]: kv.put,
            PATHS["DeleteRange"]: kv.delete_range,
            PATHS["Txn"]: kv.txn,
            PATHS["Compact"]: require(node, is_root, kv.compact),
            PATHS["LeaseGrant"]: require(node, is_known, lease.grant),
            PATHS["LeaseRevoke"]: require(node, is_known, lease.revoke),
            PATHS["LeaseTimeToLive"]: require(node, is_known, lease.time_to_live),
            PATHS["LeaseLeases"]: require(node, is_known, lease.leases),
            PATHS["MemberList"]: require(node, is_known, cluster.member_list),
            PATHS["MemberAdd"]: cluster.member_add,
            PATHS["MemberRemove"]: require(node, is_root, cluster.member_remove),
            PATHS["MemberUpdate"]: require(node, is_root, cluster.member_update),
            PATHS["MemberPromote"]: require(node, is_root, cluster.member_promote),
            PATHS["MoveLeader"]: require(node, is_root, cluster.move_leader),
            PATHS["Status"]: require(node, is_known, maintenance.status),
            PATHS["Alarm"]: maintenance.alarm,
            PATHS["Defragment"]: require(node, is_root, maintenance.defragment),
            PATHS["Hash"]: require(node, is_root, maintenance.hash),
            PATHS["HashKV"]: require(node, is_root, maintenance.hash_kv),
            PATHS["Downgrade"]: require(node, is_root, maintenance.downgrade),
            **AuthService(node).methods(),
            PATHS["HealthCheck"]: health.check,
            "/grpc.health.v1.Health/List": health.list_all,
        },
        streams={
            PATHS["RangeStream"]: lambda stream: RangeStream(node, stream),
            PATHS["Watch"]: lambda stream: WatchStream(node, stream),
            PATHS["LeaseKeepAlive"]: lambda stream: KeepAliveStream(node, stream),
            PATHS["Snapshot"]: require_stream(node, is_root, lambda stream: SnapshotStream(node, stream)),
            PATHS["HealthWatch"]: health.watch,
        },
    )
    composed = Routes(
        {**routes.unary, **concurrency_methods(node, routes)},
        {**routes.streams, **concurrency_streams(node, routes)},
    )
    return availability_interceptor(node, composed)
