"""HTTP/1.1 on the shared port: keep-alive, pipelining, bodies, errors, timeouts, and detection of the protocol."""

from __future__ import annotations

import time
from email.utils import formatdate
from urllib.parse import urlsplit

import pytest

from actcd.net.fair_queue import READ_AHEAD_BYTES_MAX
from actcd.net.http1.connection import IDLE_TIMEOUT_S, Http1Connection
from actcd.net.http1.parser import FIELDS_MAX, HttpFaultError, RequestParser
from actcd.net.http1.response import encode_head
from actcd.net.http2 import frames
from actcd.net.lingering_close import LINGER_S, STALL_S
from actcd.net.mux import MuxConnection
from actcd.net.rpc import Limits
from tests.unit.net.harness import FakeTransport, World
from tests.unit.net.http1.browser import GET, LIMITS, Browser, ok


def test_request_and_answer() -> None:
    """The path is decoded, the query is not. Names are in lower case, and repeated fields are joined."""
    browser = Browser()
    assert browser.ask(GET) == ok(b"ok")
    (request,) = browser.requests
    assert (request.method, request.path, request.query) == ("GET", "/a b", "c=%20d")
    assert request.headers == {"host": "h", "accept": "a, b"}
    assert (request.body, request.peer, request.secure) == (b"", "192.0.2.1:4321", False)


def test_pieces_of_any_size() -> None:
    """A request has the same meaning, however its bytes are split."""
    post = (
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3;x=y\r\nabc\r\n2\r\nde\r\n0\r\nt: u\r\n\r\n"
    )
    browser = Browser()
    assert browser.ask(*(bytes([byte]) for byte in post + GET)) == ok(b"abcde") + ok(b"ok")


def test_pipelining_keeps_order() -> None:
    """The second request waits for the response to the first, even if its own is ready."""
    browser = Browser()
    hold = b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n"
    assert browser.ask(GET + hold + GET + GET) == ok(b"ok")
    assert len(browser.requests) == 2
    browser.held[0].reply(204, [], b"")
    browser.world.loop.turn()
    assert browser.received() == b"HTTP/1.1 204 No Content\r\n\r\n" + ok(b"ok") * 2


def test_bodies() -> None:
    """Bodies may have a length, chunks, or neither."""
    browser = Browser()
    assert browser.ask(b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nab", b"c") == ok(b"abc")
    assert browser.ask(b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n") == ok(b"ok")
    assert browser.ask(b"\r\nPOST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n") == ok(b"ok")


def test_expect_continue() -> None:
    """The client gets 100 Continue only if it waits for it."""
    browser = Browser()
    head = b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n"
    assert browser.ask(head) == b"HTTP/1.1 100 Continue\r\n\r\n"
    assert browser.ask(b"abc") == ok(b"abc")
    assert browser.ask(head + b"abc") == ok(b"abc")


def test_head() -> None:
    """The response has the same headers, but no body."""
    assert Browser().ask(b"HEAD / HTTP/1.1\r\nHost: h\r\n\r\n") == ok(b"ok")[:-2]


def test_connection_header_and_http_1_0() -> None:
    """``close`` closes the connection. HTTP/1.0 connections stay open only on request."""
    closing = Browser()
    answer = closing.ask(b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
    assert b"\r\nConnection: close\r\n" in answer
    assert closing.transport.sent_eof
    kept = Browser()
    answer = kept.ask(b"GET / HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
    assert answer.startswith(b"HTTP/1.0 200 OK\r\n")
    assert b"Connection: keep-alive" in answer
    assert b"connection" not in kept.ask(b"GET / HTTP/1.0\r\n\r\n")  # HTTP/1.0 connections close by default
    assert kept.transport.sent_eof


def test_chunked_answer() -> None:
    """Each write is one chunk, and never an empty one. HTTP/1.0 gets plain bytes and the end of the connection."""
    browser = Browser()
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    responder = browser.held[0]
    responder.start(200, [("a", "b")])
    responder.write(b"one")
    responder.write(b"")
    browser.world.loop.turn()
    assert browser.received() == b"HTTP/1.1 200 OK\r\nA: b\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n"
    responder.end()
    responder.write(b"late")
    responder.end()
    assert responder.done
    browser.world.loop.turn()
    assert browser.received() == b"0\r\n\r\n"
    browser.ask(b"GET /hold HTTP/1.0\r\n\r\n")
    browser.held[1].start(200, [])
    browser.held[1].write(b"bare")
    browser.held[1].end()
    browser.world.loop.turn()
    assert browser.received() == b"HTTP/1.0 200 OK\r\n\r\nbare"
    assert browser.transport.sent_eof


REFUSED: dict[str, tuple[bytes, int]] = {
    "no request": (b"hello\r\n\r\n", 400),
    "space before the colon": (b"GET / HTTP/1.1\r\nHost : h\r\n\r\n", 400),
    "folded first line": (b"GET / HTTP/1.1\r\n a: b\r\nHost: h\r\n\r\n", 400),
    "bare carriage return": (b"GET / HTTP/1.1\r\nHost: h\r\na: b\rc: d\r\n\r\n", 400),
    "null in a value": (b"GET / HTTP/1.1\r\nHost: h\0\r\n\r\n", 400),
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400),
    "two hosts": (b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", 400),
    "bad target": (b"GET a HTTP/1.1\r\nHost: h\r\n\r\n", 400),
    "two lengths": (b"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\nContent-Length: 0\r\n\r\nx", 400),
    "signed length": (b"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: +1\r\n\r\nx", 400),
    "bad chunk size": (b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", 400),
    "chunk without end": (b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nabc", 400),
    "chunk size line without end": (
        b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1;" + b"x" * 5000,
        400,
    ),
    "length above the limit": (b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 101\r\n\r\n", 413),
    "chunks above the limit": (
        b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3c\r\n" + b"x" * 60 + b"\r\n3c\r\n",
        413,
    ),
    "expectation": (b"PUT / HTTP/1.1\r\nHost: h\r\nExpect: tea\r\nContent-Length: 1\r\n\r\n", 417),
    "headers too large": (b"GET / HTTP/1.1\r\nHost: h\r\nx: " + b"x" * 1000, 431),
    "trailers too large": (
        b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nx: " + b"x" * 1000,
        431,
    ),
    "too many headers": (b"GET / HTTP/1.1\r\n" + b"a:\r\n" * (FIELDS_MAX + 1), 431),
    "bad escape": (b"GET /%zz HTTP/1.1\r\nHost: h\r\n\r\n", 400),
    "bad host": (b"GET / HTTP/1.1\r\nHost: h h\r\n\r\n", 400),
    "unknown coding": (b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n\r\n", 501),
    "two codings": (
        b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n",
        501,
    ),
    "unknown version": (b"GET / HTTP/2.0\r\nHost: h\r\n\r\n", 505),
}


@pytest.mark.parametrize("name", REFUSED)
def test_refusals(name: str) -> None:
    """After the error the connection ends, so that no smuggled second request is read."""
    request, status = REFUSED[name]
    browser = Browser()
    answer = browser.ask(request + GET)
    assert answer.startswith(b"HTTP/1.1 %d " % status)
    assert b"\r\nConnection: close\r\n" in answer
    assert browser.transport.sent_eof
    assert browser.requests == []
    browser.world.loop.advance(LINGER_S + 0.1)
    assert browser.transport.aborted


def test_a_request_with_a_length_and_chunks_is_the_last_of_its_connection():
    """A proxy that goes by the length would take the second request for a part of the body."""
    browser = Browser()
    head = b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 60\r\nTransfer-Encoding: chunked\r\n\r\n"
    assert b"\r\nConnection: close\r\n" in browser.ask(head + b"1\r\nx\r\n0\r\n\r\n" + GET)
    assert [request.body for request in browser.requests] == [b"x"]
    assert browser.transport.sent_eof


WORDS: dict[str, tuple[bytes, bytes]] = {
    "no host": (b"GET / HTTP/1.1\r\n\r\n", b"400 Bad Request: missing required Host header"),
    "two hosts": (b"GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n", b"400 Bad Request: too many Host headers"),
    "bad host": (b"GET / HTTP/1.1\r\nHost: a b\r\n\r\n", b"400 Bad Request: malformed Host header"),
    "bad name": (b"GET / HTTP/1.1\r\nHost: h\r\na b: c\r\n\r\n", b"400 Bad Request: invalid header name"),
    "bad value": (b"GET / HTTP/1.1\r\nHost: h\r\na: \1\r\n\r\n", b"400 Bad Request: invalid header value"),
    "no field": (b"GET / HTTP/1.1\r\nHost: h\r\nabc\r\n\r\n", b"400 Bad Request"),
    "expectation": (b"PUT / HTTP/1.1\r\nHost: h\r\nExpect: tea\r\n\r\n", b""),
    "coding": (b"PUT / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip\r\n\r\n", b"Unsupported transfer encoding"),
}


@pytest.mark.parametrize("name", WORDS)
def test_errors_are_those_of_go(name: str) -> None:
    """The errors are those of Go's server, so that a search of the logs finds them."""
    request, text = WORDS[name]
    assert Browser().ask(request).partition(b"\r\n\r\n")[2] == text


@pytest.mark.parametrize("start", [b"\x16\x03\x01\x02\x00\x01\x00\x0a\x00", b"PING\r\n"])
def test_a_malformed_first_line_is_refused_before_the_end_of_the_head(start):
    parser = RequestParser(1000, 1000)
    parser.feed(start)
    with pytest.raises(HttpFaultError, match="Bad Request"):
        parser.next_request()


def test_any_method_and_any_later_version_of_http_1() -> None:
    """The service decides about methods. A minor version changes nothing (RFC 9110, section 2.5)."""
    browser = Browser()
    for line in (b"BREW /tea HTTP/1.1", b"CONNECT h:1 HTTP/1.1", b"GET / HTTP/1.9"):
        assert browser.ask(line + b"\r\nHost: h\r\n\r\n") == ok(b"ok")
    assert [(request.method, request.path) for request in browser.requests] == [
        ("BREW", "/tea"),
        ("CONNECT", ""),
        ("GET", "/"),
    ]


def test_a_large_head_is_parsed_once() -> None:
    """The cost does not depend on the size or the ends of the pieces in which it arrives."""
    parser = RequestParser(1 << 20, 100)
    head = b"GET / HTTP/1.1\r\nHost: h\r\n" + b"a: " + b"y" * 60_000 + b"\r\n\r\n"
    for at in range(0, len(head), 7):
        assert parser.next_request() is None
        parser.feed(head[at : at + 7])
    request = parser.next_request()
    assert request is not None
    assert len(request.headers["a"]) == 60_000


def test_absolute_and_asterisk_targets() -> None:
    """Proxies send whole URLs (RFC 9112, section 3.2.2)."""
    browser = Browser()
    browser.ask(b"GET http://h:1/p?q HTTP/1.1\r\nHost: h\r\n\r\nOPTIONS * HTTP/1.1\r\nHost: h\r\n\r\n")
    assert [(request.path, request.query) for request in browser.requests] == [("/p", "q"), ("*", "")]


def test_without_a_handler() -> None:
    """A listener for gRPC alone returns 404."""
    assert Browser(http=False).ask(GET).startswith(b"HTTP/1.1 404 ")


def test_handler_that_raises(contained) -> None:
    """The client gets 500, and the fault is reported."""
    browser = Browser()
    assert browser.ask(b"GET /raise HTTP/1.1\r\nHost: h\r\n\r\n").startswith(b"HTTP/1.1 500 ")
    assert [type(fault) for fault in contained] == [ValueError]


def test_timeouts() -> None:
    """An incomplete request gets 408. An idle connection is closed, later if it has served requests."""
    slow = Browser()
    slow.ask(b"GET / HT")
    slow.world.loop.advance(LIMITS.header_timeout_s + 0.1)
    assert slow.received().startswith(b"HTTP/1.1 408 ")
    slow_body = Browser()
    slow_body.ask(GET)
    slow_body.ask(b"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\na")
    slow_body.world.loop.advance(IDLE_TIMEOUT_S - 1)
    slow_body.ask(b"b")
    slow_body.world.loop.advance(1.1)
    assert slow_body.received().startswith(b"HTTP/1.1 408 ")
    silent = Browser()
    silent.world.loop.advance(LIMITS.header_timeout_s + 0.1)
    assert silent.transport.sent_eof
    assert silent.received() == b""
    kept = Browser()
    kept.ask(GET)
    kept.world.loop.advance(IDLE_TIMEOUT_S - 1)
    assert kept.ask(GET) == ok(b"ok")
    kept.world.loop.advance(IDLE_TIMEOUT_S + 0.1)
    assert kept.transport.sent_eof


def test_slow_services_are_waited_for() -> None:
    """No timeout runs while the service works."""
    browser = Browser()
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    browser.world.loop.advance(10_000)
    browser.held[0].reply(200, [("x", "y")], b"late")
    browser.world.loop.turn()
    assert browser.received() == ok(b"late")


def test_half_closed_client_gets_its_answer() -> None:
    """Some clients close their side together with the request."""
    browser = Browser()
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    assert browser.connection.eof_received()
    browser.held[0].reply(200, [("x", "y")], b"a")
    browser.world.loop.turn()
    assert browser.received() == ok(b"a")
    assert browser.transport.sent_eof
    assert not Browser().connection.eof_received()


def test_half_of_a_tls_connection_is_not_kept() -> None:
    """Its client has given up, and its write could overwrite a newer one."""
    browser = Browser()
    browser.transport.get_extra_info = {"peername": ("192.0.2.1", 4321), "ssl_object": object()}.get
    browser.connection = Http1Connection(browser.world.commons, browser.transport)
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    assert not browser.connection.eof_received()


def test_slow_reader_is_not_read() -> None:
    """A client that does not read its responses gets no further ones."""
    browser = Browser()
    browser.connection.pause_writing()
    assert not browser.transport.is_reading()
    assert browser.ask(GET) == b""
    browser.connection.resume_writing()
    browser.world.loop.turn()
    assert browser.received() == ok(b"ok")


def test_pipelining_is_bounded() -> None:
    """While a request is handled, only a limited part of the next ones is read."""
    browser = Browser()
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n" + GET * (READ_AHEAD_BYTES_MAX // len(GET) + 1))
    assert not browser.transport.is_reading()
    browser.held[0].reply(200, [], b"")
    browser.world.loop.turn()
    assert len(browser.requests) == READ_AHEAD_BYTES_MAX // len(GET) + 2
    assert browser.transport.is_reading()


def test_slow_reader_gets_the_last_answer() -> None:
    """Before a connection closes, it waits as long as the client still reads some of the rest."""
    browser = Browser()
    browser.transport.buffered_bytes = 3
    browser.ask(b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
    for left_bytes in (2, 1):
        browser.transport.buffered_bytes = left_bytes
        browser.world.loop.advance(STALL_S + 0.1)
    aborted = [browser.transport.aborted]
    browser.world.loop.advance(STALL_S + 0.1)
    assert [*aborted, browser.transport.aborted] == [False, True]


def test_drain_and_loss() -> None:
    """A drain waits only for the response in flight. The service is notified of a lost client."""
    idle, busy, lost = Browser(), Browser(), Browser()
    idle.connection.drain()
    assert idle.transport.sent_eof
    busy.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n" + GET)
    busy.connection.drain()
    busy.held[0].reply(200, [("x", "y")], b"a")
    busy.world.loop.turn()
    assert busy.received() == ok(b"a")
    assert busy.transport.sent_eof
    lost.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    lost.connection.connection_lost(None)
    assert lost.held[0].done
    lost.held[0].reply(200, [], b"")
    lost.world.loop.turn()
    assert lost.received() == b""
    assert not lost.world.commons.connections


def test_parser_stops_after_a_fault() -> None:
    """The parser itself raises an error for malformed input."""
    parser = RequestParser(1000, 100)
    parser.feed(b"\0\r\n\r\n")
    with pytest.raises(HttpFaultError):
        parser.next_request()


@pytest.mark.parametrize("cut", [1, 2, 10, 23, 24, 30])
def test_sniffing(cut: int) -> None:
    """HTTP/2 begins with its preface, and anything else is HTTP/1.1, however the bytes are split."""
    greeting = frames.PREFACE + frames.settings_frame({})
    for opening, expected in ((greeting, bytes([0, 0, 18, frames.SETTINGS])), (GET, b"HTTP/1.1 404")):
        world = World()
        transport = SwitchingTransport()
        sniffing = MuxConnection(world.commons)
        transport.set_protocol(sniffing)
        sniffing.connection_made(transport)
        transport.deliver(opening[:cut])
        transport.deliver(opening[cut:])
        world.loop.turn()
        assert transport.written.startswith(expected)
        assert len(world.commons.connections) == 1


class SwitchingTransport(FakeTransport):
    """Passes bytes to the current protocol, as asyncio does."""

    def set_protocol(self, protocol: object) -> None:
        self._protocol = protocol

    def deliver(self, chunk: bytes) -> None:
        if chunk:
            self._protocol.data_received(chunk)


def test_silent_and_superfluous_connections() -> None:
    """A silent client is cut after the header timeout. One above the limit, or during a drain, is cut immediately."""
    world = World(Limits(connections_max=1))
    transports = [FakeTransport(), FakeTransport()]
    for transport in transports:
        MuxConnection(world.commons).connection_made(transport)
    assert [transport.aborted for transport in transports] == [False, True]
    world.loop.advance(Limits().header_timeout_s + 0.1)
    assert [transport.aborted for transport in transports] == [True, True]
    assert not world.commons.connections


def test_responses_have_a_date_and_the_usual_case(monkeypatch):
    monkeypatch.setattr(time, "time", lambda: 1_700_000_000 - 9 * 86_400)
    assert encode_head(200, [("www-authenticate", "a"), ("sec-websocket-accept", "b")]).decode().split("\r\n")[1:4] == [
        "Www-Authenticate: a",
        "Sec-WebSocket-Accept: b",
        f"Date: {formatdate(time.time(), usegmt=True)}",
    ]
    assert encode_head(200, [("date", "own")]) == b"HTTP/1.1 200 OK\r\nDate: own\r\n\r\n"


def test_a_call_that_begins_after_its_client_has_left_is_ended():
    browser, ended = Browser(), []
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n")
    assert browser.connection.eof_received()
    browser.held[0].follow(lambda: None, lambda: ended.append(True))
    browser.world.loop.turn()
    assert ended == [True]


def test_absolute_targets_are_not_cached():
    before = urlsplit.cache_info()
    assert Browser().ask(b"GET http://h/a HTTP/1.1\r\nHost: h\r\n\r\n") == ok(b"ok")
    assert urlsplit.cache_info() == before


def test_an_open_body_is_endless_and_read_only_while_its_service_waits():
    browser, piece = Browser(), b"a\r\n0123456789\r\n"
    browser.ask(b"POST /hold HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n" + piece)
    body = browser.requests[0].open_body
    browser.ask(piece * READ_AHEAD_BYTES_MAX)
    browser.world.loop.advance(2 * IDLE_TIMEOUT_S)
    assert (body.data, browser.transport.is_reading()) == (b"", False)
    body.wait(lambda: None)
    browser.world.loop.turn()
    assert (len(body.data), browser.transport.is_reading()) == (10 * (READ_AHEAD_BYTES_MAX + 1), True)
    body.wait(lambda: None)
    browser.ask(b"0\r\n\r\n")
    assert body.is_complete


def test_a_chunk_of_an_open_body_has_no_limit_if_it_arrives_with_the_head():
    browser = Browser()
    assert not browser.ask(b"POST /hold HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nffff\r\n{}")
    body = browser.requests[0].open_body
    body.wait(lambda: None)
    browser.ask(b"{}")
    assert body.data == b"{}{}"


@pytest.mark.parametrize("is_streamed", [False, True])
@pytest.mark.parametrize("has_ended", [False, True])
def test_a_connection_is_reused_if_an_open_body_ends_before_its_response(has_ended, is_streamed):
    browser = Browser()
    browser.ask(b"POST /hold HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n")
    browser.requests[0].open_body.wait(lambda: None)
    if is_streamed:
        browser.held[0].start(200, [])
    answer = browser.ask(b"0\r\n\r\n" if has_ended else b"ff\r\n")
    if is_streamed:
        browser.held[0].end()
    else:
        browser.held[0].reply(400, [], b"")
    answer += browser.ask(GET)
    assert (b"Connection: close" in answer) == (not has_ended and not is_streamed)
    assert [each.open_body for each in browser.requests[1:]] == ([None] if has_ended else [])
    assert browser.transport.sent_eof != has_ended


def test_a_lost_connection_is_not_handed_over():
    """Its new protocol would never be notified of the loss."""
    browser, offered = Browser(), []
    browser.world.commons.take_over = offered.append
    browser.transport.close()
    browser.ask(GET)
    assert offered == browser.requests == []


@pytest.mark.parametrize("pauses", [False, True])
def test_all_whole_requests_before_a_half_close_are_answered(pauses):
    browser = Browser()
    browser.ask(b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n" + 2 * GET + GET[:5])
    assert browser.connection.eof_received()
    browser.held[0].reply(200, [("x", "y")], b"a")
    if pauses:
        browser.connection.pause_writing()
        browser.world.loop.turn()
        browser.connection.resume_writing()
    for _ in range(5):
        browser.world.loop.turn()
    assert (browser.received(), browser.transport.sent_eof) == (ok(b"a") + 2 * ok(b"ok"), True)
