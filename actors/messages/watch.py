"""Messages to WatchActor. Stream numbers are unique among all listeners of the member."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.actors.messages.common import Tick
from actcd.actors.messages.metrics import Collect
from actcd.actors.messages.serve import AuthEvent

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.actors.messages.common import Barrier, Reply
    from actcd.actors.messages.serve import WatchFrames
    from actcd.actors.messages.usage import WatchWork
    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.core.mvcc.view import View
    from actcd.core.mvcc.watch.event import RevisionEvents
    from actcd.core.mvcc.watch.streams import StreamId
    from actcd.core.types import Term

BATCHED: Final = "actcd-batched"
"""Name of the metadata with which a watch stream asks for batches."""


class RevisionsApplied(NamedTuple):
    """From ApplyActor: the events of a batch by revision, and the view that contains them."""

    revisions: Sequence[RevisionEvents]
    view: View
    term: Term


class Restored(NamedTuple):
    """The store was replaced by a snapshot. Changes between the two are only in the history of *view*."""

    view: View
    term: Term


class WatchRequestReceived(NamedTuple):
    """A client sent a WatchRequest. *request* has been validated."""

    listener: Address[WatchFrames | WatchWork | Barrier]
    stream: StreamId
    request: bytes
    user: str | None = None
    """The client's user; None while auth is disabled."""
    refusal: str = ""
    """The reason to reject a create request."""
    is_batched: bool = False
    """Whether the stream accepts a short delay, in which its events accumulate."""


class FlushBatch(NamedTuple):
    """Send the accumulated events of batched streams now, and then *after*."""

    after: AnyDelivery


class StreamClosed(NamedTuple):
    """The stream has ended: remove its watchers."""

    listener: Address[WatchFrames | WatchWork | Barrier]
    stream: StreamId


class StreamBlocked(NamedTuple):
    """The stream has too much unsent data: send nothing until StreamDrained."""

    listener: Address[WatchFrames | WatchWork | Barrier]
    stream: StreamId


class StreamDrained(NamedTuple):
    """All data of this stream has been sent."""

    listener: Address[WatchFrames | WatchWork | Barrier]
    stream: StreamId


class ListBacklogs(NamedTuple):
    """Reply with the StreamBacklog of each stream."""

    token: int
    reply_to: Address[Reply]


WatchMessage = (
    AuthEvent
    | RevisionsApplied
    | Restored
    | WatchRequestReceived
    | FlushBatch
    | StreamClosed
    | StreamBlocked
    | StreamDrained
    | ListBacklogs
    | Tick
    | Collect
)
