"""Creates the TLS configuration of a member from the security section, for clients and for peers."""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import structlog

from actcd.config.schema import CERTIFICATES
from actcd.config.tls import clients_side, openssl_suites, peers_side
from actcd.config.urls import parse_url
from actcd.daemon.tls.self_signed import self_signed
from actcd.inputs.paths import exists
from actcd.net.tls.context import ClientTls, ServerTls, TlsConfigurationError, TlsFiles

if TYPE_CHECKING:
    from actcd.config.schema import Config
    from actcd.config.tls import TlsSettings
    from actcd.config.urls import Url
    from actcd.daemon.tls.flaws import Flaw

FIXTURES = "fixtures"
"""Folder in the data directory for generated certificates."""


class MemberTls(NamedTuple):
    """The TLS configuration of one member.  None for sides without a TLS listener."""

    clients: ServerTls | None
    peers: ServerTls | None
    dialling: ClientTls
    """For connections to peers with https URLs."""


def load_member_tls(config: Config, logger: structlog.stdlib.BoundLogger, model: Path | None = None) -> MemberTls:
    """Load and check all files, and generate the requested certificates; root does that as the owner of *model*.

    Raises TlsConfigurationError or SelfSignedError.
    """
    member = config.member
    client_urls = (*member.listen_client_urls, *member.listen_client_http_urls)
    clients = clients_side(config)
    peers = peers_side(config)
    client_files = tls_files(config, clients)
    peer_files = tls_files(config, peers)
    if clients.self_signed:
        client_files = _with_made(config, client_files, "client", client_urls, logger, model)
    if peers.self_signed:
        peer_files = _with_made(config, peer_files, "peer", member.listen_peer_urls, logger, model)
    for side, path in unused_missing_files(config).items():
        logger.warning("a TLS file is missing or inaccessible, but no URL needs it", tls=side, path=str(path))
    tls = _load(config, client_files, peer_files, logger)
    for flaw in certificate_flaws(config):
        logger.warning("a TLS file has a certificate that handshakes reject", path=str(flaw.path), reason=flaw.reason)
    return tls


def certificate_flaws(config: Config) -> list[Flaw]:
    """Return the flaws in the configured files of the sides that listen with TLS."""
    found: list[Flaw] = []
    for side, urls, for_peers in (
        (clients_side(config), _client_urls(config), False),
        (peers_side(config), config.member.listen_peer_urls, True),
    ):
        if any(url.secure for url in urls):
            from actcd.daemon.tls.flaws import flaws_of  # loads a large library, which only TLS needs

            found += flaws_of(tls_files(config, side), for_peers=for_peers)
    return list({(each.path, each.reason): each for each in found}.values())  # both sides may use one file


def _client_urls(config: Config) -> tuple[Url, ...]:
    member = config.member
    return (*member.listen_client_urls, *member.listen_client_http_urls, *config.metrics.listen_metrics_urls)


def _load(config: Config, clients: TlsFiles, peers: TlsFiles, logger: structlog.stdlib.BoundLogger) -> MemberTls:
    """Load the files that the member's URLs need."""
    _expect_own_files(config)
    member = config.member
    client_log, peer_log = logger.bind(tls="client"), logger.bind(tls="peer")

    def serving(files: TlsFiles, log: structlog.stdlib.BoundLogger, *urls: Url) -> ServerTls | None:
        is_not_generated = files.anonymous and files.certificate is None  # only in a check
        return ServerTls(files, log) if any(url.secure for url in urls) and not is_not_generated else None

    client_urls = _client_urls(config)
    return MemberTls(
        serving(clients, client_log, *client_urls),
        serving(peers._replace(rejects_users=True), peer_log, *member.listen_peer_urls),
        ClientTls(peers._replace(server_name=_domain(config)), peer_log, lazy="peer" in unused_missing_files(config)),
    )


def _expect_own_files(config: Config) -> None:
    """Raise TlsConfigurationError if the folder of the setting `certificates` lacks one of this member's files."""
    folder, peers = config.security.certificates, peers_side(config)
    files = (peers.trusted_ca_file, peers.cert_file, peers.key_file) if folder else ()
    if missing := [path for path in files if not exists(path)]:
        raise TlsConfigurationError(
            f"{CERTIFICATES}: this machine lacks {', '.join(missing)}. Create the files of all members with one "
            "`actcd cert --config-file FILE`, and copy them as it says"
        )


def unused_missing_files(config: Config) -> dict[str, Path]:
    """Return the first missing file of each side, "client" and "peer", whose URLs are all without TLS."""
    member, clustering = config.member, config.clustering
    client_urls = _client_urls(config)
    peer_urls = (*member.listen_peer_urls, *(url for each in clustering.initial_cluster for url in each.peer_urls))
    peer_urls += tuple(parse_url(seat.url) for seat in config.seats.members)
    missing: dict[str, Path] = {}
    for name, side, urls in (("client", clients_side(config), client_urls), ("peer", peers_side(config), peer_urls)):
        if not any(url.secure for url in urls):
            for path in tls_files(config, side):
                if isinstance(path, Path) and not os.path.exists(path):  # noqa: PTH110 - hides errors: no URL needs it
                    missing.setdefault(name, path)
    return missing


def _domain(config: Config) -> str:
    """Return the domain that the certificates of members from DNS must contain; empty with a CA of their own.

    An attacker who forges DNS answers can name any host that they have a certificate for.  Behaviour: etcd's
    ``discovery-srv``, which omits this check after a restart.
    """
    return "" if config.security.peer_trusted_ca_file else config.clustering.discovery_srv


def check_files(config: Config) -> None:
    """Raise TlsConfigurationError if a start would.  Generates no certificates."""
    clients, peers = (tls_files(config, side) for side in (clients_side(config), peers_side(config)))
    _load(config, clients, peers, structlog.get_logger())


def tls_files(config: Config, side: TlsSettings) -> TlsFiles:
    """Return the files and options of one *side* of the section."""
    return TlsFiles(
        certificate=_path(side.cert_file),
        key=_path(side.key_file),
        client_certificate=_path(side.client_cert_file),
        client_key=_path(side.client_key_file),
        trusted_ca=_path(side.trusted_ca_file),
        revoked=_path(side.crl_file),
        client_certificate_required=side.client_cert_auth,
        common_names=side.allowed_cn,
        host_names=side.allowed_hostname,
        anonymous=side.self_signed,
        version_min=config.security.tls_min_version or "TLS1.2",
        version_max=config.security.tls_max_version,
        cipher_suites=openssl_suites(config),
    )


def _with_made(
    config: Config,
    files: TlsFiles,
    name: str,
    urls: tuple[Url, ...],
    logger: structlog.stdlib.BoundLogger,
    model: Path | None,
) -> TlsFiles:
    hosts = [url.host.rpartition(":")[0] if url.is_unix else url.host for url in urls]
    folder = Path(config.member.data_dir).absolute() / FIXTURES / name
    years = config.security.self_signed_cert_validity_years
    certificate, key = self_signed(folder, [host for host in hosts if host], years, logger, model)
    return files.with_certificate(certificate, key)


def _path(text: str) -> Path | None:
    return Path(text) if text else None
