"""The table of all methods that a client listener serves, by full path."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.net.rpc import Routes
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
            "/etcdserverpb.KV/Range": kv.range,
            "/etcdserverpb.KV/Put": kv.put,
            "/etcdserverpb.KV/DeleteRange": kv.delete_range,
            "/etcdserverpb.KV/Txn": kv.txn,
            "/etcdserverpb.KV/Compact": require(node, is_root, kv.compact),
            "/etcdserverpb.Lease/LeaseGrant": require(node, is_known, lease.grant),
            "/etcdserverpb.Lease/LeaseRevoke": require(node, is_known, lease.revoke),
            "/etcdserverpb.Lease/LeaseTimeToLive": require(node, is_known, lease.time_to_live),
            "/etcdserverpb.Lease/LeaseLeases": require(node, is_known, lease.leases),
            "/etcdserverpb.Cluster/MemberList": require(node, is_known, cluster.member_list),
            "/etcdserverpb.Cluster/MemberAdd": cluster.member_add,
            "/etcdserverpb.Cluster/MemberRemove": require(node, is_root, cluster.member_remove),
            "/etcdserverpb.Cluster/MemberUpdate": require(node, is_root, cluster.member_update),
            "/etcdserverpb.Cluster/MemberPromote": require(node, is_root, cluster.member_promote),
            "/etcdserverpb.Maintenance/MoveLeader": require(node, is_root, cluster.move_leader),
            "/etcdserverpb.Maintenance/Status": require(node, is_known, maintenance.status),
            "/etcdserverpb.Maintenance/Alarm": maintenance.alarm,
            "/etcdserverpb.Maintenance/Defragment": require(node, is_root, maintenance.defragment),
            "/etcdserverpb.Maintenance/Hash": require(node, is_root, maintenance.hash),
            "/etcdserverpb.Maintenance/HashKV": require(node, is_root, maintenance.hash_kv),
            "/etcdserverpb.Maintenance/Downgrade": require(node, is_root, maintenance.downgrade),
            **AuthService(node).methods(),
            "/grpc.health.v1.Health/Check": health.check,
            "/grpc.health.v1.Health/List": health.list_all,
        },
        streams={
            "/etcdserverpb.KV/RangeStream": lambda stream: RangeStream(node, stream),
            "/etcdserverpb.Watch/Watch": lambda stream: WatchStream(node, stream),
            "/etcdserverpb.Lease/LeaseKeepAlive": lambda stream: KeepAliveStream(node, stream),
            "/etcdserverpb.Maintenance/Snapshot": require_stream(
                node, is_root, lambda stream: SnapshotStream(node, stream)
            ),
            "/grpc.health.v1.Health/Watch": health.watch,
        },
    )
    composed = Routes(
        {**routes.unary, **concurrency_methods(node, routes)},
        {**routes.streams, **concurrency_streams(node, routes)},
    )
    return availability_interceptor(node, composed)
