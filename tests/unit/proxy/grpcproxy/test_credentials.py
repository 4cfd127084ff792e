"""The gRPC proxy's certificate for the members: it must not name a user, whichever file holds it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import structlog
from structlog.testing import CapturingLogger

from actcd.net.tls.context import ReloadingValue, TlsConfigurationError, TlsFiles
from actcd.proxy.grpcproxy.upstream.credentials import upstream_tls
from tests.support.pki import Authority, Issued

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def files(authority: Authority, shown: Issued) -> TlsFiles:
    return TlsFiles(shown.pem, shown.key, trusted_ca=authority.pem)


def test_a_certificate_with_a_name_is_refused(authority: Authority) -> None:
    """Clients without a token would act as that user, possibly root. The error is etcd's."""
    named = authority.issue("root")
    with pytest.raises(TlsConfigurationError) as refused:
        upstream_tls(files(authority, named))
    assert str(refused.value) == f"cert has non empty Common Name (root): {named.pem}"


def test_only_the_client_certificate_is_checked(authority: Authority) -> None:
    """If servers and clients have separate certificates, the server's name does not matter."""
    server, client = authority.issue("server"), authority.issue("client", common_name="")
    both = TlsFiles(server.pem, server.key, client.pem, client.key, authority.pem)
    assert upstream_tls(both).certificate == client.pem.read_bytes()
    with pytest.raises(TlsConfigurationError, match="non empty Common Name"):
        upstream_tls(TlsFiles(client.pem, client.key, server.pem, server.key, authority.pem))


def test_a_replacement_is_used_if_it_names_no_user(authority: Authority) -> None:
    """Otherwise a running proxy keeps the old one and logs the reason."""
    first = authority.issue("proxy", common_name="")
    capture = CapturingLogger()
    current = ReloadingValue(files(authority, first), upstream_tls, structlog.wrap_logger(capture, processors=[]))
    assert current.value().certificate == first.pem.read_bytes()
    second = authority.issue("proxy", common_name="").pem.read_bytes()
    assert current.value().certificate == second
    authority.issue("proxy", common_name="root")
    assert current.value().certificate == second
    assert "non empty Common Name (root)" in capture.calls[-1].kwargs["reason"]


@pytest.mark.parametrize(
    ("content", "text"), [(None, "open .*proxy.pem: no such file"), (b"rubbish", "cannot read the certificate")]
)
def test_an_unreadable_certificate_is_an_error(authority: Authority, content: bytes | None, text: str) -> None:
    """Otherwise the proxy would start, and every member would reject it."""
    shown = authority.issue("proxy", common_name="")
    if content is None:
        shown.pem.unlink()
    else:
        shown.pem.write_bytes(content)
    with pytest.raises(TlsConfigurationError, match=text):
        upstream_tls(files(authority, shown))
