"""A second connection to a member, for Lock and Campaign.  Belongs to UpstreamActor.

An abandoned write resets the first connection while packets are lost.  The member misses that reset, so it would keep
the waiting calls, and grant a lock to a client that has got an error.  This connection is never reset.
"""

from __future__ import annotations

import asyncio
import math
from typing import TYPE_CHECKING, Final

from actcd.client.drivers.aio import now
from actcd.client.methods import PROBE
from actcd.client.outcome import Outcome, WireError
from actcd.net.supervision import drop_tracebacks
from actcd.proxy.grpcproxy.errors import NO_CONNECTION
from actcd.proxy.grpcproxy.upstream.connections import CONNECT_TIMEOUT_S
from actcd.proxy.grpcproxy.upstream.link import DEADLINE_EXCEEDED, Link

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from actcd.client.drivers.aio import Channel
    from actcd.proxy.grpcproxy.messages import Metadata

IDLE_S_MAX: Final = 30.0
"""Seconds without a call after which the connection is replaced, because firewalls drop idle ones silently."""
PROBE_EVERY_S: Final = 5.0
"""Pause between probes while calls wait.  Members limit the PINGs between two responses, and close the connection."""
NOT_SENT: Final = Outcome(NO_CONNECTION.code, NO_CONNECTION.message, refused=True)


class WaitingCalls:
    """Opens its connection at the first call."""

    def __init__(self, connect: Callable[[], Awaitable[Channel]]) -> None:
        self._connect = connect
        self._connecting = asyncio.Lock()
        self._link: Link | None = None
        self._calls_count = 0
        self._used_s = 0.0
        self._is_retired = False
        self._probing: asyncio.Task[None] | None = None

    async def ask(
        self, method: str, body: bytes, metadata: Metadata, until_s: float | None, *, may_leave: bool
    ) -> bytes | Outcome:
        """Return the member's response, or how the call has ended without one."""
        link = await self._link_by(math.inf if until_s is None else until_s, may_leave=may_leave)
        if link is None:
            return NOT_SENT
        self._calls_count += 1
        self._probing = self._probing or asyncio.create_task(self._probe())
        try:
            if await link.ask(PROBE.path, b"", (), until_s) is DEADLINE_EXCEEDED:
                return DEADLINE_EXCEEDED
            return await link.ask(method, body, metadata, until_s)
        finally:
            self._calls_count -= 1
            if not self._calls_count and self._probing is not None:
                self._probing.cancel()
                self._probing = None
            self._used_s = now()
            self._close_if_done()

    def retire(self) -> None:
        """Close the connection after its last call.  There is no time limit, because a candidate may wait for days."""
        self._is_retired = True
        self._close_if_done()

    async def _probe(self) -> None:
        while self._link is not None:
            await asyncio.sleep(PROBE_EVERY_S)
            await self._link.ask(PROBE.path, b"", (), now() + PROBE_EVERY_S)

    def _close_if_done(self) -> None:
        if self._is_retired and self._link is not None and not self._calls_count:
            self._link.channel.retire()

    async def _link_by(self, until_s: float, *, may_leave: bool) -> Link | None:
        """Return the connection.  Without another member to try, wait for a stalled one, as other calls do."""
        while True:
            try:
                async with asyncio.timeout(min(until_s - now(), CONNECT_TIMEOUT_S)), self._connecting:
                    return await self._connected()
            except (WireError, OSError, ValueError) as error:
                drop_tracebacks(error)
                is_stalled = isinstance(error, TimeoutError) and not self._is_retired
                if may_leave or not is_stalled or now() >= until_s:
                    return None

    async def _connected(self) -> Link:
        if (link := self._link) is not None:
            if link.channel.is_usable and (self._calls_count or now() - self._used_s < IDLE_S_MAX):
                return link
            link.channel.retire()
        channel = await self._connect()
        channel.forbid_reset()
        self._link = Link(channel)
        return self._link
