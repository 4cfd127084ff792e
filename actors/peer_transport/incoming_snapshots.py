"""Receive snapshots from other members: store them in files, verify them, and pass them to raft.

Several transfers may run at the same time, even for the same index: a leader that gets no response sends its snapshot
again, and so does the next leader.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from actcd.actors.messages.raft import Step
from actcd.actors.messages.raft_questions import AwaitsSnapshot
from actcd.core.membership import v2store
from actcd.core.membership.member import MalformedMember
from actcd.core.progress import ReportProgress, ignore_progress
from actcd.storage.received_snapshot import CorruptSnapshotError, SnapshotFile, discard_snapshot, snapshot_path

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from actcd.actors.messages.raft import RaftMessage
    from actcd.actors.messages.worker import Work
    from actcd.actors.pending_replies import PendingReplies
    from actcd.actors.runtime.address import Address
    from actcd.core.raft.messages import Message, Snapshot
    from actcd.core.types import Index
    from actcd.files.filesystem import FileSystem


class IncomingSnapshots:
    """The snapshots that one actor receives. Belongs to its thread. *worker* verifies the files one by one."""

    def __init__(
        self,
        replies: PendingReplies,
        raft: Address[RaftMessage],
        worker: Address[Work],
        folder: Path,
        fs: FileSystem,
    ) -> None:
        self._replies = replies
        self._raft = raft
        self._worker = worker
        self._folder = folder
        self._fs = fs
        self._begun_count = 0
        self._newest: dict[Index, SnapshotFile] = {}
        """The latest received file for each index, which will replace the others on the disk. If raft rejects an
        earlier one, this file must not be deleted."""

    def begin(self, message: Message, progress: ReportProgress = ignore_progress) -> SnapshotFile:
        """Return a file for the snapshot in *message*. Raises OSError."""
        self._begun_count += 1
        return SnapshotFile(self._folder, _snapshot(message).metadata.index, self._begun_count, self._fs, progress)

    def sync(self, file: SnapshotFile, then: Callable[[], None]) -> None:
        """Make the received part of *file* durable, and call *then*."""
        self._replies.run_in_worker(self._worker, file.sync, lambda _: then())

    def discard(self, file: SnapshotFile) -> None:
        """Delete the incomplete *file*."""
        self._replies.run_in_worker(self._worker, file.discard, lambda _: None)

    def end(self, message: Message, file: SnapshotFile, answer: Callable[[str], None]) -> None:
        """Verify the complete *file* and pass the snapshot to raft. Call *answer* with the error, or ""."""
        snapshot = _snapshot(message)
        index = snapshot.metadata.index
        self._newest[index] = file

        def with_verdict(fault: str) -> None:
            if not fault:
                self._raft.tell(Step((message,)))
                then = partial(self._discard_unless, index, file)
                self._replies.query_raft(self._raft, AwaitsSnapshot(index), then)
            answer(fault)

        self._replies.run_in_worker(self._worker, partial(_keep, file, snapshot.data), with_verdict)

    def _discard_unless(self, index: Index, file: SnapshotFile, awaited: bool) -> None:
        """Delete the file of a snapshot that raft ignored, because it had the entries or a later snapshot by then."""
        if self._newest.get(index) is file:
            del self._newest[index]
            if not awaited:
                discard = partial(discard_snapshot, snapshot_path(self._folder, index), self._fs)
                self._replies.run_in_worker(self._worker, discard, lambda _: None)


def _snapshot(message: Message) -> Snapshot:
    assert message.snapshot is not None, "checked where it was read"
    return message.snapshot


def _keep(file: SnapshotFile, v2_tree: bytes) -> str:
    """Keep a received file, if the data sent with it is also valid. Return the error, or ""."""
    try:
        v2store.members_in(v2_tree)
        v2store.keys_in(v2_tree)
        file.keep()
    except MalformedMember as error:
        file.discard()
        return f"its list of members is invalid: {error}"
    except (OSError, CorruptSnapshotError) as error:
        file.discard()
        return str(error)
    return ""
