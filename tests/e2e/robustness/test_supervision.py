"""An exception in any function that works for a call fails that call alone, and leaves nothing behind.

The member runs in this process. A trace function raises at the start of one function after the other.
"""

import gc
import json
import sys
import threading
from contextlib import ExitStack, closing
from functools import partial
from http.client import HTTPConnection, HTTPException
from traceback import walk_stack

import grpc
import pytest
from google.protobuf.json_format import MessageToJson
from google.protobuf.message_factory import GetMessageClass

from actcd import Client, Node
from actcd.actors.runtime.scheduler import READING
from actcd.core.mvcc.open_snapshots import SnapshotHandle
from actcd.net import supervision
from actcd.net.rpc import CRASHED
from tests.e2e.harness import reserve_port, wait_for
from tests.e2e.robustness.listeners import listeners_of
from tests.fuzz.odd import wire
from tests.fuzz.odd.surface import JSON_PATHS, METHODS, PAGES
from tests.support.samples import sampled
from tests.support.sources import needs_sources

pytestmark = [
    pytest.mark.e2e,
    needs_sources,
]

ONLY_FOR_CALLS = ("actcd.services.rpc.", "actcd.services.gateway.", "actcd.services.concurrency.")
BROKEN = ("actcd.services.", "actcd.core.apply.", "actcd.core.auth.", "actcd.core.mvcc.", "actcd.storage.bbolt.")
RELEASING = {"on_closed", "_client_left", "_close_handler", "close", "release", "abandon", "__del__"}
"""These cannot release anything if they raise."""
ALL = {"key": b"k", "range_end": b"l"}
NESTED = {"request_txn": {"success": [{"request_put": {"key": b"n", "value": bytes(70_000)}}]}}
REQUESTS = {
    "Range": [{"key": b"k1"}, ALL, {**ALL, "sort_target": "MOD", "revision": 3}],
    "RangeStream": [ALL, {**ALL, "count_only": True}],
    "Put": [{"key": b"q/a", "prev_kv": True}],
    "DeleteRange": [{"key": b"x", "range_end": b"y"}],
    "Txn": [{"success": [{"request_range": ALL}]}, {"success": [NESTED]}],
    "Watch": [{"create_request": ALL}],
    "LeaseGrant": [{"TTL": 1000}],
    "LeaseKeepAlive": [{"ID": 7}],
    "LeaseTimeToLive": [{"ID": 7, "keys": True}],
    "Authenticate": [{"name": "root", "password": "wrong"}, {"name": "root", "password": "secret"}],
    "UserAdd": [{"name": "root", "password": "other"}],
    "Lock": [{"name": b"lock", "lease": 7}],
    "Campaign": [{"name": b"e", "lease": 7}],
    "Observe": [{"name": b"e"}],
    "Top": [{"duration_s": 0.1}],
}
"""All other methods get an empty request."""


class Planted(Exception):
    pass


class Saboteur:
    """While it is armed, it raises once, in a function in which it has not raised before."""

    def __init__(self):
        self.is_armed = False
        self.hit = []
        self.unsupervised = set()
        self.tried = set()
        self.spared = []
        """The owners of the bystander's streams."""
        self._collecting_thread = None

    def note_collection(self, phase, _info):
        """The garbage collector closes generators of earlier members, in the middle of any call."""
        self._collecting_thread = threading.get_ident() if phase == "start" else None

    def trace(self, frame, _event, _argument):
        if not self.is_armed or frame.f_code in self.tried or frame.f_code.co_name in {"done", "peer", "<genexpr>"}:
            return
        if threading.get_ident() == self._collecting_thread:
            return
        name = f"{frame.f_globals.get('__name__')}.{frame.f_code.co_qualname}"
        if not name.startswith(BROKEN) or "SnapshotHandle" in name or supervision.owner() in self.spared:
            return
        stack = {each.f_code.co_name for each, _ in walk_stack(frame)}
        if supervision.owner() is None and not stack & {"supervised_steps", "work"}:
            if name.startswith(ONLY_FOR_CALLS) and frame.f_code.co_name != "unsent_bytes":
                self.unsupervised.add(name)
        elif not stack & (RELEASING | {"<module>"}):
            self.is_armed = False
            self.tried.add(frame.f_code)
            self.hit.append(name)
            sys.setprofile(self._trace_again)  # Python removes a trace function that raises
            raise Planted

    def _trace_again(self, *_):
        sys.settrace(self.trace)
        sys.setprofile(None)


def by_grpc(channel, login, path, request):
    """Return whether the call has crashed. Streams are left after their first response."""
    call = channel.stream_stream(path)(iter([request.SerializeToString()]), 60, list(login.items()))
    try:
        next(call, None)
    except grpc.RpcError:
        assert call.code() is not grpc.StatusCode.DEADLINE_EXCEEDED
        return call.details() == CRASHED.message
    call.cancel()
    return False


def by_http(port, login, path, body=None):
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        try:
            connection.request("GET" if body is None else "POST", path, body, login)
            return CRASHED.message.encode() in connection.getresponse().readline()
        except ConnectionError, HTTPException:  # the response had begun
            return True


def calls(node, channel, login, http_port):
    for path, method in sorted(METHODS.items(), key=lambda item: (item[1].name == "AuthDisable", item[0])):
        for fields in REQUESTS.get(method.name, [{}]) if "health" not in path else [{}]:
            request = GetMessageClass(method.input_type)(**fields)
            yield partial(by_grpc, channel, login, path, request)
            if path in JSON_PATHS:
                yield partial(by_http, http_port, login, JSON_PATHS[path], MessageToJson(request))
    for page in PAGES:
        yield from (partial(by_http, port, login, page) for port in (http_port, node.peer_port))
    yield partial(by_http, node.peer_port, {}, "/leases/internal", b"\x0a\x04\x08\x07\x10\x01")
    yield partial(by_http, node.peer_port, {}, "/leases", b"\x08\x07")
    yield lambda: wire.http(node.peer_port, "/members/hashkv", {"revision": 3}, {}, 60, "GET")[0] == 500


def held(listeners):
    """Count what calls hold in the listeners."""
    counts = [
        {
            "replies": len(each._replies._waiting),
            "proposals": len(each._proposals.calls()),
            "reads": len(each.reads.waiting()) + each._dispatcher.scheduler.counts[READING],
            "places of reads": len(each.reads._long.pages.running + each.reads._long.scans.running),
            "jobs": each.reads._jobs_bytes + each._hashing._waiting_count,
            "exports": len(each.exports),
            "watches": len(each.watches._outlets),
            "streams": len(each._long_running._open),
            "reservations": sum(not call.done for call, _ in list(each.writes._prefix_limits._reservations)),
        }
        for each in listeners
    ]
    return {name: total for name in counts[0] if (total := sum(each[name] for each in counts))}


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "mode", sampled(["native loop", "native threads", "grpcio loop", "grpcio threads"], "native loop")
)
def test_each_function_of_each_route_fails_only_its_call(mode, tmp_path, monkeypatch, capfd):
    monkeypatch.delenv("ACTCD_FAIL_STOP")
    saboteur, (engine, dispatcher) = Saboteur(), mode.split()
    (tmp_path / "password").write_text("secret")
    with ExitStack() as stack:
        http_port = stack.enter_context(reserve_port()).getsockname()[1]
        settings = {
            "engine": engine,
            "dispatcher": dispatcher,
            "listen-client-http-urls": f"http://127.0.0.1:{http_port}",
            "enable-grpc-gateway": True,
            "enable-grpc-reflection": True,
            "initial-root-password-file": str(tmp_path / "password"),
            "bcrypt-cost": 4,
            "metrics": "extensive",
            "log-outputs": ["stderr"],
            "limits": [{"prefix": "q/", "keys": 5}, {"user": "root", "bytes-per-second": "10GB"}],
        }
        audit = {"actor": "actcd.extensions.audit:AuditActor", "options": {"path": str(tmp_path / "audit")}}
        views_before = open_views()
        gc.callbacks.append(saboteur.note_collection)
        stack.callback(gc.callbacks.remove, saboteur.note_collection)
        stack.callback(threading.settrace, threading.gettrace())
        threading.settrace(saboteur.trace)
        node = stack.enter_context(Node(settings=settings, extensions=[audit]))
        threading.settrace(None)
        listeners = listeners_of(node)
        login = {
            "authorization": json.loads(
                wire.http(http_port, "/v3/auth/authenticate", REQUESTS["Authenticate"][1], {}, 60)[1]
            )["token"]
        }
        channel = stack.enter_context(grpc.insecure_channel(node.endpoint, [("grpc.enable_http_proxy", 0)]))
        by_http(http_port, login, "/v3/lease/grant", '{"ID": 7, "TTL": 1000}')
        bystander = stack.enter_context(Client(node.endpoint, user="root", password="secret"))
        for number in range(3):
            bystander.put(f"k{number}", "v" * 30_000, lease=7)
        events = iter(stack.enter_context(bystander.watch("bystander", start_revision=1)))
        bystander.put("bystander", "first")
        next(events)
        saboteur.spared = [outlet.owner for each in listeners for outlet in each.watches._outlets.values()]
        idle, crashed_count = {"watches": 1, "streams": 1}, 0  # the bystander's watch
        for call in calls(node, channel, login, http_port):
            while True:
                saboteur.is_armed = True
                try:
                    has_crashed = call()
                except AssertionError, TimeoutError:
                    pytest.fail(f"no answer after {saboteur.hit[-1]}")
                crashed_count += has_crashed
                was_spared, saboteur.is_armed = saboteur.is_armed, False
                wait_for(lambda: held(listeners) == idle, 30, f"all is released after {saboteur.hit[-1]}")
                if was_spared:
                    assert not has_crashed
                    break
            bystander.put("bystander", str(crashed_count))
            assert next(events).text == str(crashed_count)
        assert not saboteur.unsupervised
        assert crashed_count > 0.9 * len(saboteur.hit) > 300  # the other functions run after the response
        assert (
            f"actcd_call_crashes_total {len(saboteur.hit)}".encode()
            in wire.http(http_port, "/metrics", timeout_s=60)[1]
        )
        assert 0 < capfd.readouterr().err.count("call-crashed") <= 61
        wait_for(lambda: open_views() <= views_before + (dispatcher == "threads"), 30, "the views are released")


def open_views():
    return sum(type(each) is SnapshotHandle for each in gc.get_objects())
