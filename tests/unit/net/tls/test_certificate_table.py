"""actcd accepts the certificates that etcd accepts, and no others: the table of tests/support/certificates.py.

Each row is a client's certificate at a server and, with the two uses exchanged, a server's certificate at a client.
"""

from __future__ import annotations

import ssl
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest
import structlog

from actcd.client import tls
from actcd.net.tls.context import ClientTls, ServerTls, TlsFiles
from actcd.net.tls.internals import openssl
from tests.support.certificates import ANY, CLIENT, FOR_ANY, ROOT, ROWS, SERVER, Made, Row, Spec, make, showing
from tests.support.pki import Authority

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.long

LOG = structlog.get_logger()

needs_openssl = pytest.mark.skipif(openssl() is None, reason="this Python hides OpenSSL's functions")
WITHOUT_PURPOSES = ("all for any use", "three for any use", "for any use, authority sent", "encipherment below any use")
"""Valid chains that OpenSSL accepts only after `ignore_purposes`. Invalid ones must be refused on any Python."""
CASES = [
    pytest.param(row, id=row.title, marks=[needs_openssl] if row.title in WITHOUT_PURPOSES else []) for row in ROWS
]


def shakes_hands(server: ssl.SSLContext, client: ssl.SSLContext, version: ssl.TLSVersion) -> bool:
    """Whether both ends complete the handshake, without sockets."""
    client.minimum_version = client.maximum_version = version
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [client.wrap_bio(back, there, server_hostname="localhost"), server.wrap_bio(there, back, server_side=True)]
    for _ in range(10):
        for end in list(ends):
            try:
                end.do_handshake()
                ends.remove(end)
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError:
                return False
    assert not ends
    return True


def exchanged(row: Row, version: ssl.TLSVersion) -> Row:
    """Return the row for a server: the uses for clients and for servers are exchanged.

    In TLS 1.2, OpenSSL's clients reject an EC key that is not for signatures, so those rows get an RSA key.
    """
    swap = {CLIENT: SERVER, SERVER: CLIENT}

    def of(spec: Spec) -> Spec:
        return replace(spec, uses=tuple(swap.get(use, use) for use in spec.uses))

    leaf = (
        of(row.leaf)
        if row.leaf.usage is None or version is ssl.TLSVersion.TLSv1_3
        else replace(of(row.leaf), key="RSA2048")
    )
    return row._replace(leaf=leaf, above=tuple(map(of, row.above)))


def authorities(made: Made, folder: Path) -> Path:
    path = folder / "authorities.pem"
    path.write_bytes(made.authorities or Authority(folder, "another").pem.read_bytes())
    return path


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("row", CASES)
def test_clients(row: Row, version: ssl.TLSVersion, tmp_path: Path) -> None:
    made, own = make(row), Authority(tmp_path).issue("server")
    server = ServerTls(TlsFiles(own.pem, own.key, trusted_ca=authorities(made, tmp_path)), LOG)
    assert shakes_hands(server.context(), showing(made, tmp_path), version) == row.accepted


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
@pytest.mark.parametrize("row", CASES)
def test_servers(row: Row, version: ssl.TLSVersion, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Members dial each other with ClientTls; programs and actcd's commands use the Python client."""
    monkeypatch.setattr("actcd.net.tls.decision.names_host", lambda *_: True)  # the rows are not for this host
    made = make(exchanged(row, version))
    trusted = authorities(made, tmp_path)
    for client in (ClientTls(TlsFiles(trusted_ca=trusted), LOG).context(), tls.make_context(tls.TlsFiles(ca=trusted))):
        assert shakes_hands(showing(made, tmp_path, ssl.PROTOCOL_TLS_SERVER), client, version) == row.accepted


@pytest.mark.parametrize("name", [pytest.param("localhost", marks=needs_openssl), "other.test"])
def test_the_name_of_a_server_for_any_use_is_checked(name: str, tmp_path: Path) -> None:
    made = make(Row("named", True, Spec(uses=(ANY,), dns=(name,)), (FOR_ANY, ROOT)))
    client = ClientTls(TlsFiles(trusted_ca=authorities(made, tmp_path)), LOG).context()
    server = showing(made, tmp_path, ssl.PROTOCOL_TLS_SERVER)
    assert shakes_hands(server, client, ssl.TLSVersion.TLSv1_3) == (name == "localhost")
