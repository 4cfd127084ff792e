"""Logs the requests that authentication refuses.  The log limits the rate of these lines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import AuthOldRevision, InvalidAuthToken, PermissionDenied, UserEmpty, UserNotFound
from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from structlog.stdlib import BoundLogger

    from actcd.core.errors import EtcdError

REFUSALS: Final = (PermissionDenied, UserEmpty, UserNotFound, InvalidAuthToken, AuthOldRevision)

_READS: Final = frozenset(
    {"Range", "RangeStream", "Watch", "DiskUsage", "LeaseLeases", "LeaseTimeToLive"}
    | {"Status", "MemberList", "AuthStatus", "UserGet", "UserList", "RoleGet", "RoleList"}
)
"""Their denial is no warning, because health checks, proxies and the console expect it."""


def log_refusal(
    log: BoundLogger,
    error: EtcdError,
    user: str,
    remote: str,
    method: str,
    key: bytes = b"",
    *,
    has_expired: bool = False,
) -> None:
    """Log one of REFUSALS.  *key* is the request's first.  If its token *has_expired*, the line is no warning."""
    if isinstance(error, PermissionDenied):
        key = error.key or key
    fields = {"user": user, "remote": remote, "method": method, "key": logged_key(key), "error": error.text}
    if has_expired or isinstance(error, AuthOldRevision):
        log.info("a client has to log in again", **fields)
    elif isinstance(error, InvalidAuthToken):
        log.warning("invalid auth token", **fields)
    elif method.rpartition("/")[2] in _READS:
        log.info("denied a read", **fields)
    else:
        log.warning("denied a request", **fields)
