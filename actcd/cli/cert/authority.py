"""Creates a certificate authority (CA), and signs certificates with it. All data is PEM; folder.py handles the files.

Invalid data raises ValueError. The extensions are those that RFC 5280 requires, because Python and
`openssl verify -x509_strict` check them.
"""

from __future__ import annotations

import datetime as dt
import secrets
from typing import TYPE_CHECKING, Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import pkcs12
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from actcd.daemon.tls.x509 import DAYS_A_YEAR, key_usage, new_builder

if TYPE_CHECKING:
    from collections.abc import Sequence

AUTHORITY_DAYS: Final = 10 * DAYS_A_YEAR

IMPORT_WORD: Final = "actcd"
"""The password of files for browsers, because some key stores demand one. Only its mode protects such a file."""
_PEM: Final = serialization.Encoding.PEM
_Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


class Holder(NamedTuple):
    """The names in a certificate."""

    common_name: str
    hosts: Sequence[str] = ()
    """Host names and IP addresses, the holder's own first. Without any, the certificate is valid only for a client."""


class Authority:
    """A CA with its private key."""

    def __init__(self, certificates: bytes, key: bytes) -> None:
        """*certificates* may contain other CAs, too."""
        self._key = _read_key(key)
        own = [it for it in x509.load_pem_x509_certificates(certificates) if it.public_key() == self._key.public_key()]
        if not own:
            raise ValueError("the key does not belong to the certificate")
        self._certificate = own[0]
        extensions = [it.value for it in self._certificate.extensions]
        if any(isinstance(it, x509.BasicConstraints) and not it.ca for it in extensions):
            raise ValueError("the certificate is not a CA's")
        self.has_key_usage = any(isinstance(it, x509.KeyUsage) for it in extensions)
        self.until = self._certificate.not_valid_after_utc

    def sign(self, holder: Holder, key: bytes, days: int) -> bytes:
        """Return a certificate for *key*, which expires with the CA at the latest.

        Peer ports recognize a user's by its extensions (net/tls/chains.py).
        """
        now, uses = dt.datetime.now(dt.UTC), [ExtendedKeyUsageOID.CLIENT_AUTH]
        until = now + dt.timedelta(days=days) if days <= (self.until - now).days else self.until
        builder = _builder(holder, _read_key(key), until, is_authority=False)
        if holder.hosts:
            uses.append(ExtendedKeyUsageOID.SERVER_AUTH)
        builder = builder.add_extension(x509.ExtendedKeyUsage(uses), critical=False)
        builder = builder.add_extension(self._identifier(), critical=False).issuer_name(self._certificate.subject)
        return builder.sign(self._key, hashes.SHA256()).public_bytes(_PEM)

    def has_signed(self, certificate: bytes) -> bool:
        read = x509.load_pem_x509_certificate(certificate)
        try:
            read.verify_directly_issued_by(self._certificate)
        except ValueError, TypeError, InvalidSignature:
            return False
        return True

    def is_among(self, certificates: bytes) -> bool:
        return self._certificate in x509.load_pem_x509_certificates(certificates)

    def _identifier(self) -> x509.AuthorityKeyIdentifier:
        for extension in self._certificate.extensions:
            if isinstance(extension.value, x509.SubjectKeyIdentifier):  # other programs may compute it differently
                return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(extension.value)
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())


def new_key() -> bytes:
    key = ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


def new_authority(key: bytes) -> bytes:
    """Return the certificate of a new CA. Its name is unique, because two CAs share a file during a rotation."""
    holder, private = Holder(f"actcd CA {secrets.token_hex(4)}"), _read_key(key)
    until = dt.datetime.now(dt.UTC) + dt.timedelta(days=AUTHORITY_DAYS)
    builder = _builder(holder, private, until, is_authority=True).issuer_name(_subject(holder))
    return builder.sign(private, hashes.SHA256()).public_bytes(_PEM)


def holder_of(certificate: bytes) -> Holder:
    read = x509.load_pem_x509_certificate(certificate)
    names = (name for it in read.extensions if isinstance(it.value, x509.SubjectAlternativeName) for name in it.value)
    hosts = [str(name.value) for name in names if isinstance(name, x509.DNSName | x509.IPAddress)]
    return Holder("".join(str(it.value) for it in read.subject.get_attributes_for_oid(NameOID.COMMON_NAME)), hosts)


def browser_file(certificate: bytes, key: bytes) -> bytes:
    """Return both as PKCS #12, with the old algorithms that the key stores of all systems read."""
    builder = serialization.PrivateFormat.PKCS12.encryption_builder().hmac_hash(hashes.SHA1())  # noqa: S303 - see above
    encryption = builder.key_cert_algorithm(pkcs12.PBES.PBESv1SHA1And3KeyTripleDESCBC).build(IMPORT_WORD.encode())
    name, read = holder_of(certificate).common_name.encode(), x509.load_pem_x509_certificate(certificate)
    return pkcs12.serialize_key_and_certificates(name, _read_key(key), read, None, encryption)


def is_pair(certificate: bytes, key: bytes) -> bool:
    return x509.load_pem_x509_certificate(certificate).public_key() == _read_key(key).public_key()


def _builder(holder: Holder, key: _Key, until: dt.datetime, *, is_authority: bool) -> x509.CertificateBuilder:
    if is_authority:
        usage = key_usage(signs_certificates=True, signs_crls=True)
    else:
        usage = key_usage(signs_data=True, enciphers_keys=isinstance(key, rsa.RSAPrivateKey))
    return (
        new_builder(_subject(holder), key.public_key(), until, holder.hosts, is_authority=is_authority)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    )


def _read_key(key: bytes) -> _Key:
    try:
        read = serialization.load_pem_private_key(key, None)
    except TypeError, ValueError, UnsupportedAlgorithm:
        read = None
    if not isinstance(read, _Key):
        raise ValueError("the key is not an unencrypted RSA or elliptic-curve key in PEM")  # noqa: TRY004 - a file's content
    return read


def _subject(holder: Holder) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, holder.common_name)])
