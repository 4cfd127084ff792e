"""The snapshots that clients of one listener download.  They are prepared, read and closed on a separate thread."""

from __future__ import annotations

from typing import TYPE_CHECKING

from actcd.core.errors import EtcdError, TooManyRequests
from actcd.core.metrics import EXPORT_BOUNDS_S, Histogram, Sample

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.core.mvcc.view import View
    from actcd.services.server import Export

EXPORTS_MAX = 4
"""Simultaneous exports.  Each keeps a view, whose deleted data cannot be freed."""


class SnapshotExports:
    """The exports in progress.  Belongs to the listener's thread."""

    def __init__(
        self,
        make: Callable[[View], Export],
        run_in_worker: Callable[[Callable[[], object], Callable[[object], None]], None],
        now_s: Callable[[], float],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        """*run_in_worker* runs a job on the thread for exports, and passes its result to the second argument.

        Jobs should take milliseconds.  *now_s* returns monotonic seconds.
        """
        self._make = make
        self.run_in_worker = run_in_worker
        self._now_s = now_s
        self._logger = logger
        self._open: dict[Export, float] = {}
        """Exports in progress, with their start times."""
        self._durations = Histogram(EXPORT_BOUNDS_S)

    def __len__(self) -> int:
        return len(self._open)

    def open(self, view: View) -> Export | EtcdError:
        """Start to export *view* as a file; return an error if too many exports are in progress."""
        if len(self._open) >= EXPORTS_MAX:
            return TooManyRequests()
        export = self._make(view.pin())
        self._open[export] = self._now_s()
        self._logger.info("sending database snapshot to client", revision=view.revision)
        return export

    def close(self, export: Export, error: str) -> None:
        """Release *export* after its last job.  *error* is empty if it was sent completely."""
        taken_s = self._now_s() - self._open.pop(export)
        took_s = round(taken_s, 3)
        self.run_in_worker(export.close, lambda _: None)
        if error:
            self._logger.warning("failed to send database snapshot to client", error=error, took_s=took_s)
        else:
            self._durations.observe(taken_s)
            self._logger.info(
                "successfully sent database snapshot to client", size_bytes=export.size_bytes, took_s=took_s
            )

    def samples(self) -> list[Sample]:
        """Return the metrics of exports."""
        return [Sample("etcd_disk_backend_snapshot_duration_seconds", self._durations.distribution())]
