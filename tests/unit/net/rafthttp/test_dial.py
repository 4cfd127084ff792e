"""Connections to peers: the names in their certificates, local addresses, and clusters that do not match."""

from __future__ import annotations

import asyncio
import ssl
from typing import TYPE_CHECKING, Any

import pytest
import structlog

from actcd.config.feature_gates import parse_gates
from actcd.config.schema import Clustering, Config, MemberSettings
from actcd.config.urls import parse_urls
from actcd.core.raft.messages import Message, MessageType
from actcd.core.types import MemberId, Term
from actcd.daemon.listeners.peer_dialer import local_address
from actcd.net.rafthttp.client import PeerClient, PeerUnreachable, dial
from actcd.net.rafthttp.headers import Identity
from actcd.net.rafthttp.transport import RaftTransport, TransportEnv
from actcd.net.tls.context import ClientTls, TlsFiles
from actcd.net.transport import Receiver, Transport
from tests.support.linux import needs_linux
from tests.support.pki import Authority

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("expected", "host", "passes"),
    [
        ("", "127.0.0.1", True),
        ("example.org", "127.0.0.1", True),
        ("other.org", "127.0.0.1", False),
        ("", "localhost", False),
    ],
)
def test_members_found_through_dns_must_prove_their_domain(
    tmp_path: Path, expected: str, host: str, passes: bool
) -> None:
    """A forged DNS record can name a host with a valid certificate, but not one with a certificate for the domain."""
    authority = Authority(tmp_path)
    issued = authority.issue("peer", dns=("example.org",), addresses=("127.0.0.1",))
    tls = ClientTls(TlsFiles(trusted_ca=authority.pem, server_name=expected), structlog.get_logger())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.pem, issued.key)

    async def connect() -> None:
        server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=context)
        async with server:
            url = f"https://{host}:{server.sockets[0].getsockname()[1]}"
            (await dial(url, Closing, tls, 5.0)).closed.cancel()

    if passes:
        asyncio.run(connect())
    else:
        with pytest.raises(PeerUnreachable, match=r"certificate|verif"):
            asyncio.run(connect())


def test_a_request_that_times_out_on_a_reused_connection_is_not_repeated() -> None:
    """A member that waits for a peer without a leader would otherwise wait twice."""

    async def ask_twice() -> None:
        writers: list[asyncio.StreamWriter] = []

        async def answer_once(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writers.append(writer)
            await reader.readuntil(b"\r\n\r\n")
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")

        async with await asyncio.start_server(answer_once, "127.0.0.1", 0) as server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            client = PeerClient(None, 60.0)
            try:
                await client.ask(url, "GET", "/members", (), b"", 60.0)
                with pytest.raises(PeerUnreachable, match="no response"):
                    await client.ask(url, "GET", "/members", (), b"", 0.05)
                assert len(writers) == 1
            finally:
                client.close()
                for writer in writers:
                    writer.close()

    asyncio.run(ask_twice())


@needs_linux
def test_connections_come_from_the_configured_address() -> None:
    """Firewalls and certificates may know only one of a machine's addresses."""
    seen: list[str] = []

    async def connect() -> None:
        def serve(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            seen.append(writer.get_extra_info("peername")[0])
            writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            for client in (PeerClient(None, 5.0, local_address="127.0.0.9"), PeerClient(None, 5.0)):
                (await client.dial(url, Ending)).ended.cancel()
                with pytest.raises(PeerUnreachable):
                    await client.ask(url, "GET", "/version", (), b"", 5.0)

    asyncio.run(connect())
    assert seen == ["127.0.0.9", "127.0.0.9", "127.0.0.1", "127.0.0.1"]


@pytest.mark.parametrize(
    ("gates", "urls", "expected"),
    [
        ("", "http://10.0.0.1:2380", ""),
        ("SetMemberLocalAddr=true", "http://10.0.0.1:2380,http://10.0.0.2:2380", "10.0.0.1"),
        (
            "SetMemberLocalAddr=true",
            "http://localhost:1,http://127.0.0.1:1,http://0.0.0.0:1,http://[fd00::1]:1",
            "fd00::1",
        ),
        ("SetMemberLocalAddr=true", "http://host.example:2380", ""),
    ],
)
def test_the_local_address_is_the_first_that_others_can_reach(gates: str, urls: str, expected: str) -> None:
    """Loopback and wildcard addresses are unsuitable, and a name may have several addresses."""
    found = Config(
        member=MemberSettings(feature_gates=parse_gates(gates)),
        clustering=Clustering(initial_advertise_peer_urls=parse_urls(urls)),
    )
    assert local_address(found) == expected


def mismatched(log: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [line for line in log if line["event"].endswith("cluster ID mismatch")]


def test_a_peer_of_another_cluster_is_logged_once_with_advice() -> None:
    """Streams, posts and probes all detect it, ten times per second.

    The operator needs one line that says what to do.
    """
    asked: list[bytes] = []
    done = asyncio.Event()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.append((await reader.readline()).split()[1])
        if len(set(asked)) == 4 and len(asked) >= 8:  # two streams, posts and probes
            done.set()
        body = b"cluster ID mismatch\n"
        head = "HTTP/1.1 412 Precondition Failed\r\nX-Etcd-Cluster-ID: c2\r\nConnection: close\r\n"
        writer.write(f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body)
        writer.close()

    async def run() -> None:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            links = RaftTransport(
                Identity(0xC1, 0xA1, (url,), "3.5.21", "3.0.0"),
                TransportEnv(PeerClient(None, 5.0), structlog.get_logger(), lambda: 0.0, fail),
                Silent(),
            )
            links.set_members({MemberId(2): (url,)}, ())
            message = Message(MessageType.HEARTBEAT, MemberId(2), MemberId(0xA1), Term(1))
            async with asyncio.timeout(10.0):
                links.send([message])
                await done.wait()
            links.close()

    with structlog.testing.capture_logs() as log:
        asyncio.run(run())
    (line,) = mismatched(log)
    assert (line["local_cluster_id"], line["remote_cluster_id"], line["peer_id"]) == ("c1", "c2", "2")
    assert "data directory" in line["advice"]
    assert line["error"] == "cluster ID mismatch"  # for start scripts
    assert not [each for each in log if "mismatch" in str(each.get("reason", ""))]


def test_new_urls_do_not_close_connections() -> None:
    """The time since a connection was made decides whether members may be added (strict-reconfig-check)."""

    async def run() -> None:
        ended = asyncio.Event()
        streams: list[bytes] = []
        both = asyncio.Event()

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            path = (await reader.readline()).split()[1]
            if b"stream" not in path:
                writer.close()
                return
            streams.append(path)
            writer.write(b"HTTP/1.1 200 OK\r\nX-Server-Version: 3.5.0\r\nTransfer-Encoding: chunked\r\n\r\n")
            if len(streams) == 2:
                both.set()
            while await reader.read(1000):
                pass
            ended.set()
            writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with server, asyncio.timeout(10.0):
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            received = Active()
            links = RaftTransport(
                Identity(0xC1, 0xA1, (url,), "3.5.21", "3.0.0"),
                TransportEnv(PeerClient(None, 5.0), structlog.get_logger(), lambda: 0.0, fail),
                received,
            )
            links.set_members({MemberId(2): (url,)}, ())
            await both.wait()
            await received.changed.wait()
            since_s = links.peers[MemberId(2)].active_since_s
            links.set_members({MemberId(2): (url, "http://127.0.0.1:1")}, ())
            # The end of a connection is read before later requests, so a closed connection would be noticed by now.
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            writer.write(b"GET /other HTTP/1.1\r\n")
            await reader.read()
            writer.close()
            assert not ended.is_set()
            assert links.peers[MemberId(2)].active_since_s == since_s is not None
            links.close()
            await ended.wait()

    asyncio.run(run())


def fail(error: BaseException) -> None:
    raise error


class Silent:
    """A TransportHandler that accepts nothing but reports of unreachable members."""

    def unreachable(self, member: MemberId) -> None:
        assert member == 2

    def __getattr__(self, name: str) -> Any:
        return lambda *_: pytest.fail(name)


class Active(Silent):
    """Also accepts reports of connected members."""

    def __init__(self) -> None:
        self.changed = asyncio.Event()

    def activity_changed(self) -> None:
        self.changed.set()

    def measured(self, member: MemberId, round_trip_s: float) -> None:
        pass


class Ending(Receiver):
    """A connection whose end can be awaited."""

    def __init__(self) -> None:
        self.ended = asyncio.get_running_loop().create_future()


class Closing(Receiver):
    """A connection that is closed immediately."""

    def __init__(self) -> None:
        self.closed = asyncio.get_running_loop().create_future()

    def connection_made(self, transport: Transport) -> None:
        transport.close()
