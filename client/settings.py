"""The arguments of a client, checked."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.endpoints import Endpoint, read_endpoints
from actcd.client.http2 import LIMITS, Limits

if TYPE_CHECKING:
    import ssl
    from collections.abc import Iterable
    from os import PathLike

TIMEOUT_S: Final = 10.0
CONNECT_TIMEOUT_S: Final = 3.0
USER_AGENT: Final = "actcd-python"


class Settings(NamedTuple):
    """Endpoints, user and TLS files of a client."""

    endpoints: list[Endpoint]
    user: str
    password: str
    timeout_s: float
    """Default timeout of calls."""
    connect_timeout_s: float
    """Timeout for connecting to one endpoint, before the next is tried."""
    ca: str | PathLike[str] | None
    cert: str | PathLike[str] | None
    key: str | PathLike[str] | None
    verify: bool
    server_name: str
    wants_tls: bool
    """For endpoints without a scheme."""
    user_agent: str = USER_AGENT
    limits: Limits = LIMITS

    def context(self, endpoint: Endpoint) -> ssl.SSLContext | None:
        """Return the TLS context for the next connection to *endpoint*, from the current files."""
        if not endpoint.tls:
            return None
        from actcd.client.tls import TlsFiles, make_context

        return make_context(TlsFiles(self.ca, self.cert, self.key, self.verify))

    def endpoints_of(self, given: Iterable[str]) -> list[Endpoint]:
        """Return further endpoints of the same cluster; raises ValueError."""
        return read_endpoints(given, {}, tls=self.wants_tls, server_name=self.server_name)


def read_settings(
    endpoints: str | Iterable[str] | None,
    user: str | None,
    password: str | None,
    timeout_s: float,
    connect_timeout_s: float,
    ca: str | PathLike[str] | None,
    cert: str | PathLike[str] | None,
    key: str | PathLike[str] | None,
    server_name: str,
    *,
    verify: bool,
) -> Settings:
    """Validate the arguments of a client; raises ValueError."""
    wants_tls = ca is not None or cert is not None or not verify
    found = read_endpoints(endpoints, os.environ, tls=wants_tls, server_name=server_name)
    if user and password is None:
        user, colon, password = user.partition(":")
        if not colon:
            raise ValueError("a user has a password: password=..., or user='NAME:PASSWORD'")
    if (password and not user) or (key is not None and cert is None):
        raise ValueError("a password belongs to a user, and a key to a certificate")
    if cert is not None and key is None:
        key = cert
    settings = Settings(
        endpoints=found,
        user=user or "",
        password=password or "",
        timeout_s=timeout_s,
        connect_timeout_s=connect_timeout_s,
        ca=ca,
        cert=cert,
        key=key,
        verify=verify,
        server_name=server_name,
        wants_tls=wants_tls,
        limits=LIMITS,
    )
    if any(endpoint.tls for endpoint in found):
        settings.context(next(endpoint for endpoint in found if endpoint.tls))  # raises ValueError for unreadable files
    return settings
