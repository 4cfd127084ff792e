"""TLS in the native engine: accepted clients, replaced files, and protection against abuse."""

from __future__ import annotations

import asyncio
import socket
import ssl
import struct
import time
import tracemalloc
from contextlib import closing, suppress
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple, Self

import grpc.aio
import pytest
import structlog
from structlog.testing import CapturingLogger

from actcd.daemon.logging.rates import RateLimit
from actcd.net import dns_query
from actcd.net.listener import NativeListener
from actcd.net.rpc import Call, HttpRequest, HttpResponder, Limits, Routes
from actcd.net.tls import handshake as door
from actcd.net.tls.certificates import client_addresses
from actcd.net.tls.codec import TlsCodec
from actcd.net.tls.context import ClientTls, ServerTls, TlsConfigurationError, TlsFiles, trusting_context
from actcd.net.tls.handshake import NOT_TLS, TlsPolicy
from tests.support.linux import needs_linux
from tests.support.pki import Authority, Issued, replace

if TYPE_CHECKING:
    from pathlib import Path

LOG = structlog.get_logger()
REFUSED = "SSLV3_ALERT_BAD_CERTIFICATE"
REQUEST = b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"


class Pki(NamedTuple):
    """An authority and the certificates that it has signed."""

    authority: Authority
    server: Issued
    client: Issued
    other: Authority

    def files(self, *, client_ca: bool = True, **settings: Any) -> TlsFiles:
        ca = self.authority.pem if client_ca else None
        return TlsFiles(self.server.pem, self.server.key, trusted_ca=ca, **settings)

    def context(self, certificate: Issued | None = None, alpn: str | None = None) -> ssl.SSLContext:
        """Return the context of a client that trusts the authority."""
        context = trusting_context(self.authority.pem)
        if certificate is not None:
            context.load_cert_chain(certificate.pem, certificate.key)
        if alpn is not None:
            context.set_alpn_protocols([alpn])
        return context


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    authority = Authority(tmp_path)
    return Pki(authority, authority.issue("server"), authority.issue("client"), Authority(tmp_path, "other"))


def tell_common_name(call: Call, _message: bytes) -> None:
    call.reply(str(call.common_name).encode())


def tell_security(request: HttpRequest, responder: HttpResponder) -> None:
    responder.reply(200, [], f"{request.secure} {request.common_name}".encode())


class Served:
    """A native listener with TLS, as a context manager."""

    def __init__(self, files: TlsFiles, limits: Limits | None = None, **security: Any) -> None:
        echo = {"/test.Echo/Echo": lambda call, message: call.reply(message)}
        routes = Routes({"/test.Echo/Name": tell_common_name, **echo}, {})
        self.logger = CapturingLogger()
        log = structlog.wrap_logger(self.logger, processors=[RateLimit(lambda: 0.0)])
        self.listener = NativeListener(
            routes,
            tell_security,
            limits or Limits(),
            log,
            fatal=lambda error: None,
            security=TlsPolicy(ServerTls(files, log), **security),
        )
        self.port = 0

    @property
    def logged(self) -> list[tuple[str, str]]:
        """Events and reasons in the log."""
        return [(call.kwargs["event"], call.kwargs.get("reason", "")) for call in self.logger.calls]

    async def __aenter__(self) -> Self:
        bound = socket.create_server(("127.0.0.1", 0))
        self.port = bound.getsockname()[1]
        await self.listener.start([bound])
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.listener.close()

    async def get(self, context: ssl.SSLContext | None) -> tuple[str | None, bytes | None, bytes]:
        """Send a request in HTTP/1.1; return the ALPN protocol, the server's certificate and the response."""
        reader, writer = await asyncio.open_connection("localhost", self.port, ssl=context)
        try:
            writer.write(REQUEST)
            tls = writer.get_extra_info("ssl_object")
            head, found, body = (await reader.read()).partition(b"\r\n\r\n")
            if tls is None:
                return None, None, head + found + body
            return tls.selected_alpn_protocol(), tls.getpeercert(binary_form=True), body
        finally:
            writer.close()
            with suppress(OSError):
                await writer.wait_closed()

    async def answer(self, context: ssl.SSLContext | None) -> bytes | str:
        """Return the response for a client, or the reason why it got none."""
        try:
            return (await self.get(context))[2]
        except OSError as error:
            return str(error).partition("]")[0].partition("[SSL: ")[2] or type(error).__name__

    async def call(self, pki: Pki, method: str, message: bytes = b"") -> bytes:
        """Make a gRPC call."""
        credentials = grpc.ssl_channel_credentials(
            pki.authority.pem.read_bytes(), pki.client.key.read_bytes(), pki.client.pem.read_bytes()
        )
        async with grpc.aio.secure_channel(f"localhost:{self.port}", credentials) as channel:
            answer: bytes = await channel.unary_unary(f"/test.Echo/{method}", bytes, bytes)(message, timeout=10)
            return answer


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_certificates_with_their_authoritys_name_are_accepted(tmp_path: Path, version: ssl.TLSVersion) -> None:
    """Go's library omits their key id, so OpenSSL takes them for self-signed. Etcd accepts them."""
    authority, impostor = Authority(tmp_path), Authority(tmp_path / "impostor")
    server = authority.issue("server", common_name="ca", key_id=False)
    files = TlsFiles(server.pem, server.key, trusted_ca=authority.pem)
    dialling = ClientTls(files, LOG)

    def client(shown: Issued) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.load_cert_chain(shown.pem, shown.key)
        context.maximum_version = version
        return context

    async def run() -> None:
        async with Served(files) as served:
            good = authority.issue("client", common_name="ca", key_id=False)
            assert (await served.get(client(good)))[2] == b"True ca"
            own = dialling.context()
            own.maximum_version = version
            assert (await served.get(own))[2] == b"True ca"
            too_old = authority.issue("old", common_name="ca", key_id=False, valid=False)
            forged = impostor.issue("forged", common_name="ca", key_id=False)
            for bad in (too_old, forged):
                with pytest.raises((ssl.SSLError, OSError)):
                    assert (await served.get(client(bad)))[2]

    asyncio.run(run())

    async def dial_forged() -> None:
        forged = impostor.issue("server", common_name="ca", key_id=False)
        async with Served(TlsFiles(forged.pem, forged.key)) as served:
            with pytest.raises(ssl.SSLCertVerificationError):
                await served.get(dialling.context())

    asyncio.run(dial_forged())


def at(version: ssl.TLSVersion, context: ssl.SSLContext) -> ssl.SSLContext:
    context.minimum_version = context.maximum_version = version
    return context


def test_grpc_and_http_with_client_certificate(pki: Pki) -> None:
    """Both protocols share the port under TLS, too, and services get the client's verified name."""

    async def run() -> None:
        async with Served(pki.files()) as served:
            assert await served.call(pki, "Name") == b"client"
            assert await served.answer(pki.context(pki.client)) == b"True client"

    asyncio.run(run())


def test_connections_share_the_read_buffer(pki: Pki) -> None:
    """Large messages on several connections at once are not mixed up."""

    async def run() -> None:
        messages = [bytes([number]) * 1_500_000 for number in range(4)]
        async with Served(pki.files()) as served:
            assert await asyncio.gather(*(served.call(pki, "Echo", message) for message in messages)) == messages

    asyncio.run(run())


def test_alpn(pki: Pki) -> None:
    """The server offers h2, which new grpc-go clients require. Clients that ask for another protocol still connect."""

    async def run() -> None:
        async with Served(pki.files(client_ca=False)) as served:
            for offered, agreed in (("h2", "h2"), ("http/1.1", None), (None, None)):
                protocol, _, answer = await served.get(pki.context(alpn=offered))
                assert (protocol, answer) == (agreed, b"True None"), offered

    asyncio.run(run())


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_client_certificates(pki: Pki, version: ssl.TLSVersion) -> None:
    """The certificate must be signed, valid and not revoked. Otherwise a TLS alert has the reason."""
    revoked = pki.authority.issue("revoked")
    listed = pki.authority.revoke(pki.authority.pem.with_name("crl.pem"), revoked)
    clients = {
        "good": (pki.context(pki.client), b"True client"),
        "without names": (pki.context(pki.authority.issue("bare", dns=(), addresses=())), b"True bare"),
        "none": (pki.context(), "HANDSHAKE_FAILURE" if version is ssl.TLSVersion.TLSv1_2 else "CERTIFICATE_REQUIRED"),
        "stranger's": (pki.context(pki.other.issue("stranger")), "UNKNOWN_CA"),
        "expired": (pki.context(pki.authority.issue("expired", valid=False)), "CERTIFICATE_EXPIRED"),
    }

    async def run() -> None:
        async with Served(pki.files(revoked=listed)) as served:
            for name, (context, expected) in clients.items():
                answer = await served.answer(at(version, context))
                assert answer == expected if isinstance(expected, bytes) else str(answer).endswith(expected), name
            assert await served.answer(at(version, pki.context(revoked))) == REFUSED
            assert [event for event, _ in served.logged] == ["rejected connection on client endpoint"] * 4
            assert "revoked" in served.logged[-1][1]

    asyncio.run(run())


def test_allowed_names(pki: Pki) -> None:
    """A valid certificate without an allowed name is rejected in the handshake."""

    async def run() -> None:
        cases: list[tuple[dict[str, Any], bytes | None]] = [
            ({"common_names": ["x", "client"]}, b"True client"),
            ({"common_names": ["x"]}, None),
            ({"host_names": ["x", "localhost"]}, b"True client"),
            ({"host_names": ["127.0.0.1"]}, b"True client"),
            ({"host_names": ["client"]}, None),
        ]
        for settings, expected in cases:
            async with Served(pki.files(**settings)) as served:
                answer = await served.answer(pki.context(pki.client))
                if expected is None:
                    assert answer == REFUSED, settings
                    assert served.logged[0][1] == "client certificate authentication failed"
                else:
                    assert answer == expected, settings

    asyncio.run(run())


def ends_with_alert(context: ssl.SSLContext, port: int) -> bool:
    """Whether the server ends the session by a TLS alert, which raises no error, before it closes the connection."""
    with (
        socket.create_connection(("localhost", port), timeout=10) as plain,
        context.wrap_socket(plain, server_hostname="localhost", suppress_ragged_eofs=False) as connection,
    ):
        connection.sendall(REQUEST)
        return connection.recv(100) == b""


def test_a_certificate_for_another_address(pki: Pki, monkeypatch: pytest.MonkeyPatch) -> None:
    """If this check is enabled, a stolen certificate is useless at other addresses. Names are looked up in DNS."""

    def addresses_of(name: str) -> list[str]:
        time.sleep(0.2)  # the request arrives during the lookup
        return ["127.0.0.1"] if name == "localhost" else []

    monkeypatch.setattr(door, "addresses_of", addresses_of)
    authority = pki.authority
    clients = {
        "address": (authority.issue("a", dns=()), True),
        "name": (authority.issue("b", addresses=()), True),
        "no names": (authority.issue("c", dns=(), addresses=()), True),
        "other address": (authority.issue("d", dns=(), addresses=("192.0.2.1",)), False),
        "other name": (authority.issue("e", dns=("nowhere.invalid",), addresses=("192.0.2.1",)), False),
    }

    async def run() -> None:
        async with Served(pki.files(), address_must_fit=True, for_peers=True) as served:
            for name, (certificate, expected) in clients.items():
                answer = await served.answer(pki.context(certificate))
                assert isinstance(answer, bytes), name
                assert answer.startswith(b"True") == expected, name
                if not expected:
                    assert await asyncio.to_thread(ends_with_alert, pki.context(certificate), served.port), name
            assert served.logged == [
                (
                    "rejected connection on peer endpoint",
                    "the certificate is not valid for the client's address 127.0.0.1",
                )
            ]

    asyncio.run(run())


@pytest.mark.parametrize(
    ("name", "question"), [("peer.test", ("peer.test", "A")), ("*.test", ("1.0.0.127.in-addr.arpa.", "PTR"))]
)
def test_a_peer_whose_address_dns_has_confirmed_is_served_until_dns_denies_it(pki, monkeypatch, name, question):
    """The C library returns nothing both for a failure and for a denial."""
    state = "fails"

    def records(*asked):
        if state == "fails" or asked != question:
            raise dns_query.Unanswered
        return []

    monkeypatch.setattr(door, "addresses_of", lambda _name: ["127.0.0.1"] if state == "confirms" else [])
    monkeypatch.setattr(door, "names_of", lambda _host: ["any.test"] if state == "confirms" else [])
    monkeypatch.setattr(door, "names_in_hosts", lambda _host: ["peer.test"] if state == "listed" else [])
    monkeypatch.setattr(dns_query, "records", records)
    context = pki.context(pki.authority.issue("peer", dns=(name,), addresses=()))

    async def run():
        nonlocal state
        async with Served(pki.files(), address_must_fit=True, for_peers=True) as served:
            for step in ("-fails", "+confirms", "+fails", "+fails", "-denies", "-fails", "+listed", "-fails"):
                state = step[1:]
                assert (await served.answer(context)).startswith(b"True") == step.startswith("+"), step

    asyncio.run(run())


@needs_linux
@pytest.mark.parametrize(("name", "is_served"), [("a.example.org", True), ("b.example.org", False)])
def test_the_own_machine_is_served_with_debians_hosts_file(pki, monkeypatch, name, is_served):
    """Debian maps the host name to 127.0.1.1, but connections to that address come from 127.0.0.1."""
    monkeypatch.setattr(door, "addresses_of", {"a.example.org": ["127.0.1.1"], "b.example.org": ["192.0.2.2"]}.get)
    context = pki.context(pki.authority.issue("peer", dns=(name,), addresses=()))

    async def run():
        served = Served(pki.files(), address_must_fit=True, for_peers=True)
        bound = socket.create_server(("127.0.1.1", 0))
        await served.listener.start([bound])
        answer = b""
        with suppress(OSError):
            reader, writer = await asyncio.open_connection(
                *bound.getsockname(), ssl=context, server_hostname="localhost"
            )
            writer.write(REQUEST)
            with closing(writer):
                answer = await reader.read()
        await served.listener.close()
        return answer

    assert asyncio.run(run()).endswith(b"True peer") == is_served


@pytest.mark.parametrize(
    "ends", [("192.0.2.2", "192.0.2.1"), ("192.0.2.2", "127.0.1.1"), ("127.0.0.1", "192.0.2.1"), ("::1", "::1")]
)
def test_only_the_source_counts_unless_both_ends_are_loopback(ends):
    assert client_addresses(*ends) == ends[:1]


def test_replaced_files_take_effect_at_the_next_handshake(pki: Pki) -> None:
    """Certificate, authority and revocation list are replaced without a restart. Half a replacement has no effect."""

    async def run() -> None:
        crl = pki.authority.revoke(pki.server.pem.with_name("crl"), der=True)
        async with Served(pki.files(revoked=crl)) as served:
            before = await served.get(pki.context(pki.client))
            replace(pki.server.pem, b"half")
            during = await served.get(pki.context(pki.client))
            pki.authority.issue("server", dns=())  # a client that connects to an address sends no server name
            context = pki.context(pki.client)
            context.check_hostname = False
            after = await served.get(context)
            assert {before[2], during[2], after[2]} == {b"True client"}
            assert before[1] == during[1] != after[1]
            assert "the previous ones stay in use" in served.logged[0][0]
            pki.authority.revoke(crl, pki.client)
            assert await served.answer(context) == REFUSED
            replace(crl, b"nonsense")
            assert await served.answer(context) == REFUSED
            crl.unlink()
            assert await served.answer(context) == REFUSED
            pki.authority.revoke(crl)
            assert await served.answer(context) == b"True client"
            replace(pki.authority.pem, pki.other.pem.read_bytes())
            assert await served.answer(context) != b"True client"
            newcomer = pki.other.issue("newcomer")
            context.load_cert_chain(newcomer.pem, newcomer.key)
            assert await served.answer(context) == b"True newcomer"

    asyncio.run(run())


def test_a_certificate_with_addresses_alone_is_replaced_too(pki: Pki) -> None:
    """Go looks up a certificate by the requested name, and finds none for an address (#9541)."""

    async def run() -> None:
        pki.authority.issue("server", dns=())
        context = pki.context(pki.client)
        context.check_hostname = False
        async with Served(pki.files()) as served:
            before = await served.get(context)
            pki.authority.issue("server", dns=())
            after = await served.get(context)
            assert before[2] == after[2] == b"True client"
            assert before[1] != after[1]

    asyncio.run(run())


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_sessions_are_not_resumed(pki: Pki, version: ssl.TLSVersion) -> None:
    """In an old session, the client would not present its certificate again, which may have been revoked."""

    async def run() -> None:
        async with Served(pki.files()) as served:
            loop = asyncio.get_running_loop()
            context = at(version, pki.context(pki.client))

            def twice() -> list[bool]:
                reused, session = [], None
                for _ in range(2):
                    plain = socket.create_connection(("127.0.0.1", served.port))
                    with context.wrap_socket(plain, server_hostname="localhost", session=session) as secured:
                        secured.sendall(REQUEST)
                        assert b"True client" in secured.recv(10_000)
                        reused.append(bool(secured.session_reused))
                        session = secured.session
                return reused

            assert await loop.run_in_executor(None, twice) == [False, False]

    asyncio.run(run())


@pytest.mark.parametrize("is_reset", [False, True])
def test_a_client_that_leaves_during_the_handshake_is_not_logged(pki: Pki, is_reset: bool) -> None:
    async def run() -> None:
        async with Served(pki.files(), for_peers=True) as served:
            hello = ssl.MemoryBIO()
            with suppress(ssl.SSLWantReadError):
                pki.context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="localhost").do_handshake()
            reader, writer = await asyncio.open_connection("127.0.0.1", served.port)
            writer.write(hello.read())
            assert await reader.read(10_000)
            if is_reset:
                writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            writer.close()
            async with asyncio.timeout(30):
                while len(served.listener._server.connections):  # noqa: ASYNC110 - the listener has no event for it
                    await asyncio.sleep(0.01)
            assert served.logged == []

    asyncio.run(run())


def test_versions_and_ciphers(pki: Pki) -> None:
    async def run() -> None:
        suite = "ECDHE-ECDSA-AES256-GCM-SHA384"
        async with Served(pki.files(client_ca=False, version_max="TLS1.2", cipher_suites=[suite])) as served:
            context = pki.context()
            assert await served.answer(context) == b"True None"
            context.set_ciphers("ECDHE-ECDSA-AES128-GCM-SHA256")
            assert await served.answer(context) != b"True None"
            assert await served.answer(at(ssl.TLSVersion.TLSv1_3, pki.context())) == "TLSV1_ALERT_PROTOCOL_VERSION"
        async with Served(pki.files(client_ca=False, version_min="TLS1.3")) as served:
            assert await served.answer(at(ssl.TLSVersion.TLSv1_2, pki.context())) == "TLSV1_ALERT_PROTOCOL_VERSION"
            assert await served.answer(pki.context()) == b"True None"

    asyncio.run(run())


def test_files_with_empty_lines(pki: Pki) -> None:
    """Editors and templates add them. etcd reads such files."""
    for path in (pki.server.pem, pki.server.key, pki.authority.pem):
        replace(path, b"\xef\xbb\xbf\n" + path.read_bytes().replace(b"\n", b" \r\n\r\n"))

    async def run() -> None:
        async with Served(pki.files()) as served:
            client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            client.check_hostname, client.verify_mode = False, ssl.CERT_NONE
            client.load_cert_chain(pki.client.pem, pki.client.key)
            assert (await served.get(client))[2] == b"True client"

    asyncio.run(run())


def test_plain_clients(pki: Pki) -> None:
    """Without TLS, the client gets a clear error.

    If the port serves both, as in etcd, both kinds of clients connect.
    """

    async def run() -> None:
        async with Served(pki.files(client_ca=False)) as served:
            assert await served.answer(None) == NOT_TLS
        async with Served(pki.files(client_ca=False), plain_too=True) as served:
            plain = await served.answer(None)
            assert isinstance(plain, bytes)
            assert plain.endswith(b"False None")
            assert await served.answer(pki.context()) == b"True None"

    asyncio.run(run())


def test_garbage_affects_only_its_own_connection(pki: Pki) -> None:
    """Whatever a client sends instead of a handshake, only its own connection ends."""
    chance = Random(7)
    pieces = [
        b"\x16",
        b"\x16\x03\x01\xff\xff" + bytes(500),
        b"\x16\x03\x01\x00\x00",
        b"\0" * 70_000,
        b"PRI * HTTP/2.0\r\n",
    ]
    pieces += [bytes([door.TLS_HANDSHAKE]) + chance.randbytes(chance.randrange(2000)) for _ in range(20)]

    async def run() -> None:
        async with Served(pki.files(), Limits(header_timeout_s=0.5)) as served:
            for piece in pieces:
                reader, writer = await asyncio.open_connection("127.0.0.1", served.port)
                with suppress(OSError):
                    writer.write(piece)
                    await asyncio.wait_for(reader.read(), 10.0)
                writer.close()
            assert await served.answer(pki.context(pki.client)) == b"True client"

    asyncio.run(run())


def test_a_handshake_has_no_read_buffer_of_its_own(pki: Pki) -> None:
    async def run() -> int:
        async with Served(pki.files()) as served:
            before_bytes = tracemalloc.get_traced_memory()[0]
            writers = [(await asyncio.open_connection("127.0.0.1", served.port))[1] for _ in range(50)]
            for writer in writers:
                writer.write(bytes([door.TLS_HANDSHAKE, 3, 1]))
            assert await served.answer(pki.context(pki.client)) == b"True client"
            used_bytes = tracemalloc.get_traced_memory()[0] - before_bytes
            for writer in writers:
                writer.close()
            return used_bytes // len(writers)

    tracemalloc.start()
    try:
        # Twice, because Python may allocate megabytes for its table of interned strings at any time.
        assert min(asyncio.run(run()) for _ in range(2)) < 64 << 10
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("announces_end", [False, True])
def test_a_request_between_the_handshake_and_the_end_of_the_input_is_answered(pki, announces_end):
    """All three arrive in one read."""

    def ask(port):
        tls = TlsCodec(pki.context(pki.client), "localhost")
        with socket.create_connection(("127.0.0.1", port), timeout=30) as client:
            response = tls.decrypt(b"")
            while not tls.is_ready:
                client.sendall(tls.encrypt(b""))
                tls.decrypt(client.recv(1 << 16))
            client.sendall(tls.encrypt(b"GET / HTTP/1.1\r\nHost: h\r\n\r\n") + (tls.end() if announces_end else b""))
            if not announces_end:
                client.shutdown(socket.SHUT_WR)
            while data := client.recv(1 << 16):
                response += tls.decrypt(data)
        assert tls.has_ended
        return response

    async def run():
        async with Served(pki.files()) as served:
            return await asyncio.to_thread(ask, served.port)

    assert asyncio.run(run()).endswith(b"True client")


def test_unfinished_handshakes_are_bounded(pki: Pki, monkeypatch: pytest.MonkeyPatch) -> None:
    """Silent clients are closed after a timeout, or to make room for new ones (GHSA-6vch-q96h-7gc3)."""
    monkeypatch.setattr(door, "HANDSHAKES_MAX", 20)

    async def run() -> None:
        async with Served(pki.files(), Limits(header_timeout_s=1.0)) as served:
            silent = [await asyncio.open_connection("127.0.0.1", served.port) for _ in range(30)]
            for _, writer in silent[::2]:
                writer.write(bytes([door.TLS_HANDSHAKE, 3, 1]))  # an incomplete record
            assert await served.answer(pki.context(pki.client)) == b"True client"
            assert len(served.listener._server.connections) <= 20
            for reader, writer in silent:
                with suppress(OSError):
                    assert await asyncio.wait_for(reader.read(), 10.0) == b""
                writer.close()
            assert len(served.listener._server.connections) == 0
            assert sorted({reason for _, reason in served.logged}) == [
                "handshake timed out",
                "too many concurrent handshakes",
            ]
            assert len(served.logged) == 2  # for thirty rejected connections

    asyncio.run(run())


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"version_min": "TLS1.1"}, 'unexpected TLS version "TLS1.1" (must be one of: TLS1.2, TLS1.3)'),
        ({"cipher_suites": ["X"]}, "OpenSSL has none of the cipher suites X"),
        ({"trusted_ca": "missing"}, "cannot read the trusted authorities"),
        ({"trusted_ca": "server.key"}, "cannot read the trusted authorities"),
        ({"key": "client.key"}, "client.key: the key does not match the certificate"),
        ({"key": "server.pem"}, "the key is not a private key in PEM form"),
        ({"certificate": "server.key"}, "the certificate is not in PEM form"),
        ({"certificate": None}, "KeyFile and CertFile must both be present[key: "),
        ({"revoked": "server.pem"}, "cannot be read"),
    ],
)
def test_bad_settings(pki: Pki, settings: dict[str, Any], text: str) -> None:
    """Settings that cannot work stop the start with a clear error."""
    folder = pki.server.pem.parent
    given: dict[str, Any] = {"certificate": "server.pem", "key": "server.key", **settings}
    paths = {"certificate", "key", "trusted_ca", "revoked"}
    files = {name: folder / value if name in paths and value else value for name, value in given.items()}
    with pytest.raises(TlsConfigurationError) as caught:
        ServerTls(TlsFiles(**files), structlog.get_logger())
    assert text in str(caught.value)
