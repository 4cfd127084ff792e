"""No argument of an extension ends its member: each method of NodeApi gets wrong values in each position."""

import inspect
import socket
from contextlib import ExitStack
from itertools import product
from queue import Queue
from random import Random

import pytest

from actcd.extension import (
    AuthInfo,
    Caller,
    Code,
    Distribution,
    NodeApi,
    PageRequest,
    RpcRequest,
    Sample,
    Status,
    StreamOpened,
)
from actcd.proto.rpc_pb2 import PutRequest, PutResponse, TxnRequest
from actcd.testing import ExtensionError, Node
from tests.e2e.extensions.helpers import WAIT_S, Puppet, ask, entry

pytestmark = pytest.mark.e2e


class Unprintable(Exception):
    def __repr__(self):
        raise SystemExit

    def __str__(self):
        raise RuntimeError

    def __bool__(self):
        raise RuntimeError


WRONG = [
    None,
    -1,
    0,
    299,
    10**400,
    200.5,
    float("nan"),
    "",
    "é\ud800\r\n",
    b"\xff",
    [],
    {},
    (None,),
    ValueError("x"),
    Unprintable(),
]
CALLER = Caller("127.0.0.1:1", AuthInfo("root", 1))
STATUS = Status(Code.ABORTED, "text")
FOR_THE_DISPATCHER = {"decode", "note", "set_address", "set_role"}
STORE = {"key": b"k", "value": b"v", "range_end": b"", "lease": 0, "prev_kv": False, "revision": 0, "limit": 0}
RIGHT = {
    "member": 1,
    **STORE, "serializable": False, "ttl_s": 600, "keys": False, "start_revision": 0, "progress_notify": False,
    "filters": [0], "caller": CALLER, "batched": False, "last": False, "message": b"", "status": STATUS, "body": b"",
    "content_type": "a/b", "headers": [("a", "b")], "delay_s": 600, "interval_s": 600, "job": int, "prefix": "p/",
    "duration_s": 600,
    "handler": id, "cursor": None, "response": b"", "request": TxnRequest(), "method": "/etcdserverpb.Watch/Watch",
}  # fmt: skip
SPECIAL = {
    "call": {"method": "/etcdserverpb.KV/Put", "request": PutRequest(key=b"k"), "response": PutResponse},
    "answer_http": {"status": 200},
    "extension": {"name": "Careless"},
    "follow": {"reload_keys": True, "previous": True},
    "publish": {
        "samples": [
            Sample("own_total", 1),
            Sample("actcd_archive_lag_seconds", 1, ("a",)),
            Sample("etcd_disk_wal_fsync_duration_seconds", Distribution((1.0,), (1, 2), 3.0)),
        ]
    },
}


class Careless(Puppet):
    pages, methods, streams = ("/page",), ("/a.B/called",), ("/a.B/opened",)
    public_routes = (*pages, *methods, *streams)
    observes_calls = True
    requests = Queue()

    def handle(self, message):
        if isinstance(message, PageRequest | RpcRequest | StreamOpened):
            self.requests.put(message)
        super().handle(message)


def places(value, path=()):
    """Yield the path of *value* and of each part of it."""
    yield path
    if isinstance(value, tuple | list):
        for number, part in enumerate(value[:1] if hasattr(value, "ticket") else value):
            yield from places(part, (*path, number))


def replaced(value, path, wrong):
    if not path:
        return wrong
    parts = [replaced(part, path[1:], wrong) if number == path[0] else part for number, part in enumerate(value)]
    return getattr(value, "_make", type(value))(parts)


def right_value(node, method, name, cleanup):
    """Return a valid argument. Requests are those of real clients, which wait for their responses."""
    if name == "asked":
        client = cleanup.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        client.sendall(b"GET /page HTTP/1.1\r\nhost: localhost\r\n\r\n")
    elif name in {"called", "opened"}:
        cleanup.enter_context(node.client.stream(f"/a.B/{name}", PutRequest(), response=PutResponse))
    elif name == "token":
        return Careless.at(node).run(lambda: Careless.at(node).node.watch(b"k"))
    else:
        return {**RIGHT, **SPECIAL.get(method, {})}[name]
    return Careless.requests.get(timeout=WAIT_S)


def try_out(node, method, names, path, wrong):
    puppet = Careless.at(node)

    def call():
        try:
            getattr(puppet.node, method)(**dict(zip(names, replaced(values, path, wrong), strict=True)))
        except TypeError, ValueError, LookupError, AttributeError, OverflowError, RuntimeError, SystemExit:
            return False
        return True

    with ExitStack() as cleanup:
        values = [right_value(node, method, name, cleanup) for name in names]
        if puppet.run(call):
            assert node.client.put("alive", ""), (method, path)
            assert method != "publish" or ask(node, "/metrics")[0] == 200
        puppet.run(lambda: [puppet.node.close(token) for token in list(puppet.node._streams)])


@pytest.mark.parametrize("share", [0.15, pytest.param(1, marks=pytest.mark.extended)])
def test_wrong_values_raise_in_the_extension_or_are_harmless(share):
    random = Random(1)
    with Node(extensions=[entry(Careless)], auth=True) as node:
        for method, function in inspect.getmembers(NodeApi, inspect.isfunction):
            if method.startswith("_") or method in FOR_THE_DISPATCHER:
                continue
            names = list(inspect.signature(function).parameters)[1:]
            with ExitStack() as cleanup:
                paths = list(places([right_value(node, method, name, cleanup) for name in names]))[1:]
            for path, wrong in product(paths, WRONG):
                if random.random() < share:
                    try_out(node, method, names, path, wrong)
        assert node.failed is None


def test_an_exception_that_cannot_be_printed_ends_only_the_extension():
    def crash():
        raise Unprintable

    with Node(extensions=[entry(Puppet)]) as node:
        puppet = Puppet.at(node)
        puppet.actor_ref.tell(crash)
        assert puppet.ended.wait(WAIT_S)
        with pytest.raises(ExtensionError, match="in crash"):
            node.check_extensions()
        assert node.client.put("alive", "")
