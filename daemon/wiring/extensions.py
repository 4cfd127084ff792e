"""The supervisor of extensions, and their additions to the client listeners."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.actors.extensions.api import ExtensionInfo
from actcd.actors.extensions.dispatcher import ExtensionDispatcher
from actcd.actors.extensions.lives import ExtensionSpec
from actcd.actors.extensions.supervisor import ExtensionSupervisor
from actcd.services.extension_routes import ExtensionRoutes

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.extension import SupervisorMessage
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.runtime.address import Address
    from actcd.daemon.wiring.environment import Wiring
    from actcd.daemon.wiring.extension_loader import Extension


def spawn_extensions(
    wiring: Wiring,
    raft: Address[RaftMessage],
    metrics: Address[MetricsMessage],
    extensions: Sequence[Extension],
) -> tuple[Address[SupervisorMessage], ExtensionRoutes]:
    """Spawn the supervisor, which starts *extensions* on request.  Return it, and their additions to each listener."""
    env = wiring.env
    kinds = [
        ExtensionSpec(
            ExtensionInfo(
                name=each.name,
                options=each.options,
                member_id=wiring.member_id,
                member_name=wiring.config.member.name,
                logger=env.log.bind(extension=each.name),
                clock=env.clock,
                later=env.ticker.after,
            ),
            make=each.make,
            actor=each.actor,
            observes=each.make.observes_calls,
        )
        for each in extensions
    ]
    supervisor = wiring.spawn(
        ExtensionSupervisor,
        kinds=kinds,
        raft=raft,
        metrics=metrics,
        report=env.report,
        clock=env.clock,
        later=env.ticker.after,
        launch=ExtensionDispatcher.launch,
        logger=env.log_of("extensions"),
    )
    return supervisor, ExtensionRoutes(
        clock=env.clock,
        methods={path: number for number, each in enumerate(extensions) for path in each.make.methods},
        streams={path: number for number, each in enumerate(extensions) for path in each.make.streams},
        pages={path: number for number, each in enumerate(extensions) for path in each.make.pages},
        observes=any(each.make.observes_calls for each in extensions),
    )
