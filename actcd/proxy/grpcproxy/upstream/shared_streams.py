"""Streams to the members that clients share, one for each group.

Knows the clients of each group, and whether its stream is open.  The actors define the messages on the streams.  Each
attempt has its own stream number, so late events of an earlier one are ignored.
"""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Final

from actcd.proxy.grpcproxy.messages import CloseStream, OpenStream, SendMessage

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from actcd.actors.runtime.address import Address
    from actcd.proxy.grpcproxy.messages import Group, StreamEvent, UpstreamMessage


class GroupStream:
    """The stream of one group."""

    def __init__(self, group: Group, number: int) -> None:
        self.group: Final = group
        self.number = number
        self.clients: Final[set[int]] = set()
        self.is_open = False
        """Whether the stream is open or has been requested."""
        self.connected = False


class Groups[U: GroupStream]:
    """The groups of one actor.  *tell* is that actor, which receives the events of the streams."""

    def __init__(
        self,
        upstream: Address[UpstreamMessage],
        method: str,
        make: Callable[[Group, int], U],
        tell: Address[StreamEvent],
    ) -> None:
        self._upstream = upstream
        self._method = method
        self._make = make
        self._tell = tell
        self._id_counter = count(1)
        self._by_group: dict[Group, U] = {}
        self._by_number: dict[int, U] = {}

    def __iter__(self) -> Iterator[U]:
        return iter(self._by_number.values())

    def __len__(self) -> int:
        return len(self._by_number)

    def join(self, group: Group, client: int) -> U:
        """Add *client* to *group*, and return the stream of the group."""
        found = self._by_group.get(group)
        if found is None:
            number = next(self._id_counter)
            found = self._by_group[group] = self._by_number[number] = self._make(group, number)
        found.clients.add(client)
        return found

    def leave(self, stream: U, client: int) -> bool:
        """Remove *client*; return whether it was the last one, so that the group and its stream have ended."""
        stream.clients.discard(client)
        if stream.clients:
            return False
        del self._by_group[stream.group], self._by_number[stream.number]
        if stream.is_open:
            self.close(stream)
        return True

    def get(self, number: int) -> U | None:
        """Return the stream *number*; None if it or its group has ended."""
        return self._by_number.get(number)

    def open(self, stream: U) -> None:
        """Open *stream*, unless it is open."""
        if not stream.is_open:
            stream.is_open = True
            self._upstream.tell(OpenStream(stream.number, self._method, stream.group.metadata, None, self._tell))

    def send(self, stream: U, message: bytes) -> None:
        """Send *message* to the member.

        Without a connection it is dropped; the caller repeats it after `StreamOpened`.
        """
        if stream.connected:
            self._upstream.tell(SendMessage(stream.number, self._tell, message))

    def ended(self, number: int) -> U | None:
        """Mark the stream *number* as closed and return it; None if its group has ended."""
        stream = self._by_number.pop(number, None)
        if stream is not None:
            stream.is_open = stream.connected = False
            stream.number = next(self._id_counter)
            self._by_number[stream.number] = stream
        return stream

    def close(self, stream: U) -> None:
        """End *stream* at the member.  No StreamEnded follows."""
        self._upstream.tell(CloseStream(stream.number, self._tell))
