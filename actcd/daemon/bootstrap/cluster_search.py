"""How a member without data finds its cluster: by DNS, by asking the other members, and by a discovery service."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.config.validation import validate_bootstrap
from actcd.daemon.bootstrap.discovery import ClusterDiscoveryError, discover_by_srv, discover_by_token, discovers
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.existing_cluster import fetch_remote_cluster
from actcd.daemon.bootstrap.first_contact import ask_others
from actcd.daemon.bootstrap.founding import consult_extensions
from actcd.daemon.bootstrap.late_names import LateNames
from actcd.daemon.discovery.cancellation import StopToken
from actcd.daemon.listeners.peer_dialer import local_address
from actcd.files.filesystem import PosixFileSystem
from actcd.wal.log import exists

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.config.schema import Config
    from actcd.daemon.bootstrap.datadir import DataDirectory
    from actcd.daemon.bootstrap.existing_cluster import RemoteCluster
    from actcd.daemon.bootstrap.storage import BootstrapEnv
    from actcd.daemon.tls.load import MemberTls
    from actcd.daemon.wiring.extension_loader import Extension
    from actcd.net.http_proxy import Proxies

_NEVER_FOUNDS: Final = (
    "this member has no data, and does not start empty, because found-cluster is never or the list members is empty. "
    "Restore a backup (docs/recovery.md), or correct that setting for a new cluster"
)


class ClusterSearch:
    """The steps of the search, in the order of its methods. Each waits until *given_up*, and then raises Cancelled.

    The steps do nothing for a member that has a log, or that follows the list `members`.
    """

    def __init__(
        self,
        config: Config,
        directory: DataDirectory,
        given_up: Callable[[], bool],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        self.config = config
        """The configuration, with the `initial-cluster` that the steps have found so far."""
        self._directory = directory
        self._given_up = given_up
        self._logger = logger
        self._cancellation = StopToken(given_up)
        self._names = LateNames(self._cancellation, logger)
        self._is_new = not config.seats.members and not exists(directory.wal, PosixFileSystem())
        self._fetch: Callable[..., RemoteCluster | None] = fetch_remote_cluster
        self._found: RemoteCluster | None = None

    def ask_dns(self) -> None:
        """Look up the SRV records, and validate the settings for a new member. Raises ClusterDiscoveryError."""
        if self._is_new:
            self.config = discover_by_srv(self.config, self._logger, self._names.resolve)
            if faults := validate_bootstrap(self.config, self._names.resolve):
                raise ClusterDiscoveryError("; ".join(str(fault) for fault in faults))
        elif discovers(self.config.clustering):
            self._logger.warning("discovery token is ignored since cluster already initialized; valid logs are found")

    def ask_members(self, tls: MemberTls, proxies: Proxies) -> None:
        """Ask the other members for their cluster.

        Call it before this member listens: otherwise two members that start together wait for each other's response.
        """
        address = local_address(self.config)
        self._fetch = partial(fetch_remote_cluster, tls=tls.dialling, local_address=address, proxies=proxies)
        if self._is_new:
            self._found = ask_others(self.config, self._fetch, self._names, self._cancellation, self._logger)

    def ask_services(self, extensions: Sequence[Extension]) -> None:
        """Register at the discovery service. If no cluster exists yet, *extensions* may supply its first data.

        Raises BootstrapError if the member would start empty, and must not.
        """
        if self._is_new:
            self.config = discover_by_token(self.config, self._cancellation, self._logger)
            if self._found is None:
                consult_extensions(self.config, self._directory, extensions, self._given_up, self._logger)
                if self.config.seats.found_cluster == "never" and self._would_start_empty:
                    raise BootstrapError(_NEVER_FOUNDS)

    @property
    def _would_start_empty(self) -> bool:
        joins = self.config.clustering.initial_cluster_state == "existing"
        return not joins and not exists(self._directory.wal, PosixFileSystem())

    def completed(self, env: BootstrapEnv) -> BootstrapEnv:
        """Return *env* with the cluster that was found, the functions that reach other members, and *given_up*."""
        return env._replace(
            found=self._found, fetch_cluster=self._fetch, resolve=self._names.resolve, given_up=self._given_up
        )
