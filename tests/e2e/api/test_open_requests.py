"""JSON streams whose request stays open get an answer to each message, over HTTP/1.1 and HTTP/2."""

import json
from http.client import HTTPResponse

import pytest

from actcd.net.http1.chunks import LAST_CHUNK, chunk
from actcd.net.http2 import frames
from tests.age.traffic import OPENING, Target, header_block, read_frame
from tests.e2e.harness import Server, actcd, running
from tests.fuzz.odd.wire import head

pytestmark = pytest.mark.e2e


class Http1:
    def __init__(self, link, path):
        self._link, self.reader = link, HTTPResponse(link)
        link.sendall(head("POST", path, {"host": "h", "transfer-encoding": "chunked", "expect": "100-continue"}))

    def send(self, data):
        self._link.sendall(chunk(data) if data else LAST_CHUNK)

    def receive(self):
        self.reader.begin()
        return json.loads(self.reader.readline() or "null")


class Http2:
    def __init__(self, link, path):
        self._link, self.reader, self._window, self._received = link, link.makefile("rb"), 65_535, []
        link.sendall(OPENING + frames.frame(frames.HEADERS, frames.END_HEADERS, 1, header_block(path, {})))

    def send(self, data):
        if not data:
            self._link.sendall(frames.frame(frames.DATA, frames.END_STREAM, 1, b""))
        while data and b"" not in self._received:
            if size := min(self._window, len(data), 16_384):
                self._link.sendall(frames.frame(frames.DATA, 0, 1, data[:size]))
                data, self._window = data[size:], self._window - size
            else:
                self._read()

    def _read(self):
        kind, stream, payload = read_frame(self.reader)
        if kind == frames.DATA:
            self._received.append(payload)
        elif kind == frames.WINDOW_UPDATE and stream:
            self._window += int.from_bytes(payload)

    def receive(self):
        while not self._received:
            self._read()
        return json.loads(self._received.pop(0) or "null")


@pytest.fixture(scope="module")
def target(tmp_path_factory):
    with running(Server(actcd(), tmp_path_factory.mktemp("open"), {"enable-grpc-gateway": True})) as server:
        yield Target.of(server)


@pytest.fixture(params=[Http1, Http2])
def begin(request, target):
    def opened(path):
        stream = request.param(link, path)
        request.addfinalizer(stream.reader.close)
        return stream

    with target.connect() as link:
        yield opened


def test_a_watch_is_created_served_and_cancelled(begin, target):
    stream = begin("/v3/watch")
    stream.send(b'{"create_request": {"key": "aw==",')
    stream.send(b'"watch_id": 7}}')
    assert stream.receive()["result"]["created"]
    target.post("kv/put", key="aw==")
    assert stream.receive()["result"]["events"]
    stream.send(b'{"cancel_request": {"watch_id": 7}}\n')
    assert stream.receive()["result"]["canceled"]


@pytest.mark.parametrize("last", [b"", b"no JSON"])
def test_renewals_go_on_beyond_the_size_of_a_body_until_their_end(begin, target, last):
    stream, lease = begin("/v3beta/lease/keepalive"), target.post("lease/grant", TTL=600)["ID"]
    for padding in (0, 3_000_000, 0, 3_000_000, 3_000_000):
        stream.send(b'{"ID": %b%b}' % (lease.encode(), b" " * padding))
        assert stream.receive()["result"]["TTL"] == "600"
    stream.send(last)
    assert stream.receive() is None


def test_an_invalid_first_message_gets_the_error_of_a_whole_body(begin, target):
    stream = begin("/v3/watch")
    stream.send(b"{,}")
    assert stream.receive() == json.loads(target.fetch("/v3/watch", b"{,}"))


def test_an_endless_message_is_rejected(begin):
    stream = begin("/v3/watch")
    stream.send(b"{" + b" " * (4 << 20))
    assert "larger than max" in stream.receive()["message"]
