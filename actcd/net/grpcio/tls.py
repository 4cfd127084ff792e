"""TLS for the grpcio engine, with the native engine's files, which are reloaded when they change.

grpcio cannot check allowed names and revocation lists, so the configuration rejects these settings with this engine.
"""

from __future__ import annotations

import ssl
from functools import lru_cache
from typing import TYPE_CHECKING, Any

import grpc

from actcd.net.grpcio.internals import auth_context
from actcd.net.tls.certificates import common_name_in

if TYPE_CHECKING:
    from actcd.net.grpcio.internals import Call
    from actcd.net.tls.context import Loaded, ServerTls


def credentials(tls: ServerTls) -> grpc.ServerCredentials:
    """Return the credentials of a listener.

    grpcio asks for the certificates at each handshake, on a thread of its own.
    """
    used = tls.loaded()

    def renewed() -> grpc.ServerCertificateConfiguration | None:
        nonlocal used
        found = tls.loaded()
        if found is used:
            return None
        used = found
        return _configuration(found)

    # The type stubs declare it differently.
    make: Any = grpc.dynamic_ssl_server_credentials
    made: grpc.ServerCredentials = make(_configuration(used), renewed, used.authorities is not None)
    return made


def _configuration(loaded: Loaded) -> grpc.ServerCertificateConfiguration:
    assert loaded.pair is not None, "a server has a certificate"
    return grpc.ssl_server_certificate_configuration([(loaded.pair.key, loaded.pair.certificate)], loaded.authorities)


def common_name_of(call: Call) -> str | None:
    """Return the CN of the client's verified certificate, as the native engine reads it.

    grpcio's own reading would name another user: it takes the first of several CNs, and ends one at a zero byte.
    """
    certificates = auth_context(call).get(b"x509_pem_cert")
    return _common_name(certificates[0]) if certificates else None


@lru_cache(maxsize=4096)
def _common_name(pem: bytes) -> str | None:
    from actcd.net.tls.chains import Certificate, Rejected  # slow to import, and only needed with TLS

    try:
        return common_name_in(Certificate(ssl.PEM_cert_to_DER_cert(pem.decode())).names())
    except Rejected:
        return None
