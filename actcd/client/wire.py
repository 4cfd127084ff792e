"""HTTP/2 on one socket, with or without TLS, without I/O.

Both forms of the client use it, so both accept the same certificates and raise the same errors.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.errors import reason_of
from actcd.client.http2 import Connection
from actcd.client.outcome import MismatchError, describe_stranger

if TYPE_CHECKING:
    import ssl

    from actcd.client.endpoints import Endpoint
    from actcd.client.http2 import Limits


class Wire:
    """The bytes of one socket.  Not thread-safe."""

    def __init__(self, endpoint: Endpoint, context: ssl.SSLContext | None, limits: Limits) -> None:
        """Use TLS if there is a *context*."""
        self.http2 = Connection(limits)
        self._tls = None if context is None else _Tls(context, endpoint.server_name or endpoint.host.removesuffix("."))

    def receive(self, data: bytes) -> None:
        """Process received bytes; raises WireError."""
        if self._tls is not None:
            data = self._tls.decrypt(data)
        if data:
            self.http2.receive(data)

    def describe_end(self, error: OSError | None = None) -> str:
        """Return the reason for a connection that the server has closed, or that has failed with *error*."""
        text = f"the connection was lost: {reason_of(error)}" if error else "the server has closed the connection"
        if self.http2.is_ready:
            return text
        # etcd closes connections with the wrong scheme without a word.
        if self._tls is None:
            return f"{text}; if it expects TLS, use https://"
        return text if self._tls.is_ready else f"{text}; if it has no TLS, use http://"

    def take_output(self) -> bytes:
        """Return pending output, encrypted if the endpoint uses TLS."""
        if self._tls is None:
            return self.http2.take_output()
        if self._tls.is_ready:
            return self._tls.encrypt(self.http2.take_output())
        return self._tls.encrypt(b"")


class _Tls:
    """A TLS session with the client's errors."""

    def __init__(self, context: ssl.SSLContext, server_name: str) -> None:
        import ssl

        from actcd.net.tls.codec import TlsCodec

        self._ssl = ssl
        self._codec = TlsCodec(context, server_name)
        self.encrypt = self._codec.encrypt
        self._started = b""
        self.is_ready = False
        self.decrypt(b"")

    def decrypt(self, data: bytes) -> bytes:
        """Return the plain text of *data*, which is empty during the handshake."""
        if not self.is_ready and len(self._started) < 16:
            self._started += data[:16]
        try:
            plain = self._codec.decrypt(data)
        except self._ssl.SSLError as error:
            raise MismatchError(self._describe(error)) from error
        if not self.is_ready and self._codec.is_ready:
            from actcd.client.tls import settled_context

            self.is_ready = True
            self._codec.session.context = settled_context()
        return plain

    def _describe(self, error: ssl.SSLError) -> str:
        reason = error.reason or str(error)
        if self._started and self._started[:1] not in {b"\x15", b"\x16"}:
            if self._started[:1] == b"\0" or self._started.startswith(b"HTTP/"):
                return "the server speaks no TLS: use http://"
            return describe_stranger(self._started)
        if isinstance(error, self._ssl.SSLCertVerificationError):
            return f"the server's certificate is refused: {error.verify_message}"
        if reason in _ASKS_FOR_CERTIFICATE:
            return f"the server refuses the client's certificate, or there is none: see cert and key ({reason})"
        return f"TLS failed: {reason}"


_ASKS_FOR_CERTIFICATE = frozenset(
    f"{kind}_ALERT_{name}"
    for kind in ("TLSV1", "SSLV3", "TLSV13")
    for name in ("CERTIFICATE_REQUIRED", "BAD_CERTIFICATE", "UNKNOWN_CA", "CERTIFICATE_UNKNOWN", "HANDSHAKE_FAILURE")
)
