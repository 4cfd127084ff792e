"""Uses a member, and reads its metrics."""

import http.client
from collections.abc import Mapping
from typing import Final, NamedTuple

import grpc
import pytest
from prometheus_client.parser import text_string_to_metric_families

from actcd.proto import rpc_pb2
from tests.e2e.client import connect
from tests.e2e.harness import Server

PROMETHEUS: Final = {
    "Accept": "application/openmetrics-text;version=1.0.0;escaping=allow-utf-8;q=0.5,text/plain;version=0.0.4;q=0.3"
}
"""The formats that Prometheus requests."""


class Page(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes


def page(port: int, path: str = "/metrics", **headers: str) -> Page:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10.0)
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        named = {name.lower(): value for name, value in response.getheaders()}
        return Page(response.status, named, response.read())
    finally:
        connection.close()


def scrape(server: Server) -> str:
    return page(server.client_port, **PROMETHEUS).body.decode()


def samples_of(scraped: str, *prefixes: str):
    """Return the samples whose names have one of the *prefixes*. Parsing the whole page is slow."""
    lines = scraped.splitlines()
    # Without the lines of types, the parser does not add _total to the names of counters. Nor does Prometheus.
    text = "".join(f"{line}\n" for line in lines if line.startswith(prefixes))
    return [sample for family in text_string_to_metric_families(text) for sample in family.samples]


def use(server: Server) -> None:
    """Make a few calls of every kind."""
    with connect(server.endpoint) as client:
        for number in range(5):
            client.kv.Put(rpc_pb2.PutRequest(key=b"m/%d" % number, value=b"v"))
        with pytest.raises(grpc.RpcError):
            client.kv.Put(rpc_pb2.PutRequest())
        client.kv.Range(rpc_pb2.RangeRequest(key=b"m/1"))
        client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"m/0"))
        puts = [
            rpc_pb2.RequestOp(request_put=rpc_pb2.PutRequest(key=b"t/%d" % number, value=b"v")) for number in range(2)
        ]
        client.kv.Txn(rpc_pb2.TxnRequest(success=puts))
        compare = rpc_pb2.Compare(key=b"t/0", target=rpc_pb2.Compare.VERSION, version=9)
        get = rpc_pb2.RequestOp(request_range=rpc_pb2.RangeRequest(key=b"t/", range_end=b"t0"))
        client.kv.Txn(rpc_pb2.TxnRequest(compare=[compare], success=puts, failure=[get]))
        client.kv.DeleteRange(rpc_pb2.DeleteRangeRequest(key=b"t/", range_end=b"t0", prev_kv=True))
        client.lease.LeaseGrant(rpc_pb2.LeaseGrantRequest(ID=5, TTL=60))
        renewals = client.lease.LeaseKeepAlive(iter([rpc_pb2.LeaseKeepAliveRequest(ID=5)]))
        assert next(renewals).TTL == 60
        assert list(renewals) == []
        client.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=5))
        with pytest.raises(grpc.RpcError):
            client.lease.LeaseRevoke(rpc_pb2.LeaseRevokeRequest(ID=5))
