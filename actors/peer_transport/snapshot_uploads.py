"""The HTTP side of incoming snapshots: responds to each upload, logs its verdict, and measures it."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from actcd.actors.snapshot_progress import SnapshotProgress
from actcd.core.metrics import SYNC_BOUNDS_S, TRANSFER_BOUNDS_S, Histogram, Sample
from actcd.core.snapshot_metrics import SnapshotMetrics

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.actors.peer_transport.incoming_snapshots import IncomingSnapshots
    from actcd.core.clock import Clock
    from actcd.core.raft.messages import Message
    from actcd.net.rafthttp.snapshot_handler import Sink, SnapshotHandler
    from actcd.storage.received_snapshot import SnapshotFile


class SnapshotUploads:
    """Passes uploads to *incoming*, which keeps their files. Belongs to PeerTransportActor."""

    def __init__(self, incoming: IncomingSnapshots, clock: Clock, logger: structlog.stdlib.BoundLogger) -> None:
        self._incoming = incoming
        self._clock = clock
        self._logger = logger
        self._received = SnapshotMetrics("receive")
        self._keep_times = Histogram(SYNC_BOUNDS_S)
        self._save_times = Histogram(TRANSFER_BOUNDS_S)

    def open_sink(self, message: Message) -> Sink:
        """Return the sink for the snapshot that follows *message*. Raises OSError."""
        assert message.snapshot is not None, "checked where it was read"
        progress = SnapshotProgress(message.snapshot.metadata.index, self._clock.monotonic_s, self._logger)
        try:
            file = self._incoming.begin(message, progress)
        except OSError as error:
            self._log_rejection(message, str(error))
            raise
        sender, started_s = message.sender, self._clock.monotonic_s()
        self._received.began(sender)

        def ended(succeeded: bool) -> None:
            taken_s = self._clock.monotonic_s() - started_s
            self._received.ended(sender, taken_s, succeeded=succeeded)
            if succeeded:
                self._save_times.observe(taken_s)

        return Receiving(self._incoming, file, ended, partial(self._log_rejection, message))

    def _log_rejection(self, message: Message, reason: str) -> None:
        assert message.snapshot is not None, "checked where it was read"
        index = message.snapshot.metadata.index
        self._logger.error("rejected a snapshot", index=index, peer_id=f"{message.sender:x}", reason=reason)

    def end(self, message: Message, sink: Sink, upload: SnapshotHandler) -> None:
        """Verify the complete snapshot, and respond to its sender."""
        assert message.snapshot is not None, "checked where it was read"
        assert isinstance(sink, Receiving), "from open_sink"
        index = message.snapshot.metadata.index
        came_s = self._clock.monotonic_s()

        def with_verdict(fault: str) -> None:
            sink.ended(not fault)
            if fault:
                self._log_rejection(message, fault)
                upload.answer(HTTPStatus.INTERNAL_SERVER_ERROR, fault)
                return
            self._keep_times.observe(self._clock.monotonic_s() - came_s)
            self._logger.info("received a snapshot", index=index, peer_id=f"{message.sender:x}")
            upload.answer(HTTPStatus.NO_CONTENT, "")

        self._incoming.end(message, sink.file, with_verdict)

    def samples(self) -> list[Sample]:
        return [
            *self._received.samples(),
            Sample("etcd_snap_db_fsync_duration_seconds", self._keep_times.distribution()),
            Sample("etcd_snap_db_save_total_duration_seconds", self._save_times.distribution()),
        ]


class Receiving:
    """The Sink of a received snapshot, which reports how the transfer ended."""

    def __init__(
        self,
        incoming: IncomingSnapshots,
        file: SnapshotFile,
        ended: Callable[[bool], None],
        failed: Callable[[str], None],
    ) -> None:
        """Call *ended* with True if the transfer succeeds, and *failed* with the error of a write."""
        self._incoming = incoming
        self.file = file
        self.ended = ended
        self._failed = failed
        self.finish = file.finish

    def write(self, piece: bytes) -> None:
        try:
            self.file.write(piece)
        except OSError as error:
            self._failed(str(error))
            raise

    def sync(self, then: Callable[[], None]) -> None:
        self._incoming.sync(self.file, then)

    def discard(self) -> None:
        """Delete the received data, and report the failure."""
        self._incoming.discard(self.file)
        self.ended(False)
