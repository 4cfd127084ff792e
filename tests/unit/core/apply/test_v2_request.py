"""Changes of the cluster in entries of etcd's v2 API, as etcd 3.5 writes them."""

from __future__ import annotations

import pytest

from actcd.core.apply.v2_request import Attributes, ClusterVersion, V2Request, decode_v2_request, v2_request
from actcd.core.types import MemberId, RequestId
from tests.support.encoders import encode_v2_request


def test_attributes() -> None:
    """A member of etcd 3.5 publishes its name and client URLs only in this form."""
    value = b'{"name":"m1","clientURLs":["http://127.0.0.1:2379"]}'
    request = v2_request(encode_v2_request(b"PUT", b"/0/members/8e9e05c52164694d/attributes", value))
    assert request is not None
    assert request.id == RequestId(300)
    assert decode_v2_request(request) == Attributes(MemberId(0x8E9E05C52164694D), "m1", ("http://127.0.0.1:2379",))


def test_cluster_version() -> None:
    """A leader of etcd 3.5 may set the cluster version in this form."""
    request = v2_request(encode_v2_request(b"PUT", b"/0/version", b"3.5.0"))
    assert request is not None
    assert decode_v2_request(request) == ClusterVersion("3.5.0")


@pytest.mark.parametrize(
    ("method", "path", "value"),
    [
        ("SYNC", "", ""),
        ("PUT", "/1/key", "x"),
        ("PUT", "/0/members/8e9e/attributes", "not json"),
        ("PUT", "/0/members/8e9e/attributes", "[]"),
        ("DELETE", "/0/version", ""),
    ],
)
def test_requests_for_the_v2_store_are_ignored(method: str, path: str, value: str) -> None:
    assert decode_v2_request(V2Request(RequestId(1), method, path, value)) is None


@pytest.mark.parametrize("data", [b"\x22\x00", b"\xa2\x06\x00", b"\x08\x01\x1a\x00", b"\x08\xff", b"\x08\x01"])
def test_other_entries_are_not_v2_requests(data: bytes) -> None:
    """Requests of the v3 API begin with other bytes."""
    assert v2_request(data) is None
