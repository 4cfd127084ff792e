"""Runs the actors of a seat that is not a member."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from actcd.actors.seat.actor import SeatActor
from actcd.actors.seat.lobby import LobbyActor
from actcd.daemon.listeners.engines import PeerListener, client_places, client_security, make_peer_engine, peer_security
from actcd.daemon.listeners.peer_dialer import peer_client
from actcd.daemon.listeners.sockets import listen
from actcd.daemon.process.ticker import Ticker
from actcd.daemon.shutdown import close_listeners
from actcd.daemon.tls.load import load_member_tls
from actcd.daemon.wiring.environment import Spawner, ticking_loop
from actcd.services.http.access_control import ListenerRole

if TYPE_CHECKING:
    import socket
    from collections.abc import Iterator

    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.config.schema import Config
    from actcd.config.urls import Url
    from actcd.daemon.process.actor_system import ThreadActorSystem
    from actcd.daemon.reload import ConfigFile, ReloadNow
    from actcd.daemon.wiring.environment import SeatEnv
    from actcd.net.rpc import Engine, HttpHandler

TICK_S = 0.05


@contextmanager
def lobby(
    config: Config,
    seat: SeatEnv,
    file: ConfigFile | None,
    host: ThreadActorSystem,
    logger: structlog.stdlib.BoundLogger,
) -> Iterator[Address[ReloadNow] | None]:
    """Run them on *host* during this context, which has the actor that reloads the *file*. Raises one of REFUSALS."""
    tls = load_member_tls(config, logger)
    with ExitStack() as resources:

        def opened(url: Url) -> socket.socket:
            all_urls = [*config.member.listen_peer_urls, *config.metrics.listen_metrics_urls]
            return resources.enter_context(listen(url, reuse_port=config.member.socket_reuse_port, beside=all_urls))

        peers = [PeerListener(opened(url), peer_security(config, url, tls)) for url in config.member.listen_peer_urls]
        probes = [
            PeerListener(opened(urls[0]), client_security(config, urls, serves, tls))
            for urls, serves in client_places(config)
            if serves is ListenerRole.METRICS
        ]

        def make_engines(for_peers: HttpHandler, for_probes: HttpHandler) -> list[Engine]:
            pairs = ((for_peers, peers), (for_probes, probes))
            return [
                make_peer_engine(http, None, listeners, config.security.cors, host.crashed, logger)
                for http, listeners in pairs
            ]

        ticker = Ticker(host.clock, TICK_S)
        spawner = Spawner(host, ticker, shares_loop=config.own.dispatcher == "loop")
        resources.callback(host.stop)
        sockets = spawner.spawn(LobbyActor, client=peer_client(config, tls.dialling, logger), make_engines=make_engines)
        resources.callback(close_listeners, [sockets], 0.0)
        actor = spawner.spawn(
            SeatActor,
            own=seat.own,
            policy=seat.policy,
            free_bytes=seat.free_bytes,
            backup=seat.backup,
            member=None,
            peers=sockets,
            process=seat.process,
            clock=host.clock,
            logger=logger.bind(actor="seat"),
        )
        reloader = spawner.follow(file, logger.bind(actor="reload"), [seat.process])
        ticker.listen(actor)
        ticker.start(host.loop(ticking_loop(config)))
        resources.callback(ticker.stop)
        yield reloader
