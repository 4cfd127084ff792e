"""Messages to UsageActor, and from it to the listeners."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.actors.messages.common import ConfigUpdate, Reply
from actcd.actors.messages.metrics import Collect

if TYPE_CHECKING:
    from actcd.actors.runtime.address import Address
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.streams import StreamBacklog, StreamId
    from actcd.core.usage.limits import Limit
    from actcd.core.usage.load import LoadRow
    from actcd.core.usage.quotas import Space


class LimitsUpdate(NamedTuple):
    """To listeners: the limits from now on."""

    limits: tuple[Limit, ...]


class SpaceUpdate(NamedTuple):
    """To listeners: the space in use below those limited prefixes whose keys have changed."""

    used: tuple[tuple[bytes, Space], ...]
    revision: int = 0
    """All changes up to this revision are counted."""
    recounted: frozenset[bytes] = frozenset()
    """The prefixes whose space may be lower, after a large deletion or a compaction."""


class TakeLoad(NamedTuple):
    """To listeners: respond with the LoadReport since the previous one, and measure for at least *keep_s*."""

    round: int
    keep_s: float
    backlogs: tuple[StreamBacklog, ...]
    """The watch streams of all listeners."""


class WatchWork(NamedTuple):
    """From WatchActor to a listener: the processor time of a round in which a watcher of *key* has caught up."""

    stream: StreamId
    user: str
    key: bytes
    processor_s: float


ListenerUpdate = LimitsUpdate | SpaceUpdate | TakeLoad | WatchWork


class ObserveLimits(NamedTuple):
    """Send the limits to *listener*, now and after each change, and include it in measurements."""

    listener: Address[ListenerUpdate]


class WatchersRow(NamedTuple):
    """A watch stream, with the fields of TopResponse.Watchers."""

    connection: str
    user: str
    key: bytes
    watchers: int
    backlog_revisions: int
    unsent_bytes: int


class LoadReport(NamedTuple):
    """From a listener: its load since the previous round."""

    round: int
    rows: tuple[LoadRow, ...]
    watchers: tuple[WatchersRow, ...]
    limited: tuple[tuple[Limit, str, int], ...]
    """The number of requests that a limit has delayed or refused."""


class MeasureLoad(NamedTuple):
    """Measure the load of all listeners for *duration_s*, then reply with an encoded TopResponse."""

    token: int
    duration_s: float
    reply_to: Address[Reply]


class StoreFull(NamedTuple):
    """From ApplyActor: the NOSPACE alarm was raised."""

    view: View
    """A pinned view of the store."""
    data_bytes: int


UsageMessage = ObserveLimits | MeasureLoad | LoadReport | StoreFull | ConfigUpdate | Reply | Collect
