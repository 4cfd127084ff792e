"""Rows that measure a member."""

import socket
from collections.abc import Iterator, Mapping
from typing import Final

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from google.protobuf.message import Message

from actcd.proto import rpc_pb2 as pb
from tests.e2e.harness import initial_cluster
from tools.bench import h2load
from tools.bench.breadth.data import END, PREFIX, puts, whole
from tools.bench.breadth.endpoint import ONE, TIMEOUT_S, Endpoint, as_json, count_marks
from tools.bench.breadth.lab import Lab, command_ms
from tools.bench.breadth.verdicts import Figure

PUT: Final = pb.RequestOp(request_put=pb.PutRequest(key=b"k", value=b"v" * 100))
LEASE: Final = 7
PASSWORD: Final = "secret"


def ranges(lab: Lab) -> Iterator[Figure]:
    member = lab.filled()
    variants = {
        "all keys": whole(),
        "descending": whole(sort_order="DESCEND"),
        "descending, limit 1": whole(sort_order="DESCEND", limit=1),
        "by create revision, limit 1": whole(sort_order="ASCEND", sort_target="CREATE", limit=1),
        "by mod revision": whole(sort_order="DESCEND", sort_target="MOD"),
        "by mod revision, limit 16": whole(sort_order="ASCEND", sort_target="MOD", limit=16),
        "by value, limit 10": whole(sort_order="ASCEND", sort_target="VALUE", limit=10),
        "min_mod_revision": whole(min_mod_revision=lab.n // 100),
        "keys only by version": whole(keys_only=True, sort_order="ASCEND", sort_target="VERSION"),
    }
    for name, request in variants.items():
        yield Figure(f"n keys, {name}", member.cost_ms(member.call, "KV/Range", request))
    yield Figure("RangeStream of n", member.cost_ms(member.receive, "KV/RangeStream", whole()))
    reading = pb.TxnRequest(success=[pb.RequestOp(request_range=whole()), PUT])
    yield Figure("a txn that reads n and puts 1", member.cost_ms(member.call, "KV/Txn", reading))
    comparing = pb.TxnRequest(compare=[_exists(PREFIX, END)], success=[PUT])
    yield Figure("a txn that compares n and puts 1", member.cost_ms(member.call, "KV/Txn", comparing))
    deletion = pb.DeleteRangeRequest(key=PREFIX, range_end=END, prev_kv=True)
    yield Figure("a deletion of n with prev_kv", member.settled_ms(member.call, "KV/DeleteRange", deletion))


def _exists(key: bytes, end: bytes = b"") -> pb.Compare:
    return pb.Compare(key=key, range_end=end, target="MOD", result="GREATER", mod_revision=0)


def small_calls(lab: Lab) -> Iterator[Figure]:
    member, keys = lab.filled(), lab.data.keys(100)
    nested = [pb.TxnRequest(compare=[_exists(key)], success=puts([key], 100)) for key in keys[:10]]
    gets = [pb.RequestOp(request_range=pb.RangeRequest(key=key)) for key in keys]
    loads: Mapping[str, tuple[int, str, Message]] = {
        "txns of 10 nested txns": (10, "KV/Txn", pb.TxnRequest(success=[{"request_txn": each} for each in nested])),
        "txns of 100 gets": (100, "KV/Txn", pb.TxnRequest(success=gets)),
        "txns of 100 compares": (100, "KV/Txn", pb.TxnRequest(compare=map(_exists, keys), success=[PUT])),
        "puts with prev_kv": (5, "KV/Put", pb.PutRequest(key=keys[0], value=b"v" * 500, prev_kv=True)),
        "deletions of a missing key": (5, "KV/DeleteRange", pb.DeleteRangeRequest(key=b"none")),
        "Status": (10, "Maintenance/Status", pb.StatusRequest()),
        "MemberList": (10, "Cluster/MemberList", pb.MemberListRequest(linearizable=True)),
    }
    for name, (share, method, request) in loads.items():
        yield Figure(f"n/{share} {name}", member.cost_ms(member.repeat, method, request, lab.n // share))

    def watch_prefixes() -> None:
        with member.exchange("Watch/Watch") as (send, responses):
            for key in lab.data.keys(lab.n // 25):
                send(pb.WatchRequest(create_request={"key": key + b"/", "range_end": key + b"0"}))
            for _ in range(lab.n // 25):
                next(responses)

    yield Figure("n/25 watches of prefixes, created and ended", member.settled_ms(watch_prefixes))


def leases(lab: Lab) -> Iterator[Figure]:
    member, n = lab.member(), lab.n
    grant = pb.LeaseGrantRequest(TTL=900)
    yield Figure("n/5 grants", member.cost_ms(member.repeat, "Lease/LeaseGrant", grant, n // 5))
    yield Figure("a list of n/5", member.cost_ms(member.call, "Lease/LeaseLeases", pb.LeaseLeasesRequest()))
    member.call("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=900, ID=LEASE))
    asking = pb.LeaseTimeToLiveRequest(ID=LEASE)
    yield Figure("n/10 TimeToLive", member.cost_ms(member.repeat, "Lease/LeaseTimeToLive", asking, n // 10))
    put = pb.PutRequest(key=b"k", value=b"v", lease=LEASE)
    yield Figure("n/5 puts with a lease", member.cost_ms(member.repeat, "KV/Put", put, n // 5))
    member.write(puts(lab.data.keys(n // 5), 20, LEASE))
    member.settle()
    asking.keys = True
    yield Figure("TimeToLive with n/5 keys", member.cost_ms(member.call, "Lease/LeaseTimeToLive", asking))

    def renew() -> None:
        with member.exchange("Lease/LeaseKeepAlive") as (send, responses):
            for _ in range(n // 25):
                send(pb.LeaseKeepAliveRequest(ID=LEASE))
            for _ in range(n // 25):
                next(responses)

    yield Figure("n/25 renewals on a stream", member.cost_ms(renew))


def history(lab: Lab) -> Iterator[Figure]:
    """Each of the n keys is written twice."""
    member = lab.filled()

    def overwrite() -> None:
        member.write(lab.data.puts(lab.n))
        member.settle()

    def whole_store(of: str) -> Iterator[Figure]:
        yield Figure(f"Hash of {of}", member.cost_ms(member.call, "Maintenance/Hash", pb.HashRequest()))
        yield Figure(f"HashKV of {of}", member.cost_ms(member.call, "Maintenance/HashKV", pb.HashKVRequest()))
        yield Figure(
            f"a snapshot of {of}", member.cost_ms(member.receive, "Maintenance/Snapshot", pb.SnapshotRequest())
        )

    overwrite()
    yield Figure("a watch of 2n old events", member.cost_ms(member.replay, PREFIX, 2 * lab.n))
    yield from whole_store("2n changes")
    compaction = pb.CompactionRequest(revision=member.revision(), physical=True)
    yield Figure("a compaction of 2n changes", member.settled_ms(member.call, "KV/Compact", compaction))
    yield Figure("a range of n after that", member.cost_ms(member.call, "KV/Range", whole()))
    member.write([PUT])  # the hash at the compact revision is cached
    yield from whole_store("n compacted keys")
    overwrite()
    yield from whole_store("n compacted keys that have all changed since")
    yield Figure("Defragment", member.cost_ms(member.call, "Maintenance/Defragment", pb.DefragmentRequest()))


def large_values(lab: Lab) -> Iterator[Figure]:
    member, few = lab.member(), h2load.Clients(1, 4)
    for size, size_bytes, share in (("100 kB", 100_000, 100), ("1 MiB", 1 << 20, 1000)):
        of, count, first_revision = f"n/{share} of {size}", lab.n // share, member.revision() + 1
        put = puts([size.encode()], size_bytes)[0].request_put
        get = pb.RangeRequest(key=put.key)
        yield Figure(f"puts, {of}", member.settled_ms(member.repeat, "KV/Put", put, count, few))
        yield Figure(f"gets, {of}", member.cost_ms(member.repeat, "KV/Range", get, count, few))
        yield Figure(f"old events, {of}", member.cost_ms(member.replay, put.key, count, first_revision))
        body = {"key": put.key, "value": put.value}
        yield Figure(f"JSON puts, {of}", member.settled_ms(member.repeat_json, "/v3/kv/put", body, count))
        yield Figure(f"JSON gets, {of}", member.cost_ms(member.repeat_json, "/v3/kv/range", {"key": put.key}, count))
    yield Figure("HashKV of these", member.cost_ms(member.call, "Maintenance/HashKV", pb.HashKVRequest()))
    before_ms = member.used_ms
    yield Figure("snapshot save of these", command_ms(lab.ctl(member, "snapshot", "save", lab.folder() / "db")))
    yield Figure("the server's time for it", member.used_ms - before_ms)


def json_gateway(lab: Lab) -> Iterator[Figure]:
    member, n = lab.filled(), lab.n
    everything, put, get = {"key": PREFIX, "range_end": END}, {"key": b"k", "value": b"v" * 256}, {"key": b"k"}
    yield Figure("a range of n", member.cost_ms(member.post, "/v3/kv/range", everything))
    yield Figure("the same, keys only", member.cost_ms(member.post, "/v3/kv/range", {**everything, "keys_only": True}))
    yield Figure("a watch of n old events", member.cost_ms(member.replay_as_json, PREFIX, n))
    yield Figure("a WebSocket with n/10 events, and their puts", member.cost_ms(_watch_by_websocket, member, n // 10))
    txn = {"success": [{"request_put": {"key": key, "value": b"v" * 500}} for key in lab.data.keys(100)]}
    yield Figure("n/500 txns of 100 puts", member.cost_ms(member.repeat_json, "/v3/kv/txn", txn, n // 500, 2))
    yield Figure("n/5 puts, 50 connections", member.cost_ms(member.repeat_json, "/v3/kv/put", put, n // 5, 50))
    yield Figure("n/5 gets, 50 connections", member.cost_ms(member.repeat_json, "/v3/kv/range", get, n // 5, 50))
    yield Figure("n/25 gets, 1 connection", member.cost_ms(member.repeat_json, "/v3/kv/range", get, n // 25))
    yield Figure("n/100 puts, a connection each", member.cost_ms(member.post, "/v3/kv/put", put, n // 100))
    member.call("Lease/LeaseGrant", pb.LeaseGrantRequest(TTL=900, ID=LEASE))
    renewing_ms = member.cost_ms(member.post, "/v3/lease/keepalive", {"ID": LEASE}, n // 100)
    yield Figure("n/100 renewals, a connection each", renewing_ms)


def _watch_by_websocket(member: Endpoint, events_count: int) -> None:
    """The events are live, because etcd ends a WebSocket at a message of 64 KiB."""
    handshake = (
        b"GET /v3/watch HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
    )
    text = as_json({"create_request": {"key": b"/w/", "range_end": b"/w0"}})
    with socket.create_connection((member.server.address, member.server.client_port), TIMEOUT_S) as link:
        link.sendall(handshake)
        count_marks(link.recv, b"\r\n\r\n", 1)
        link.sendall(bytes([0x81, 0x80 | len(text)]) + bytes(4) + text)  # a short text with a mask of zeros
        count_marks(link.recv, b'"created"', 1)
        for first in range(0, events_count, 20):
            member.write(puts([b"/w/%d" % at for at in range(first, first + 20)], 500))
            count_marks(link.recv, b'"kv"', 20)


def users(lab: Lab) -> Iterator[Figure]:
    key_file, n = lab.folder() / "jwt.pem", lab.n
    form = serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()
    key_file.write_bytes(rsa.generate_private_key(65537, 2048).private_bytes(*form))
    put, get = pb.PutRequest(key=b"app/k", value=b"v"), pb.RangeRequest(key=b"app/k")
    txn = pb.TxnRequest(success=puts(lab.data.keys(100, b"app/"), 50))
    for kind, tokens in (("simple", "simple"), ("JWT", f"jwt,priv-key={key_file},sign-method=RS256,ttl=10m")):
        member = lab.member({"auth-token": tokens, "bcrypt-cost": 4})
        _add_users(member, ["root", "app"], PASSWORD)
        member.call("Auth/AuthEnable", pb.AuthEnableRequest())
        if kind == "simple":  # signed tokens end with each change
            _log_in(member, "root")
            names = [f"user{at}" for at in range(n // 200)]
            yield Figure("n/200 new users with a role each", member.cost_ms(_add_users, member, names, ""))
            member.call_all("Auth/UserGrantRole", (pb.AuthUserGrantRoleRequest(user="app", role=of) for of in names))
        member.metadata = ()
        login = pb.AuthenticateRequest(name="app", password=PASSWORD)
        yield Figure(f"{kind}, n/250 logins", member.cost_ms(member.repeat, "Auth/Authenticate", login, n // 250, ONE))
        _log_in(member, "app")
        yield Figure(f"{kind}, n/5 puts", member.cost_ms(member.repeat, "KV/Put", put, n // 5))
        yield Figure(f"{kind}, n/5 gets", member.cost_ms(member.repeat, "KV/Range", get, n // 5))
        yield Figure(f"{kind}, n/100 txns of 100 puts", member.cost_ms(member.repeat, "KV/Txn", txn, n // 100))


def _add_users(member: Endpoint, names: list[str], password: str) -> None:
    """Each gets a role of its name, with the keys below that name."""
    rights = {
        name: {"permType": "READWRITE", "key": f"{name}/".encode(), "range_end": f"{name}0".encode()} for name in names
    }
    options = {"no_password": not password}
    member.call_all("Auth/RoleAdd", (pb.AuthRoleAddRequest(name=name) for name in names))
    member.call_all(
        "Auth/RoleGrantPermission", (pb.AuthRoleGrantPermissionRequest(name=of, perm=rights[of]) for of in names)
    )
    member.call_all(
        "Auth/UserAdd", (pb.AuthUserAddRequest(name=of, password=password, options=options) for of in names)
    )
    member.call_all("Auth/UserGrantRole", (pb.AuthUserGrantRoleRequest(user=name, role=name) for name in names))


def _log_in(member: Endpoint, name: str) -> None:
    answer = member.call("Auth/Authenticate", pb.AuthenticateRequest(name=name, password=PASSWORD))
    member.metadata = (("token", pb.AuthenticateResponse.FromString(answer).token),)


def learner(lab: Lab) -> Iterator[Figure]:
    """A new member catches up with n keys. Its time includes its start."""
    for log, settings in (("short", {"snapshot-count": 10, "snapshot-catchup-entries": 10}), ("whole", {})):
        leader, server = lab.filled(settings), lab.server({"initial-cluster-state": "existing"})
        server.name = "learner"
        server.settings = {**server.settings, "initial-cluster": initial_cluster([leader.server, server])}
        before_ms = leader.used_ms
        leader.call("Cluster/MemberAdd", pb.MemberAddRequest(peerURLs=[server.peer_url], isLearner=True))
        server.launch()
        joined = lab.connect(server)
        joined.wait_for_keys(PREFIX, lab.n)
        joined.settle()
        yield Figure(f"the leader, with a {log} log", leader.used_ms - before_ms)
        yield Figure(f"the learner, with a {log} log", joined.used_ms)


ROWS: Final = (ranges, small_calls, leases, history, large_values, json_gateway, users, learner)
