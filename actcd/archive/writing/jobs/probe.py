"""ProbeActor: polls for what the watch does not report: compactions, the raft log's index, the loss of the quorum."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING, Final, final, override

from actcd.archive.writing.jobs.job import Job
from actcd.archive.writing.jobs.messages import Compacted, Probed
from actcd.archive.writing.recognition import Landmarks, check_position
from actcd.archive.writing.source import revision_unless_compacted, watch
from actcd.proto.rpc_pb2 import WatchResponse

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.format.layout import Position
    from actcd.archive.writing.jobs.job import World

_POLLS_PER_POSITION: Final = 10


@final
class ProbeActor(Job):
    """The watch of a member that is cut off stays silent, which looks like an idle store. A read fails there."""

    name = "probe"

    def __init__(
        self, dispatcher: Dispatcher, world: World, tell: Callable[[object], None], position: Position
    ) -> None:
        super().__init__(dispatcher, world, tell)
        self._position = position
        self._compacted = 1
        self._count = 0

    @override
    def step(self) -> float:
        source, began_ms = self.world.source, self.world.clocks().monotonic_ms
        revision = revision_unless_compacted(source, self._compacted)
        if not revision:
            self._find_compaction()
        self._count += 1
        if revision < self._position.revision or not self._count % _POLLS_PER_POSITION:
            self._position = check_position(source, Landmarks(0, self._position, {}))
            revision = self._position.revision
        self.tell(Probed(revision, began_ms, self._position))
        return self.world.poll_s

    def _find_compaction(self) -> None:
        """Get the store's compacted revision, which the rejection of a watch from an earlier one contains."""
        revision = 0
        with closing(watch(self.world.source, self._compacted)) as stream:
            for response in map(WatchResponse.FromString, stream):
                revision = revision or response.header.revision
                if response.compact_revision:
                    self._compacted = response.compact_revision
                    self.tell(Compacted(revision, response.compact_revision))
                if response.canceled or not response.created:  # also if this member has not compacted yet
                    break
