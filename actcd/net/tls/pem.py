"""PEM files as people save them: with empty lines, spaces, or Windows line ends inside a block.

etcd reads such files, but OpenSSL does not.  Therefore certificates of authorities are decoded here, and OpenSSL gets
certificates and keys in its own form, without another file on the disk.
"""

from __future__ import annotations

import base64
import binascii
import errno
import os
import re
import sys
from contextlib import contextmanager
from io import FileIO
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.net.tls.internals import send_only_own_chain
from actcd.net.tls.library import has_cryptography

if TYPE_CHECKING:
    import ssl
    from collections.abc import Iterator

CERTIFICATE: Final = b"CERTIFICATE"
REVOCATION_LIST: Final = b"X509 CRL"

_BLOCK: Final = re.compile(rb"-----BEGIN ([^-\r\n]+)-----(.*?)-----END \1-----", re.DOTALL)
_HEADER: Final = re.compile(rb"^[^\r\n]*:[^\r\n]*$", re.MULTILINE)
_LINE_BYTES: Final = 64


def blocks(content: bytes, label: bytes) -> list[bytes]:
    """Return the decoded blocks of this kind in a PEM file; raises ValueError."""
    found = [body for kind, body in _BLOCK.findall(content) if kind == label]
    if len(found) < content.count(b"-----BEGIN " + label + b"-----"):
        raise ValueError(f"a block {label.decode()} has no end")
    try:
        return [base64.b64decode(b"".join(_HEADER.sub(b"", body).split()), validate=True) for body in found]
    except binascii.Error as error:
        raise ValueError(f"a block {label.decode()} is not in base64: {error}") from error


def tidy(content: bytes) -> bytes:
    """Return the blocks of a PEM file with lines as OpenSSL requires them.  Encrypted blocks stay as they are."""
    return b"".join(_tidied(match) for match in _BLOCK.finditer(content))


def _tidied(match: re.Match[bytes]) -> bytes:
    label, body = match.groups()
    if _HEADER.search(body):
        return match.group() + b"\n"
    text = b"".join(body.split())
    lines = [text[start : start + _LINE_BYTES] for start in range(0, len(text), _LINE_BYTES)]
    return b"\n".join((b"-----BEGIN " + label + b"-----", *lines, b"-----END " + label + b"-----", b""))


class Pair(NamedTuple):
    """A certificate with its chain, and its private key, in PEM."""

    certificate: bytes
    key: bytes

    def load_into(self, context: ssl.SSLContext) -> None:
        """Have *context* show the certificate; raises OSError, which ssl.SSLError is, and ValueError."""
        send_only_own_chain(context)
        with in_memory(tidy(self.certificate)) as certificate, in_memory(tidy(self.key)) as key:
            try:
                # Without a password, OpenSSL would ask for the passphrase of an encrypted key on the terminal.
                context.load_cert_chain(certificate, key, password=b"")
            except OSError as error:
                if fault := self._fault():
                    raise ValueError(fault) from error
                if error.errno == errno.ESPIPE:  # OpenSSL seeks in the key's pipe, and Python reports only that
                    raise ValueError("the key is damaged, or does not match the certificate") from error
                raise

    def _fault(self) -> str:
        """Return why the pair cannot be loaded; empty if that is not known."""
        if not blocks(self.certificate, CERTIFICATE):
            return "the certificate is not in PEM form, or is not UTF-8 text"
        keys = [match.group() for match in _BLOCK.finditer(self.key) if match[1].endswith(b"PRIVATE KEY")]
        if not keys:
            return "the key is not a private key in PEM form, or is not UTF-8 text"
        if b"ENCRYPTED" in keys[0]:
            return "the key is encrypted with a passphrase"
        if not has_cryptography():
            return ""
        from cryptography import x509  # a large library
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives.serialization import load_pem_private_key

        part = "certificate"
        try:
            public = x509.load_pem_x509_certificate(tidy(self.certificate)).public_key()
            part = "key"
            private = load_pem_private_key(tidy(keys[0]), None, unsafe_skip_rsa_key_validation=True)
        except ValueError, TypeError, UnsupportedAlgorithm:
            return f"the {part} is damaged, or of an unknown kind"
        return "" if private.public_key() == public else "the key does not match the certificate"


@contextmanager
def in_memory(content: bytes) -> Iterator[str]:
    """Yield a path from which *content* can be read once, without writing it to a disk.

    Raises BlockingIOError if it is longer than a pipe's buffer, which is 64 KiB.  Windows has no path to a pipe, and
    gets a temporary file that only the user can read.
    """
    if sys.platform == "win32":
        from pathlib import Path
        from tempfile import TemporaryDirectory

        with TemporaryDirectory() as folder:
            path = Path(folder, "pem")
            path.write_bytes(content)
            yield str(path)
        return
    reading, writing = os.pipe()
    # gevent defers os.close() until its loop runs, and OpenSSL would wait for the end of the pipe for ever.
    with FileIO(reading):
        with FileIO(writing, "w") as pipe:
            os.set_blocking(writing, False)
            if pipe.write(content) != len(content):
                raise BlockingIOError("a PEM file is longer than 64 KiB")
        yield f"/dev/fd/{reading}"
