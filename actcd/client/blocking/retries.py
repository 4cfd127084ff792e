# Generated from actcd/client/aio/retries.py by `make generate`; do not edit.
"""Retries of work that lasts as long as the program, such as a watch: the pauses between them, and their log."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from actcd.client.drivers.blocking import now
from actcd.client.errors import Closed, EtcdError, is_outage, is_transient, pause_after
from actcd.client.log import logger, report

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.client.blocking.caller import Caller


class Retries:
    """The failures of one piece of work since its last success."""

    def __init__(self, caller: Caller, about: str) -> None:
        self._caller = caller
        self._about = about
        self._failures_count = 0
        self._logged: set[tuple[type[Exception], bool]] = set()

    def is_transient(self, error: EtcdError) -> bool:
        """Whether *error* may end without a change of the program or of its permissions."""
        return is_transient(error, logs_in=self._caller.settings.logs_in)

    def pause(self, error: Exception, deadline_s: float = math.inf) -> None:
        """Log the first error of each kind, and wait before the next attempt; raises Closed.

        Errors other than outages may need a person, so they are printed even if logging is not configured.
        """
        if isinstance(error, Closed) or self._caller.closing.count:
            raise Closed("the client is closed") from error
        if (kind := (type(error), is_outage(error))) not in self._logged:
            self._logged.add(kind)
            text = f"{self._about} keeps trying after {type(error).__name__}: {error}"
            if is_outage(error):
                report(text, is_failure=True)
            else:
                logger().warning("%s", text)
        self._failures_count += 1
        self._caller.pause(pause_after(self._failures_count - 1), deadline_s)

    def reset(self) -> None:
        """Record a success."""
        if self._failures_count:
            report(f"{self._about} works again", is_failure=False)
            self._failures_count = 0
            self._logged.clear()

    def persist[T](self, attempt: Callable[[], T], deadline_s: Callable[[], float] | None = None) -> T:
        """Return the result of *attempt*, which is repeated after transient errors until *deadline_s*."""
        while True:
            try:
                result = attempt()
            except EtcdError as error:
                until_s = math.inf if deadline_s is None else deadline_s()
                if not self.is_transient(error) or now() >= until_s:
                    raise
                self.pause(error, until_s)
            else:
                self.reset()
                return result
