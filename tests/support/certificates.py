"""A table of certificates as clients have them, and whether etcd accepts them.

tests/unit/net/tls/test_certificate_table.py compares actcd with the table,
tests/e2e/security/test_certificates_like_etcd.py compares the table with etcd.
"""

from __future__ import annotations

import datetime as dt
import ipaddress
import socket
import ssl
from dataclasses import dataclass, field, replace
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed448, ed25519, padding, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID, ObjectIdentifier

from tests.support.pki import KEY_USAGES

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

DAY: Final = dt.timedelta(days=1)
NOW: Final = dt.datetime.now(dt.UTC)

CLIENT, SERVER = ExtendedKeyUsageOID.CLIENT_AUTH, ExtendedKeyUsageOID.SERVER_AUTH
ANY, CODE = ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE, ExtendedKeyUsageOID.CODE_SIGNING
UNKNOWN_USE: Final = ObjectIdentifier("1.3.6.1.4.1.55555.1")
NETSCAPE_TYPE: Final = ObjectIdentifier("2.16.840.1.113730.1.1")
"""Its value is a bit string: 80 is a client, 40 a server, 10 object signing, 04 an authority of TLS."""
ANY_POLICY, POLICY = ObjectIdentifier("2.5.29.32.0"), ObjectIdentifier("1.3.6.1.4.1.55555.2")


def new_key(kind: str) -> Any:  # of the kind's type
    """Make a key; those of RSA are shared, because they take long."""
    if kind.startswith("RSA"):
        return shared_rsa(int(kind[3:]))
    made = {"Ed25519": ed25519.Ed25519PrivateKey, "Ed448": ed448.Ed448PrivateKey}
    return made[kind].generate() if kind in made else ec.generate_private_key(getattr(ec, kind)())


@cache
def shared_rsa(bits: int) -> rsa.RSAPrivateKey:
    return rsa.generate_private_key(65537, bits)


@dataclass(frozen=True)
class Spec:
    """A certificate to make.  By default it has an EC key, and no extension beyond what its place requires."""

    name: str | None = None
    """Common name; by default one that no other certificate has.  Empty: no subject."""
    key: str = "SECP256R1"
    is_ca: bool | None = None
    """None: no basic constraints."""
    path_length: int | None = None
    usage: tuple[str, ...] | None = None
    uses: tuple[ObjectIdentifier, ...] = ()
    dns: tuple[str, ...] = ()
    names: tuple[x509.GeneralName, ...] = ()
    days: tuple[int, int] = (-1, 1)
    digest: Any = field(default_factory=hashes.SHA256)
    is_pss: bool = False
    salt_bytes: int | None = None
    """Of PSS; by default the length of the digest."""
    more: tuple[tuple[x509.ExtensionType, bool], ...] = ()
    """Further extensions, and whether they are critical."""
    issuer: str = ""
    """How it names its issuer: "" not at all, "key" by its key, "serial" by its serial number."""
    critical: bool = False
    """Whether usages and names are critical."""


class Row(NamedTuple):
    """Certificates from the client's own up to the authority, and etcd's answer."""

    title: str
    accepted: bool
    leaf: Spec = Spec()
    above: tuple[Spec, ...] = (Spec(is_ca=True),)
    sent: tuple[int, ...] | None = None
    """Positions of the certificates that the client sends.  None: all but the last."""
    trusted: tuple[int, ...] = (-1,)
    twist: str = ""
    """What else is special: see `make`."""


class Made(NamedTuple):
    """The files of a row, in PEM."""

    certificate: bytes
    key: bytes
    authorities: bytes


ROOT: Final = Spec(is_ca=True)
BETWEEN: Final = Spec(is_ca=True)
FOR_ANY: Final = Spec(is_ca=True, uses=(ANY,))
ENCIPHERMENT: Final = ("key_encipherment", "data_encipherment")


def usages(*names: str) -> Spec:
    return Spec(usage=names)


def limited(**names: Any) -> tuple[Spec, ...]:
    """An authority with name constraints."""
    given = {kind: names.get(kind) for kind in ("permitted_subtrees", "excluded_subtrees")}
    return (Spec(is_ca=True, more=((x509.NameConstraints(**given), names.get("critical", True)),)),)


def netscape(bits: str) -> tuple[tuple[x509.ExtensionType, bool], ...]:
    return ((x509.UnrecognizedExtension(NETSCAPE_TYPE, bytes.fromhex("030200" + bits)), False),)


def policies(*found: ObjectIdentifier) -> tuple[tuple[x509.ExtensionType, bool], ...]:
    return ((x509.CertificatePolicies([x509.PolicyInformation(each, None) for each in found]), False),)


DNS, EMAIL, URI = x509.DNSName, x509.RFC822Name, x509.UniformResourceIdentifier
NET: Final = x509.IPAddress(ipaddress.ip_network("10.0.0.0/8"))
ADDRESS, OTHER_ADDRESS = (x509.IPAddress(ipaddress.ip_address(text)) for text in ("10.1.2.3", "11.1.2.3"))
REQUIRE: Final = (x509.PolicyConstraints(require_explicit_policy=0, inhibit_policy_mapping=None), True)
FOLDER: Final = x509.DirectoryName(x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "o")]))

ROWS: Final = (
    # Key usage of the client's certificate: not checked.
    Row("no extensions", True),
    Row("digital signature", True, usages("digital_signature")),
    Row(
        "as in the documentation of Kubernetes", True, Spec(usage=ENCIPHERMENT, uses=(SERVER, CLIENT), issuer="serial")
    ),
    Row("key encipherment", True, usages("key_encipherment")),
    Row("data encipherment", True, usages("data_encipherment")),
    Row("key agreement", True, usages("key_agreement")),
    Row("content commitment", True, usages("content_commitment")),
    Row("only signs lists", True, usages("crl_sign")),
    Row("only signs certificates", True, usages("key_cert_sign")),
    Row("critical encipherment", True, Spec(usage=ENCIPHERMENT, critical=True)),
    # Extended key usage: client or any, on each certificate of the chain that has one.
    Row("for clients", True, Spec(uses=(CLIENT,))),
    Row("for servers", False, Spec(uses=(SERVER,))),
    Row("for both", True, Spec(uses=(SERVER, CLIENT))),
    Row("for any use", True, Spec(uses=(ANY,))),
    Row("for servers and any use", True, Spec(uses=(SERVER, ANY))),
    Row("for code", False, Spec(uses=(CODE,))),
    Row("for an unknown use", False, Spec(uses=(UNKNOWN_USE,))),
    Row("critical for clients", True, Spec(uses=(CLIENT,), critical=True)),
    Row("intermediate for any use", True, Spec(), (Spec(is_ca=True, uses=(ANY,)), ROOT)),
    Row("two intermediates for any use", True, Spec(), (*[Spec(is_ca=True, uses=(ANY,))] * 2, ROOT)),
    Row("all for any use", True, Spec(uses=(ANY,)), (Spec(is_ca=True, uses=(ANY,)), ROOT)),
    Row("three for any use", True, Spec(uses=(ANY,)), (FOR_ANY, FOR_ANY, ROOT)),
    Row("for any use, authority sent", True, Spec(uses=(ANY,)), (FOR_ANY,), sent=(0, 1)),
    Row("encipherment below any use", True, Spec(usage=ENCIPHERMENT), (FOR_ANY, ROOT)),
    Row("servers below any use", False, Spec(uses=(SERVER,)), (FOR_ANY, ROOT)),
    Row("any use below servers", False, Spec(uses=(ANY,)), (FOR_ANY, Spec(is_ca=True, uses=(SERVER,)), ROOT)),
    Row("all for any use, expired", False, Spec(uses=(ANY,), days=(-2, -1)), (FOR_ANY, ROOT)),
    Row("all for any use, other authority", False, Spec(uses=(ANY,)), (FOR_ANY, ROOT), twist="impostor"),
    Row("intermediate for clients", True, Spec(uses=(ANY,)), (Spec(is_ca=True, uses=(CLIENT,)), ROOT)),
    Row("intermediate for servers", False, Spec(uses=(CLIENT,)), (Spec(is_ca=True, uses=(SERVER,)), ROOT)),
    Row("authority for servers", False, Spec(uses=(CLIENT,)), (Spec(is_ca=True, uses=(SERVER,)),)),
    Row("authority for any use", True, Spec(uses=(CLIENT,)), (Spec(is_ca=True, uses=(ANY,)),)),
    # Netscape's types: ignored.
    Row("Netscape client", True, Spec(more=netscape("80"))),
    Row("Netscape server", True, Spec(more=netscape("40"))),
    Row("Netscape object", True, Spec(more=netscape("10"))),
    Row("Netscape client as authority", True, Spec(), (Spec(is_ca=True, more=netscape("80")),)),
    Row("Netscape client as intermediate", True, Spec(), (Spec(is_ca=True, more=netscape("80")), ROOT)),
    # Algorithms.
    Row("RSA 1024", True, Spec(key="RSA1024")),
    Row("RSA 2048", True, Spec(key="RSA2048")),
    Row("RSA 3072", True, Spec(key="RSA3072")),
    Row("P-384", True, Spec(key="SECP384R1")),
    Row("P-521", True, Spec(key="SECP521R1")),
    Row("Ed25519", True, Spec(key="Ed25519")),
    Row("Ed448", False, Spec(key="Ed448")),
    Row("secp256k1", False, Spec(key="SECP256K1")),
    Row("authority with RSA 1024", True, Spec(), (Spec(is_ca=True, key="RSA1024"),)),
    Row("authority with RSA-PSS", True, Spec(is_pss=True), (Spec(is_ca=True, key="RSA2048"),)),
    Row("authority with P-521", True, Spec(digest=hashes.SHA512()), (Spec(is_ca=True, key="SECP521R1"),)),
    Row("authority with Ed25519", True, Spec(), (Spec(is_ca=True, key="Ed25519"),)),
    Row("authority with Ed448", False, Spec(), (Spec(is_ca=True, key="Ed448"),)),
    Row("signed with SHA-384", True, Spec(digest=hashes.SHA384())),
    Row("signed with SHA-224", False, Spec(digest=hashes.SHA224())),
    # Chains.
    Row("intermediate", True, Spec(), (BETWEEN, ROOT)),
    Row("intermediate not sent", False, Spec(), (BETWEEN, ROOT), sent=(0,)),
    Row("two intermediates", True, Spec(), (BETWEEN, BETWEEN, ROOT)),
    Row("intermediates in another order", True, Spec(), (BETWEEN, BETWEEN, ROOT), sent=(0, 2, 1)),
    Row("authority sent, too", True, Spec(), (BETWEEN, ROOT), sent=(0, 1, 2)),
    Row("trusted intermediate", True, Spec(), (BETWEEN, ROOT), sent=(0,), trusted=(1,)),
    Row("trusted client", True, Spec(), trusted=(0,)),
    Row("trusted client for servers", False, Spec(uses=(SERVER,)), trusted=(0,)),
    Row("trusted intermediate without its authority", True, Spec(), (BETWEEN, ROOT), trusted=(1,)),
    Row("self-signed", False, Spec(), (), trusted=()),
    Row("self-signed and trusted", True, Spec(), (), trusted=(0,)),
    Row("unknown authority", False, Spec(), trusted=()),
    Row("path of length 0", True, Spec(), (Spec(is_ca=True, path_length=0),)),
    Row("path too long", False, Spec(), (BETWEEN, Spec(is_ca=True, path_length=0))),
    Row("path of length 1", True, Spec(), (BETWEEN, Spec(is_ca=True, path_length=1))),
    Row("authority as client", True, Spec(is_ca=True)),
    Row("intermediate is no authority", False, Spec(), (Spec(is_ca=False), ROOT)),
    Row("intermediate without constraints", False, Spec(), (Spec(), ROOT)),
    Row("trusted one is no authority", False, Spec(), (Spec(is_ca=False),)),
    Row("trusted one without constraints", False, Spec(), (Spec(),)),
    Row("authority must not sign", False, Spec(), (Spec(is_ca=True, usage=("digital_signature",)),)),
    Row("authority may sign", True, Spec(), (Spec(is_ca=True, usage=("key_cert_sign",), critical=True),)),
    Row("intermediate must not sign", False, Spec(), (Spec(is_ca=True, usage=("crl_sign",)), ROOT)),
    Row("renewed authority, named by serial", True, Spec(issuer="serial"), twist="renewed"),
    Row("renewed intermediate, named by serial", True, Spec(issuer="serial"), (BETWEEN, ROOT), twist="renewed"),
    Row("two authorities of one name", True, twist="namesake"),
    Row("two authorities of one name, key named", True, Spec(issuer="key"), twist="namesake"),
    Row("other authority of that name", False, twist="impostor"),
    Row("called like its authority", True, Spec(name="same"), (Spec(name="same", is_ca=True),)),
    # Names.
    Row("no subject", True, Spec(name="", dns=("a.test",))),
    Row("critical names", True, Spec(dns=("a.test",), critical=True)),
    Row("permitted name", True, Spec(dns=("a.b.test",)), limited(permitted_subtrees=[DNS("b.test")])),
    Row("name not permitted", False, Spec(dns=("a.c.test",)), limited(permitted_subtrees=[DNS("b.test")])),
    Row("one name not permitted", False, Spec(dns=("b.test", "c.test")), limited(permitted_subtrees=[DNS("b.test")])),
    Row("similar name", False, Spec(dns=("ab.test",)), limited(permitted_subtrees=[DNS("b.test")])),
    Row("excluded name", False, Spec(dns=("a.b.test",)), limited(excluded_subtrees=[DNS("b.test")])),
    Row("wildcard over an excluded name", False, Spec(dns=("*.b.test",)), limited(excluded_subtrees=[DNS("a.b.test")])),
    Row("names of another kind", True, Spec(names=(OTHER_ADDRESS,)), limited(permitted_subtrees=[DNS("b.test")])),
    Row("common name not permitted", True, Spec(name="a.c.test"), limited(permitted_subtrees=[DNS("b.test")])),
    Row("permitted address", True, Spec(names=(ADDRESS,)), limited(permitted_subtrees=[NET])),
    Row("address not permitted", False, Spec(names=(OTHER_ADDRESS,)), limited(permitted_subtrees=[NET])),
    Row("excluded address", False, Spec(names=(ADDRESS,)), limited(excluded_subtrees=[NET])),
    Row("permitted mail", True, Spec(names=(EMAIL("a@b.test"),)), limited(permitted_subtrees=[EMAIL("b.test")])),
    Row("mail not permitted", False, Spec(names=(EMAIL("a@c.test"),)), limited(permitted_subtrees=[EMAIL("b.test")])),
    Row("permitted URI", True, Spec(names=(URI("x://b.test/y"),)), limited(permitted_subtrees=[URI("b.test")])),
    Row("URI not permitted", False, Spec(names=(URI("x://c.test"),)), limited(permitted_subtrees=[URI("b.test")])),
    Row("URI without host", False, Spec(names=(URI("urn:x"),)), limited(permitted_subtrees=[DNS("b.test")])),
    Row("critical constraint of a folder", False, Spec(), limited(permitted_subtrees=[FOLDER])),
    Row("constraint of a folder", True, Spec(), limited(permitted_subtrees=[FOLDER], critical=False)),
    # Ages.
    Row("expired", False, Spec(days=(-2, -1))),
    Row("not yet valid", False, Spec(days=(1, 2))),
    Row("valid for centuries", True, Spec(days=(-20_000, 200_000))),
    Row("expired intermediate", False, Spec(), (Spec(is_ca=True, days=(-2, -1)), ROOT)),
    Row("expired authority", False, Spec(), (Spec(is_ca=True, days=(-2, -1)),)),
    Row("expired intermediate beside a valid one", True, Spec(), (BETWEEN, ROOT), twist="old"),
    Row("authority not yet valid", False, Spec(), (Spec(is_ca=True, days=(1, 2)),)),
    # Other extensions.
    Row("unknown extension", True, Spec(more=((x509.UnrecognizedExtension(UNKNOWN_USE, b"\5\0"), False),))),
    Row("critical unknown extension", False, Spec(more=((x509.UnrecognizedExtension(UNKNOWN_USE, b"\5\0"), True),))),
    Row(
        "required policy",
        True,
        Spec(more=policies(POLICY)),
        (Spec(is_ca=True, more=(*policies(POLICY), REQUIRE)), ROOT),
    ),
    Row("required policy missing", False, Spec(), (Spec(is_ca=True, more=(*policies(POLICY), REQUIRE)), ROOT)),
    Row(
        "any policy", True, Spec(more=policies(ANY_POLICY)), (Spec(is_ca=True, more=(*policies(POLICY), REQUIRE)), ROOT)
    ),
)


def make(row: Row) -> Made:
    """Make the certificates of *row*.

    Its *twist* changes the authorities after they have signed.  "renewed": they have other serial numbers.  "namesake":
    another one of the same name is trusted, too.  "impostor": only that one is trusted.  "old": the client also sends
    the expired certificate of the intermediate.
    """
    specs = (row.leaf, *row.above)
    names = [f"{row.title} {position}" if spec.name is None else spec.name for position, spec in enumerate(specs)]
    keys = [new_key(spec.key) for spec in specs]

    def sign(position: int, issuer: x509.Certificate | None) -> x509.Certificate:
        above = min(position + 1, len(specs) - 1)
        return _sign(specs[position], names[position], keys[position], names[above], keys[above], issuer)

    signed: list[x509.Certificate] = []
    for position in reversed(range(len(specs))):
        signed.insert(0, sign(position, signed[0] if signed else None))
    if row.twist == "renewed":
        signed[1:] = [sign(position, None) for position in range(1, len(specs))]
    trusted = [signed[position] for position in row.trusted]
    if row.twist in {"namesake", "impostor"}:
        keys[-1] = new_key(specs[-1].key)
        trusted = [sign(len(specs) - 1, None), *(trusted if row.twist == "namesake" else ())]
    sent = range(max(len(signed) - 1, 1)) if row.sent is None else row.sent
    shown = [signed[position] for position in sent]
    if row.twist == "old":
        expired = replace(specs[1], days=(-2, -1))
        shown.insert(1, _sign(expired, names[1], keys[1], names[2], keys[2], None))
    private = keys[0].private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return Made(_pem(shown), private, _pem(trusted))


def _sign(
    spec: Spec, name: str, own_key: Any, issuer_name: str, issuer_key: Any, issuer: x509.Certificate | None
) -> x509.Certificate:
    since, until = spec.days
    builder = (
        x509.CertificateBuilder()
        .subject_name(_named(name))
        .issuer_name(_named(issuer_name))
        .public_key(own_key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(NOW + since * DAY)
        .not_valid_after(NOW + until * DAY)
    )
    if spec.is_ca is not None:
        builder = builder.add_extension(x509.BasicConstraints(spec.is_ca, spec.path_length), critical=True)
        identifier = x509.SubjectKeyIdentifier.from_public_key(own_key.public_key())
        builder = builder.add_extension(identifier, critical=False)
    if spec.usage is not None:
        bits = [usage in spec.usage for usage in KEY_USAGES]
        builder = builder.add_extension(x509.KeyUsage(*bits), critical=spec.critical)
    if spec.uses:
        builder = builder.add_extension(x509.ExtendedKeyUsage(spec.uses), critical=spec.critical)
    names = [*map(x509.DNSName, spec.dns), *spec.names]
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=spec.critical)
    if spec.issuer and issuer is not None:
        by_key = x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key())
        by_serial = (by_key.key_identifier, [x509.DirectoryName(issuer.issuer)], issuer.serial_number)
        named = by_key if spec.issuer == "key" else x509.AuthorityKeyIdentifier(*by_serial)
        builder = builder.add_extension(named, critical=False)
    for extension, is_critical in spec.more:
        builder = builder.add_extension(extension, critical=is_critical)
    if isinstance(issuer_key, ed25519.Ed25519PrivateKey | ed448.Ed448PrivateKey):
        return builder.sign(issuer_key, None)
    if spec.is_pss:
        scheme = padding.PSS(padding.MGF1(spec.digest), spec.salt_bytes or padding.PSS.DIGEST_LENGTH)
        return builder.sign(issuer_key, spec.digest, rsa_padding=scheme)
    return builder.sign(issuer_key, spec.digest)


def _named(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)] if name else [])


def _pem(certificates: Iterable[x509.Certificate]) -> bytes:
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in certificates)


def showing(made: Made, folder: Path, side: int = ssl.PROTOCOL_TLS_CLIENT) -> ssl.SSLContext:
    """Return the context of one end that shows the certificate, and accepts every other end."""
    context = ssl.SSLContext(side)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    certificate, private = folder / "shown.pem", folder / "shown.key"
    certificate.write_bytes(made.certificate)
    private.write_bytes(made.key)
    context.load_cert_chain(certificate, private)
    return context


def is_accepted(context: ssl.SSLContext, port: int) -> bool:
    """Whether the server at *port* answers a request; a rejected client gets an alert, or its connection is closed."""
    try:
        with (
            socket.create_connection(("127.0.0.1", port), timeout=20.0) as plain,
            context.wrap_socket(plain) as connection,
        ):
            connection.sendall(b"GET /version HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
            return connection.recv(100).startswith(b"HTTP/1.1 ")
    except ssl.SSLError, ConnectionError:
        return False
