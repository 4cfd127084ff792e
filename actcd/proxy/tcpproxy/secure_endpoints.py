"""Checks that endpoints from DNS present a certificate of the domain before they are used.

DNS answers can be forged, certificates cannot.  Blocks while it connects.  Behaviour: etcd's check of discovered
endpoints, which only connects, without a look at the certificate.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from actcd.net.dialing import connect
from actcd.net.tls.context import TlsConfigurationError, TlsFiles, client_context

if TYPE_CHECKING:
    import ssl
    from collections.abc import Iterable

    from actcd.net.dns_srv import SrvEndpoint

CONNECT_TIMEOUT_S = 5.0


class Checked(NamedTuple):
    """The valid endpoints, and the faults of the others."""

    endpoints: tuple[SrvEndpoint, ...]
    faults: tuple[str, ...]


def validate_secure_endpoints(endpoints: Iterable[SrvEndpoint], domain: str, trusted_ca_file: str) -> Checked:
    """Return those of *endpoints* that present a certificate for *domain*.

    An empty *trusted_ca_file* means the authorities that the operating system trusts.  Raises OSError if the file
    cannot be read.
    """
    try:
        context = client_context(TlsFiles(trusted_ca=Path(trusted_ca_file) if trusted_ca_file else None), None)
    except TlsConfigurationError as error:
        raise OSError(str(error)) from error
    good: list[SrvEndpoint] = []
    faults: list[str] = []
    for endpoint in endpoints:
        fault = _fault(endpoint, domain, context)
        if fault is None:
            good.append(endpoint)
        else:
            faults.append(f'"{endpoint.url}" {fault}')
    return Checked(tuple(good), tuple(faults))


def _fault(endpoint: SrvEndpoint, domain: str, context: ssl.SSLContext) -> str | None:
    if not endpoint.url.startswith("https://"):
        return "is insecure"
    try:
        with (
            connect(endpoint.srv.target, endpoint.srv.port, CONNECT_TIMEOUT_S) as connection,
            context.wrap_socket(connection, server_hostname=domain),
        ):
            return None
    except OSError as error:  # SSLError is one
        return f"failed to dial ({error})"
