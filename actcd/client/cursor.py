"""The position of a watch: the next request, given the responses so far.  Pure.

A new stream starts after the last revision that was delivered, so no change is repeated or left out.  Each response
holds whole revisions, so a broken connection never cuts one in half.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.client.errors import Compacted
from actcd.client.items import name_of
from actcd.client.outcome import Outcome
from actcd.core.watch_position import WatchPosition
from actcd.proto import rpc_pb2 as rpc

if TYPE_CHECKING:
    from actcd.client.items import Event

_CODES: Final = {"InvalidArgument": 3, "PermissionDenied": 7, "Unauthenticated": 16, "Unavailable": 14}
_CODES_BY_TEXT: Final = {
    "range is empty": 3,
    "user name is empty": 3,
    "permission denied": 7,
    "has been compacted": 11,
    "invalid auth token": 16,
}
"""For reasons without a code.  Any other one counts as a failure of the member."""


class Watched(NamedTuple):
    """The keys and options of a watch."""

    key: bytes
    end: bytes = b""
    with_previous: bool = False
    without_puts: bool = False
    without_deletes: bool = False
    in_fragments: bool = False


class WatchCursor:
    """The position of one watch in the store's history."""

    def __init__(self, watched: Watched, next_revision: int = 0) -> None:
        self.watched = watched
        self.next_revision = next_revision
        """The first revision that is still to be delivered; 0: the first one after the creation of the watch."""
        self.seen_revision = 0
        """The newest revision in a response."""

    def request(self) -> rpc.WatchRequest:
        """Return the request that creates or resumes the watch."""
        watched = self.watched
        create = rpc.WatchCreateRequest(
            key=watched.key,
            range_end=watched.end,
            start_revision=self.next_revision,
            prev_kv=watched.with_previous,
            # Progress notifications advance an idle watch, so that it survives compactions.
            progress_notify=True,
            fragment=watched.in_fragments,
        )
        if watched.without_puts:
            create.filters.append(rpc.WatchCreateRequest.NOPUT)
        if watched.without_deletes:
            create.filters.append(rpc.WatchCreateRequest.NODELETE)
        return rpc.WatchRequest(create_request=create)

    def take_events(self, events: list[Event]) -> list[Event]:
        """Return those *events* of one response that were not delivered before, and move the position after them."""
        first_revision, last_revision = self.next_revision, events[-1].revision
        if last_revision >= first_revision:
            self.next_revision = last_revision + 1
        if last_revision > self.seen_revision:  # noqa: PLR1730 - faster than max()
            self.seen_revision = last_revision
        if events[0].revision < first_revision:  # a server that repeats itself
            return [event for event in events if event.revision >= first_revision]
        return events

    def take(self, response: rpc.WatchResponse) -> None:
        """Process the status in *response*, such as the watch's progress; raises Compacted.

        For a response that cancels the watch, see ended().
        """
        if response.compact_revision:
            error = Compacted(
                f"watch {name_of(self.watched.key, self.watched.end)}: changes from revision {self.next_revision} on "
                f"are compacted up to {response.compact_revision}"
            )
            error.compact_revision = response.compact_revision
            raise error
        # etcd's gRPC proxy confirms a watch with its start revision, which may not exist yet.
        if not response.created or response.header.revision != self.next_revision:
            self.seen_revision = max(self.seen_revision, response.header.revision)
        position = WatchPosition(self.next_revision)
        position.take(response)
        self.next_revision = position.next_revision

    def has_gone_back(self, response: rpc.WatchResponse) -> bool:
        """Whether the member that created the watch is older than events that were delivered.

        Either the member lags, or an older store has replaced the cluster's.
        """
        return response.created and 0 < response.header.revision < self.seen_revision


def ended(response: rpc.WatchResponse) -> Outcome:
    """Return why the server has ended a watch."""
    reason = response.cancel_reason
    code, separator, text = reason.removeprefix("rpc error: code = ").partition(" desc = ")
    if separator:
        return Outcome(_CODES.get(code, 2), text)
    known = next((number for part, number in _CODES_BY_TEXT.items() if part in reason), 14)
    return Outcome(known, reason or "the server has ended the watch")
