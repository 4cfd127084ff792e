"""A client sends only the certificates of its file, also if the server has sent their issuer."""

import ssl
from contextlib import suppress

import pytest
import structlog

from actcd.client import tls as client_tls
from actcd.net.tls.context import ClientTls, TlsFiles
from actcd.net.tls.decision import certificates_in
from actcd.net.tls.internals import inspect_messages, openssl
from tests.support.pki import Authority


@pytest.mark.skipif(openssl() is None, reason="this Python hides OpenSSL's functions")
@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("is_member", [False, True])
def test_the_issuer_is_not_added(tmp_path, version, is_member):
    authority, counts = Authority(tmp_path), []
    theirs, own = authority.issue("server"), authority.issue("client")
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(theirs.pem, theirs.key)
    server.load_verify_locations(authority.pem)  # which OpenSSL adds to the server's chain
    server.verify_mode, server.maximum_version = ssl.CERT_REQUIRED, version
    if ssl.OPENSSL_VERSION_INFO >= (3, 2):
        server.options |= 3 << 32  # no compressed certificates, in either direction

    def count(_session, direction, used_version, content, kind, data):
        if (content, kind) == (22, 11):
            counts.append((direction, len(certificates_in(data, used_version))))

    inspect_messages(server, count)
    if is_member:
        client = ClientTls(TlsFiles(own.pem, own.key, trusted_ca=authority.pem), structlog.get_logger()).context()
    else:
        client = client_tls.make_context(client_tls.TlsFiles(authority.pem, own.pem, own.key))
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    for end in (client.wrap_bio(back, there, server_hostname="localhost"), server.wrap_bio(there, back, True)) * 4:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert counts == [("write", 2), ("read", 1)]
