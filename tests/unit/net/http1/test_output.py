"""A large response goes to the transport in pieces, and no close cuts it short while its client reads."""

import socket

import pytest

from actcd.net.http1.output import WRITE_BYTES_MAX
from actcd.net.http1.websocket import PING
from actcd.net.lingering_close import STALL_S
from tests.support.linux import needs_linux
from tests.unit.net.http1.browser import GET, Browser, ok

BODY = bytes(range(251)) * (5 * WRITE_BYTES_MAX // 251 + 1)
HOLD = b"GET /hold HTTP/1.1\r\nHost: h\r\n\r\n"


def answered(request):
    """Return a client whose socket is full after each write."""
    browser = Browser()
    write = browser.transport.write
    browser.transport.write = lambda data: (write(data), browser.connection.pause_writing())
    browser.ask(request)
    browser.held[0].reply(200, [("x", "y")], BODY)
    browser.world.loop.turn()
    assert len(browser.transport.written) == WRITE_BYTES_MAX
    return browser


def read_pieces(browser, count, pause_s=0.0):
    for _ in range(count):
        browser.world.loop.advance(pause_s)
        browser.connection.resume_writing()
        browser.world.loop.turn()


def test_a_pipelined_request_waits_for_the_last_piece():
    browser = answered(HOLD + GET)
    read_pieces(browser, 5)
    assert len(browser.requests) == 1
    read_pieces(browser, 1)
    assert browser.received() == ok(BODY) + ok(b"ok")


@pytest.mark.parametrize("keeps_reading", [True, False])
def test_a_close_waits_for_a_client_that_reads(keeps_reading):
    browser = answered(HOLD)
    browser.connection.close()
    read_pieces(browser, 5 if keeps_reading else 2, 0.8 * STALL_S)
    assert not browser.transport.aborted
    browser.world.loop.advance(3 * STALL_S)
    assert browser.transport.aborted
    assert (browser.received() == ok(BODY)) == browser.transport.sent_eof == keeps_reading


def test_a_client_that_closes_its_half_gets_the_rest():
    browser = answered(HOLD)
    assert browser.connection.eof_received()
    read_pieces(browser, 7)
    assert (browser.received(), browser.transport.sent_eof) == (ok(BODY), True)


def test_pings_are_not_read_while_their_answers_would_pile_up():
    browser = Browser()
    browser.transport.set_protocol = lambda _: None
    browser.ask(HOLD)
    socket = browser.held[0].upgrade([], print, lambda: None, lambda: None)
    socket.pause_writing()
    socket.data_received(bytes([0x80 | PING, 0x80, 0, 0, 0, 0]))
    assert not browser.transport.is_reading()
    socket.resume_writing()
    assert browser.ask(b"").endswith(b"\x8a\x00")
    assert browser.transport.is_reading()


@needs_linux
@pytest.mark.parametrize("has_queue", [True, False])
def test_a_close_waits_for_a_client_that_reads_only_from_the_kernels_buffer(has_queue):
    browser = answered(HOLD) if has_queue else Browser()
    browser.transport.buffered_bytes = 1
    with socket.create_server(("127.0.0.1", 0)) as port, socket.create_connection(port.getsockname()) as link:
        browser.transport.get_extra_info = {"socket": link, "peername": link.getpeername()}.get
        sent_bytes = link.send(bytes(8 << 20), socket.MSG_DONTWAIT)
        browser.connection.close()
        with port.accept()[0] as reader:
            reader.recv(sent_bytes, socket.MSG_WAITALL)
            browser.world.loop.advance(STALL_S + 0.1)
            assert not browser.transport.aborted
            for _ in range(3):
                browser.world.loop.advance(STALL_S + 0.1)
            assert browser.transport.aborted
