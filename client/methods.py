"""The methods of etcd's API that the client calls, and which of them may be called again without harm."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from google.protobuf.message import Message


class Method(NamedTuple):
    """A gRPC method, and the rules for retrying it."""

    path: str
    verb: str
    """The verb that error messages put before the key."""
    response: type[Message]
    repeatable: bool = False
    """Whether a second call changes nothing more than the first."""
    needs_leader: bool = True
    """Whether a member that knows no leader should refuse it at once."""


RANGE: Final = Method("/etcdserverpb.KV/Range", "get", rpc.RangeResponse, repeatable=True)
LOCAL_RANGE: Final = RANGE._replace(needs_leader=False)
"""A serializable read, which each member answers by itself."""
PUT: Final = Method("/etcdserverpb.KV/Put", "put", rpc.PutResponse)
DELETE: Final = Method("/etcdserverpb.KV/DeleteRange", "delete", rpc.DeleteRangeResponse)
TXN: Final = Method("/etcdserverpb.KV/Txn", "txn on", rpc.TxnResponse)
COMPACT: Final = Method("/etcdserverpb.KV/Compact", "compact", rpc.CompactionResponse)
WATCH: Final = Method("/etcdserverpb.Watch/Watch", "watch", rpc.WatchResponse, repeatable=True)
GRANT: Final = Method("/etcdserverpb.Lease/LeaseGrant", "grant lease", rpc.LeaseGrantResponse, repeatable=True)
"""A lease whose id was lost with the answer has no keys, and ends by itself."""
REVOKE: Final = Method("/etcdserverpb.Lease/LeaseRevoke", "revoke lease", rpc.LeaseRevokeResponse, repeatable=True)
KEEP_ALIVE: Final = Method("/etcdserverpb.Lease/LeaseKeepAlive", "renew", rpc.LeaseKeepAliveResponse, repeatable=True)
TIME_TO_LIVE: Final = Method(
    "/etcdserverpb.Lease/LeaseTimeToLive", "time to live of lease", rpc.LeaseTimeToLiveResponse, repeatable=True
)
MEMBERS: Final = Method("/etcdserverpb.Cluster/MemberList", "list members", rpc.MemberListResponse, repeatable=True)
STATUS: Final = Method(
    "/etcdserverpb.Maintenance/Status", "status", rpc.StatusResponse, repeatable=True, needs_leader=False
)
AUTHENTICATE: Final = Method(
    "/etcdserverpb.Auth/Authenticate", "log in as", rpc.AuthenticateResponse, repeatable=True, needs_leader=False
)
