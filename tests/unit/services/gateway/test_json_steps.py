"""Large responses become JSON in steps. A stream's later lines wait for a conversion, and count as unsent."""

import json
from itertools import count
from random import Random

import pytest

from actcd.actors.runtime.call_jobs import run_for_call
from actcd.actors.runtime.scheduler import Scheduler
from actcd.core.steps import finish
from actcd.net.rpc import Code, Status
from actcd.proto import rpc_pb2 as pb
from actcd.services.gateway import json_steps as subject
from actcd.services.gateway.json_steps import PIECE_BYTES_MAX, as_json, json_steps
from actcd.services.gateway.lines import Lines
from tests.support.sources import needs_sources
from tests.unit.services.gateway.fake_site import Site

KINDS = [getattr(pb, name) for name in pb.DESCRIPTOR.message_types_by_name if name.endswith("Response")]
UNKNOWN_FIELDS = b"\xf8\x7f\x01\xf9\x7f12345678\xfa\x7f\x01x\xfd\x7f1234"
KVS = [{"key": b"%d" % number, "value": bytes(100)} for number in range(2000)]
LARGE = pb.WatchResponse(events=[{"kv": each} for each in KVS]).SerializeToString()


def random_fields(descriptor, random, depth=0):
    def value(field):
        if field.message_type:
            return random_fields(field.message_type, random, depth + 1)
        size = random.choice((0, 1, 60))
        others = {field.TYPE_BYTES: random.randbytes(size), field.TYPE_STRING: '"ä' * size, field.TYPE_BOOL: size > 0}
        return others.get(field.type, size)

    return {
        field.name: [value(field) for _ in range(random.randrange(5))] if field.is_repeated else value(field)
        for field in descriptor.fields
        if depth < 6 and random.random() < 0.7
    }


@pytest.mark.parametrize("piece_bytes", [1, 50, 400])
def test_pieces_give_the_same_text_as_the_whole_message(monkeypatch, piece_bytes):
    """Two messages in a row repeat their fields, and break the order of numbers."""
    monkeypatch.setattr(subject, "PIECE_BYTES_MAX", piece_bytes)
    random = Random(piece_bytes)
    for kind in KINDS * 5:
        first, second = (kind(**random_fields(kind.DESCRIPTOR, random)).SerializeToString() for _ in range(2))
        for message in (first, first + UNKNOWN_FIELDS + second):
            assert finish(json_steps(kind, message)) == as_json(kind, message)


@needs_sources
def test_a_step_parses_one_piece_even_in_nested_transactions(monkeypatch):
    sizes = []
    monkeypatch.setattr(subject, "as_json", lambda kind, data: sizes.append(len(data)) or as_json(kind, data))
    nested = pb.TxnResponse(responses=[{"response_txn": {"responses": [{"response_range": {"kvs": KVS}}]}}])
    parsed = [sum(sizes) for _ in json_steps(pb.TxnResponse, nested.SerializeToString())]
    assert max(sizes) <= PIECE_BYTES_MAX
    assert len({*parsed} - {0}) == len(sizes) > 10


def test_only_equal_messages_share_a_line():
    lines = Lines(pb.WatchResponse)
    line = lines.find(LARGE)
    assert lines.find(bytes(bytearray(LARGE))) is line
    assert lines.find(LARGE[:-1] + b"x") is not line


class BusySite(Site):
    """Each step takes half a slice."""

    def __init__(self, watchers_count):
        super().__init__()
        self.scheduler = Scheduler(count().__next__, lambda: None, 2)
        self.node.run_steps = lambda *job: run_for_call(self.scheduler, *job)
        self.webs = [self.ask("/v3/watch") for _ in range(watchers_count)]
        self.service.received.clear()

    def settle(self):
        while any(self.scheduler.counts):
            self.scheduler.turn()


def test_later_messages_and_the_end_wait_for_a_large_one():
    site = BusySite(1)
    [web], [stream] = site.webs, site.service.streams
    stream.send(LARGE)
    stream.send(b"")
    stream.finish(Status(Code.UNAVAILABLE, "stopped"))
    assert (web.chunks, web.done) == ([], False)
    site.settle()
    large, empty, end = map(json.loads, web.chunks)
    assert (len(large["result"]["events"]), empty, end["error"]["code"], web.done) == (2000, {"result": {}}, 14, True)


@pytest.mark.parametrize("socket_bytes", [0, 5])
def test_a_stream_is_drained_when_neither_lines_nor_the_socket_wait(socket_bytes):
    site = BusySite(1)
    [web], [stream] = site.webs, site.service.streams
    stream.send(LARGE)
    web.drain()
    assert (stream.unsent_bytes, site.service.received) == (len(LARGE), [])
    web.unsent_bytes = socket_bytes
    site.settle()
    assert (stream.unsent_bytes, site.service.received) == (socket_bytes, [] if socket_bytes else ["drained"])


def test_watchers_of_one_change_share_its_line_even_if_the_first_one_leaves():
    site = BusySite(3)
    for stream in site.service.streams:
        stream.send(LARGE)
    first, second, third = site.webs
    first.done = True
    site.settle()
    assert not first.chunks
    assert second.chunks[0] is third.chunks[0]
    assert len(third.said["result"]["events"]) == 2000


def test_the_error_of_an_invalid_later_message_follows_the_earlier_lines():
    site = BusySite(1)
    [web], [stream] = site.webs, site.service.streams
    stream.send(LARGE)
    stream.reject(Status(Code.UNKNOWN, "not JSON"))
    site.settle()
    large, end = map(json.loads, web.chunks)
    assert (len(large["result"]["events"]), end["error"], web.done) == (2000, "not JSON", True)
