"""A connection that a seat closes after the handshake shows a wrong certificate only if that happens again."""

import asyncio
import ssl
from contextlib import closing

import pytest

from actcd.actors.seat.wire import ask_seat
from actcd.net.rafthttp.client import PeerClient
from actcd.net.tls.context import ClientTls, TlsFiles
from tests.support.pki import Authority


@pytest.mark.parametrize("is_stopping", [True, False])
def test_the_certificate_is_not_blamed_for_a_seat_that_stops(tmp_path, is_stopping):
    issued, context = Authority(tmp_path).issue("seat"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.pem, issued.key)

    async def ask():
        async def close(reader, writer):
            await reader.readline()
            if is_stopping:
                server.close()
            writer.transport.abort()

        async with await asyncio.start_server(close, "127.0.0.1", 0, ssl=context) as server:
            with closing(PeerClient(ClientTls(TlsFiles(anonymous=True), None), 30)) as client:
                return await ask_seat(client, f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}")

    answer = asyncio.run(ask())
    assert answer.has_tls_fault == ("certificate" in answer.reason) == (not is_stopping)
