"""Connections to hosts with several addresses, and through forward proxies."""

import asyncio
import socket
import ssl
import threading
from contextlib import contextmanager

import pytest
import structlog

from actcd.net import dialing
from actcd.net.http_proxy import Proxies, Proxy, connect_through, proxies_in
from actcd.net.rafthttp.client import PeerClient, PeerUnreachable
from actcd.net.tls.context import ClientTls, TlsFiles
from actcd.proxy.grpcproxy.http_handlers import fetch_page
from tests.support.pki import Authority

ANSWER = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi"
ESTABLISHED = b"HTTP/1.1 200 Connection established\r\n\r\n"


def resolving(monkeypatch, addresses):
    """Let every name have these *addresses*."""
    found = [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", address) for address in addresses]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)


@pytest.mark.parametrize("first", ["silent", "closed"])
def test_a_peer_is_reached_at_its_second_address(ports, monkeypatch, first):
    resolving(monkeypatch, [ports[first], ports["good"]])

    class Connected(asyncio.Protocol):
        def connection_made(self, transport):
            self.address = transport.get_extra_info("peername")
            transport.abort()

    assert asyncio.run(PeerClient(None, 30.0).dial("http://peer.test:1", Connected)).address == ports["good"]


def test_blocking_connections_share_their_time_among_addresses(ports, monkeypatch):
    """The silent address gets a sixtieth of the time."""
    resolving(monkeypatch, [ports["silent"], ports["closed"], *[ports["good"]] * 58])
    with dialing.connect("member.test", 1, 30.0) as connection:
        assert connection.getpeername() == ports["good"]


def test_failed_and_cancelled_attempts_leave_no_socket(ports, monkeypatch):
    made = []

    async def run():
        resolving(monkeypatch, [ports["closed"]] * 2)
        with pytest.raises(ConnectionRefusedError):
            await dialing.connect_async("member.test", 1, made.append)
        resolving(monkeypatch, [ports["closed"], ports["silent"]])
        task = asyncio.create_task(dialing.connect_async("member.test", 1, made.append))
        while len(made) < 4:  # noqa: ASYNC110 - turns of the loop, not time
            await asyncio.sleep(0)
        task.cancel()

    asyncio.run(run())
    assert [each.fileno() for each in made] == [-1] * 4


@pytest.mark.parametrize(
    ("no_proxy", "host", "is_direct"),
    [
        ("", "a.example.org", False),
        ("", "localhost", True),
        ("", "127.0.0.9", True),
        ("", "::1", True),
        ("*", "a.example.org", True),
        ("other, Example.ORG ,", "a.example.org", True),
        ("example.org", "example.org", True),
        ("example.org", "badexample.org", False),
        (".example.org", "example.org", False),
        ("*.example.org", "a.b.example.org", True),
        ("example.org:2380", "example.org", True),
        ("example.org:80", "example.org", False),
        (":2380", "example.org.", False),
        ("10.0.0.0/8", "10.1.2.3", True),
        ("10.0.0.0/8,fd00::/8,a/b", "11.1.2.3", False),
        ("2.3", "10.1.2.3", False),
        ("fd00:0::1", "fd00::1", True),
        ("[fd00::1]:2380", "fd00::1", True),
    ],
)
def test_no_proxy_follows_the_rules_of_go(no_proxy, host, is_direct):
    proxies = proxies_in({"https_proxy": " proxy.test:3128\n", "NO_PROXY": no_proxy})
    assert proxies.for_host(host, 2380, secure=True) == (None if is_direct else Proxy("proxy.test", 3128))
    assert proxies.for_host(host, 2380, secure=False) is None


@pytest.mark.parametrize(
    "text", ["socks5://a:secret@p", "https://p", "http://a:secret@p:x", "http://", "http://[secret"]
)
def test_an_unusable_proxy_is_named_without_its_password(text):
    with pytest.raises(ValueError, match="HTTP_PROXY must have the form") as raised:
        proxies_in({"HTTP_PROXY": text})
    assert "secret" not in str(raised.value)


@contextmanager
def proxy_that_sends(first, context=None):
    """Yield a proxy for one connection, and the requests to it. With a TLS *context* it is also the tunnel's server."""
    heads = []

    def read_head(connection):
        with connection.makefile("rb", buffering=0) as lines:
            heads.append(b"".join(iter(lambda: lines.readline().strip(b"\n") or b"\r", b"\r")).decode().split("\r"))

    def serve():
        with listener.accept()[0] as connection:
            read_head(connection)
            connection.sendall(first)
            if context is not None:
                with context.wrap_socket(connection, server_side=True) as secured:
                    read_head(secured)
                    secured.sendall(ANSWER)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30.0)
        thread = threading.Thread(target=serve)
        thread.start()
        url = f"http://ann:p%40ss@127.0.0.1:{listener.getsockname()[1]}/"
        yield proxies_in({"HTTP_PROXY": url, "HTTPS_PROXY": url}), heads
        thread.join()


def ask(url, proxies, tls=None):
    return asyncio.run(PeerClient(tls, 30.0, proxies=proxies).ask(url, "GET", "/version", (), b"", 30.0)).body


def test_a_request_without_tls_gives_the_proxy_the_whole_url():
    with proxy_that_sends(ANSWER) as (proxies, heads):
        assert ask("http://far.test:2380", proxies) == b"hi"
    assert heads[0][0] == "GET http://far.test:2380/version HTTP/1.1"
    assert "Proxy-Authorization: Basic YW5uOnBAc3M=" in heads[0]


@pytest.mark.parametrize("asker", ["peer", "grpc-proxy"])
def test_tls_passes_through_a_tunnel_without_the_credentials(tmp_path, asker):
    authority = Authority(tmp_path)
    issued = authority.issue("far", dns=("far.test",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.pem, issued.key)
    tls = ClientTls(TlsFiles(trusted_ca=authority.pem), structlog.get_logger())
    with proxy_that_sends(ESTABLISHED, context) as (proxies, heads):
        if asker == "peer":
            assert ask("https://far.test:2380", proxies, tls) == b"hi"
        else:
            assert fetch_page(["far.test:2380"], "/version", tls, proxies) == b"hi"
    assert [head[0] for head in heads] == ["CONNECT far.test:2380 HTTP/1.1", "GET /version HTTP/1.1"]
    assert ["Proxy-Authorization" in str(head) for head in heads] == [True, False]


@pytest.mark.parametrize("head", [ESTABLISHED, b"HTTP/1.1 204\n\n", b"HTTP/1.1 102 Wait\r\n\r\n" + ESTABLISHED])
def test_a_tunnel_keeps_the_first_bytes_of_the_server(head):
    with (
        proxy_that_sends(head + b"!") as (proxies, _),
        connect_through(proxies.https, "far.test", 1, 30.0) as tunnel,
    ):
        assert tunnel.recv(1) == b"!"


@pytest.mark.parametrize(
    ("response", "text"), [(b"HTTP/1.1 407 Log in\r\n\r\n", "refuses the connection: '407 Log in'"), (b"x", "sent no")]
)
def test_errors_name_the_proxy(response, text):
    with proxy_that_sends(response) as (proxies, _), pytest.raises(OSError, match=rf"proxy 127.0.0.1:\d+ {text}"):
        connect_through(proxies.https, "far.test", 1, 30.0)


def test_an_unreachable_proxy_is_named(ports):
    with pytest.raises(PeerUnreachable, match="cannot connect to the proxy"):
        ask("http://far.test:2380", Proxies(http=Proxy(*ports["closed"])))
