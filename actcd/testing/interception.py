"""Faults inside a node of this program (failed calls, lost messages, a slow disk), and the recording of its calls.

Built on the failpoints, which surround everything that a member depends on.  Without faults they cost nothing.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from math import inf
from random import Random
from typing import TYPE_CHECKING, Any, Concatenate, Final, override

from actcd.actors.apply.actor import ApplyActor
from actcd.actors.extensions.supervisor import ExtensionSupervisor
from actcd.actors.lease.actor import LeaseActor
from actcd.actors.messages.apply import ObserveChanges
from actcd.actors.messages.common import Barrier
from actcd.actors.messages.peer_transport import Send
from actcd.actors.messages.raft import SetTransport
from actcd.actors.raft.actor import RaftActor
from actcd.actors.serve.actor import ServeActor
from actcd.actors.wal.actor import WalActor
from actcd.core.raft.messages import MessageType
from actcd.daemon.failpoints.injection import FailpointActorSystem, FailpointInjector, InterceptingRef
from actcd.daemon.failpoints.registry import Failpoints
from actcd.daemon.process.system import SYSTEM_CLOCK
from actcd.net.rpc import ClosedStreamHandler
from actcd.services.extension_routes import NO_ADDITIONS, ExtensionRoutes
from actcd.testing.extensions import Instances

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from actcd.actors.messages.lease import LeaseMessage
    from actcd.actors.messages.watch import Restored, RevisionsApplied
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.actor import Dispatcher, NodeActor
    from actcd.actors.runtime.address import Address
    from actcd.daemon.process.actor_system import ActorSystem
    from actcd.net.rpc import Call, Routes, Status, Stream, StreamHandler, StreamMethod, UnaryMethod
    from actcd.services.server import EtcdServer
    from actcd.testing.recorder import NodeRecorder


API: Final = ("/etcdserverpb.", "/v3lockpb.", "/v3electionpb.")
"""Services whose methods may be named without the service.  gRPC's own services have methods of the same names."""


class Interception(FailpointInjector):
    """The faults of one node.  Its attributes may be changed from any thread, and apply from the next call on."""

    def __init__(self) -> None:
        self.points = Failpoints("")
        super().__init__(self.points)
        self.refused: Mapping[str, Status] = {}
        """By full path.  Replaced as a whole, never modified, because other threads read it."""
        self.lost_share = 0.0
        """Fraction of the messages to other members that is dropped."""
        self.methods: frozenset[str] = frozenset()
        """Paths of all methods that the node serves."""
        self.routes: Routes | None = None
        """The methods as the first listener serves them; None before it exists."""
        self.recorder: NodeRecorder | None = None
        """Receives all calls and changes."""
        self.syncer: Address[Work] | None = None
        """The worker that syncs the log; None before it exists."""
        self.leases: Address[LeaseMessage] | None = None
        """The actor with the expiry times of leases; None before it exists."""
        self.extensions = Instances()
        self._random = Random()

    @override
    def host(self, host: ActorSystem) -> ActorSystem:
        self.routes, self.extensions = None, Instances()
        return _ActorSystem(super().host(host), self)

    def paths_of(self, method: str) -> list[str]:
        """Return the paths of *method*, given as a full path or its last part.

        Raises ValueError for an unknown method.
        """
        found = [
            path for path in self.methods if path == method or (path.startswith(API) and path.endswith(f"/{method}"))
        ]
        if not found:
            raise ValueError(f"etcd's API has no method {method!r}")
        return found

    def refusable(self, routes: Routes) -> Routes:
        """Return *routes* wrapped so that each method can be made to fail, whether it is called by gRPC or as JSON."""
        self.methods |= routes.unary.keys() | routes.streams.keys()
        unary = {path: partial(self._call, path, method) for path, method in routes.unary.items()}
        streams = {path: partial(self._open, path, method) for path, method in routes.streams.items()}
        found = replace(routes, unary=unary, streams=streams)
        self.routes = self.routes or found
        return found

    def lossy(self, message: object) -> object:
        """Wrap the connection from raft to the other members, so that messages can be dropped."""
        if isinstance(message, SetTransport):
            return SetTransport(InterceptingRef(message.transport, self._lose))
        return message

    def tell(self, message: RevisionsApplied | Restored | Barrier) -> None:
        """Pass ApplyActor's changes on to the recorder."""
        if isinstance(message, Barrier):
            message.after.send()
        elif self.recorder is not None:
            self.recorder.tell(message)

    def _call(self, path: str, method: UnaryMethod, call: Call, message: bytes) -> None:
        if self.recorder is not None:
            call = self.recorder.call(path, call, message)
        refusal = self.refused.get(path)
        if refusal is None:
            method(call, message)
        else:
            call.fail(refusal)

    def _open(self, path: str, method: StreamMethod, stream: Stream) -> StreamHandler:
        refusal = self.refused.get(path)
        if refusal is not None:
            stream.finish(refusal)
            return ClosedStreamHandler()
        return method(stream) if self.recorder is None else self.recorder.open(path, method, stream)

    def _lose(self, send: object) -> object:
        if not self.lost_share or not isinstance(send, Send):
            return send
        # Snapshots are not dropped: they are separate transfers, which raft repeats until they succeed.
        return Send(
            [
                message
                for message in send.messages
                if message.type is MessageType.SNAPSHOT or self._random.random() >= self.lost_share
            ]
        )


class _ActorSystem(FailpointActorSystem):
    """Spawns actors, and wraps those that the interception needs."""

    def __init__(self, host: ActorSystem, around: Interception) -> None:
        super().__init__(host, around.points)
        self._around = around

    @override
    def spawn[**P, M](
        self,
        dispatcher: Dispatcher,
        make: Callable[Concatenate[Dispatcher, P], NodeActor[M]],
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Address[M]:
        """Spawn an actor, wrapped if the interception has to see its calls or messages."""
        given: dict[str, Any] = kwargs
        if make is ServeActor:
            given["additions"] = _refusable(NO_ADDITIONS, self._around)
        elif make is WalActor:
            self._around.syncer = given["syncer"]
        elif make is LeaseActor:
            given["pause_s"] = inf  # skipped time would look like a pause, and end no lease
        elif make is RaftActor:
            given["clock"] = SYSTEM_CLOCK  # skipped time would look like late ticks, and the leader would hand over
        elif make is ExtensionSupervisor:
            given["launch"] = self._around.extensions.launch
        spawned = super().spawn(dispatcher, make, *args, **kwargs)
        actor: Any = spawned
        if make is ApplyActor:
            actor.tell(ObserveChanges(self._around))
        elif make is LeaseActor:
            self._around.leases = actor
        elif make is ExtensionSupervisor:
            self._around.extensions.supervisor = actor
        if make is not RaftActor:
            return spawned
        lossy: Any = InterceptingRef(spawned, self._around.lossy)
        found: Address[M] = lossy
        return found


def _refusable(additions: ExtensionRoutes, around: Interception) -> ExtensionRoutes:
    """Return *additions* that wrap the routes of a listener, including those of extensions, by the interception."""

    class Refusable(ExtensionRoutes):
        @override
        def routes(self, node: EtcdServer, routes: Routes) -> Routes:
            return around.refusable(super().routes(node, routes))

    return Refusable(*additions)
