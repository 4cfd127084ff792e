"""Builds certificates for auto-tls and `actcd cert`, and reads their validity.  The callers handle the files.

A separate module, because loading the library takes half as long as the rest of the start, and most members do not need
it.
"""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from actcd.net.tls.certificates import address_in

if TYPE_CHECKING:
    from collections.abc import Sequence

    from cryptography.hazmat.primitives.asymmetric.types import CertificatePublicKeyTypes

DAYS_A_YEAR = 365
CLOCK_ERROR = dt.timedelta(days=1)
"""Subtracted from the start of the validity, for clients whose clock is behind."""


def issue(hosts: list[str], validity_years: int) -> tuple[bytes, bytes, dt.datetime]:
    """Return a certificate for *hosts* and its key, both as PEM, and its expiry.

    Raises ValueError or OverflowError.
    """
    # etcd uses P-521, which clients based on BoringSSL (grpcio, browsers) do not support.
    private = ec.generate_private_key(ec.SECP384R1())
    name = x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "etcd")])
    until = dt.datetime.now(dt.UTC) + dt.timedelta(days=DAYS_A_YEAR * validity_years)
    builder = (
        new_builder(name, private.public_key(), until, hosts, is_authority=True)
        .issuer_name(name)
        .add_extension(key_usage(signs_data=True, enciphers_keys=True, signs_crls=True), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
    )
    certificate = builder.sign(private, hashes.SHA384()).public_bytes(serialization.Encoding.PEM)
    form = serialization.PrivateFormat.TraditionalOpenSSL
    return certificate, private.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption()), until


def new_builder(
    subject: x509.Name, key: CertificatePublicKeyTypes, until: dt.datetime, hosts: Sequence[str], *, is_authority: bool
) -> x509.CertificateBuilder:
    """Return the parts that all our certificates have. The caller adds the issuer and the usages."""
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(dt.datetime.now(dt.UTC) - CLOCK_ERROR)
        .not_valid_after(until)
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
    )
    return builder.add_extension(x509.SubjectAlternativeName(map(_name, hosts)), critical=False) if hosts else builder


def key_usage(
    *,
    signs_data: bool = False,
    enciphers_keys: bool = False,
    signs_certificates: bool = False,
    signs_crls: bool = False,
) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=signs_data,
        key_encipherment=enciphers_keys,
        key_cert_sign=signs_certificates,
        crl_sign=signs_crls,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _name(host: str) -> x509.GeneralName:
    address = address_in(host)
    return x509.DNSName(host) if address is None else x509.IPAddress(address)


def validity_of(certificate: bytes) -> tuple[dt.datetime, dt.datetime]:
    """Return the start and end of the validity of *certificate*, given as PEM.  Raises ValueError."""
    try:
        read = x509.load_pem_x509_certificate(certificate)
    except x509.InvalidVersion as error:
        raise ValueError(str(error)) from error
    return read.not_valid_before_utc, read.not_valid_after_utc
