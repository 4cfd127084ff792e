"""The options of a recording, and its state as metrics."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from actcd.archive.timelines.retention import Policy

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
    encrypt_to: tuple[str, ...] = ()
    """Public keys of age, or files with them."""
    prune: Policy | None = None
    """What the writer keeps. None: everything."""
    has_restored_log: bool = False
    """Whether the member has recorded that its raft log began with a restore."""


class Status(NamedTuple):
    """The state of a recording."""

    writing: bool = False
    """Whether this process writes the archive. Another one may do so."""
    lag_s: float = 0.0
    """Age of the newest state that is in the archive completely; infinite if the writer has only failed to learn it."""
    lag_revisions: int = 0
    revision: int = 0
    """The last revision in the archive."""
    error: str = ""
    """Why the archive or the cluster cannot be used at the moment."""
    failing_count: int = 0
    """Number of jobs whose last attempt has failed."""
    failure_count: int = 0
    """Number of failed attempts since the start."""
    timeline: int = 0
    """The timeline of this writer's store; 0 if it has none."""
    base_age_s: float = 0.0
    """Age of the newest base. Only the process that writes knows it."""
    users_age_s: float = 0.0
    """Time since the archive was last seen to have the current users and roles. Only the process that writes knows
    it."""
    needs_choice: bool = False
    """Whether a restore of this store needs --timeline. Only the process that writes knows it."""

    def metrics(self) -> list[tuple[str, float]]:
        """Return names and values of metrics."""
        of_writer = [
            ("actcd_archive_base_age_seconds", self.base_age_s),
            ("actcd_archive_users_age_seconds", self.users_age_s),
            ("actcd_archive_needs_choice", self.needs_choice),
        ]
        return [
            *(of_writer if self.writing else ()),
            ("actcd_archive_failing_jobs", self.failing_count),
            ("actcd_archive_failures_total", self.failure_count),
            ("actcd_archive_lag_revisions", self.lag_revisions),
            ("actcd_archive_lag_seconds", self.lag_s),
            ("actcd_archive_timeline", self.timeline),
            ("actcd_archive_writer", self.writing),
        ]
