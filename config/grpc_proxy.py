"""Flags of ``actcd grpc-proxy start``, and etcd's rules for them.

The program itself is in cli/serve/grpc_proxy.py.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from actcd.config.setting import flag
from actcd.config.value_types import (
    DURATION_S,
    READ_PATH,
    SIGNED,
    SWITCH,
    TEXT,
    UNSIGNED,
    UNSIGNED_32,
    WRITTEN_PATH,
    choice,
)

if TYPE_CHECKING:
    from collections.abc import Iterator

INT32_MAX = 0x7FFFFFFF
UINT32_MAX = 0xFFFFFFFF
VERSION = choice("TLS1.2", "TLS1.3", "", rule='unexpected TLS version "{value}" (must be one of: TLS1.2, TLS1.3)')


@dataclass(frozen=True, slots=True)
class ProxyFlags:
    """The values of the flags."""

    listen_addr: str = flag("Address to listen on.", TEXT, "127.0.0.1:23790")
    endpoints: str = flag("Client addresses of the members, separated by commas.", TEXT, "127.0.0.1:2379", adds_up=True)
    endpoints_auto_sync_interval: float = flag(
        "Interval at which the members' addresses are updated; 0 for never.", DURATION_S, 0.0
    )
    discovery_srv: str = flag("Domain whose SRV records list the members, instead of --endpoints.", TEXT, "")
    discovery_srv_name: str = flag("Suffix of the service's name in those records.", TEXT, "")
    insecure_discovery: bool = flag(
        "Whether to use members from DNS without verifying their certificates first.", SWITCH, False
    )
    metrics_addr: str = flag("URL of an additional listener for the HTTP pages only, such as /metrics.", TEXT, "")
    advertise_client_url: str = flag(
        "Address at which clients reach this proxy; member lists have it instead of the members, unless it is empty.",
        TEXT,
        "127.0.0.1:23790",
    )
    resolver_prefix: str = flag("Key prefix under which proxies register themselves and find each other.", TEXT, "")
    resolver_ttl: int = flag("Seconds after which the registration of a stopped proxy expires.", SIGNED, 0)
    namespace: str = flag("Prefix that the proxy adds to all keys of its clients.", TEXT, "")
    data_dir: str = flag("Directory of the certificates that --auto-tls generates.", WRITTEN_PATH, "default.proxy")
    enable_pprof: bool = flag("Whether to show profiles below /debug/pprof/.", SWITCH, False)
    max_send_bytes: int = flag("Maximum size of a message to a member, in bytes; 0 for no limit.", SIGNED, 1_572_864)
    max_recv_bytes: int = flag("Maximum size of a message from a member, in bytes; 0 for no limit.", SIGNED, INT32_MAX)
    dial_keepalive_time: float = flag("Silence after which a member is pinged; 0 for 1 s.", DURATION_S, 0.0)
    dial_keepalive_timeout: float = flag("Timeout of a ping to a member.", DURATION_S, 20.0)
    permit_without_stream: bool = flag("Whether to ping the members even without open calls.", SWITCH, False)
    grpc_keepalive_min_time: float = flag(
        "Minimum interval of clients' pings; clients that ping more often are disconnected.", DURATION_S, 5.0
    )
    grpc_keepalive_interval: float = flag("Interval of pings to clients; 0 for never.", DURATION_S, 7200.0)
    grpc_keepalive_timeout: float = flag("Timeout of a ping to a client; 0 for none.", DURATION_S, 20.0)
    max_concurrent_streams: int = flag("Maximum number of concurrent calls on one connection.", UNSIGNED_32, UINT32_MAX)
    cert: str = flag("Client certificate for connections to the members.", READ_PATH, "")
    key: str = flag("Key of that certificate.", READ_PATH, "")
    cacert: str = flag("CA certificate that verifies the members.", READ_PATH, "")
    insecure_skip_tls_verify: bool = flag(
        "Whether to accept any certificate of the members; for tests only.", SWITCH, False
    )
    cert_file: str = flag("Server certificate for clients.", READ_PATH, "")
    key_file: str = flag("Key of that certificate.", READ_PATH, "")
    trusted_ca_file: str = flag(
        "CA certificate that verifies clients, who then must have a certificate.", READ_PATH, ""
    )
    client_crl_file: str = flag("Certificate revocation list for clients.", READ_PATH, "")
    listen_cipher_suites: str = flag("Cipher suites for clients, separated by commas.", TEXT, "", adds_up=True)
    auto_tls: bool = flag("Whether to generate a server certificate.", SWITCH, False)
    self_signed_cert_validity: int = flag("Validity of the generated certificate, in years.", UNSIGNED, 1)
    tls_min_version: str = flag("Oldest TLS version for clients: TLS1.2 or TLS1.3.", VERSION, "TLS1.2")
    tls_max_version: str = flag("Newest TLS version for clients; empty for the newest available.", VERSION, "")
    experimental_serializable_ordering: bool = flag(
        "Whether serializable reads through this proxy are guaranteed not to return older data than before.",
        SWITCH,
        False,
    )
    experimental_leasing_prefix: str = flag(
        "Key prefix for leasing: the proxy owns keys that are read through it, and answers further reads itself.",
        TEXT,
        "",
    )
    experimental_enable_grpc_logging: bool = flag("Whether to log every call.", SWITCH, False)
    proxy_from_environment: bool = flag(
        "Whether connections to the members follow HTTPS_PROXY and NO_PROXY, as in etcd.", SWITCH, False
    )
    debug: bool = flag("Whether to log debug messages.", SWITCH, False)

    def refusals(self) -> Iterator[str]:
        """Yield the violated rules between flags, with etcd's texts where etcd has the rule."""
        if self.resolver_prefix and self.resolver_ttl < 1:
            yield f"invalid resolver-ttl {self.resolver_ttl}"
        if not self.resolver_prefix and self.resolver_ttl > 0:
            yield f'invalid resolver-prefix "{self.resolver_prefix}"'
        if self.resolver_prefix and not self.advertise_client_url:
            yield f'invalid advertise-client-url "{self.advertise_client_url}"'
        if self.auto_tls and not self.self_signed_cert_validity:
            yield "selfSignedCertValidity is invalid,it should be greater than 0"
        if self.tls_max_version and (self.tls_min_version or "TLS1.2") > self.tls_max_version:
            yield f"min version ({self.tls_min_version}) is greater than max version ({self.tls_max_version})"
        if self.tls_min_version == "TLS1.3" and self.listen_cipher_suites:
            yield "cipher suites cannot be configured when only TLS1.3 is enabled"
        for name in ("endpoints_auto_sync_interval", "dial_keepalive_time", "dial_keepalive_timeout"):
            if getattr(self, name) < 0:
                yield f"--{name.replace('_', '-')} must not be negative"
        for name in ("max_send_bytes", "max_recv_bytes"):
            if not 0 <= getattr(self, name) <= INT32_MAX:
                yield f"--{name.replace('_', '-')} must be between 0 and {INT32_MAX}"
        if bool(self.cert) != bool(self.key):
            yield "--cert and --key belong together"
        if bool(self.cert_file) != bool(self.key_file):
            yield "--cert-file and --key-file belong together"
        if self.trusted_ca_file and not (self.cert_file or self.auto_tls):
            yield "--trusted-ca-file needs --cert-file or --auto-tls"
        if self.client_crl_file and not self.trusted_ca_file:
            yield "--client-crl-file checks no client without --trusted-ca-file: add that flag, or remove this one"
        if not any(endpoint for endpoint in self.endpoints.split(",")) and not self.discovery_srv:
            yield "no endpoints found"
