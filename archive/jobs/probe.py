"""Poll for events that the watch does not report: a compaction, the loss of the quorum, a corrected clock."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.archive.recorder import OtherHistory
from actcd.archive.source import cluster_and_revision, is_compacted, watch
from actcd.client.errors import EtcdError, Unavailable
from actcd.proto.rpc_pb2 import WatchResponse

if TYPE_CHECKING:
    from actcd.archive.jobs.shared import Shared

_CLOCK_BEHIND_MS_MAX: Final = 3_600_000
"""Recorded times stand still for at most this long. A clock that is set back further begins a new timeline."""


def probe(shared: Shared) -> None:
    """Poll until the session ends. Raises OtherHistory, and Unavailable if no changes wait in memory.

    The watch of a member that is cut off from the others stays silent, which looks like an idle store. A linearizable
    read fails there, and ends the session, so that another member can take over.
    """
    recorder = shared.recorder
    compacted = 1
    while not shared.ending.wait(shared.poll_s):
        try:
            if is_compacted(shared.source, compacted):
                compacted = _record_compaction(shared, compacted)
            if not recorder.has_room:  # the watch, which reports the store's revision, may have ended
                _, revision = cluster_and_revision(shared.source)
                with shared.changed:
                    recorder.store_revision = max(recorder.store_revision, revision)
        except EtcdError as error:
            if shared.ending.is_set():
                return
            with shared.changed:
                if isinstance(error, Unavailable) and recorder.is_flushed:
                    raise
            shared.errors.note("probe", error)
        else:
            shared.errors.clear("probe")
        behind_ms = shared.time_ms() - shared.clocks().wall_ms
        if behind_ms > _CLOCK_BEHIND_MS_MAX:
            raise OtherHistory(f"the clock is {behind_ms // 1000} s behind the last time in the archive")


def _record_compaction(shared: Shared, compacted: int) -> int:
    """Return the store's compacted revision, which the rejection of a watch from *compacted* contains."""
    revision = 0
    with shared.opened(watch(shared.source, compacted)) as stream:
        for response in map(WatchResponse.FromString, stream):
            revision = revision or response.header.revision
            if response.compact_revision:
                with shared.changed:
                    shared.recorder.compacted(revision, response.compact_revision)
                return response.compact_revision
            if response.canceled or not response.created:  # this member has not compacted yet
                break
    return compacted
