"""Checks that a connection has reached the client's cluster, before it carries a login or a call."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.client.errors import LEARNER, is_interrupted
from actcd.client.methods import STATUS, WATCH
from actcd.client.outcome import DEADLINE_EXCEEDED, WireError
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.aio.line import Line
    from actcd.client.drivers.aio import Channel
    from actcd.client.kept_cluster import KeptCluster, Place
    from actcd.client.outcome import Outcome

LOCAL_WATCH: Final = WATCH._replace(needs_leader=False)
EMPTY_WATCH: Final = rpc.WatchRequest(create_request=rpc.WatchCreateRequest(key=b"health", range_end=b"a"))
"""Members reject it with a response that has their cluster's id.  Other calls would need a login for that."""
SILENT: Final = "the server accepts the connection, but does not answer"


async def cluster_id_at(line: Line, deadline_s: float) -> int:
    """Return the cluster id at the new *line*; 0 if the server does not show it.  Raises WireError and TimeoutError."""
    return await _id_from_watch(line, deadline_s) or await id_from_status(line, deadline_s)


async def admit(
    cluster: KeptCluster[Channel], channel: Channel, cluster_id: int, place: Place, *, is_gone: bool
) -> None:
    """Record the *cluster_id* of *channel*, and end connections to a replaced cluster; raises OtherClusterError."""
    for replaced in cluster.admit(channel, cluster_id, place, is_gone=is_gone):
        await replaced.close()


async def _id_from_watch(line: Line, deadline_s: float) -> int:
    exchange = await line.open(LOCAL_WATCH, EMPTY_WATCH.SerializeToString(), last=False)
    try:
        answer = await exchange.receive(deadline_s)
    except TimeoutError:
        raise TimeoutError(SILENT) from None
    finally:
        await exchange.cancel()
    if answer is None:
        _check(exchange.outcome)
        return 0
    line.channel.http2.has_given_up = False  # the request has arrived, so the connection need not end with a reset
    return int(rpc.WatchResponse.FromString(answer).header.cluster_id)


async def id_from_status(line: Line, deadline_s: float) -> int:
    """Like cluster_id_at(), for learners and proxies.  With authentication, they show their id only after a login."""
    answer = await line.ask(STATUS, b"", deadline_s)
    if isinstance(answer, bytes):
        return int(rpc.StatusResponse.FromString(answer).header.cluster_id)
    _check(answer)
    return 0


def _check(outcome: Outcome) -> None:
    """Raise an error if the call has failed because of the member or the connection."""
    if outcome.code == DEADLINE_EXCEEDED:
        raise TimeoutError(SILENT)
    if is_interrupted(outcome) and outcome.message != LEARNER:
        raise WireError(outcome.message)
