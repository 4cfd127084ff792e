"""The expiries are those of the certificates in use, whatever is on the disk."""

import ssl
import time

import pytest
from cryptography.hazmat.primitives import serialization
from structlog.testing import CapturingLogger

from actcd.daemon.tls.expiries import expiries
from actcd.daemon.tls.load import MemberTls
from actcd.net.tls.context import ClientTls, ServerTls, TlsConfigurationError, TlsFiles
from tests.support.pki import Authority, replace

SETTINGS = {"cert-file": "server", "peer-cert-file": "peer", "peer-client-cert-file": "outgoing"}


@pytest.fixture
def authority(tmp_path):
    return Authority(tmp_path)


@pytest.fixture
def log():
    return CapturingLogger()


@pytest.fixture
def tls(authority, log):
    """All its own certificates have expired."""
    server, peer, outgoing = (authority.issue(name, valid=False) for name in SETTINGS.values())
    clients = TlsFiles(server.pem, server.key, trusted_ca=authority.pem)
    peers = TlsFiles(peer.pem, peer.key, outgoing.pem, outgoing.key, authority.pem)
    return MemberTls(ServerTls(clients, log), ServerTls(peers, log), ClientTls(peers, log))


def expired(tls):
    return {each.setting for each in expiries(tls) if each.until_s < time.time()}


@pytest.mark.parametrize(("setting", "name"), SETTINGS.items())
def test_a_renewal_counts_when_its_key_is_there_too(tls, authority, log, tmp_path, setting, name):
    """No handshake is needed for that."""
    renewed = authority.issue("renewed")
    replace(tmp_path / f"{name}.pem", renewed.pem.read_bytes())
    assert expired(tls) == set(SETTINGS)
    reasons = {call.kwargs["reason"] for call in log.calls if call.method_name == "warning"}
    files = f"{tmp_path / name}.pem with the key {tmp_path / name}.key"
    assert reasons == {f"cannot use the certificate {files}: the key does not match the certificate"}
    replace(tmp_path / f"{name}.key", renewed.key.read_bytes())
    assert expired(tls) == set(SETTINGS) - {setting}


def test_deleted_and_damaged_files_change_nothing(tls, authority, tmp_path):
    before = expiries(tls)
    assert {each.setting for each in before} == {*SETTINGS, "trusted-ca-file", "peer-trusted-ca-file"}
    (tmp_path / "server.pem").unlink()
    replace(authority.pem, b"half")
    assert expiries(tls) == before


def test_authorities_that_wait_for_a_usable_pair_are_not_reported(tls, authority, tmp_path):
    replace(tmp_path / "server.key", b"half")
    replace(authority.pem, authority.issue("old", valid=False).pem.read_bytes())
    assert expired(tls) - set(SETTINGS) == {"peer-trusted-ca-file"}


def test_new_permissions_make_the_member_try_again(tls, log, tmp_path):
    """A key that the member could not read is repaired by chmod or chown, which keep the time of its last change."""
    (tmp_path / "server.key").chmod(0o400)
    expiries(tls)
    assert [call.args for call in log.calls] == [("reloaded TLS files",)]


def test_a_reload_warns_of_an_authority_that_it_skips(tls, log, authority):
    replace(authority.pem, authority.pem.read_bytes() + ssl.DER_cert_to_PEM_cert(b"damaged").encode())
    tls.clients.context()
    assert [call.method_name for call in log.calls] == ["info", "warning"]
    assert log.calls[1].kwargs["reason"].startswith("its certificate number 2 is skipped")


def test_errors_name_the_fault_of_a_key(authority, log):
    own = authority.issue("server")
    good = own.key.read_bytes()
    encrypted = serialization.load_pem_private_key(good, None).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"x")
    )
    lines = good.splitlines(keepends=True)
    for key, fault in (
        (encrypted, "the key is encrypted with a passphrase"),
        (b"".join((lines[0], *lines[2:])), "the key is damaged"),
        (authority.issue("rsa", for_encipherment=True).key.read_bytes(), "the key does not match the certificate"),
    ):
        replace(own.key, key)
        with pytest.raises(TlsConfigurationError, match=fault):
            ServerTls(TlsFiles(own.pem, own.key), log)


def test_a_certificate_whose_chain_is_cut_off_is_reported(authority, log):
    own = authority.issue("server", valid=False)
    replace(own.pem, own.pem.read_bytes() + b"-----BEGIN CERTIFICATE-----\nMIIB")
    assert expired(MemberTls(ServerTls(TlsFiles(own.pem, own.key), log), None, None)) == {"cert-file"}


def test_a_certificate_that_only_openssl_can_decode_is_used_without_an_expiry(authority, log):
    own = authority.issue("server")
    replace(own.pem, own.pem.read_bytes().replace(b"-----END", b"-\n-----END"))
    assert expiries(MemberTls(ServerTls(TlsFiles(own.pem, own.key), log), None, None)) == ()
