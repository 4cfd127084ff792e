"""Sends a call to the healthy members in turn.  Belongs to UpstreamActor.

Failed calls are repeated at another member by the rules of the Python client, so a write only if it had no effect.
While no member is connected, calls wait.  If a call could not be sent in time, its error has the text by which Go
clients know that they can repeat it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.client.drivers.aio import now
from actcd.client.methods import WAITING
from actcd.net.rpc import Code, Status
from actcd.proxy.grpcproxy.errors import NO_CONNECTION, may_ask_another
from actcd.proxy.grpcproxy.methods import REPEATABLE
from actcd.proxy.grpcproxy.upstream.link import DEADLINE_EXCEEDED, status_of
from actcd.proxy.grpcproxy.upstream.members import CONNECT_WAIT_S

if TYPE_CHECKING:
    from actcd.proxy.grpcproxy.messages import Forward
    from actcd.proxy.grpcproxy.upstream.members import Members
    from actcd.proxy.grpcproxy.upstream.targets import Target


async def send_call(members: Members, forward: Forward, size_max: int) -> bytes | Status:
    """Return the response, or the status for the client.  *size_max* limits the request, unless it is 0."""
    size = len(forward.body)
    if size > size_max > 0:
        return Status(Code.RESOURCE_EXHAUSTED, f"trying to send message larger than max ({size} vs. {size_max})")
    until_s = None if forward.timeout_s is None else now() + forward.timeout_s
    tried: tuple[Target, ...] = ()
    while True:
        left_s = None if until_s is None else max(until_s - now(), 0.0)
        target = await members.take(tried, CONNECT_WAIT_S if left_s is None else min(left_s, CONNECT_WAIT_S))
        if target is None:
            return NO_CONNECTION
        is_last = target in tried or len(tried) + 1 >= len(members.picker.endpoints)
        link = members.waiting_calls_at(target) if forward.method in WAITING else members.link_to(target)
        outcome = await link.ask(forward.method, forward.body, forward.metadata, until_s, may_leave=not is_last)
        if isinstance(outcome, bytes):
            return outcome
        repeatable = forward.method in REPEATABLE and outcome is not DEADLINE_EXCEEDED
        if is_last or not may_ask_another(outcome, repeatable=repeatable):
            return status_of(outcome)
        tried = (*tried, target)
