"""Limits of open files, and the share of them for connections.

Without a free file descriptor, a member cannot open the next segment of its log, and stops.  Clients must not be able
to cause that.  The system gives each new connection the lowest free descriptor.  So listeners close connections with a
high one, which keeps the top of the range free, however many listeners and files the process has.
"""

from __future__ import annotations

import resource
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import structlog

RESERVED_MIN = 150
"""Descriptors for the log, the store and our own connections (etcd's value)."""

SPARE_MIN = 120
"""Descriptors that clients leave free, besides those in use; at most a fifth of a low limit."""

UNLIMITED_FILES = 10_240
"""The limit to use if there is no hard one, as on macOS.  Its kernel has a limit of its own, which is at least this."""


def raise_limit_fully() -> None:
    """Raise the limit of open files as far as the system permits, as Go programs do when they start.

    Commands call this only if they open a store, because programs that the others run would inherit the limit.
    """
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    raise_limit_to(UNLIMITED_FILES if hard == resource.RLIM_INFINITY else hard)


def raise_limit(logger: structlog.stdlib.BoundLogger) -> None:
    """Raise the limit of a server, and warn if it stays low."""
    raise_limit_fully()
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit != resource.RLIM_INFINITY and limit <= 2 * RESERVED_MIN:
        logger.warning("the limit of open files is low, so few clients can connect", limit=str(limit))


def raise_limit_to(wanted: int) -> None:
    """Raise the limit of open files to *wanted*, or to the hard limit if that is lower.  A higher limit stays."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with suppress(OSError, ValueError):  # the kernel's own limit may be lower
            resource.setrlimit(
                resource.RLIMIT_NOFILE, (wanted if hard == resource.RLIM_INFINITY else min(wanted, hard), hard)
            )


def descriptor_max(spare_share: float = 1.0) -> int:
    """Return the highest descriptor for a connection; 0 if there is no limit.

    The listener leaves *spare_share* of the spare descriptors free.  With a share below 1, it still accepts connections
    when clients have used up their descriptors.
    """
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit == resource.RLIM_INFINITY:
        return 0
    return limit - 1 - int(spare_share * min(max(SPARE_MIN, limit // 10), limit // 5))
