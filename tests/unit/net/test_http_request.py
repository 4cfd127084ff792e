"""Single HTTP requests to a server that sends given bytes."""

import socket
import ssl
import threading
import time
from contextlib import contextmanager, nullcontext
from functools import partial

import pytest

from actcd.net.http_request import send_request
from actcd.net.tls.context import trusting_context
from tests.support.pki import Authority

WAIT_S = 30.0
SHORT_S = 0.3
HELLO = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"


@contextmanager
def server_that_sends(response, after_s=0.0, secured=lambda connection: connection):
    """Yield its port.  It responds *after_s*."""

    def serve():
        with secured(listener.accept()[0]) as connection, connection.makefile("rb") as lines:
            while lines.readline().strip():
                pass
            time.sleep(after_s)
            connection.sendall(response)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(WAIT_S)
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield listener.getsockname()[1]
        finally:
            thread.join()


@pytest.mark.parametrize(("bytes_max", "body"), [(None, b"hello"), (5, b"hello"), (4, b"hell")])
def test_a_body_is_cut_at_the_limit(bytes_max, body):
    with server_that_sends(HELLO) as port:
        assert send_request("127.0.0.1", port, "/", timeout_s=WAIT_S, read_bytes_max=bytes_max).page() == body


@pytest.mark.parametrize("response", [b"", b"nonsense\r\n", HELLO[:-1], b"HTTP/1.1 302 Found\r\nLocation: /\r\n\r\n"])
def test_anything_but_a_whole_page_is_an_os_error(response):
    with server_that_sends(response) as port, pytest.raises(OSError, match=r"\w"):
        send_request("127.0.0.1", port, "/", timeout_s=WAIT_S).page()


@pytest.mark.parametrize("bytes_max", [None, 5, 100])
@pytest.mark.parametrize(
    "torn",
    [HELLO[:-1], b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n"],
    ids=["length", "chunks"],
)
def test_a_torn_body_is_an_error_also_with_a_limit(torn, bytes_max):
    with server_that_sends(torn) as port, pytest.raises(OSError, match="ended within the body"):
        send_request("127.0.0.1", port, "/", timeout_s=WAIT_S, read_bytes_max=bytes_max)


@pytest.mark.parametrize(
    ("response", "expected"),
    [
        (b"HTTP/1.1 103 Hints\r\n\r\n" + HELLO, (200, "OK", b"hello")),
        (b"HTTP/1.1 304 Same\r\nTransfer-Encoding: chunked\r\n\r\n", (304, "Same", b"")),
        (b"HTTP/1.0 200 OK\r\n\r\nhello", (200, "OK", b"hello")),
    ],
)
def test_the_final_response_is_returned(response, expected):
    with server_that_sends(response) as port:
        status, reason, _, body = send_request("127.0.0.1", port, "/", timeout_s=WAIT_S)
    assert (status, reason, body) == expected


@pytest.mark.parametrize("has_length", [False, True])
def test_a_body_without_a_length_needs_the_end_of_tls(tmp_path, has_length):
    """The server closes only TCP, as a lost connection would."""
    authority, context = Authority(tmp_path), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issued = authority.issue("server")
    context.load_cert_chain(issued.pem, issued.key)
    response = HELLO if has_length else b"HTTP/1.1 200 OK\r\n\r\nhello"
    with (
        server_that_sends(response, secured=partial(context.wrap_socket, server_side=True)) as port,
        nullcontext() if has_length else pytest.raises(ssl.SSLEOFError),
    ):
        send_request("127.0.0.1", port, "/", timeout_s=WAIT_S, context=trusting_context(authority.pem))


def test_a_silent_server_causes_a_timeout():
    with socket.create_server(("127.0.0.1", 0)) as listener, pytest.raises(TimeoutError):
        send_request(*listener.getsockname(), "/", timeout_s=SHORT_S)


def test_a_long_poll_outlasts_the_timeout(monkeypatch):
    def connect(_proxy, host, port, _timeout_s):  # a busy machine may need longer for this
        return socket.create_connection((host, port), WAIT_S)

    monkeypatch.setattr("actcd.net.http_request.connect_through", connect)
    with server_that_sends(HELLO, SHORT_S) as port:
        assert send_request("127.0.0.1", port, "/", timeout_s=SHORT_S / 10, is_long_poll=True).page() == b"hello"
