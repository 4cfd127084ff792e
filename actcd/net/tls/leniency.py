"""Works around a check of key usages that OpenSSL makes and Go does not.  Python's ssl has no setting for it."""

from __future__ import annotations

import datetime as dt
import re
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Final

from actcd.net.tls.pem import CERTIFICATE, Pair, blocks

if TYPE_CHECKING:
    import ssl

_EC_KEY: Final = bytes.fromhex("06072a8648ce3d0201")
"""The object id of elliptic-curve keys."""
_KEY_USAGE: Final = re.compile(rb"\x06\x03\x55\x1d\x0f(?:\x01\x01.)?\x04.\x03..(.)", re.DOTALL)
"""The extension keyUsage in DER, up to the first byte of its bits.  A parser would slow down each start with TLS."""
_DIGITAL_SIGNATURE: Final = 0x80


def allow_ecdsa_suites(context: ssl.SSLContext, pair: Pair) -> None:
    """Let a server use an EC certificate without the key usage digitalSignature in TLS 1.2.  TLS 1.3 needs no help.

    OpenSSL offers no ECDSA suite for such a certificate.  It offers the same suites for an Ed25519 certificate, and
    then signs with the EC key, which it prefers.  So the context gets an Ed25519 certificate that no client trusts.
    """
    if _is_ec_without_signatures(pair):
        _placeholder().load_into(context)


def _is_ec_without_signatures(pair: Pair) -> bool:
    with suppress(ValueError, IndexError):  # loading the pair reports damaged files
        der = blocks(pair.certificate, CERTIFICATE)[0]
        usage = _KEY_USAGE.search(der)
        return _EC_KEY in der and usage is not None and not usage[1][0] & _DIGITAL_SIGNATURE
    return False


@cache
def _placeholder() -> Pair:
    from cryptography import x509  # a large library, which most starts do not need
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    key, name = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string("CN=actcd placeholder")
    expired = dt.datetime(2000, 1, 1, tzinfo=dt.UTC)
    certificate = x509.CertificateBuilder(name, name, key.public_key(), 1, expired, expired).sign(key, None)
    return Pair(
        certificate.public_bytes(Encoding.PEM), key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )
