"""Logs the requests that authentication refuses.  The log limits the rate of these lines."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from actcd.core.errors import AuthOldRevision, InvalidAuthToken, PermissionDenied, UserEmpty, UserNotFound
from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from structlog.stdlib import BoundLogger

    from actcd.core.errors import EtcdError

REFUSALS: Final = (PermissionDenied, UserEmpty, UserNotFound, InvalidAuthToken, AuthOldRevision)

HEALTH_KEY: Final = b"health"
"""`endpoint health` and the proxy read this key, and count a denial as a sign of health."""
_STATUS: Final = "/etcdserverpb.Maintenance/Status"
_READS: Final = frozenset(("/etcdserverpb.KV/Range", "/etcdserverpb.Watch/Watch"))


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
    elif not _is_probe(user, method, key):
        log.warning("denied a request", **fields)


def _is_probe(user: str, method: str, key: bytes) -> bool:
    """Whether the sender of a request expects its denial."""
    if method == _STATUS:
        return True  # the proxy asks each member for its version, without a token
    if method not in _READS:
        return False
    return key == HEALTH_KEY if user else key.endswith(HEALTH_KEY)  # a proxy prepends its namespace
