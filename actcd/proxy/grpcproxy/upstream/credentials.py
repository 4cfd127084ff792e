"""The proxy's client certificate, which must not identify a user.

The proxy forwards the tokens of its clients.  If a call has no token, members with ``client-cert-auth`` take the common
name of the connection's certificate as the user.  With a common name in the proxy's certificate, all its clients
without a token would act as that user.  Therefore such a certificate is rejected, as in etcd's proxy: at the start, and
when it replaces another one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.x509.oid import NameOID

from actcd.net.tls.context import TlsConfigurationError, client_context, client_pair
from actcd.proxy.grpcproxy.settings import UpstreamTls

if TYPE_CHECKING:
    from actcd.net.tls.context import TlsFiles


def upstream_tls(files: TlsFiles) -> UpstreamTls:
    """Load *files*.  Raises TlsConfigurationError, also if the certificate has a common name."""
    shown = files.client_certificate or files.certificate
    pair = client_pair(files)
    if pair is not None:
        name = common_name(pair.certificate)
        if name:
            raise TlsConfigurationError(f"cert has non empty Common Name ({name}): {shown}")
    context = client_context(files, pair)
    context.set_alpn_protocols(["h2"])
    return UpstreamTls(context, None if pair is None else pair.certificate)


def common_name(certificate: bytes) -> str:
    """Return the common name of the first certificate in a PEM file; empty if it has none.

    Raises TlsConfigurationError.
    """
    try:
        subject = x509.load_pem_x509_certificate(certificate).subject
    except ValueError as error:
        raise TlsConfigurationError(f"cannot read the certificate for the members: {error}") from error
    return ", ".join(str(each.value) for each in subject.get_attributes_for_oid(NameOID.COMMON_NAME) if each.value)
