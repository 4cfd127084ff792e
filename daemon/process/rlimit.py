"""Limits of open files, and the share of them for connections.

Without a free file descriptor, a member cannot open the next segment of its log, and stops.  Clients must not be able
to cause that.  The system gives each new connection the lowest free descriptor.  So listeners close connections with a
high one, which keeps the top of the range free, however many listeners and files the process has.
"""

from __future__ import annotations

import resource
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import structlog

RESERVED_MIN = 150
"""Descriptors for the log, the store and our own connections (etcd's value)."""

SPARE_MIN = 120
"""Descriptors that clients leave free, besides those in use."""

CONNECTIONS_MAX = 100_000
"""Limit of one listener, even if more files could be open."""


def raise_limit(logger: structlog.stdlib.BoundLogger) -> None:
    """Raise the limit of open files as far as the system permits, as Go programs do when they start."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    except (OSError, ValueError):
        hard = soft  # the kernel's own limit may be lower
    if hard != resource.RLIM_INFINITY and hard <= 2 * RESERVED_MIN:
        logger.warning("the limit of open files is low, so few clients can connect", limit=hard)


def descriptor_max(spare_share: float = 1.0) -> int:
    """Return the highest descriptor for a connection; 0 if there is no limit.

    Listeners that must work while clients use up their part leave only *spare_share* of the spare descriptors free.
    """
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit == resource.RLIM_INFINITY:
        return 0
    return limit - 1 - int(spare_share * min(max(SPARE_MIN, limit // 10), limit // 2))


def connections_max(listeners: int) -> int:
    """Return how many connections each of *listeners* listeners of grpcio may have, which hides its descriptors."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    if limit == resource.RLIM_INFINITY:
        return CONNECTIONS_MAX
    # LevelDB keeps up to a fifth of the limit open if it cannot map its tables into memory.
    free = limit - max(RESERVED_MIN, limit // 4)
    return max(1, min(CONNECTIONS_MAX, free // max(1, listeners)))
