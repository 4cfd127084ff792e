"""The current errors of a recording. Each failure is logged; the log limits the rate of these lines."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from actcd.core.errors import NotSupportedForLearner

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

    from actcd.archive.writing.recorder import Now


class _Failure(NamedTuple):
    text: str
    since: str
    """When the job began to fail. It distinguishes outages, so that the rate of one does not hide the next."""


class ErrorLog:
    """The last error of each job."""

    def __init__(self, logger: structlog.stdlib.BoundLogger, clocks: Callable[[], Now]) -> None:
        self._logger = logger
        self._clocks = clocks
        self._errors: dict[str, _Failure] = {}
        self.failure_count = 0

    def __contains__(self, job: str) -> bool:
        return job in self._errors

    def __len__(self) -> int:
        return len(self._errors)

    @property
    def current(self) -> str:
        """The error of the job that has failed for the longest time; empty if all jobs work."""
        return next((each.text for each in self._errors.values()), "")

    def note(self, job: str, error: Exception, *, delays_backup: bool = True) -> None:
        """Record that *job* has failed."""
        text = str(error)
        since = self._errors[job].since if job in self._errors else self._now_text()
        self._errors[job] = _Failure(text, since)
        self.failure_count += 1
        if NotSupportedForLearner.text.removeprefix("etcdserver: ") in text:
            self._logger.info("this member writes the archive only after its promotion", job=job)
        elif delays_backup:
            self._logger.error("the archive is interrupted", job=job, error=text, since=since)
        else:
            self._logger.warning("a job of the archive has failed", job=job, error=text, since=since)

    def keep_only(self, job: str) -> None:
        """Forget the errors of all other jobs, which have ended."""
        self._errors = {each: error for each, error in self._errors.items() if each == job}

    def clear(self, job: str | None = None) -> None:
        """Record that *job* works; by default, that all do."""
        jobs = list(self._errors) if job is None else [job]
        cleared = [each for each in jobs if self._errors.pop(each, None)]
        if cleared and not self._errors:
            self._logger.info("the archive continues")

    def _now_text(self) -> str:
        return datetime.fromtimestamp(self._clocks().wall_ms / 1000, UTC).isoformat(timespec="milliseconds")
