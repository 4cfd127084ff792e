"""A write is proposed only if each guard of its key has accepted it."""

from itertools import product

import pytest
import structlog

from actcd.actors.extensions.write_guards import WriteGuards
from actcd.core.auth.rules import ANONYMOUS
from actcd.core.wire import tags
from actcd.net.rpc import OK, Code, Status
from actcd.proto.rpc_pb2 import PutRequest
from actcd.services.extension_routes import Guard
from tests.support.fake_node import FakeNode
from tests.support.fakes import FakeCall

PREFIXES = (b"/", b"/other/", b"/apps/", b"/apps/web")
REFUSAL = Status(Code.INVALID_ARGUMENT, "it")


class Extensions:
    def __init__(self):
        self.asked = {}

    def ask_guard(self, number, _request, decide):
        self.asked[number] = decide
        return number

    def withdraw(self, number, _requester):
        del self.asked[number]


@pytest.mark.parametrize("verdicts", list(product((OK, REFUSAL), repeat=3)))
def test_the_guards_of_a_key_are_asked_in_turn_until_one_refuses(verdicts):
    extensions, call = Extensions(), FakeCall()
    guards = WriteGuards(FakeNode(), extensions, structlog.get_logger())
    guards.replace([Guard(at, f"guard {at}", (prefix,), 1.0, False, False) for at, prefix in enumerate(PREFIXES)])
    body = PutRequest(key=b"/apps/web").SerializeToString()
    guards.check(call, tags.ENTRY_PUT, body, ANONYMOUS, False, lambda: call.reply(b"proposed"))
    expected = OK
    for number, verdict in zip((0, 2, 3), verdicts, strict=True):
        assert (list(extensions.asked), call.done) == ([number], False)
        extensions.asked[number](verdict)
        if verdict != OK:
            expected = Status(REFUSAL.code, f"guard {number} refuses it")
            break
    assert (call.status, call.ends, extensions.asked) == (expected, 1, {})
