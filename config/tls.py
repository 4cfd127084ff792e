"""Rules between the settings of etcd's security section, and the table of cipher suites.

validation.py calls ``tls_faults`` and ``tls_warnings``.  The certificates and keys are checked where they are loaded.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.config.config_warnings import ConfigWarning
from actcd.config.errors import Fault
from actcd.config.urls import DEFAULT_CLIENT_URLS, parse_url

if TYPE_CHECKING:
    from collections.abc import Iterator

    from actcd.config.schema import Config
    from actcd.config.urls import Url

CIPHER_SUITES = {
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256": "ECDHE-ECDSA-AES128-GCM-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256": "ECDHE-RSA-AES128-GCM-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": "ECDHE-ECDSA-AES256-GCM-SHA384",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384": "ECDHE-RSA-AES256-GCM-SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305": "ECDHE-ECDSA-CHACHA20-POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305": "ECDHE-RSA-CHACHA20-POLY1305",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256": "ECDHE-ECDSA-AES128-SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256": "ECDHE-RSA-AES128-SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA": "ECDHE-ECDSA-AES128-SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA": "ECDHE-RSA-AES128-SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA": "ECDHE-ECDSA-AES256-SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA": "ECDHE-RSA-AES256-SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256": "AES128-GCM-SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384": "AES256-GCM-SHA384",
    "TLS_RSA_WITH_AES_128_CBC_SHA256": "AES128-SHA256",
    "TLS_RSA_WITH_AES_128_CBC_SHA": "AES128-SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA": "AES256-SHA",
}
"""Cipher suites for TLS 1.2: IANA's names, which etcd's flag uses, to OpenSSL's."""

TLS_13_SUITES = frozenset({"TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"})
"""Cipher suites of TLS 1.3, which Go and OpenSSL always offer.  Naming them does not affect TLS 1.2."""

WEAK_SUITES = frozenset(
    {
        "TLS_RSA_WITH_RC4_128_SHA",
        "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
        "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
        "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
        "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    }
)
"""Suites that etcd still accepts, but OpenSSL no longer supports."""


class TlsSettings(NamedTuple):
    """The TLS settings of one side, clients or peers, with common names."""

    prefix: str
    """Prefix of the side's flags."""
    cert_file: str
    key_file: str
    client_cert_file: str
    client_key_file: str
    trusted_ca_file: str
    client_cert_auth: bool
    crl_file: str
    allowed_cn: tuple[str, ...]
    allowed_hostname: tuple[str, ...]
    skip_client_san_verification: bool
    auto: bool

    @property
    def self_signed(self) -> bool:
        """Whether the certificate is generated at the start."""
        return self.auto and not self.cert_file and not self.key_file

    @property
    def has_certificate(self) -> bool:
        """Whether there is a certificate, so that TLS can be served."""
        return self.auto or bool(self.cert_file or self.key_file)

    @property
    def requires_certificates(self) -> bool:
        """Whether connecting clients or peers must have a certificate."""
        return self.client_cert_auth or bool(self.trusted_ca_file)

    @property
    def protections(self) -> dict[str, bool]:
        """Whether each check of the other side's certificate is asked for, by its key in the file."""
        has_names = bool(self.allowed_cn or self.allowed_hostname)
        return {
            "client-cert-auth": self.requires_certificates,
            "trusted-ca-file": bool(self.trusted_ca_file),
            "crl-file": bool(self.crl_file),
            "allowed-cn": has_names,
            "allowed-hostname": has_names,
        }


def clients_side(config: Config) -> TlsSettings:
    """Return the TLS settings for clients."""
    security = config.security
    return TlsSettings(
        "",
        security.cert_file,
        security.key_file,
        security.client_cert_file,
        security.client_key_file,
        security.trusted_ca_file,
        security.client_cert_auth,
        security.client_crl_file,
        security.client_cert_allowed_cn,
        security.client_cert_allowed_hostname,
        security.client_skip_client_san_verification,
        security.auto_tls,
    )


def peers_side(config: Config) -> TlsSettings:
    """Return the TLS settings for peers."""
    security = config.security
    return TlsSettings(
        "peer-",
        security.peer_cert_file,
        security.peer_key_file,
        security.peer_client_cert_file,
        security.peer_client_key_file,
        security.peer_trusted_ca_file,
        security.peer_client_cert_auth,
        security.peer_crl_file,
        security.peer_cert_allowed_cn,
        security.peer_cert_allowed_hostname,
        security.peer_skip_client_san_verification,
        security.peer_auto_tls,
    )


def openssl_suites(config: Config) -> tuple[str, ...] | None:
    """Return OpenSSL's names of the suites for TLS 1.2; None for the defaults, an empty tuple for no TLS 1.2."""
    names = config.security.cipher_suites
    return tuple(CIPHER_SUITES[name] for name in names if name in CIPHER_SUITES) if names else None


def tls_faults(config: Config) -> Iterator[Fault]:
    """Yield the faults of the security section."""
    security = config.security
    oldest, newest = security.tls_min_version or "TLS1.2", security.tls_max_version
    if newest and oldest > newest:
        rule = f"min version ({oldest}) is greater than max version ({newest})"
        yield Fault("--tls-min-version", oldest, rule)
    if security.cipher_suites and oldest == "TLS1.3":
        rule = "cipher suites cannot be configured when only TLS1.3 is enabled"
        yield Fault("--cipher-suites", ",".join(security.cipher_suites), rule)
    elif security.cipher_suites and newest == "TLS1.2" and not openssl_suites(config):
        rule = "these cipher suites cannot be used with TLS1.2, the newest allowed version"
        yield Fault("--cipher-suites", ",".join(security.cipher_suites), rule)
    for side in (clients_side(config), peers_side(config)):
        yield from _side_faults(side, security.self_signed_cert_validity_years)
    yield from _urls_without_certificate(config)
    if not security.certificates:  # which has its own rules for URLs
        yield from _idle_protections(config)


def _side_faults(side: TlsSettings, validity_years: int) -> Iterator[Fault]:
    prefix = side.prefix
    if bool(side.cert_file) != bool(side.key_file):
        rule = f"KeyFile and CertFile must both be present[key: {side.key_file}, cert: {side.cert_file}]"
        yield Fault(f"--{prefix}cert-file", side.cert_file, rule)
    if bool(side.client_cert_file) != bool(side.client_key_file):
        rule = (
            "ClientKeyFile and ClientCertFile must both be present or both absent: "
            f"key: {side.client_key_file}, cert: {side.client_cert_file}]"
        )
        yield Fault(f"--{prefix}client-cert-file", side.client_cert_file, rule)
    if side.allowed_cn and side.allowed_hostname:
        names, hosts = (" ".join(f'"{name}"' for name in each) for each in (side.allowed_cn, side.allowed_hostname))
        rule = f"AllowedCNs and AllowedHostnames are mutually exclusive (cns=[{names}], hostnames=[{hosts}])"
        yield Fault(f"--{prefix}cert-allowed-hostname", ",".join(side.allowed_hostname), rule)
    if not side.self_signed:
        return
    if validity_years == 0:
        yield Fault("--self-signed-cert-validity", "0", "selfSignedCertValidity is invalid,it should be greater than 0")
    if side.requires_certificates or side.crl_file or side.allowed_cn or side.allowed_hostname:
        rule = (
            "a generated certificate is self-signed, and with it etcd verifies no other certificates either, "
            f"whatever the other settings say: set --{prefix}cert-file and --{prefix}key-file, or remove the settings "
            "that verify certificates (client-cert-auth, trusted CA, revocation list, allowed names)"
        )
        yield Fault(f"--{prefix}auto-tls", "true", rule)


def _urls_without_certificate(config: Config) -> Iterator[Fault]:
    """Yield a fault for each URL that requires TLS without a certificate."""
    member = config.member
    if not clients_side(config).has_certificate:
        for name, urls in (
            ("--listen-client-urls", member.listen_client_urls),
            ("--listen-client-http-urls", member.listen_client_http_urls),
        ):
            for url in _secure(urls):
                rule = f"TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme"
                yield Fault(name, str(url), rule)
        for url in _secure(config.metrics.listen_metrics_urls):
            rule = "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"
            yield Fault("--listen-metrics-urls", str(url), rule)
    if not peers_side(config).has_certificate:
        for url in _secure(member.listen_peer_urls):
            rule = f"cannot listen on TLS for {url}: KeyFile and CertFile are not presented (--peer-cert-file)"
            if config.seats.members:
                rule = "the list has https, but no certificate: add the line `certificates: certs`, and run actcd cert"
            yield Fault("--listen-peer-urls", str(url), rule)


def _idle_protections(config: Config) -> Iterator[Fault]:
    """Yield a fault for each side whose checks of certificates apply to no listener."""
    member, listed = config.member, config.seats.members
    client_urls = (*member.listen_client_urls, *member.listen_client_http_urls, *config.metrics.listen_metrics_urls)
    # Without a seat, as when a command reads the members' common file, the URLs that follow from it are not known.
    is_seatless = bool(listed) and member.name not in {seat.name for seat in listed}
    if not is_seatless or member.listen_client_urls != DEFAULT_CLIENT_URLS:
        yield from _idle(clients_side(config), "client", client_urls)
    if not is_seatless and config.own.proxy == "off":  # a proxy has no listener for peers
        side = peers_side(config)
        others = [url for each in config.clustering.initial_cluster for url in each.peer_urls]
        dials_tls = any(url.secure for url in (*others, *(parse_url(seat.url) for seat in listed)))
        if dials_tls and not _secure(member.listen_peer_urls):
            # These also verify the peers that this member connects to.
            side = side._replace(trusted_ca_file="", crl_file="", allowed_cn=(), allowed_hostname=())
        yield from _idle(side, "peer", member.listen_peer_urls)


def _idle(side: TlsSettings, name: str, urls: tuple[Url, ...]) -> Iterator[Fault]:
    given = {
        "client-cert-auth": side.client_cert_auth,
        "trusted-ca-file": side.trusted_ca_file,
        "crl-file": side.crl_file,
        "allowed-cn": side.allowed_cn,
        "allowed-hostname": side.allowed_hostname,
    }
    keys = " and ".join(key for key, value in given.items() if value)
    if not keys or side.self_signed:  # which has a fault of its own
        return
    if not _secure(urls):
        cause, advice = f"no URL in listen-{name}-urls has https", "listen on https"
    elif not side.requires_certificates:
        cause, advice = "no certificate is required", "add trusted-ca-file"
    else:
        return
    rule = f"{keys} would check no {name}, because {cause}: {advice}, or remove what has no effect"
    yield Fault(f"{name}-transport-security", None, rule)


def tls_warnings(config: Config) -> Iterator[ConfigWarning]:
    """Yield warnings about settings that appear safer than they are."""
    for side, auto_key, urls in (
        (clients_side(config), "auto-tls", config.member.listen_client_urls),
        (peers_side(config), "peer-auto-tls", config.member.listen_peer_urls),
    ):
        if side.auto and not side.self_signed:
            yield ConfigWarning("warning", "a certificate is configured, so none is generated", {"key": auto_key})
        for url in () if config.security.certificates else urls:  # without a seat, they are not derived
            if not url.secure and (side.cert_file or side.requires_certificates):
                text = "a URL without TLS does not use the configured certificate and client authentication"
                yield ConfigWarning("warning", text, {"url": str(url)})
    for url in (*config.member.listen_client_urls, *config.member.listen_client_http_urls):
        if not url.secure and not url.is_loopback:
            text = "clients are served without TLS on a network address: anyone on the network can read and write"
            yield ConfigWarning("warning", text, {"url": str(url)})
    for url in config.member.listen_peer_urls:
        if not url.secure and not url.is_loopback:
            text = "peers are served without TLS on a network address: anyone on the network can pose as a member"
            yield ConfigWarning("warning", text, {"url": str(url)})


def _secure(urls: tuple[Url, ...]) -> list[Url]:
    return [url for url in urls if url.secure]
