"""The handle of a member that server.py has launched: it opens the member to peers and clients, and stops it."""

from __future__ import annotations

from concurrent.futures import FIRST_COMPLETED, wait
from typing import TYPE_CHECKING

from actcd.actors.messages.serve import StartServing
from actcd.core.types import MemberId
from actcd.daemon.listeners.engines import client_places
from actcd.daemon.reload import ReloadNow
from actcd.daemon.shutdown import stop_serving
from actcd.services.http.access_control import ListenerRole

if TYPE_CHECKING:
    from collections.abc import Callable
    from contextlib import ExitStack

    import structlog

    from actcd.config.schema import Config
    from actcd.daemon.process.actor_system import ThreadActorSystem
    from actcd.daemon.process.ticker import Ticker
    from actcd.daemon.wiring.member import MemberActors
    from actcd.wal.codec import Metadata

TRAFFIC = {ListenerRole.ALL: "grpc+http", ListenerRole.GRPC: "grpc", ListenerRole.HTTP: "http"}


class RunningMember:
    """A member whose actors run.  Its methods belong to one thread, which also waits on the host."""

    def __init__(
        self,
        config: Config,
        logger: structlog.stdlib.BoundLogger,
        host: ThreadActorSystem,
        ticker: Ticker,
        node: MemberActors,
        resources: ExitStack,
        metadata: Metadata,
    ) -> None:
        """*resources* releases the resources of the actors: listeners, store, data directory."""
        self._config = config
        self._logger = logger
        self._host = host
        self.ticker = ticker
        """The ticker of its actors."""
        self.metrics = node.metrics
        self._node = node
        self._resources = resources
        self.member_id = MemberId(metadata.node_id)
        self.cluster_id = metadata.cluster_id

    def open(self, given_up: Callable[[], bool]) -> bool:
        """Serve peers immediately, and clients once this member is published, or its disk is too full for that.

        In etcd, these steps are `servePeers` and `serveClients`.  Return False if *given_up* returns true before
        clients are served.  Raises CorruptionError or V2KeysExist; the caller must then call stop().
        """
        config, logger = self._config, self._logger
        self._node.peers.tell(StartServing())
        for peer_url in config.member.listen_peer_urls:
            logger.info("serving peer traffic", address=str(peer_url))
        for client, (_, serves) in zip(self._node.clients, client_places(config), strict=True):
            # Serve /livez and /metrics early, so that a seat can be monitored while it waits for a majority.
            if serves is ListenerRole.METRICS and config.seats.members:
                client.tell(StartServing(is_early=True))
        node = self._node
        for any_of in (
            (node.published, node.disk_full_at_start),
            (node.may_serve,),
            (node.revisions_agree, node.disk_full_at_start),
            (node.secured, node.disk_full_at_start),
        ):
            while not given_up() and not self._host.retired:
                self._host.exit_if_crashed()
                if done := wait(any_of, 0.1, FIRST_COMPLETED).done:
                    done.pop().result()
                    break
            else:
                return False
        for client in self._node.clients:
            client.tell(StartServing())
        node.extensions.start()
        logger.info("ready to serve client requests")
        logger.info("grpc service status changed", service="", status="SERVING")  # Testcontainers waits for it
        self._log_client_addresses()
        return True

    def reload(self) -> None:
        """Read the configuration file again now, if there is one.  Can be called in signal handlers."""
        if self._node.reloader is not None:
            self._node.reloader.tell(ReloadNow())

    def _log_client_addresses(self) -> None:
        logger = self._logger
        for url, serves in ((url, serves) for urls, serves in client_places(self._config) for url in urls):
            if serves is ListenerRole.METRICS:
                logger.info("serving metrics and health", address=str(url))
                continue
            traffic = TRAFFIC[serves]
            if url.secure:
                logger.info("serving client traffic securely", traffic=traffic, address=str(url))
            else:
                logger.info(
                    "serving client traffic insecurely; this is strongly discouraged!",
                    traffic=traffic,
                    address=str(url),
                )
            logger.info("listening for client requests on", address=str(url))

    def stop(self, signal: str = "", *, patient: bool = True) -> None:
        """Let calls in flight end, then stop everything in order.

        If not *patient*, calls in flight get no response, and the other members are not notified.  After an
        exception, actors may still use the store: call abandon(), or end the process.
        """
        self._logger.info("stopping", signal=signal)
        stop_serving(self._node, patient=patient)
        self.ticker.stop()
        self._host.stop()
        self._resources.close()
        self._logger.info("stopped")

    def abandon(self) -> None:
        """Release everything after a crash, like the end of a process: nothing is flushed."""
        stop_serving(self._node, patient=False)
        with self._resources:
            self.ticker.stop()
            self._host.abandon()
