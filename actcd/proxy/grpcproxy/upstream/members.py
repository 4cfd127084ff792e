"""The connections to the members, and their health.  Belongs to UpstreamActor.

There is one connection per target (targets.py).  A member is healthy while it answers a regular linearizable read,
which a learner does not, nor a member that hangs, lags or is cut off.  Reads, watches and renewals in flight leave an
unhealthy member.  Lock and Campaign have a second connection (waiting.py).  All connections are to one cluster
(client/kept_cluster.py).
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

from actcd.client.aio.identity import admit
from actcd.client.drivers.aio import Signal, now
from actcd.client.errors import reason_of
from actcd.client.kept_cluster import KeptCluster, OtherClusterError
from actcd.client.outcome import WireError
from actcd.proto.rpc_pb2 import RangeRequest
from actcd.proxy.grpcproxy.errors import may_ask_another
from actcd.proxy.grpcproxy.messages import Connected
from actcd.proxy.grpcproxy.methods import RANGE, REPEATABLE, RESUMABLE, WATCH
from actcd.proxy.grpcproxy.upstream.link import Link
from actcd.proxy.grpcproxy.upstream.names import members_behind
from actcd.proxy.grpcproxy.upstream.targets import Target, Targets
from actcd.proxy.grpcproxy.upstream.waiting import WaitingCalls

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    import structlog

    from actcd.actors.runtime.address import Address
    from actcd.client.drivers.aio import Channel
    from actcd.proxy.grpcproxy.settings import Upstream
    from actcd.proxy.grpcproxy.upstream.connections import Connect

CONNECT_WAIT_S: Final = 5.0
"""How long a call waits for a connected member (etcd's dial timeout)."""

HEAD_START_S: Final = 1.0
"""How long the other endpoints wait for the first one at the start, so that its cluster is the kept one."""

RECONNECT_S: Final = 0.2
RECONNECT_S_MAX: Final = 3.0
"""Pause before the next attempt to connect to an endpoint; doubled each time."""

LEAVING_S: Final = 3600.0
"""How long calls in flight may continue on a connection that was replaced, because the members no longer list its
endpoint or because the certificates have changed."""

TLS_LOOK_S: Final = 1.0
"""Interval of the checks for new certificates."""

NAMES_LOOK_S: Final = 5.0
"""Interval of the lookups for further members behind the endpoints' names."""

CHECK_S: Final = 0.5
CHECK_TIMEOUT_S: Final = 1.5
"""Pause between the health checks of a member, and their timeout.  A lease of 5 s outlasts both."""
CHECK: Final = RangeRequest(key=b"health", count_only=True).SerializeToString()

STAY_S: Final = 10.0
"""How long watches with a token stay at an unhealthy member, so that they outlast its pauses."""


class _Member:
    """The connection to one target, if there is one."""

    __slots__ = ("address", "link", "task", "waiting")

    def __init__(self) -> None:
        self.link: Link | None = None
        self.address = ""
        """The IP address that *link* has reached."""
        self.waiting: WaitingCalls | None = None
        self.task: asyncio.Task[None] | None = None


class Members:
    """Keeps each target connected, and checks its health."""

    def __init__(
        self,
        settings: Upstream,
        connect: Connect,
        logger: structlog.stdlib.BoundLogger,
        run: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
    ) -> None:
        """*run* starts a task of the actor."""
        self._settings = settings
        self._connect = connect
        self._logger = logger
        self._run = run
        self.targets = Targets(settings.endpoints)
        self.picker = self.targets.picker
        self.followers: list[Address[Connected]] = []
        """The actors that are notified of each new connection."""
        self._cluster: KeptCluster[Channel] = KeptCluster()
        self._first_tried = Signal()
        """Set when an attempt to connect to the first endpoint has ended."""
        self._members: dict[Target, _Member] = {}
        self._unserved: set[Target] = set()
        """The targets whose last attempt has not reached the kept cluster."""
        self._tls = None if settings.tls is None else settings.tls.value()
        self._tls_look_s = 0.0

    def start(self) -> None:
        """Start to connect, on the running loop."""
        self._loop = asyncio.get_running_loop()
        self._changed = asyncio.Condition()
        self._follow_targets()
        self._run(self._follow_names())

    def relist(self, endpoints: tuple[str, ...]) -> None:
        """Use the *endpoints* that the members have listed."""
        if self.targets.relist(endpoints):
            self._logger.info("the members' addresses have changed", endpoints=endpoints)
            self._follow_targets()

    def follow_tls(self, now_s: float) -> None:
        """Replace all connections when the certificates have changed."""
        if self._settings.tls is None or now_s < self._tls_look_s:
            return
        self._tls_look_s = now_s + TLS_LOOK_S
        tls = self._settings.tls.value()
        if tls is not self._tls:
            self._tls = tls
            for target, member in self._members.items():
                self.picker.ready(target, yes=False)
                if member.task is not None:
                    member.task.cancel()
            self._members.clear()
            self._follow_targets()

    async def take(self, without: tuple[Target, ...], timeout_s: float) -> Target | None:
        """Return a connected target; None if there is none within *timeout_s*.

        Use one of *without* only if there is no other.
        """
        until_s = self._loop.time() + timeout_s
        while True:
            target = self.picker.take(without) or self.picker.take()
            if target is not None:
                return target
            try:
                async with asyncio.timeout_at(until_s), self._changed:
                    await self._changed.wait()
            except TimeoutError:
                return None

    def link_to(self, target: Target) -> Link:
        link = self._members[target].link
        assert link is not None, target
        return link

    def waiting_calls_at(self, target: Target) -> WaitingCalls:
        waiting = self._members[target].waiting
        assert waiting is not None, target
        return waiting

    def _follow_targets(self) -> None:
        for target in self.picker.endpoints:
            if target not in self._members:
                member = self._members[target] = _Member()
                member.task = self._run(self._keep(target, member))
        for target in self._members.keys() - set(self.picker.endpoints):
            member = self._members.pop(target)
            self._unserved.discard(target)
            if member.task is not None:
                member.task.cancel()

    async def _follow_names(self) -> None:
        while True:
            proxies = self._settings.proxies
            found = [each for name in self.targets.listed for each in await members_behind(name, proxies)]
            self.targets.note_lookup(found)
            self._follow_targets()
            await asyncio.sleep(NAMES_LOOK_S)

    async def _keep(self, target: Target, member: _Member) -> None:
        """Keep *member* connected, and record whether it is."""
        pause_s, logged = RECONNECT_S, set[bool]()
        while True:
            try:
                link = Link(await self._open(target))
                member.address = link.channel.peer_address
            except (WireError, OSError, ValueError) as error:
                self._note_attempt(target)
                self._unserved.add(target)
                if (is_stranger := isinstance(error, OtherClusterError)) not in logged:
                    logged.add(is_stranger)
                    self._logger.warning("cannot connect to an endpoint", endpoint=str(target), error=reason_of(error))
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, RECONNECT_S_MAX)
                continue
            self._note_attempt(target)
            self._unserved.discard(target)
            pause_s, logged = RECONNECT_S, set()
            for follower in self.followers:
                follower.tell(Connected())
            member.link, channel = link, link.channel
            member.waiting = WaitingCalls(lambda: self._open(target))
            self._run(self._check_health(target, member.link))
            self._run(self._limit_stay(target, member.link))
            self.picker.ready(target, yes=True)
            self._logger.info("connected to an endpoint", endpoint=str(target))
            try:
                async with self._changed:
                    self._changed.notify_all()
                await channel.wait_until_unusable()
            finally:
                if self._members.get(target) is member:
                    self.picker.ready(target, yes=False)
                channel.drain(LEAVING_S)
                member.waiting.retire()

    async def _open(self, target: Target) -> Channel:
        """Connect to *target*, if it belongs to the kept cluster.  Raises WireError, OSError and ValueError."""
        channel = await self._connect(target)
        try:
            cluster_id = await Link(channel).cluster_id(now() + CONNECT_WAIT_S)
            if cluster_id and not self._cluster.id and not self._is_first(target):
                await self._first_tried.wait(0, HEAD_START_S)
            reached = {each: self._members[each].address for each in self.targets.connected()}
            place = self.targets.place_of(target, channel.peer_address, reached)
            is_gone = self._unserved.issuperset(self.targets.witnesses_of(target))
            await admit(self._cluster, channel, cluster_id, place, is_gone=is_gone)
        except BaseException:
            await channel.close()
            raise
        return channel

    def _is_first(self, target: Target) -> bool:
        return target == Target(self.targets.listed[0])

    def _note_attempt(self, target: Target) -> None:
        if self._is_first(target):
            self._first_tried.set()

    async def _check_health(self, target: Target, link: Link) -> None:
        """Check the member while *link* is its connection.  A denied permission counts as an answer."""
        is_logged = False
        while True:
            outcome = await link.ask(RANGE, CHECK, (("hasleader", "true"),), now() + CHECK_TIMEOUT_S)
            if target not in self._members or self._members[target].link is not link or not link.channel.is_usable:
                link.leave(RESUMABLE)  # nothing would notice if they hung there
                return
            if isinstance(outcome, bytes) or not may_ask_another(outcome, repeatable=True):
                self.picker.passed(target, now())
                is_logged = False
            else:
                self.picker.failed(target)
                if self.picker.should_leave(target):
                    link.leave(RESUMABLE | REPEATABLE)
                    if not is_logged:
                        is_logged = True
                        reason = outcome.message
                        self._logger.warning("avoiding an unhealthy endpoint", endpoint=str(target), error=reason)
            await asyncio.sleep(CHECK_S)

    async def _limit_stay(self, target: Target, link: Link) -> None:
        """Move the staying watches of *link*, also of a replaced one, once its member has been avoided for STAY_S."""
        avoided_s = 0.0
        while link.channel.is_usable or link.channel.http2.calls:
            await asyncio.sleep(CHECK_S)
            if not self.picker.avoids(target):
                avoided_s = 0.0
            elif not link.is_receiving:  # on a slow link, large responses delay the health checks
                avoided_s += CHECK_S
                if avoided_s >= STAY_S:
                    link.staying.clear()
                    link.leave({WATCH})
