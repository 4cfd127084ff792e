"""A webhook reads the responses of its receiver as RFC 9112 says."""

import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import parse_headers

import pytest

from actcd.extensions.webhook_connection import RESPONSE_BYTES_MAX, ReceiverConnection, _has_input
from actcd.net.tls.context import trusting_context
from tests.e2e.harness import wait_for
from tests.support.pki import Authority

WAIT_S = 30.0
OK = b"HTTP/1.1 200 OK\r\n"
EMPTY = OK + b"Content-Length: 0\r\n\r\n"


class Receiver:
    """The test acts as the receiver, while a thread posts."""

    def __init__(self, stack):
        self._stack = stack
        self._listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._listener.settimeout(WAIT_S)
        self._thread = stack.enter_context(ThreadPoolExecutor(1))
        self.address = "{}:{}".format(*self._listener.getsockname())

    def post(self, sender):
        return self._thread.submit(sender.post, b"{}", {"webhook-id": "1"})

    def accept(self):
        link = self._stack.enter_context(self._listener.accept()[0])
        link.settimeout(WAIT_S)
        return link


def request_on(link):
    with link.makefile("rb") as file:
        line, headers = file.readline(), parse_headers(file)
        return line.decode().strip(), headers, file.read(int(headers.get("content-length", 0)))


@pytest.fixture
def receiver():
    with ExitStack() as stack:
        yield Receiver(stack)


@pytest.fixture
def sender(receiver):
    with closing(ReceiverConnection(f"http://{receiver.address}/a?b#c", None, WAIT_S)) as made:
        yield made


def with_body(size_bytes):
    return OK + b"Content-Length: %d\r\n\r\n" % size_bytes + bytes(size_bytes)


RESPONSES = {
    "interim responses": (b"HTTP/1.1 102 Wait\r\n\r\nHTTP/1.1 103 Hints\r\nLink: <a>\r\n\r\n" + EMPTY, 200, True),
    "204 without a length": (b"HTTP/1.1 204 None\r\n\r\n", 204, True),
    "204 with a length": (b"HTTP/1.1 204 None\r\nContent-Length: 5\r\n\r\n", 204, True),
    "204 with a coding": (b"HTTP/1.1 204 None\r\nTransfer-Encoding: chunked\r\n\r\n", 204, True),
    "204 with a body": (b"HTTP/1.1 204 None\r\nContent-Length: 2\r\n\r\nok", 204, False),
    "304 with a length": (b"HTTP/1.1 304 Same\r\nContent-Length: 5\r\n\r\n", 304, False),
    "chunks and trailers": (OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n", 200, True),
    "an invalid chunk": (OK + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n", 200, False),
    "chunks and a length": (OK + b"Transfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", 200, False),
    "no length": (OK + b"\r\nok", 200, False),
    "the longest body": (with_body(RESPONSE_BYTES_MAX), 200, True),
    "a longer body": (with_body(RESPONSE_BYTES_MAX + 2)[:-1], 200, False),
    "close among others": (OK + b"Connection: a, Close\r\nConnection: b\r\nContent-Length: 0\r\n\r\n", 200, False),
    "HTTP/1.0": (b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n", 200, False),
    "two lengths": (OK + b"Content-Length: 1\r\nContent-Length: 2\r\n\r\nok", 200, False),
    "another coding": (OK + b"Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", 200, False),
    "an invalid field": (OK + b"X Powered By: b\r\nContent-Length: 0\r\n\r\n", 200, False),
    "two spaces": (b"HTTP/1.1  500 Failed\r\nContent-Length: 0\r\n\r\n", 500, False),
    "two responses": (EMPTY * 2, 200, False),
}


@pytest.mark.parametrize("name", RESPONSES)
def test_the_final_status_counts_and_a_connection_is_reused_only_after_a_clear_end(receiver, sender, name):
    response, status, is_reused = RESPONSES[name]
    answer, link = receiver.post(sender), receiver.accept()
    line, headers, body = request_on(link)
    assert (line, headers["host"], headers["webhook-id"], body) == ("POST /a?b HTTP/1.1", receiver.address, "1", b"{}")
    link.sendall(response)
    assert answer.result().status == status
    answer, link = receiver.post(sender), link if is_reused else receiver.accept()
    request_on(link)
    link.sendall(b"HTTP/1.1 503 Busy\r\nRetry-After: 7\r\nContent-Length: 0\r\n\r\n")
    assert answer.result() == (503, 7)


@pytest.mark.parametrize(
    "response",
    [
        b"",
        OK + b"Content-Le",
        b"HTTP/1.1 103 Hints\r\n\r\n",
        b"HTTP/1.1 101 Switch\r\nUpgrade: h2c\r\n\r\n" + EMPTY,
        b"HTTP/1.1 102 Wait\r\nA: %b\r\n\r\n" % (b"b" * 33_000) * 2 + EMPTY,
    ],
    ids=["nothing", "torn head", "only interim", "upgrade", "endless interim"],
)
def test_a_request_fails_without_a_whole_final_head(receiver, sender, response):
    answer = receiver.post(sender)
    with receiver.accept() as link:
        request_on(link)
        link.sendall(response)
    with pytest.raises(OSError, match="response"):
        answer.result()


def test_the_status_counts_although_the_body_is_torn(receiver, sender):
    answer = receiver.post(sender)
    with receiver.accept() as link:
        request_on(link)
        link.sendall(with_body(5)[:-1])
    assert answer.result().status == 200


def test_a_response_on_an_idle_connection_acknowledges_no_request(receiver, sender):
    answer, link = receiver.post(sender), receiver.accept()
    request_on(link)
    link.sendall(EMPTY)
    answer.result()
    link.sendall(EMPTY)
    wait_for(lambda: _has_input(sender._socket), WAIT_S, "the response arrives")
    answer, link = receiver.post(sender), receiver.accept()
    request_on(link)
    link.sendall(b"HTTP/1.1 500 Failed\r\nContent-Length: 0\r\n\r\n")
    assert answer.result().status == 500


@pytest.mark.parametrize(("scheme", "proxy_scheme"), [("http", "http"), ("http", "https"), ("https", "http")])
def test_only_the_proxy_gets_its_login(receiver, tmp_path, monkeypatch, scheme, proxy_scheme):
    monkeypatch.setenv(f"{scheme}_proxy", f"{proxy_scheme}://a:b@{receiver.address}")
    for name in ("no_proxy", "NO_PROXY"):
        monkeypatch.delenv(name, raising=False)
    authority, context = Authority(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    names = {"dns": ("shop.test",), "addresses": ()} if scheme == "https" else {}
    issued = authority.issue("server", **names)
    context.load_cert_chain(issued.pem, issued.key)
    with ExitStack() as stack:
        sender = ReceiverConnection(f"{scheme}://shop.test/a", trusting_context(authority.pem), WAIT_S)
        stack.callback(sender.close)
        answer, link = receiver.post(sender), receiver.accept()
        expected = "POST http://shop.test/a HTTP/1.1", "shop.test", "Basic YTpi"
        if scheme == "https":
            line, headers, _ = request_on(link)
            assert (line, headers["proxy-authorization"]) == ("CONNECT shop.test:443 HTTP/1.1", "Basic YTpi")
            link.sendall(OK + b"\r\n")
            expected = "POST /a HTTP/1.1", "shop.test", None
        if "https" in {scheme, proxy_scheme}:
            link = stack.enter_context(context.wrap_socket(link, server_side=True))
        for is_last in (False, True):
            line, headers, _ = request_on(link)
            assert (line, headers["host"], headers["proxy-authorization"]) == expected
            link.sendall(EMPTY)
            assert answer.result().status == 200
            answer = None if is_last else receiver.post(sender)
