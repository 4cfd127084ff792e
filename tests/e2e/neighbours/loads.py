"""The loads of the heavy client. Each crosses a limit by a factor of three."""

from typing import NamedTuple

from actcd.actors.serve import long_reads
from actcd.net.http2.flood_protection import TOKENS_MAX
from actcd.net.http2.uploads import RESERVED_BYTES_MAX, RESERVED_COUNT_MIN
from actcd.net.http2.writer import CONGESTED_BYTES, QUEUED_BYTES_MAX
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import connect

MIB = 1 << 20
ETCD_UNAPPLIED_MAX = 5000
DATA = {"key": b"data/", "range_end": b"data0"}
TXN_OF_100 = pb.TxnRequest(success=[{"request_put": {"key": b"k%d" % n, "value": bytes(20)}} for n in range(100)])


class Load(NamedTuple):
    method: str
    request: object
    count: int
    parallel: int = 0
    """0: all at once."""
    kind: str = "unary"
    """A "stream" is cancelled after its first response, and a "kept stream" stays open without being read."""
    keys: tuple[int, int] = (0, 0)
    """The number and size of the values below data/."""
    growth_mib_max: int = 200
    """Of the member's memory."""
    user: str = ""


def compare(size_bytes):
    return pb.TxnRequest(compare=[{"key": b"k", "target": "VALUE", "value": bytes(size_bytes)}])


WATCH = pb.WatchRequest(create_request=DATA)
ONE = {"key": b"data/0"}
LOADS = {
    "large puts": Load("KV/Put", pb.PutRequest(key=b"k", value=bytes(MIB)), 3 * RESERVED_COUNT_MIN, growth_mib_max=700),
    "many uploads": Load("KV/Txn", compare(100_000), 3 * RESERVED_BYTES_MAX // 100_000, growth_mib_max=450),
    "one huge list": Load(
        "KV/Range", pb.RangeRequest(**DATA), 2, 1, keys=(3 * CONGESTED_BYTES // MIB, MIB), growth_mib_max=700
    ),
    "large lists": Load(
        "KV/Range", pb.RangeRequest(**DATA), 3 * QUEUED_BYTES_MAX // (10 * MIB), keys=(1000, 10_000), growth_mib_max=300
    ),
    "large gets": Load("KV/Range", pb.RangeRequest(**ONE), 3 * QUEUED_BYTES_MAX // MIB, keys=(1, MIB)),
    "large responses to writes": Load(
        "KV/Txn",
        pb.TxnRequest(success=[{"request_put": {"key": b"k"}}, {"request_range": ONE}]),
        3 * QUEUED_BYTES_MAX // MIB,
        keys=(1, MIB),
        growth_mib_max=1000,
    ),
    "scans": Load(
        "KV/Range",
        pb.RangeRequest(**DATA, limit=1, sort_target="MOD", sort_order="DESCEND"),
        3 * long_reads.RUNNING_MAX,
        keys=(10_000, 10),
    ),
    "short watches": Load("Watch/Watch", WATCH, 3 * TOKENS_MAX, 200, "stream"),
    "single renewals": Load("Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=7), 3 * TOKENS_MAX, 200, "stream"),
    "many streams": Load("Watch/Watch", WATCH, 3000, 200, "kept stream"),
    "stalled watchers": Load(
        "Watch/Watch",
        pb.WatchRequest(create_request={**DATA, "start_revision": 1}),
        48,
        1,
        "kept stream",
        (3000, 10_000),
    ),
    "many puts": Load("KV/Put", pb.PutRequest(key=b"k"), 3 * ETCD_UNAPPLIED_MAX),
    "a bulk load": Load("KV/Txn", TXN_OF_100, 3000, growth_mib_max=400),
    "logins": Load("Auth/Authenticate", pb.AuthenticateRequest(name="ann", password="secret"), 3000, user="root"),
}


def prepare(server, load):
    count, size_bytes = load.keys
    step = min(128, MIB // max(size_bytes, 1))
    with connect(server.endpoint) as client:
        client.lease.LeaseGrant(pb.LeaseGrantRequest(ID=7, TTL=1000))
        for first in range(0, count, step):
            puts = [{"key": b"data/%d" % n, "value": bytes(size_bytes)} for n in range(first, min(first + step, count))]
            client.kv.Txn(pb.TxnRequest(success=[{"request_put": each} for each in puts]))
        if load.user:
            for name in ("root", "ann"):
                client.auth.UserAdd(pb.AuthUserAddRequest(name=name, password="secret"))
            client.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user="root", role="root"))
            client.auth.AuthEnable(pb.AuthEnableRequest())
