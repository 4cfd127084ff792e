"""Decides in the handshake whether the other side's certificate is accepted, in the place of OpenSSL.

Python's ssl cannot replace OpenSSL's rules by those of chains.py.  But it shows each message before OpenSSL verifies
the certificate in it, and OpenSSL has "trusted certificates", which are accepted or rejected for the purposes that they
name, whatever else they contain.  The handshake continues with a context that has such a decision about the other
side's certificate.  OpenSSL checks that the other side has the private key, and sends the alert after a rejection.
"""

from __future__ import annotations

import base64
import datetime as dt
import ssl
from contextlib import suppress
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from actcd.net.tls.anchors import Anchor, anchor_of
from actcd.net.tls.certificates import alternatives, names_host
from actcd.net.tls.chains import Authorities, Certificate, Chain, Rejected
from actcd.net.tls.internals import ignore_purposes, inspect_messages, name_authorities
from actcd.net.tls.pem import CERTIFICATE, blocks, in_memory

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.net.tls.chains import Use

ANCHORS_MAX: Final = 200
"""Contexts that are kept, each of which trusts one certificate.  Most clients of one authority share a context."""

NAMES_BYTES_MAX: Final = 30_000
"""A longer list of authorities is not sent, because Java rejects handshake messages above 32 KiB."""

_MESSAGE: Final = 11
"""Type of the handshake message with certificates."""
_TLS_1_3: Final = 0x0304

_SEQUENCE, _REJECTED = b"\x30", b"\xa0"
_PURPOSES: Final = bytes.fromhex("06082b06010505070301 06082b06010505070302")
"""The object ids of TLS servers and TLS clients."""


class Decision:
    """The rules for the certificates of one side's peers.  Threads may share it."""

    def __init__(
        self,
        authorities: Authorities | None,
        use: Use,
        make: Callable[[], ssl.SSLContext],
        check: Callable[[Chain], None] | None = None,
    ) -> None:
        """Trust *authorities*, or those of the system.

        *make* returns the context in which a handshake continues, with this side's certificate.  *check* raises
        Rejected for accepted chains that have to be rejected nevertheless.
        """
        self._authorities = authorities
        self._use = use
        self._make = make
        self._check = check
        self._accepting = lru_cache(ANCHORS_MAX)(self._trusting)

    def apply_to(self, context: ssl.SSLContext) -> None:
        """Decide about the certificates in the handshakes of *context*, which must have no authorities.

        A client's context must be a SessionContext, whose sessions know the server's name.
        """
        context.check_hostname = False  # _check_name takes its place
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        inspect_messages(context, self._inspect)

    def _inspect(
        self, connection: Any, direction: str, version: int, _content: int, kind: int, data: bytes
    ) -> None:  # connection: a TlsSession
        if kind != _MESSAGE or direction != "read":
            return
        shown = certificates_in(data, version)
        if not shown:
            return  # OpenSSL rejects the handshake
        try:
            if self._authorities is None:
                self._authorities = system_authorities()
            chain = self._authorities.verify(shown, self._use, dt.datetime.now(dt.UTC))
            if self._use == "server":
                _check_name(chain, connection.server_name)
            if self._check is not None:
                self._check(chain)
            connection.context = self._accepting(anchor_of(chain, self._use))
        except Rejected as error:
            connection.rejection = str(error)
            if error.fault != "unknown":  # OpenSSL rejects an unknown authority by itself
                # OpenSSL finds by itself that a certificate has expired, and says so in the alert.
                connection.context = anchored(self._make(), shown[0], is_accepted=error.fault == "expired")

    def _trusting(self, anchor: Anchor) -> ssl.SSLContext:
        """Return a new context that trusts the *anchor*.  That is expensive, because it loads this side's key."""
        context = anchored(self._make(), anchor.certificate, is_accepted=True)
        if anchor.ignores_purposes:
            ignore_purposes(context)
        return context


def _check_name(chain: Chain, host: str) -> None:
    """Raise Rejected unless the server's certificate is for *host*."""
    names = chain.shown[0].names()
    if not names_host(names, host):
        valid = ", ".join((*alternatives(names, "DNS"), *alternatives(names, "IP Address"))) or "no host"
        raise Rejected(f"Hostname mismatch: the certificate is valid for {valid}, not {host}")


def certificates_in(message: bytes, version: int) -> tuple[bytes, ...]:
    """Return the certificates in a Certificate message (RFC 5246, 7.4.2; RFC 8446, 4.4.2), in DER.

    Malformed messages have none.  OpenSSL rejects them.
    """
    has_extensions = version >= _TLS_1_3
    position = 4 + (1 + message[4] if has_extensions and len(message) > 4 else 0) + 3
    if position + int.from_bytes(message[position - 3 : position], "big") != len(message):
        return ()
    found = []
    while position < len(message):
        size = int.from_bytes(message[position : position + 3], "big")
        position += 3
        found.append(message[position : position + size])
        position += size
        if has_extensions:
            position += 2 + int.from_bytes(message[position : position + 2], "big")
    return tuple(found) if position == len(message) else ()


def anchored(context: ssl.SSLContext, certificate: bytes, *, is_accepted: bool) -> ssl.SSLContext:
    """Return *context*, which now accepts, or rejects, exactly this certificate."""
    purposes = _element(_SEQUENCE if is_accepted else _REJECTED, _PURPOSES)
    text = base64.encodebytes(certificate + _element(_SEQUENCE, purposes))
    with in_memory(b"-----BEGIN TRUSTED CERTIFICATE-----\n%s-----END TRUSTED CERTIFICATE-----\n" % text) as path:
        context.load_verify_locations(path)
    return context


def _element(tag: bytes, content: bytes) -> bytes:
    """Encode a DER element of less than 128 bytes."""
    return tag + bytes((len(content),)) + content


def authorities_in(content: bytes) -> Authorities:
    """Return the certificates in a PEM file.  Raises ValueError, and Rejected if none can be parsed."""
    found = blocks(content, CERTIFICATE)
    if not found:
        raise ValueError("the file has no certificate in PEM form, or is not UTF-8 text")
    authorities = Authorities(found)
    if not any(authorities.parsed()):
        Certificate(found[0])  # raises the reason
    return authorities


def ask_for_issuers(context: ssl.SSLContext, content: bytes) -> None:
    """Name the authorities of a valid PEM file to clients, which choose among their certificates by that list."""
    by_subject = {each.subject_name.public_bytes(): each.der for each in authorities_in(content).parsed()}
    if sum(2 + len(subject) for subject in by_subject) <= NAMES_BYTES_MAX:
        name_authorities(context, by_subject.values())


@cache
def system_authorities() -> Authorities:
    """Return the authorities that this machine trusts; files that cannot be read are left out."""
    paths = ssl.get_default_verify_paths()
    files = [Path(paths.cafile)] if paths.cafile else []
    if paths.capath:
        files += sorted(Path(paths.capath).iterdir())
    found: list[bytes] = []
    for path in files:
        with suppress(OSError, ValueError):
            found += blocks(path.read_bytes(), CERTIFICATE)
    return Authorities(found)
