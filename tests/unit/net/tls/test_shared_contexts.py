"""Handshakes share their contexts, but no client gains anything from an earlier handshake."""

import ssl
import time
from contextlib import suppress
from datetime import timedelta

import pytest
import structlog
from cryptography import x509

from actcd.net.tls.context import ClientTls, ServerTls, TlsFiles, trusting_context
from actcd.net.tls.pem import Pair
from tests.support.pki import Authority, Issued, replace

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


class Connection:
    """The server's end of a connection without sockets. It has its context before a client sends anything."""

    def __init__(self, tls):
        self._there, self._back = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.server = tls.context().wrap_bio(self._there, self._back, server_side=True)

    def shake_hands(self, context, session=None):
        """Return the client's session. Raises ssl.SSLError."""
        client = context.wrap_bio(self._back, self._there, server_hostname="localhost", session=session)
        for end in (client, self.server) * 4:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
        self.server.write(b"x")
        assert client.read() == b"x"  # after the tickets, if there are any
        return client.session


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def tls(authority, tmp_path):
    own, listed = authority.issue("server"), authority.revoke(tmp_path / "crl")
    return ServerTls(TlsFiles(own.pem, own.key, trusted_ca=authority.pem, revoked=listed), structlog.get_logger())


def client_of(authority, issued, version):
    context = trusting_context(authority.pem)
    context.load_cert_chain(issued.pem, issued.key)
    context.maximum_version = version
    return context


@pytest.mark.parametrize("version", VERSIONS)
def test_new_certificates_of_an_authority_do_not_load_the_key_again(tls, authority, version, monkeypatch):
    Connection(tls).shake_hands(client_of(authority, authority.issue("first"), version))
    monkeypatch.delattr(Pair, "load_into")
    for name in "abc":
        connection = Connection(tls)
        connection.shake_hands(client_of(authority, authority.issue(name), version))
        assert connection.server.getpeercert()["subject"] == ((("commonName", name),),)


@pytest.mark.extended
def test_a_certificate_that_expires_between_two_handshakes_is_rejected(tls, authority):
    client = client_of(authority, authority.issue("brief", left=timedelta(seconds=5)), VERSIONS[1])
    Connection(tls).shake_hands(client)
    time.sleep(6)
    with pytest.raises(ssl.SSLError, match="expired"):
        Connection(tls).shake_hands(client)


def test_handshakes_of_tls_1_3_share_one_context(tls, authority):
    before = tls.context()
    connection = Connection(tls)
    assert not connection.shake_hands(client_of(authority, authority.issue("a"), VERSIONS[1])).has_ticket
    assert tls.context() is before


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("connects_early", [False, True])
@pytest.mark.parametrize("change", ["revoked", "other authority"])
def test_an_earlier_session_does_not_help_a_rejected_certificate(tls, authority, version, connects_early, change):
    """A connection that opens early has the same context as the one that makes the session."""
    issued = authority.issue("client")
    client = client_of(authority, issued, version)
    first, early = Connection(tls), Connection(tls)
    session = first.shake_hands(client)
    if change == "revoked":
        authority.revoke(tls.files.revoked, issued)
    else:
        replace(authority.pem, Authority(authority.pem.parent, "other").pem.read_bytes())
    second = early if connects_early else Connection(tls)
    if connects_early and change != "revoked" and version is ssl.TLSVersion.TLSv1_3:
        second.shake_hands(client, session)  # a handshake keeps the authorities with which it began
        assert not second.server.session_reused
    else:
        with pytest.raises(ssl.SSLError, match=r"revoked|unknown authority|resumed a session"):
            second.shake_hands(client, session)


@pytest.mark.parametrize("version", VERSIONS)
def test_a_client_with_the_session_of_an_open_connection_gets_a_new_one(tls, authority, version):
    client = client_of(authority, authority.issue("client"), version)
    first = Connection(tls)
    session = first.shake_hands(client)
    second = Connection(tls)
    second.shake_hands(client, session)
    assert not second.server.session_reused


@pytest.mark.parametrize("common_name", ["CA", " ca"])
def test_a_name_that_openssl_takes_for_the_authoritys_is_accepted(tls, authority, common_name):
    issued = authority.issue("client", common_name=common_name, key_id=False)
    Connection(tls).shake_hands(client_of(authority, issued, VERSIONS[1]))


@pytest.mark.parametrize("version", ["TLS1.2", "TLS1.3"])
def test_a_client_does_not_send_its_authority(tls, authority, version):
    """Servers look up every certificate that was sent in their list, where a leaf may have the authority's serial."""
    serial = x509.load_pem_x509_certificate(authority.pem.read_bytes()).serial_number
    own = authority.issue("client")
    authority.revoke(tls.files.revoked, Issued(own.pem, own.key, serial))
    files = TlsFiles(own.pem, own.key, trusted_ca=authority.pem, version_max=version)
    Connection(tls).shake_hands(ClientTls(files, structlog.get_logger()).context())
