"""The listeners for clients, and the one inside the process for extensions."""

from __future__ import annotations

import os
import time
from functools import partial
from typing import TYPE_CHECKING

from actcd.actors.extensions.inprocess import InternalTokenProvider
from actcd.actors.serve.actor import ServeActor
from actcd.actors.serve.options import ActorRefs, ServerOptions, Workers
from actcd.config.auth import BCRYPT_COST_DEFAULT, is_bcrypt_cost
from actcd.config.feature_gates import is_on
from actcd.core.alarms.quota import Quota
from actcd.core.version import RELEASES
from actcd.daemon.listeners.engines import http_options, make_client_engine, make_inside_engine
from actcd.daemon.wiring.token_provider import new_token_provider
from actcd.services.http.access_control import ListenerRole
from actcd.services.server import ApiLimits
from actcd.services.tokens.passwords import Passwords

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.config.urls import Url
    from actcd.daemon.wiring.environment import Wiring
    from actcd.daemon.wiring.storage import StorageActors
    from actcd.net.rpc import Engine
    from actcd.services.interceptors.tracing import StartSpan
    from actcd.services.tokens.provider import TokenProvider

HASHERS_MAX = 4
"""Threads for passwords.  Each hash occupies a processor for tens of milliseconds, and other work needs them, too."""


def spawn_listeners(
    wiring: Wiring, storage: StorageActors, refs: ActorRefs
) -> tuple[list[Address[ServeMessage]], Callable[[], Address[ServeMessage]]]:
    """Return the listeners for clients, and a function that spawns the one for extensions."""
    config, env, member, logger = wiring.config, wiring.env, wiring.config.member, wiring.env.log_of("serve")
    hashers = tuple(wiring.worker() for _ in range(min(os.cpu_count() or 1, HASHERS_MAX)))
    workers = Workers(wiring.worker(), storage.exporter, wiring.worker(), hashers)
    cost = config.auth.bcrypt_cost
    passwords = Passwords(
        cost if is_bcrypt_cost(cost) else BCRYPT_COST_DEFAULT,
        config.own.auth_password_characters_min,
        env.random.randbytes,
        logger,
    )

    def spawn(
        role: ListenerRole,
        make_engine: Callable[..., Engine],
        tokens: TokenProvider,
        trace: StartSpan | None = None,
        urls: Sequence[Url] = (),
    ) -> Address[ServeMessage]:
        return wiring.spawn(
            ServeActor,
            headers=wiring.headers(),
            request_ids=wiring.request_ids(),
            refs=refs,
            workers=workers,
            options=ServerOptions(
                server_version=RELEASES[config.own.emulated_version],
                request_timeout_s=wiring.request_timeout_s,
                slow_request_s=config.logging.warning_unary_request_duration_s,
                election_timeout_s=wiring.election_timeout_s,
                limits=ApiLimits(member.max_request_bytes, member.max_txn_ops),
                quota=Quota(member.quota_backend_bytes),
                http=http_options(config, role, logger, urls),
                client_cert_auth=config.security.client_cert_auth,
                revokes_first=is_on(member.feature_gates, "PriorityRequest"),
                stops_on_defragment=is_on(member.feature_gates, "StopGRPCServiceOnDefrag"),
                has_rates=bool(urls),
            ),
            passwords=passwords,
            tokens=tokens,
            make_engine=make_engine,
            make_export=partial(env.disk.make_export, with_checkpoints=False),
            clock=env.clock,
            thread_s=time.thread_time,
            logger=logger,
            trace=trace,
        )

    clients = [
        spawn(
            listener.serves,
            partial(make_client_engine, config, listener, fatal=env.host.crashed, logger=logger),
            new_token_provider(config.auth, env.clock, env.random, logger),
            env.trace,
            listener.urls,
        )
        for listener in env.listeners.clients
    ]
    inside = partial(make_inside_engine, config, fatal=env.host.crashed, logger=logger)
    return clients, partial(spawn, ListenerRole.GRPC, inside, InternalTokenProvider())
