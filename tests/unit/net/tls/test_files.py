"""What contexts read from their files and settings, and the reasons for unusable ones."""

import ssl
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import serialization

from actcd.net.tls import pem
from actcd.net.tls.context import ClientTls, ServerTls, TlsConfigurationError, TlsFiles
from tests.support.pki import Authority


@pytest.fixture
def files(tmp_path):
    issued = Authority(tmp_path).issue("member")
    return TlsFiles().with_certificate(issued.pem, issued.key)


def test_a_lazy_client_reads_its_files_for_its_first_connection(files):
    client = ClientTls(files._replace(server_name="a.test"), None, lazy=True)
    assert (client.server_name, client.loaded().pair) == ("a.test", None)
    client.context()
    assert client.loaded() == ServerTls(files, None).loaded()
    assert client.loaded().pair == (files.certificate.read_bytes(), files.key.read_bytes())


def test_without_cipher_suites_only_tls_1_3_remains(files):
    assert ServerTls(files._replace(cipher_suites=()), None).context().minimum_version == ssl.TLSVersion.TLSv1_3


def test_an_anonymous_client_verifies_nothing():
    assert ClientTls(TlsFiles(anonymous=True), None).context().verify_mode == ssl.CERT_NONE


def test_a_missing_key_is_named(files):
    files.key.unlink()
    with pytest.raises(TlsConfigurationError, match=f"{files.key.name}: no such file"):
        ServerTls(files, None)


def test_an_encrypted_key_is_reported_as_such(files):
    key = serialization.load_pem_private_key(files.key.read_bytes(), None)
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL)
    files.key.write_bytes(key.private_bytes(*form, serialization.BestAvailableEncryption(b"secret")))
    with pytest.raises(TlsConfigurationError, match="passphrase"):
        ServerTls(files, None)


def test_a_damaged_key_is_reported_also_without_cryptography(files, monkeypatch):
    files.key.write_bytes(files.certificate.read_bytes().replace(b"CERTIFICATE", b"PRIVATE KEY"))
    with pytest.raises(TlsConfigurationError, match="the key is damaged, or of an unknown kind"):
        ServerTls(files, None)
    monkeypatch.setitem(sys.modules, "cryptography", None)
    with pytest.raises(TlsConfigurationError, match="cannot use the certificate"):
        ServerTls(files, None)


def test_a_file_that_exceeds_a_pipe_does_not_block():
    with pytest.raises(BlockingIOError, match="longer than"), pem.in_memory(bytes(1 << 21)):
        pass


def test_the_temporary_file_of_windows_is_removed(monkeypatch):
    monkeypatch.setattr(pem, "sys", SimpleNamespace(platform="win32"))
    with pem.in_memory(b"key") as path:
        assert Path(path).read_bytes() == b"key"
    assert not Path(path).exists()
