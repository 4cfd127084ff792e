"""The headers and trailers of gRPC responses are etcd's, field by field: some clients match them literally."""

from contextlib import ExitStack
from gzip import compress

import pytest

from actcd.net.http2.grpc_framing import prefixed
from actcd.proto import election_pb2
from actcd.proto import rpc_pb2 as pb
from tests.e2e import releases
from tests.e2e.grpc_proxies import proxy_of, proxying
from tests.e2e.harness import actcd
from tests.fuzz.odd.wire import header_blocks

pytestmark = [pytest.mark.e2e, pytest.mark.reference]


def call(method, request=None, **headers):
    message = request.SerializeToString() if request else b""
    body = b"\1" + prefixed(compress(message))[1:] if headers.get("grpc_encoding") else prefixed(message)
    fields = {"content_type": "application/grpc", "te": "trailers", **headers}
    path = f"/{method}" if "." in method else f"/etcdserverpb.{method}"
    return path, body, {name.replace("_", "-"): value for name, value in fields.items()}


GET = pb.RangeRequest(key=b"a")
CALLS = {
    "write": call("KV/Put", pb.PutRequest(key=b"large", value=bytes(50_000))),
    "small read": call("KV/Range", GET),
    "large read": call("KV/Range", pb.RangeRequest(key=b"large")),
    "grant": call("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=7, TTL=600)),
    "campaign": call("v3electionpb.Election/Campaign", election_pb2.CampaignRequest(name=b"e", lease=7)),
    "invalid request": call("KV/Put"),
    "failed write": call("Lease/LeaseRevoke", pb.LeaseRevokeRequest(ID=8)),
    "unknown method": call("KV/Nothing"),
    "unknown service": call("Nothing/Range"),
    "stream that ends": call("Maintenance/Snapshot"),
    "stream that the client ends": call("Lease/LeaseKeepAlive", pb.LeaseKeepAliveRequest(ID=7)),
    "open stream": call("Watch/Watch", pb.WatchRequest(create_request={"key": b"a"})),
    "subtype": call("KV/Range", GET, content_type="application/grpc+proto"),
    "subtype of an error": call("KV/Put", content_type="application/grpc+proto"),
    "gzip": call("KV/Range", GET, grpc_encoding="gzip"),
    "gzip of an error": call("KV/Put", grpc_encoding="gzip"),
    "gzip accepted": call("KV/Range", GET, grpc_accept_encoding="gzip"),
    "unknown encoding": call("KV/Range", GET, grpc_encoding="zstd"),
    "malformed timeout": call("KV/Range", GET, grpc_timeout="1x"),
    "other content": call("KV/Range", GET, content_type="text/plain"),
}


@pytest.mark.parametrize("is_proxied", [False, True], ids=["member", "proxy"])
def test_all_kinds_of_responses_have_the_fields_of_etcds(make_server, tmp_path, is_proxied):
    def blocks_of(program, *, is_proxied):
        with ExitStack() as stack:
            server = make_server(program)
            if is_proxied:
                server = stack.enter_context(proxying(proxy_of(program), tmp_path / "proxy", [server]))
            return {name: header_blocks(server.client_port, *each)[0] for name, each in CALLS.items()}

    ours, theirs = blocks_of(actcd(), is_proxied=is_proxied), blocks_of(releases.etcd(), is_proxied=False)
    assert all(theirs.values())
    # docs/compatibility.md lists these two differences.
    assert ours.pop("other content")[0][0] == (b":status", b"404")
    assert theirs.pop("other content")[0][0] == (b":status", b"415")
    assert ours == theirs | {"subtype": theirs["small read"], "subtype of an error": theirs["invalid request"]}
