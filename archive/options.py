"""The options of a recording, and its state as metrics."""

from __future__ import annotations

from typing import Final, NamedTuple

EVERY_S: Final = 1.0
BASE_EVERY_S: Final = 3600.0
"""An hour: the shortest interval between the bases that retention keeps."""


class Options(NamedTuple):
    """How an archive is written."""

    name: str
    """Name of this writer. It stays the same when its process is restarted."""
    every_s: float = EVERY_S
    base_every_s: float = BASE_EVERY_S
    folder: str = ""
    """For temporary files, which have the size of a snapshot. By default, the system's."""


class Status(NamedTuple):
    """The state of a recording."""

    writing: bool = False
    """Whether this process writes the archive. Another one may do so."""
    lag_s: float = 0.0
    """Age of the newest state that is in the archive completely."""
    lag_revisions: int = 0
    revision: int = 0
    """The last one in the archive."""
    error: str = ""
    """Why the archive or the cluster cannot be used at the moment."""

    def metrics(self) -> list[tuple[str, float]]:
        """Return names and values of metrics."""
        return [
            ("actcd_archive_lag_revisions", self.lag_revisions),
            ("actcd_archive_lag_seconds", self.lag_s),
            ("actcd_archive_writer", self.writing),
        ]
