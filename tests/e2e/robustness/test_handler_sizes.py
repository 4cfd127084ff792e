"""The work of an ordinary message does not grow with the number of watchers, leases, users or connections.

The member runs in this process, and the test counts the lines that each message and each step of a job executes.
"""

import sys
from collections import Counter
from contextlib import ExitStack
from socket import create_connection

import pytest

from actcd import Client, Node
from actcd.net.http2 import frames
from actcd.proto import rpc_pb2 as pb
from tests.e2e.client import connect
from tests.e2e.harness import wait_for
from tests.e2e.robustness.listeners import listeners_of
from tests.support.sources import needs_sources

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.extended,
    needs_sources,
]

MANY, CONNECTIONS = 2000, 400


class Lines:
    """For each kind of message, the most executions of a single line."""

    def __init__(self):
        self.most, self.counts, self.outer = {}, Counter(), None

    def trace(self, frame, event, _argument):
        if self.outer is None:
            if frame.f_code.co_name not in {"handle", "_advance", "proceed", "_end_batch"}:
                return None
            self.outer = frame
        if event == "line":
            self.counts[f"{frame.f_code.co_qualname}:{frame.f_lineno}"] += 1
        elif event == "return" and frame is self.outer:
            kind = f"{frame.f_code.co_qualname} {type(frame.f_locals.get('message')).__name__}"
            self.most[kind] = max(self.most.get(kind, (0, "")), self.counts.most_common(1)[0][::-1])
            self.counts, self.outer = Counter(), None
        return self.trace


def populate(stack, node):
    stubs = stack.enter_context(connect(node.endpoint))
    for number in range(MANY):
        stubs.auth.UserAdd(pb.AuthUserAddRequest(name=f"u{number}", options={"no_password": True}))
        stubs.lease.LeaseGrant(pb.LeaseGrantRequest(TTL=1000))
    stubs.auth.UserAdd(pb.AuthUserAddRequest(name="root", password="secret"))
    stubs.auth.UserGrantRole(pb.AuthUserGrantRoleRequest(user="root", role="root"))
    stubs.auth.AuthEnable(pb.AuthEnableRequest())
    for number in range(CONNECTIONS):
        token = stubs.auth.Authenticate(pb.AuthenticateRequest(name="root", password="secret")).token
        requests = [pb.WatchRequest(create_request={"key": b"w%d/%d" % (number, each)}) for each in range(5)]
        stream = stubs.watch.Watch(iter(requests), metadata=[("token", token)])
        stack.callback(stream.cancel)
        assert not any(next(stream).canceled for _ in requests)
        stack.enter_context(create_connection(("127.0.0.1", node.port))).send(
            frames.PREFACE + frames.settings_frame({})
        )


@pytest.mark.timeout(600)
def test_no_ordinary_message_walks_through_all_watchers_leases_users_or_connections():
    lines = Lines()
    with Node(settings={"bcrypt-cost": 4, "unsafe-no-fsync": True}) as node, ExitStack() as stack:
        populate(stack, node)
        [listener] = listeners_of(node)
        loop = listener._loop
        loop.call_soon_threadsafe(sys.settrace, lines.trace)
        with (
            Client(node.endpoint, user="root", password="secret") as client,
            client.watch("k", start_revision=1) as events,
        ):
            with client.lock("lock"):
                client.put("k", "v", ttl=100)
                assert next(iter(events)).text == client.get("k").text
                client.delete("k")
            until_s = loop.time() + 2
            wait_for(lambda: loop.time() > until_s, 30, "the work of each second")
        loop.call_soon_threadsafe(sys.settrace, None)
    assert {
        "WatchActor.handle AuthUpdate",
        "LeaseActor.handle Tick",
        "ApplyActor.handle ApplyEntries",
    } <= lines.most.keys()
    assert {kind: most for kind, most in lines.most.items() if most[0] >= CONNECTIONS} == {}
