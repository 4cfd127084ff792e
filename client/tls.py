"""TLS contexts that follow the rules of Go's client.

Each connection reads the files again, so replaced certificates take effect without a restart.
"""

from __future__ import annotations

import ssl
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.net.tls.pem import Pair
from actcd.net.tls.session import Session, allow_short_keys

if TYPE_CHECKING:
    from os import PathLike


class TlsFiles(NamedTuple):
    """A client's TLS files: trusted authorities, and its own certificate and key."""

    ca: str | PathLike[str] | None = None
    cert: str | PathLike[str] | None = None
    key: str | PathLike[str] | None = None
    verify: bool = True


def make_context(files: TlsFiles) -> ssl.SSLContext:
    """Return the context for one connection; raises ValueError for files that cannot be used."""
    pair = _read_pair(files)
    context = _context(pair, files)
    if not files.verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        return context
    from actcd.net.tls.chains import Rejected  # loads a large library, which only verification needs
    from actcd.net.tls.decision import Decision, read_authorities

    authorities = None
    if files.ca is not None:
        try:
            authorities = read_authorities(Path(files.ca))
        except (OSError, ValueError, Rejected) as error:
            raise ValueError(f"cannot read the certificates of authorities in {files.ca}: {error}") from error
    Decision(authorities, "server", lambda: _context(pair, files)).apply_to(context)
    return context


class _Context(ssl.SSLContext):
    sslobject_class = Session


def _context(pair: Pair | None, files: TlsFiles) -> ssl.SSLContext:
    context = _Context(ssl.PROTOCOL_TLS_CLIENT)
    allow_short_keys(context)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.set_alpn_protocols(["h2"])
    if pair is not None:
        try:
            pair.load_into(context)
        except (OSError, ValueError) as error:
            raise _unusable(files, error) from error
    return context


def _read_pair(files: TlsFiles) -> Pair | None:
    if files.cert is None:
        return None
    certificate = Path(files.cert)
    try:
        return Pair(certificate.read_bytes(), Path(files.key or files.cert).read_bytes())
    except OSError as error:
        raise _unusable(files, error) from error


def _unusable(files: TlsFiles, error: Exception) -> ValueError:
    return ValueError(f"cannot use the certificate {files.cert} with the key {files.key}: {error}")


def settled_context() -> ssl.SSLContext:
    """Return the context of sessions whose handshake is over: it inspects no messages."""
    return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
