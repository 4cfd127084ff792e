"""Turns off two checks of key usages that OpenSSL makes and Go does not.  Python's ssl has a setting for neither."""

from __future__ import annotations

import _ssl
import datetime as dt
import re
import sys
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Final

from actcd.net.tls.pem import CERTIFICATE, Pair, blocks

if TYPE_CHECKING:
    import ssl

_PURPOSE_ANY: Final = 7
"""OpenSSL's X509_PURPOSE_ANY."""

_PYTHON_MAX: Final = (3, 14)
"""The newest CPython in which the first field of an SSLContext is known to be the pointer to OpenSSL's context."""

_EC_KEY: Final = bytes.fromhex("06072a8648ce3d0201")
"""The object id of elliptic-curve keys."""
_KEY_USAGE: Final = re.compile(rb"\x06\x03\x55\x1d\x0f(?:\x01\x01.)?\x04.\x03..(.)", re.DOTALL)
"""The extension keyUsage in DER, up to the first byte of its bits.  A parser would slow down each start with TLS."""
_DIGITAL_SIGNATURE: Final = 0x80


def ignore_purposes(context: ssl.SSLContext) -> bool:
    """Stop OpenSSL from checking the key usages of the other side's chain.  All other checks remain.

    Only for a context that trusts a single certificate, whose chain chains.py has accepted.  Returns False, and changes
    nothing, if this Python does not give access to OpenSSL's functions.
    """
    if sys.implementation.name != "cpython" or sys.version_info[:2] > _PYTHON_MAX:
        return False
    try:
        from ctypes import CDLL, c_void_p

        library = CDLL(getattr(_ssl, "__file__", None))  # a built-in module has no file
        get_store, set_purpose = library.SSL_CTX_get_cert_store, library.X509_STORE_set_purpose
    except (ImportError, OSError, AttributeError):
        return False
    get_store.restype = c_void_p
    store = get_store(c_void_p.from_address(id(context) + object.__basicsize__))
    return bool(set_purpose(c_void_p(store), _PURPOSE_ANY))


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
