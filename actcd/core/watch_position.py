"""The revision from which a client resumes a watcher after its stream has broken.

The header of a response has the member's latest revision, but a watcher that catches up receives older events first, so
only the events show its position. A member sends whole revisions, unless the client requested fragments.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.proto.rpc_pb2 import WatchResponse

ALL_WATCHERS: Final = -1
"""Watch id in the response to a progress request, which concerns all watchers of the stream."""


class WatchPosition:
    """The position of one watcher. Call take for each response after processing its events."""

    __slots__ = ("next_revision",)

    def __init__(self, start_revision: int = 0) -> None:
        self.next_revision = start_revision
        """The start_revision of the next create request. 0 means from now on, until the watcher has been created."""

    def take(self, response: WatchResponse) -> None:
        """Advance past *response*.

        The last revision of a fragment may continue in the next one, so it is requested again if the stream breaks
        there. A cancelled watcher keeps its position: if the history was compacted, the client has to decide what to
        do.
        """
        if response.canceled:
            return
        if response.events:
            last_revision = response.events[-1].kv.mod_revision
            position = last_revision if response.fragment else last_revision + 1
        elif response.created:
            position = self.next_revision or response.header.revision + 1
        elif response.watch_id == ALL_WATCHERS:
            return  # etcd 3.5.1 sends it before pending events
        else:
            position = response.header.revision + 1  # a progress notification: there were no events up to this revision
        self.next_revision = max(self.next_revision, position)
