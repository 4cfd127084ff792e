"""Smaller parts of the gRPC proxy: flags, metadata, the order of reads, the choice of members, registration."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from actcd.cli.command import BadArguments
from actcd.cli.serve.declarations import GRPC_PROXY, read_start
from actcd.cli.serve.grpc_proxy import upstream_tls_files
from actcd.config.grpc_proxy import ProxyFlags
from actcd.net.rpc import OK, Call, Code, Status
from actcd.proto.election_pb2 import CampaignRequest, LeaderKey, ProclaimRequest, ResignRequest
from actcd.proto.lock_pb2 import LockRequest, UnlockRequest
from actcd.proto.rpc_pb2 import (
    DeleteRangeRequest,
    LeaseRevokeRequest,
    PutRequest,
    RangeRequest,
    RangeResponse,
    RequestOp,
    ResponseHeader,
    TxnRequest,
)
from actcd.proxy.grpcproxy.cache import RangeCache
from actcd.proxy.grpcproxy.errors import ABANDONED, NO_GREATER_REVISION, READ_ONLY, STOPPED
from actcd.proxy.grpcproxy.kv import KvProxy
from actcd.proxy.grpcproxy.messages import SendMessage
from actcd.proxy.grpcproxy.metadata import InvalidMetadataError, group_of, metadata_of
from actcd.proxy.grpcproxy.register import decode_endpoint, encode_endpoint
from actcd.proxy.grpcproxy.streams import OwnStream
from actcd.proxy.grpcproxy.upstream.picker import RoundRobinPicker
from actcd.proxy.grpcproxy.upstream.targets import address_of
from tests.support.fakes import FakeCall, FakeMailbox, FakeStream

if TYPE_CHECKING:
    from collections.abc import Callable


def test_a_stream_with_one_request_takes_no_more() -> None:
    """Members do not read further requests, so a client that keeps sending would fill the proxy's memory."""

    class Streams:
        def forget(self, number: int) -> None:
            """Do nothing."""

    upstream = FakeMailbox()
    stream = OwnStream(FakeMailbox(), Streams(), 1, FakeStream(), (), None, upstream, None)
    for number in range(3):
        stream.on_message(b"%d" % number)
    assert [sent.body for sent in upstream.of(SendMessage)] == [b"0"]


def read_flags(arguments):
    return read_start(GRPC_PROXY, ProxyFlags, arguments)


def test_flags_are_read_as_etcd_reads_them() -> None:
    """Existing unit files keep working: both forms of a value, bare switches, durations, and stray words."""
    flags = read_flags(
        [
            "start",
            "--endpoints=a:1",
            "--endpoints=b:2",
            "--namespace",
            "n/",
            "--auto-tls",
            "--dial-keepalive-time=30s",
            "stray",
            "--debug",
        ]
    )
    assert (flags.endpoints, flags.namespace, flags.auto_tls, flags.dial_keepalive_time, flags.debug) == (
        "a:1,b:2",
        "n/",
        True,
        30.0,
        True,
    )
    assert read_flags(["start", "--listen-cipher-suites=a", "--listen-cipher-suites=b"]).listen_cipher_suites == "a,b"
    assert read_flags(["start"]) == ProxyFlags()
    words = read_flags(["start", "--help"]).text.split()
    assert all(f"--{name.replace('_', '-')}" in words for name in ProxyFlags.__slots__)


@pytest.mark.parametrize(
    ("arguments", "text"),
    [
        (["begin"], 'unknown command "begin"'),
        (["start", "-x"], "unknown shorthand flag: 'x' in -x"),
        (["start", "--endpoints"], "flag needs an argument: --endpoints"),
        (["start", "--resolver-ttl=x"], 'invalid argument "x" for "--resolver-ttl" flag'),
        (["start", "--resolver-prefix=p"], "invalid resolver-ttl 0"),
        (
            ["start", "--resolver-prefix=p", "--resolver-ttl=1", "--advertise-client-url="],
            "invalid advertise-client-url",
        ),
        (["start", "--auto-tls", "--self-signed-cert-validity=0"], "selfSignedCertValidity is invalid"),
        (["start", "--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"], "min version (TLS1.3) is greater"),
        (["start", "--tls-min-version=SSL3"], "unexpected TLS version"),
        (["start", "--tls-min-version=TLS1.3", "--listen-cipher-suites=x"], "cipher suites cannot be configured"),
        (["start", "--cert=c"], "--cert and --key belong together"),
        (["start", "--trusted-ca-file=c"], "--trusted-ca-file needs --cert-file or --auto-tls"),
        (["start", "--max-send-bytes=-1"], "--max-send-bytes must be between"),
        (["start", "--dial-keepalive-time=-1s"], "--dial-keepalive-time must not be negative"),
        (["start", "--endpoints=,"], "no endpoints found"),
    ],
)
def test_bad_flags_have_a_clear_error(arguments: list[str], text: str) -> None:
    """A proxy must not start with half of its options."""
    with pytest.raises(BadArguments) as refused:
        read_flags(arguments)
    assert text in str(refused.value)


@pytest.mark.parametrize(
    ("endpoints", "secure"),
    [
        (["http://a:1", "https://b:1"], True),
        (["http://a:1", "http://b:1"], False),
        (["HTTP://a:1"], False),
        (["https://a:1"], True),
        (["HTTPS://a:1"], True),
        (["a:1"], True),
    ],
)
def test_only_http_for_all_endpoints_turns_tls_off(endpoints: list[str], secure: bool) -> None:
    """A proxy with a certificate reaches members that serve without TLS.  Without a scheme, the certificate decides."""
    flags = read_flags(["start", "--cert=c", "--key=k", "--cacert=a"])
    assert (upstream_tls_files(flags, endpoints) is not None) is secure


def test_metadata_is_passed_on_except_that_of_the_connection() -> None:
    """Tokens are passed on, and deadlines are replaced.

    Metadata that grpcio cannot send is an error before the call.
    """
    call = FakeCall()
    call.metadata = {
        ":authority": ["proxy"],
        "token": ["t"],
        "grpc-timeout": ["1S"],
        "user-agent": ["u"],
        "x": ["1", "2"],
        "y-bin": ["AAE"],
    }
    assert metadata_of(call) == (("token", "t"), ("x", "1"), ("x", "2"), ("y-bin", b"\0\1"))
    for name, value in (("x", "\udcff"), ("x", "a\nb"), ("x-bin", "!"), ("x y", "1")):
        call.metadata = {name: [value]}
        with pytest.raises(InvalidMetadataError):
            metadata_of(call)


def test_streams_are_shared_by_clients_with_the_same_token() -> None:
    """Streams are grouped by token and by the requirement of a leader. Other metadata does not matter."""
    groups = []
    for metadata in (
        {"token": ["a"], "client-api-version": ["3.5"]},
        {"token": ["a"]},
        {"token": ["b"]},
        {"authorization": ["a"]},
        {"token": ["a"], "hasleader": ["true"]},
        {},
    ):
        stream = FakeStream()
        stream.metadata = metadata
        groups.append(group_of(stream))
    assert groups[0] == groups[1]
    assert len(set(groups)) == 5


class Members:
    """Members that return these revisions in turn."""

    endpoint_count = 2

    def __init__(self, *revisions: int) -> None:
        self._revisions = list(revisions)

    def pass_on(self, call: Call, body: bytes, then: Callable[[bytes | Status], None]) -> None:
        revision = self._revisions.pop(0) if len(self._revisions) > 1 else self._revisions[0]
        then(RangeResponse(header=ResponseHeader(revision=revision)).SerializeToString())


def read(proxy: KvProxy, key: bytes = b"k", *, serializable: bool = True) -> int | Status:
    """Return the revision that a client reads, or the status of its failed call."""
    call = FakeCall()
    proxy.range(call, RangeRequest(key=key, serializable=serializable).SerializeToString())
    assert call.ends == 1
    if call.answer is None:
        assert call.status is not None
        return call.status
    return RangeResponse.FromString(call.answer).header.revision


def test_ordered_reads_never_go_back() -> None:
    """If a member lags, the next one is asked. If all lag, the read fails, whatever the cache holds."""
    proxy = KvProxy(Members(5, 5, 7, 6, 8, 3), RangeCache(lambda: 0.0), ordered=True, read_only=False)
    assert [read(proxy, key) for key in (b"a", b"b")] == [5, 7]
    assert read(proxy, b"c") == 8
    assert read(proxy, b"a") == NO_GREATER_REVISION, "the cached value is older, too"
    unordered = KvProxy(Members(5, 4), RangeCache(lambda: 0.0), ordered=False, read_only=False)
    assert [read(unordered, key) for key in (b"a", b"b", b"a")] == [5, 4, 5]


class SlowMembers:
    """Members whose answers the test gives."""

    endpoint_count = 2

    def __init__(self) -> None:
        self.asked: list[Callable[[bytes | Status], None]] = []

    def pass_on(self, call: Call, body: bytes, then: Callable[[bytes | Status], None]) -> None:
        self.asked.append(then)

    def answer(self, outcome: int | Status) -> None:
        """Answer the oldest call, at a revision or with a failure."""
        then = self.asked.pop(0)
        header = ResponseHeader(revision=outcome) if isinstance(outcome, int) else None
        then(outcome if isinstance(outcome, Status) else RangeResponse(header=header).SerializeToString())


CHANGES = {
    "/etcdserverpb.KV/Put": PutRequest(key=b"k/1"),
    "/etcdserverpb.KV/DeleteRange": DeleteRangeRequest(key=b"k/", range_end=b"k0"),
    "/etcdserverpb.KV/Txn": TxnRequest(success=[RequestOp(request_put=PutRequest(key=b"k/1"))]),
    "/etcdserverpb.Lease/LeaseRevoke": LeaseRevokeRequest(ID=5),
    "/v3lockpb.Lock/Lock": LockRequest(name=b"k"),
    "/v3lockpb.Lock/Unlock": UnlockRequest(key=b"k/1"),
    "/v3electionpb.Election/Campaign": CampaignRequest(name=b"k"),
    "/v3electionpb.Election/Proclaim": ProclaimRequest(leader=LeaderKey(key=b"k/1")),
    "/v3electionpb.Election/Resign": ResignRequest(leader=LeaderKey(key=b"k/1")),
}


@pytest.mark.parametrize("ending", [9, ABANDONED, STOPPED])
@pytest.mark.parametrize("path", sorted(CHANGES))
def test_the_cache_keeps_nothing_older_than_a_write(path: str, ending: int | Status) -> None:
    """A member that lags answers after the write; also after one whose client has left, which is still applied."""
    members = SlowMembers()
    proxy = KvProxy(members, RangeCache(lambda: 0.0), ordered=False, read_only=False)
    body = RangeRequest(key=b"k/1", serializable=True).SerializeToString()

    def read_at(revision: int) -> None:
        proxy.range(FakeCall(), body)
        members.answer(revision)

    read_at(7)
    writer = FakeCall()
    proxy.methods()[path](writer, CHANGES[path].SerializeToString())
    proxy.range(FakeCall(), body)
    members.asked.reverse()
    members.answer(8)  # read before the write, and kept until that has ended
    if ending == ABANDONED:
        writer.ends = 1
    members.answer(ending)
    assert writer.ends == 1
    read_at(8)
    proxy.range(FakeCall(), body)
    assert len(members.asked) == 1, "it is read at a member again"


def test_a_rejected_write_leaves_the_cache_usable() -> None:
    """It has changed nothing for certain."""
    members = SlowMembers()
    proxy = KvProxy(members, RangeCache(lambda: 0.0), ordered=False, read_only=False)
    proxy.put(FakeCall(), PutRequest(key=b"k", lease=77).SerializeToString())
    members.answer(Status(Code.NOT_FOUND, "etcdserver: requested lease not found"))
    proxy.range(FakeCall(), RangeRequest(key=b"k", serializable=True).SerializeToString())
    members.answer(8)
    call = FakeCall()
    proxy.range(call, RangeRequest(key=b"k", serializable=True).SerializeToString())
    assert call.answer is not None


def test_a_read_only_proxy_rejects_writes() -> None:
    """The proxy rejects all requests that may write, even in a branch that would not run. Reads continue."""
    proxy = KvProxy(Members(5), RangeCache(lambda: 0.0), ordered=False, read_only=True)
    nested = TxnRequest(failure=[RequestOp(request_put=PutRequest(key=b"k"))])
    for method, request in (
        (proxy.put, PutRequest(key=b"k")),
        (proxy.delete_range, DeleteRangeRequest(key=b"k")),
        (proxy.txn, TxnRequest(success=[RequestOp(request_txn=nested)])),
    ):
        call = FakeCall()
        method(call, request.SerializeToString())
        assert call.status == READ_ONLY
    call = FakeCall()
    proxy.txn(call, TxnRequest(success=[RequestOp(request_range=RangeRequest(key=b"k"))]).SerializeToString())
    assert call.status == OK


def test_connected_members_take_turns() -> None:
    """Connected members take turns. Disconnected ones are skipped, and one that has just failed comes last."""
    rotation = RoundRobinPicker(["a", "b", "c", "a"])
    assert rotation.take() is None
    for endpoint in ("a", "b", "c", "unknown"):
        rotation.ready(endpoint, yes=True)
    assert [rotation.take() for _ in range(4)] == ["a", "b", "c", "a"]
    rotation.ready("b", yes=False)
    assert [rotation.take() for _ in range(2)] == ["c", "a"]
    assert [rotation.take(["c"]), rotation.take(["a", "c"])] == ["a", None]
    rotation.replace(["c", "d"])
    assert (rotation.ready_count, rotation.take()) == (1, "c")


def test_an_unhealthy_member_is_left_only_for_one_that_was_healthy_later() -> None:
    rotation = RoundRobinPicker("ab")
    for endpoint in "ab":
        rotation.ready(endpoint, yes=True)
        rotation.passed(endpoint, 1.0)
    rotation.failed("a")
    assert [rotation.take(), rotation.take(), rotation.take(["b"])] == ["b", "b", "a"]
    assert not rotation.should_leave("a"), "the other one may be about to fail, too"
    rotation.passed("b", 2.5)
    assert (rotation.should_leave("a"), rotation.by_health()) == (True, ("b", "a"))
    rotation.failed("b")
    assert not rotation.should_leave("a")
    assert {rotation.take(), rotation.take()} == {"a", "b"}


def test_registered_proxies_are_etcds_records() -> None:
    """Etcd's proxies read these records. Invalid records are ignored."""
    assert encode_endpoint("h:1", "n") == b'{"Op":0,"Addr":"h:1","Metadata":"{\\"name\\":\\"n\\"}"}'
    assert decode_endpoint(encode_endpoint("h:1", "n")) == ("n", "h:1")
    for value in (b"", b"[]", b"{}", b"\xff", b'{"Addr":1,"Metadata":"{}"}', b'{"Addr":"a","Metadata":"[]"}'):
        assert decode_endpoint(value) is None


def test_urls_become_addresses() -> None:
    """URLs come from the command line and from member lists, with and without a scheme."""
    assert [address_of(url) for url in ("h:1", "http://h:1", "https://h:1/x", "unix:///s")] == [
        "h:1",
        "h:1",
        "h:1",
        "unix:/s",
    ]
