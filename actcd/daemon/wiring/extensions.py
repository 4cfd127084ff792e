"""The supervisor of extensions, their own listener, and their additions to the client listeners."""

from __future__ import annotations

from functools import partial
from random import Random
from typing import TYPE_CHECKING

from actcd.actors.extensions.cursors import StoreOrigin
from actcd.actors.extensions.directory import Directory
from actcd.actors.extensions.dispatcher import ExtensionDispatcher
from actcd.actors.extensions.info import ExtensionInfo
from actcd.actors.extensions.spec import ExtensionSpec
from actcd.actors.extensions.supervisor import ExtensionSupervisor
from actcd.actors.messages.extension_config import Configure
from actcd.actors.messages.extension_supervisor import StartExtensions
from actcd.actors.messages.serve import SetExtensions
from actcd.actors.runtime.address import Delivery
from actcd.daemon.bootstrap.history_id import history_id
from actcd.daemon.bootstrap.restored_revision import inherited_revision
from actcd.services.extension_routes import ExtensionRoutes, Guard

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from actcd.actors.messages.extension_supervisor import SupervisorMessage
    from actcd.actors.messages.serve import ServeMessage
    from actcd.actors.runtime.address import Address
    from actcd.actors.serve.options import ActorRefs
    from actcd.daemon.wiring.environment import Wiring
    from actcd.daemon.wiring.extension_loader import Extension


class ExtensionActors:
    """The actors that only a member with extensions has."""

    def __init__(
        self,
        wiring: Wiring,
        refs: ActorRefs,
        clients: Sequence[Address[ServeMessage]],
        spawn_inside: Callable[[], Address[ServeMessage]],
    ) -> None:
        env = wiring.env
        self._wiring = wiring
        self._clients = clients
        self.directory = env.directory or Directory()
        self._numbers: dict[str, int] = {}
        """The number of each extension, by name. An extension keeps its number when its entry changes, so that requests
        in flight find it."""
        self.supervisor: Address[SupervisorMessage | Configure] = wiring.spawn(
            ExtensionSupervisor,
            raft=refs.raft,
            metrics=refs.metrics,
            peers=refs.peers,
            report=env.report,
            clock=env.clock,
            later=env.ticker.after,
            launch=ExtensionDispatcher.launch,
            logger=env.log_of("extensions"),
        )
        self.inside = spawn_inside()
        """The listener that extensions call."""
        wiring.connect(refs.metrics)

    def configure(self, extensions: Sequence[Extension]) -> None:
        """Run *extensions* in place of the earlier ones."""
        is_first = not self._numbers
        self.directory.classes = {each.name: each.make for each in extensions}
        numbered = [(self._numbers.setdefault(each.name, len(self._numbers)), each) for each in extensions]
        additions = ExtensionRoutes(
            methods={path: number for number, each in numbered for path in each.declared.methods},
            streams={path: number for number, each in numbered for path in each.declared.streams},
            pages={path: number for number, each in numbered for path in each.declared.pages},
            hosts=frozenset(host.lower() for each in extensions for host in each.declared.hosts),
            observes=any(each.make.observes_calls for each in extensions),
            required=frozenset(each.name for each in extensions if each.required_log),
            closed=frozenset(
                path
                for each in extensions
                for path in (each.declared.paths if each.entry.requires_login else each.declared.closed)
            ),
            guards=tuple(
                Guard(number, each.name, tuple(prefix for prefix, _ in each.declared.guards), *each.entry.guard)
                for number, each in numbered
                if each.declared.guards
            ),
        )
        announcements = [Delivery(listener, SetExtensions(self.supervisor, additions)) for listener in self._clients]
        announcements.append(Delivery(self.inside, SetExtensions(self.supervisor, additions.for_extensions())))
        kinds = {number: self._spec(each) for number, each in numbered}
        self.supervisor.tell(Configure(kinds, () if is_first else announcements))
        if is_first:  # no write waits yet, and the listeners must have their guards before this thread opens them
            for announcement in announcements:
                announcement.send()

    def start(self) -> None:
        self.supervisor.tell(StartExtensions())

    def _spec(self, extension: Extension) -> ExtensionSpec:
        wiring, env, make = self._wiring, self._wiring.env, extension.make
        return ExtensionSpec(
            ExtensionInfo(
                name=extension.name,
                origin=StoreOrigin(wiring.cluster_id, inherited_revision(wiring.config.member.data_dir)),
                random=Random(env.random.getrandbits(64)),
                directory=self.directory,
                options=extension.options,
                member_id=wiring.member_id,
                member_name=wiring.config.member.name,
                is_restored=wiring.is_restored,
                history_id=partial(history_id, wiring.config, wiring.cluster_id),
                logger=env.log.bind(extension=extension.name),
                clock=env.clock,
                later=env.ticker.after,
            ),
            make=extension.create,
            actor=extension.actor,
            observes=bool(make.observes_calls),
            declared=extension.declared,
            leader_only=bool(make.leader_only),
            runs_on_learners=bool(make.runs_on_learners),
        )
