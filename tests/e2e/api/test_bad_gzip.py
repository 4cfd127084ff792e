"""A compressed request is read whole or refused, on every way in. A part of a put is a valid put of an empty value."""

from contextlib import ExitStack
from gzip import compress

import pytest

from actcd import Client
from tests.e2e.grpc_proxies import actcd_proxy, proxying
from tests.e2e.harness import actcd, with_grpcio
from tests.fuzz.odd import wire

pytestmark = pytest.mark.e2e

KEY, VALUE = b"\x0a\x03key", b"\x12\x05value"
WHOLE = compress(KEY + VALUE)
BAD = {
    "two members": compress(KEY) + compress(VALUE),
    "a byte after the member": WHOLE + b"\0",
    "a byte short": WHOLE[:-1],
    "without the end of the value": compress(KEY + VALUE, 0)[: -8 - len(VALUE)],
    "a wrong checksum": WHOLE[:-8] + bytes(4) + WHOLE[-4:],
}


@pytest.mark.parametrize("way", ["member", "grpcio", "proxy"])
def test_only_a_single_whole_gzip_member_is_stored(make_server, tmp_path, way):
    member = entrance = make_server(with_grpcio(actcd()) if way == "grpcio" else actcd())

    def put(packed):
        return wire.call(entrance.client_port, "/etcdserverpb.KV/Put", [packed], {"grpc-encoding": "gzip"}, 40, 1)[0]

    with ExitStack() as stack, Client(member.endpoint, timeout=40) as client:
        if way == "proxy":
            entrance = stack.enter_context(proxying(actcd_proxy(), tmp_path / "proxy", [member]))
        assert {name: put(packed) for name, packed in BAD.items()} == dict.fromkeys(BAD, 13)
        assert client.get("key") is None
        assert put(WHOLE) == 0
        assert client.get("key").text == "value"
