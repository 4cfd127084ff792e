"""Logs the requests that authentication refuses."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import AuthOldRevision, InvalidAuthToken, PermissionDenied, UserEmpty, UserNotFound
from actcd.core.log_rates import LogRates
from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from collections.abc import Callable

    from structlog.stdlib import BoundLogger

    from actcd.core.errors import EtcdError

REFUSALS: Final = (PermissionDenied, UserEmpty, UserNotFound, InvalidAuthToken, AuthOldRevision)

_READS: Final = frozenset(
    {"Range", "RangeStream", "Watch", "DiskUsage", "Top", "LeaseLeases", "LeaseTimeToLive"}
    | {"Status", "MemberList", "AuthStatus", "UserGet", "UserList", "RoleGet", "RoleList"}
)
"""Their denial is no warning, because health checks, proxies and the console expect it."""

_HEALTH_KEY: Final = b"health"
"""Proxies and `endpoint health` read it all the time, and take a denial for success. Their lines would use up the rate
of the clients behind a proxy."""


class RefusalLog:
    """Belongs to one thread.  *now_s* returns monotonic seconds."""

    def __init__(self, log: BoundLogger, now_s: Callable[[], float]) -> None:
        self._log = log
        self._now_s = now_s
        self._rates = LogRates()

    def note(
        self, error: EtcdError, user: str, remote: str, method: str, key: bytes = b"", *, has_expired: bool = False
    ) -> None:
        """Log one of REFUSALS.  *key* is the request's first.  If its token *has_expired*, the line is no warning."""
        event = "token-expired" if has_expired else _event_of(error, method)
        if event == "read-denied" and key == _HEALTH_KEY:
            return
        fields: dict[str, object] = {"user": user, "remote": remote, "method": method}
        if not self._rates.admit(event, fields, self._now_s()):
            return
        if isinstance(error, PermissionDenied):
            key = error.key or key
        log = self._log.bind(**fields, key=logged_key(key), error=error.text)
        if event == "token-expired":
            log.info("a client has to log in again")
        elif event == "token-invalid":
            log.warning("invalid auth token")
        elif event == "read-denied":
            log.info("denied a read")
        else:
            log.warning("denied a request")


def _event_of(error: EtcdError, method: str) -> str:
    if isinstance(error, AuthOldRevision):
        return "token-expired"
    if isinstance(error, InvalidAuthToken):
        return "token-invalid"
    return "read-denied" if method.rpartition("/")[2] in _READS else "request-denied"
