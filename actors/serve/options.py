"""Arguments of ServeActor: addresses of other actors, worker threads, and the configuration."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.core.alarms.quota import NO_QUOTA, Quota
from actcd.services.http.access_control import HttpOptions
from actcd.services.server import ApiLimits

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.apply import ApplyMessage
    from actcd.actors.messages.disk_space import ObserveDiskSpace
    from actcd.actors.messages.lease import LeaseMessage
    from actcd.actors.messages.membership import MembershipMessage
    from actcd.actors.messages.metrics import MetricsMessage
    from actcd.actors.messages.peer_transport import ObserveActivity, PeerRequest
    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.usage import UsageMessage
    from actcd.actors.messages.watch import WatchMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.runtime.address import Address


class ActorRefs(NamedTuple):
    """The actors of the member to which a listener belongs."""

    raft: Address[RaftMessage]
    apply: Address[ApplyMessage]
    watch: Address[WatchMessage]
    lease: Address[LeaseMessage]
    membership: Address[MembershipMessage]
    peers: Address[ObserveActivity | PeerRequest]
    space: Address[ObserveDiskSpace]
    metrics: Address[MetricsMessage]
    usage: Address[UsageMessage]


class Workers(NamedTuple):
    """Threads for jobs that would block the listener's thread."""

    formatter: Address[Work]
    """Formats large JSON messages and the page of metrics, whose libraries cannot work in steps."""
    exporter: Address[Work]
    profiler: Address[Work]
    hashers: Sequence[Address[Work]]
    """Hash and verify passwords."""


class ServerOptions(NamedTuple):
    """Values from the configuration."""

    server_version: str
    request_timeout_s: float
    slow_request_s: float
    """Threshold for logging slow requests."""
    election_timeout_s: float
    limits: ApiLimits = ApiLimits()
    quota: Quota = NO_QUOTA
    http: HttpOptions = HttpOptions()
    client_cert_auth: bool = False
    """Whether client certificates identify users."""
    revokes_first: bool = False
    """Whether lease revocations have a higher limit than other writes when this member is behind."""
    stops_on_defragment: bool = False
    """Whether the health service reports that the member is not serving while its store is being defragmented."""
    has_rates: bool = True
    """Whether the limits of users and addresses apply. The member's own extensions have none."""
