"""The supervisor of calls and connections (net/supervision.py): logs and counts their exceptions."""

from __future__ import annotations

import errno
import os
import threading
import traceback
from typing import TYPE_CHECKING, Final

from actcd.core.errors import without_traceback
from actcd.core.metrics import Sample

if TYPE_CHECKING:
    from collections.abc import Callable

    import structlog

FAIL_STOP_VARIABLE: Final = "ACTCD_FAIL_STOP"
"""If it is 1, every exception ends the process.  Our tests set it, so that the boundary hides no bug."""


class CallCrashes:
    """Can be used on any thread.  *fatal* ends the process."""

    def __init__(self, logger: structlog.stdlib.BoundLogger, fatal: Callable[[Exception], None]) -> None:
        self._logger = logger
        self._fatal = fatal
        self._is_fail_stop = os.environ.get(FAIL_STOP_VARIABLE) == "1"
        self._lock = threading.Lock()
        self._count = 0

    def note(self, error: Exception) -> None:
        if _is_failure_of_the_store(error):
            self._fatal(error)
            return
        with self._lock:
            self._count += 1
            self._logger.error(
                "a call or connection failed because of a bug; the others go on",
                error=type(error).__name__,  # its text may quote a client's value or password
                total_count=self._count,
                stacktrace="Traceback (most recent call last):\n"
                + "".join(traceback.format_tb(error.__traceback__))
                + type(error).__name__,
            )
        if self._is_fail_stop:
            self._fatal(error)
        else:
            without_traceback(error)

    def sample(self) -> Sample:
        return Sample("actcd_call_crashes_total", self._count)


def _is_failure_of_the_store(error: Exception) -> bool:
    from actcd.daemon.seats.damage import damage_in  # proxies start without the modules of the store
    from actcd.storage.schema import StorageError

    is_unreadable = isinstance(error, StorageError) or getattr(error, "errno", 0) == errno.EIO
    return is_unreadable or bool(damage_in(error))
