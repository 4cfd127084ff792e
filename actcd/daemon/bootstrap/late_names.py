"""Waits at the first start for host names that do not resolve yet.

DNS gets the name of a pod or container some seconds after its process has started.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from actcd.daemon.process.system import resolve

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    import structlog

    from actcd.daemon.discovery.cancellation import CancellationToken

RETRIES_MAX: Final = 30
"""Retries of one start, for all names together.  etcd waits for 30 seconds, too."""
RETRY_S: Final = 1.0


class LateNames:
    """A resolver that retries.  Its methods raise Cancelled if the process is stopped."""

    def __init__(
        self,
        cancellation: CancellationToken,
        logger: structlog.stdlib.BoundLogger,
        lookup: Callable[[str], str] = resolve,
    ) -> None:
        """*lookup* returns the address of a host, or raises OSError."""
        self._cancellation = cancellation
        self._logger = logger
        self._lookup = lookup
        self._retries = 0
        self._logged: set[str] = set()

    def resolve(self, host: str) -> str:
        """Return the address of *host*.  Raises OSError when the retries are used up."""
        while True:
            try:
                return self._cancellation.wait_for(partial(self._lookup, host))
            except OSError as error:
                if not self.pause({host: error}):
                    raise

    def missing(self, hosts: Iterable[str]) -> dict[str, OSError]:
        """Return those of *hosts* that do not resolve now, each with its error."""
        errors = {}
        for host in hosts:
            try:
                self._cancellation.wait_for(partial(self._lookup, host))
            except OSError as error:
                errors[host] = error
        return errors

    def pause(self, missing: dict[str, OSError]) -> bool:
        """Wait before the next attempt.  Return False instead if no name is *missing*, or the retries are used up."""
        if not missing or self._retries >= RETRIES_MAX:
            return False
        self._retries += 1
        for host in missing.keys() - self._logged:
            self._logged.add(host)
            self._logger.warning("failed to resolve URL Host", host=host, error=str(missing[host]))
        self._cancellation.sleep(RETRY_S)
        return True
