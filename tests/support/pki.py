"""Certificates for tests, created at run time: authorities, signed certificates and revocation lists."""

from __future__ import annotations

import datetime as dt
import ipaddress
import os
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

if TYPE_CHECKING:
    from pathlib import Path

BOTH: Final = (ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH)
DAY: Final = dt.timedelta(days=1)
KEY_USAGES: Final = (
    "digital_signature",
    "content_commitment",
    "key_encipherment",
    "data_encipherment",
    "key_agreement",
    "key_cert_sign",
    "crl_sign",
    "encipher_only",
    "decipher_only",
)
type Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True)
class Issued:
    """A certificate and its key, as files."""

    pem: Path
    key: Path
    serial: int


class Authority:
    """Signs certificates. Its own certificate is in *pem*."""

    def __init__(self, folder: Path, name: str = "ca") -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.pem = folder / f"{name}.pem"
        self._folder = folder
        self._key = ec.generate_private_key(ec.SECP256R1())
        self._name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
        certificate = (
            _builder(self._name, self._name, self._key, -DAY, DAY)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(self._key.public_key()), critical=False)
            .sign(self._key, hashes.SHA256())
        )
        replace(self.pem, certificate.public_bytes(serialization.Encoding.PEM))

    def issue(
        self,
        name: str,
        *,
        common_name: str | None = None,
        dns: tuple[str, ...] = ("localhost",),
        addresses: tuple[str, ...] = ("127.0.0.1",),
        valid: bool = True,
        left: dt.timedelta = DAY,
        key_id: bool = True,
        for_encipherment: bool = False,
    ) -> Issued:
        """Sign a certificate for servers and clients, as NAME.pem and NAME.key. If not *valid*, it has expired.

        Without *key_id*, it does not identify the key that signed it. *common_name* defaults to *name*, and an empty
        one is omitted.

        With *for_encipherment*, it has an RSA key, and the key usage that the Kubernetes documentation gives.
        """
        key: Key = ec.generate_private_key(ec.SECP256R1())
        if for_encipherment:
            key = rsa.generate_private_key(65537, 2048)
        common_name = name if common_name is None else common_name
        subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)] if common_name else [])
        alternatives: list[x509.GeneralName] = [x509.DNSName(each) for each in dns]
        alternatives += [x509.IPAddress(ipaddress.ip_address(each)) for each in addresses]
        builder = _builder(subject, self._name, key, -2 * DAY, left if valid else -DAY)
        builder = builder.add_extension(x509.ExtendedKeyUsage(BOTH), critical=False)
        if for_encipherment:
            usages = [usage in {"key_encipherment", "data_encipherment"} for usage in KEY_USAGES]
            builder = builder.add_extension(x509.KeyUsage(*usages), critical=False)
        # It identifies the signer among two authorities with the same name.
        if key_id:
            signer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
            builder = builder.add_extension(signer, critical=False)
        if alternatives:
            builder = builder.add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
        certificate = builder.sign(self._key, hashes.SHA256())
        issued = Issued(self._folder / f"{name}.pem", self._folder / f"{name}.key", certificate.serial_number)
        replace(issued.key, _pem(key))
        replace(issued.pem, certificate.public_bytes(serialization.Encoding.PEM))
        return issued

    def revoke(self, path: Path, *revoked: Issued, der: bool = False) -> Path:
        """Write a list with all certificates in *revoked* to *path*, in PEM or in DER."""
        now = dt.datetime.now(dt.UTC)
        builder = x509.CertificateRevocationListBuilder().issuer_name(self._name)
        builder = builder.last_update(now - DAY).next_update(now + DAY)
        for each in revoked:
            entry = x509.RevokedCertificateBuilder().serial_number(each.serial).revocation_date(now - DAY)
            builder = builder.add_revoked_certificate(entry.build())
        encoding = serialization.Encoding.DER if der else serialization.Encoding.PEM
        replace(path, builder.sign(self._key, hashes.SHA256()).public_bytes(encoding))
        return path


def replace(path: Path, content: bytes) -> None:
    """Replace the file at *path* atomically, as tools for certificate rotation do."""
    new = path.with_name(path.name + ".new")
    new.write_bytes(content)
    os.replace(new, path)  # noqa: PTH105 - its name says that it replaces


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: Key,
    since: dt.timedelta,
    until: dt.timedelta,
) -> x509.CertificateBuilder:
    now = dt.datetime.now(dt.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + since)
        .not_valid_after(now + until)
    )


def _pem(key: Key) -> bytes:
    form = serialization.PrivateFormat.TraditionalOpenSSL
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
