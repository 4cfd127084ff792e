"""Settings of the gRPC proxy."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from actcd.net.http_proxy import DIRECT, Proxies

if TYPE_CHECKING:
    import ssl
    from collections.abc import Mapping

    from actcd.net.tls.context import ReloadingValue
    from actcd.services.http.access_control import HttpOptions, Profile

INT32_MAX: Final = 0x7FFFFFFF


@dataclass(frozen=True, slots=True)
class UpstreamTls:
    """TLS for the connections to the members."""

    context: ssl.SSLContext
    certificate: bytes | None = None
    """The certificate that the proxy shows, as PEM."""


@dataclass(frozen=True, slots=True)
class Upstream:
    """Addresses of the members, and how to connect to them."""

    endpoints: tuple[str, ...]
    """Each is ``host:port``, or ``unix:`` and the path of a Unix socket."""
    tls: ReloadingValue[UpstreamTls] | None = None
    sync_interval_s: float = 0.0
    """Interval at which the addresses are updated from the member list; 0: never."""
    keepalive_time_s: float = 0.0
    """0: ping as early as the Python client does."""
    keepalive_timeout_s: float = 20.0
    """It is long, because it ends writes that cannot be repeated.  Health checks move the other calls earlier."""
    keepalive_when_idle: bool = False
    send_bytes_max: int = 1_572_864
    receive_bytes_max: int = INT32_MAX
    proxies: Proxies = DIRECT


@dataclass(frozen=True, slots=True)
class ProxyOptions:
    """How the proxy serves its clients."""

    profiles: Mapping[str, Profile]
    """Jobs of the profiling pages, by name.  Without any, these pages do not exist."""
    namespace: bytes = b""
    leasing_prefix: bytes = b""
    """Prefix of the leasing keys; empty if the proxy owns no keys."""
    advertise_client_url: str = ""
    resolver_prefix: str = ""
    resolver_ttl_s: int = 0
    ordered: bool = False
    """Whether serializable reads never return an older revision than earlier ones."""
    log_calls: bool = False
    read_only: bool = False
    """Whether calls that change the cluster are rejected."""
    http: HttpOptions | None = None
    """With these options, it also serves /version and the JSON gateway, as ``proxy: on`` does."""
    origins: tuple[str, ...] = ()
    """Origins from which browsers may call a listener without `http`."""
    host_name: str = ""
    """Name of this machine, as other proxies show it."""
