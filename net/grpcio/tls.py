"""TLS for the grpcio engine, with the native engine's files, which are reloaded when they change.

grpcio cannot check allowed names and revocation lists, so the configuration rejects these settings with this engine.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import grpc

if TYPE_CHECKING:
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
