"""Servers' names are checked by Go's rules, and an address has all the names of its records."""

import socket
import ssl
from contextlib import suppress

import pytest

from actcd.client import tls as client_tls
from actcd.net.reverse_dns import names_in_hosts, names_of
from actcd.net.tls.context import TlsFiles, client_context
from tests.support.dns_server import serving, use
from tests.support.pki import Authority

ROWS = [
    ("peer.test", "peer.test", True),
    ("Peer.Test", "pEER.test", True),
    ("peer.test", "peer.test.", True),
    ("peer.test.", "peer.test", False),
    ("peer.test.", "peer.test.", True),
    ("peer.test", "other.test", False),
    ("peer.test", "a.peer.test", False),
    ("*.etcd", "a.etcd", True),
    ("*.etcd", "a.etcd.", True),
    ("*.etcd", "etcd", False),
    ("*.etcd", "a.b.etcd", False),
    ("*.etcd.", "a.etcd", False),
    ("*.etcd", "-a.etcd", False),
    ("*.my_net.test", "etcd_1.my_net.test", True),
    ("etcd_1", "etcd_1", True),
    ("*", "etcd", False),
    ("a*.peer.test", "ab.peer.test", False),
    ("a.*.test", "a.b.test", False),
    ("*.*.test", "a.b.test", False),
    ("10.0.0.1", "10.0.0.1", False),
    ("*.0.0.1", "10.0.0.1", False),
]
"""The name in a certificate, a host, and whether VerifyHostname of Go 1.26 accepts them."""


def shake_hands(client, issued, host):
    """Return the name that the server receives. Raises the client's error."""
    names = []
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(issued.pem, issued.key)
    server.sni_callback = lambda _connection, name, _context: names.append(name)
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = client.wrap_bio(back, there, server_hostname=host), server.wrap_bio(there, back, server_side=True)
    for end in ends * 2:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    ends[0].do_handshake()
    return names[0]


@pytest.mark.parametrize(("name", "host", "is_accepted"), ROWS)
def test_peers_and_clients_accept_the_names_that_go_accepts(tmp_path, name, host, is_accepted):
    """The common name does not count. The server receives no final dot, on which Go's would end the handshake."""
    authority = Authority(tmp_path)
    issued = authority.issue("server", common_name=host, dns=(name,))
    peer = client_context(TlsFiles(trusted_ca=authority.pem), None)
    for context in (peer, client_tls.make_context(client_tls.TlsFiles(ca=authority.pem))):
        if is_accepted:
            assert shake_hands(context, issued, host) == host.rstrip(".")
        else:
            with pytest.raises(ssl.SSLCertVerificationError, match="Hostname mismatch"):
                shake_hands(context, issued, host)


def test_an_accepted_certificate_is_checked_again_for_the_next_host(tmp_path):
    authority = Authority(tmp_path)
    issued = authority.issue("server", dns=("a.test",))
    context = client_context(TlsFiles(trusted_ca=authority.pem), None)
    assert shake_hands(context, issued, "a.test") == "a.test"
    for host in ("b.test", None):
        with pytest.raises(ssl.SSLCertVerificationError, match=r"valid for a\.test, 127\.0\.0\.1, not"):
            shake_hands(context, issued, host)


def test_all_pointer_records_are_read(monkeypatch):
    """The system returns only the first. A label that contains a dot must not pass for a name in a domain."""
    records = {"7.100.51.198.in-addr.arpa": ["a.client.svc.", "a.peers.svc.", r"a\.peers.svc."]}
    monkeypatch.setattr(socket, "gethostbyaddr", lambda host: ("a.client.svc", [], [host]))
    with serving(records) as address:
        use(address, monkeypatch)
        assert set(names_of("198.51.100.7")) == {"a.client.svc", "a.peers.svc"}


def test_all_lines_of_the_hosts_file_are_read(tmp_path):
    hosts = tmp_path / "hosts"
    hosts.write_text("10.0.0.1 a b # c\n\n#10.0.0.1 d\n10.0.0.2 e\n10.0.0.1\tf\n")
    assert names_in_hosts("10.0.0.1", hosts) == ["a", "b", "f"]
    assert names_in_hosts("10.0.0.1", tmp_path / "none") == []
