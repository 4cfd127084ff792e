"""TLS sessions whose handshake fails with the reason why the other side's certificate was rejected."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING, Any, cast

from actcd.inputs.addresses import without_zone
from actcd.net.tls.internals import StandardContext

if TYPE_CHECKING:

    class _SessionSocket(ssl.SSLSocket):
        """A socket that was given the attributes of a TlsSession.

        It is no subclass at run time, because gevent and eventlet replace ssl.SSLSocket.
        """

        rejection: str
        server_name: str


class TlsSession(ssl.SSLObject):
    """One end of a connection."""

    rejection = ""
    """Why the other end's certificate was rejected.  Set by decision.py."""
    server_name = ""
    """The name that a server's certificate must cover."""

    def do_handshake(self) -> None:
        """Continue the handshake.  Raises ssl.SSLError."""
        try:
            super().do_handshake()
        except ssl.SSLWantReadError, ssl.SSLWantWriteError:
            raise
        except ssl.SSLError as error:
            if self.rejection:
                raise _error(self.rejection) from error
            raise
        if self.rejection:
            raise _error(self.rejection)


class SessionContext(StandardContext):
    """A context that creates Sessions.

    The final dot of a server's name is not sent, because Go's servers end such a handshake.
    """

    sslobject_class: type[ssl.SSLObject] = TlsSession

    def wrap_bio(
        self,
        incoming: ssl.MemoryBIO,
        outgoing: ssl.MemoryBIO,
        server_side: bool = False,
        server_hostname: str | bytes | None = None,
        session: ssl.SSLSession | None = None,
    ) -> ssl.SSLObject:
        """Return a TlsSession."""
        name = _ascii(server_hostname)
        made = super().wrap_bio(incoming, outgoing, server_side, name.rstrip(".") or None, session)
        assert isinstance(made, TlsSession), made
        made.server_name = name
        return made

    def wrap_socket(self, sock: Any, *, server_hostname: str | None = None) -> ssl.SSLSocket:  # type: ignore[override]
        """Return the client's end of the connected *sock*, after the handshake.  Raises OSError."""
        name = _ascii(server_hostname)
        wrapped = super().wrap_socket(sock, do_handshake_on_connect=False, server_hostname=name.rstrip(".") or None)
        made = cast("_SessionSocket", wrapped)
        made.server_name = name
        made.rejection = ""
        try:
            made.do_handshake()
        except OSError as error:
            made.close()
            if made.rejection:
                raise _error(made.rejection) from error
            raise
        if made.rejection:  # the certificate became valid before OpenSSL looked at the clock
            made.close()
            raise _error(made.rejection)
        return made


def _ascii(name: str | bytes | None) -> str:
    if isinstance(name, str):
        name = without_zone(name).encode("idna")
    return name.decode("ascii") if name else ""


def _error(reason: str) -> ssl.SSLCertVerificationError:
    error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL.value, reason)
    # OpenSSL's errors have these attributes.
    error.library = "SSL"
    error.reason = "CERTIFICATE_VERIFY_FAILED"
    error.verify_message = reason
    return error


def allow_short_keys(context: ssl.SSLContext) -> None:
    """Allow RSA keys of 1024 bits, as etcd does.  The cipher suites stay the same."""
    ciphers = [cipher["name"] for cipher in context.get_ciphers() if cipher["protocol"] != "TLSv1.3"]
    context.set_ciphers(":".join((*ciphers, "@SECLEVEL=1")))
