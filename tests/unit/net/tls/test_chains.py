"""Odd chains, whose verdicts `make fuzz-chains` confirms with Go, and the handshakes that enforce a verdict."""

import datetime as dt
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_der_private_key

from actcd.net.tls import chains, decision, internals
from actcd.net.tls.chains import Authorities, Rejected
from actcd.net.tls.context import ClientTls, ServerTls, TlsFiles
from tests.fuzz.chains.generator import Generator, straight
from tests.fuzz.chains.known import ACCEPTED, REFUSED
from tests.fuzz.chains.traits import HOST, OTHER_TYPES, TRAITS


def pem(ders):
    return "".join(map(ssl.DER_cert_to_PEM_cert, ders)).encode()


def verify(shown, trusted):
    return Authorities(trusted).verify(shown, "client", dt.datetime.now(dt.UTC))


@pytest.fixture
def contexts(tmp_path):
    """Returns the contexts of a server that shows a chain, and of a client that verifies it."""

    def make(case):
        shown, key, trusted = (tmp_path / name for name in ("shown", "key", "trusted"))
        shown.write_bytes(pem(case.shown))
        trusted.write_bytes(pem(case.trusted))
        private = load_der_private_key(case.key, None)
        key.write_bytes(private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
        client = ClientTls(TlsFiles(trusted_ca=trusted if case.trusted else None), None)
        return ServerTls(TlsFiles(shown, key), None).context(), client.context()

    return make


def connect(server, client):
    """Return the certificate that a blocking client has accepted."""
    near, far = socket.socketpair()
    serving = ssl.SSLContext.wrap_socket(server, far, server_side=True, do_handshake_on_connect=False)
    with serving, ThreadPoolExecutor(1) as pool, near:
        pool.submit(serving.do_handshake)
        with client.wrap_socket(near, server_hostname=HOST) as connection:
            return connection.getpeercert(binary_form=True)


@pytest.mark.parametrize("title", REFUSED)
def test_a_chain_that_go_refuses_is_rejected(title):
    case = straight(*REFUSED[title])
    with pytest.raises(Rejected):
        verify(case.shown, case.trusted)


@pytest.mark.parametrize("title", OTHER_TYPES)
def test_a_subject_with_a_value_that_go_would_ignore_is_rejected(title):
    case = straight(OTHER_TYPES[title], {})
    with pytest.raises(Rejected):
        verify(case.shown, case.trusted)


@pytest.mark.parametrize("title", ACCEPTED)
def test_a_chain_that_go_accepts_completes_a_handshake(title, contexts):
    case = straight(*ACCEPTED[title])
    assert connect(*contexts(case)) == case.shown[0]


def test_generated_chains_get_both_verdicts_and_no_other_exception():
    verdicts = set()
    for seed in range(60):
        case = Generator(seed).case()
        try:
            verdicts.add(bool(verify(case.shown, case.trusted)))
        except Rejected:
            verdicts.add(False)
    assert verdicts == {True, False}


def test_an_odd_authority_leaves_the_others_in_its_file_usable(contexts):
    odd, good = straight({}, TRAITS["SECP256K1"]), straight({}, {})
    both = odd.trusted + good.trusted
    assert connect(*contexts(good._replace(trusted=both))) == good.shown[0]
    with pytest.raises(ssl.SSLError, match="trusted certificate: x509: invalid elliptic curve"):
        connect(*contexts(odd._replace(trusted=both)))


def test_the_size_of_each_key_that_was_sent_is_limited(monkeypatch):
    monkeypatch.setattr(chains, "RSA_BITS_MAX", 1024)  # a key above the real limit takes a minute to make
    case = straight({}, TRAITS["RSA2048"], {})
    with pytest.raises(Rejected, match="RSA key larger"):
        verify(case.shown, case.trusted)


def test_a_certificate_that_becomes_valid_during_the_handshake_stays_rejected(contexts, monkeypatch):
    """OpenSSL reads the clock later, and then finds no fault. No signature has been verified."""
    clock = SimpleNamespace(now=lambda zone: dt.datetime.now(zone) - dt.timedelta(days=2))
    monkeypatch.setattr(decision, "dt", SimpleNamespace(datetime=clock, UTC=dt.UTC))
    server, client = contexts(straight(TRAITS["wrong signature"], {}))
    with pytest.raises(ssl.SSLError, match="not yet valid"):
        connect(server, client)

    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = client.wrap_bio(back, there, server_hostname=HOST)
    for end in (session, server.wrap_bio(there, back, server_side=True)):
        with pytest.raises(ssl.SSLWantReadError):
            end.do_handshake()
    with pytest.raises(ssl.SSLError, match="not yet valid"):
        session.do_handshake()


def test_a_server_offers_tls_1_2_with_an_ec_key_that_is_not_for_signatures(contexts):
    """The server gets as far as its certificate, which Go's clients accept, and OpenSSL's do not."""
    server, client = contexts(straight(TRAITS["usage 0520"], {}))
    client.maximum_version = ssl.TLSVersion.TLSv1_2
    with pytest.raises(ssl.SSLError, match=r"ECC_CERT"):
        connect(server, client)


@pytest.mark.parametrize("variable", ["SSL_CERT_FILE", "SSL_CERT_DIR"])
def test_without_a_file_the_authorities_of_the_system_count(variable, contexts, tmp_path, monkeypatch):
    case, folder = straight({}, {}), tmp_path / "system"
    (folder / "unreadable").mkdir(parents=True)
    (folder / "root").write_bytes(pem(case.trusted))
    for name, path in (("SSL_CERT_FILE", folder / "root"), ("SSL_CERT_DIR", folder)):
        monkeypatch.setenv(name, str(path if name == variable else folder / "missing"))
    monkeypatch.setattr(decision, "system_authorities", decision.system_authorities.__wrapped__)
    assert connect(*contexts(case._replace(trusted=[]))) == case.shown[0]


@pytest.mark.parametrize(("name", "value"), [("_PYTHON_MAX", (3, 0)), ("_ssl.__file__", "/missing")])
def test_chains_are_verified_without_access_to_openssl(name, value, contexts, monkeypatch):
    monkeypatch.setattr(f"actcd.net.tls.internals.{name}", value, raising=False)
    monkeypatch.setattr(internals, "openssl", internals.openssl.__wrapped__)
    assert internals.openssl() is None
    case = straight(TRAITS["for any"], {}, {})
    server, client = contexts(case)
    decision.ask_for_issuers(server, pem(case.trusted))
    assert connect(server, client) == case.shown[0]
    with pytest.raises(ssl.SSLError, match="unknown authority"):
        connect(*contexts(straight(TRAITS["wrong signature"], {})))


@pytest.mark.parametrize("kind", ["Ed448", "RSA key for PSS", "RSA with a large exponent"])
def test_a_leaf_with_a_key_that_go_cannot_use_is_rejected(kind):
    case = straight(TRAITS[kind], {})
    with pytest.raises(Rejected, match="unsupported public key"):
        verify(case.shown, case.trusted)
