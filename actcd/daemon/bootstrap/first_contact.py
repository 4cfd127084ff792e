"""Decides which peers a member without data asks for its cluster, and for how long."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.daemon.bootstrap.existing_cluster import JOIN_TIMEOUT_S

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.config.schema import Config
    from actcd.daemon.bootstrap.existing_cluster import RemoteCluster
    from actcd.daemon.bootstrap.late_names import LateNames
    from actcd.daemon.discovery.cancellation import CancellationToken


def ask_others(
    config: Config,
    fetch: Callable[..., RemoteCluster | None],
    names: LateNames,
    cancellation: CancellationToken,
    logger: structlog.stdlib.BoundLogger,
) -> RemoteCluster | None:
    """Return the cluster as other members describe it; None if none responds.  Raises Cancelled.

    *fetch* is `fetch_remote_cluster` with this member's TLS files and addresses.  The members of a new cluster need not
    run yet, so only a member that joins logs failures, and waits for the names of the others.
    """
    name = config.member.name
    others = [url for member in config.clustering.initial_cluster if member.name != name for url in member.peer_urls]
    ask = partial(fetch, [str(url) for url in others])
    if config.clustering.initial_cluster_state != "existing":
        return cancellation.wait_for(ask)
    logged: set[tuple[str, str]] = set()

    def complain(url: str, reason: str) -> None:
        if (url, reason) not in logged:
            logged.add((url, reason))
            logger.warning("failed to get cluster response", address=url, reason=reason)

    while True:
        missing = names.missing(url.host for url in others if not url.is_unix)
        found = cancellation.wait_for(partial(ask, timeout_s=JOIN_TIMEOUT_S, with_versions=True, complain=complain))
        if found is not None or not names.pause(missing):
            return found
