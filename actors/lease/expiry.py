"""A part of LeaseActor: chooses the expired leases that are revoked now, and names them in the log.

Linearizable reads and all writes wait for the entries before them. So leases with very many keys are revoked a few at
a time, as fast as the store applies and writes their deletions.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.apply.write_admission import SLOWED_MOST_BYTES
from actcd.core.mvcc.write_buffer import ROW_SIZE_BYTES
from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from collections.abc import Sequence

    from structlog.stdlib import BoundLogger

    from actcd.core.apply.applier import Applier
    from actcd.core.types import LeaseId, Term

NAMED_MAX: Final = 5
REVOKING_BYTES_MAX = 4 << 20
"""No further lease is revoked while the proposed revocations will stage this much. That takes less than a tick with
short keys, and half a second among millions of long ones."""
SMALL_BYTES_MAX = 1 << 20
"""A larger revocation also waits while the store is far behind with its writes. A smaller one may release a lock."""
_ROWS_PER_KEY: Final = 5


class ExpiredLease(NamedTuple):
    lease: LeaseId
    key: bytes
    """Its first key, if it has any."""
    size_bytes: int
    """An estimate of the changes that its revocation stages."""


class Expiry(NamedTuple):
    """The answer to ExpiredLeases."""

    term: Term
    chosen: Sequence[ExpiredLease]
    postponed: Sequence[LeaseId]


class ExpiredLeases(NamedTuple):
    """A question to ApplyActor, which owns the keys: which of the *due* leases are revoked now."""

    term: Term
    due: Sequence[LeaseId]
    revoking: Sequence[LeaseId]
    """The leases whose revocations are proposed already."""

    def answer(self, applier: Applier) -> Expiry:
        is_behind = applier.store.staging.unwritten_bytes >= SLOWED_MOST_BYTES
        revoking_bytes = sum(_described(applier, lease).size_bytes for lease in self.revoking)
        chosen, postponed = [], []
        for each in (_described(applier, lease) for lease in self.due):
            if revoking_bytes >= REVOKING_BYTES_MAX or (is_behind and each.size_bytes > SMALL_BYTES_MAX):
                postponed.append(each.lease)
            else:
                chosen.append(each)
                revoking_bytes += each.size_bytes
        return Expiry(self.term, tuple(chosen), tuple(postponed))


def _described(applier: Applier, lease: LeaseId) -> ExpiredLease:
    keys = applier.lease_keys(lease)
    key = keys.first_from(b"") or b""
    return ExpiredLease(lease, key, len(keys) * (len(key) + _ROWS_PER_KEY * ROW_SIZE_BYTES))


def log_expired(logger: BoundLogger, expired: Sequence[ExpiredLease], ttls_s: Sequence[int | None]) -> None:
    named = zip(expired[:NAMED_MAX], ttls_s, strict=False)
    leases = [{"id": f"{each.lease:016x}", "ttl_s": ttl_s, "key": logged_key(each.key)} for each, ttl_s in named]
    logger.info("leases expired", count=len(expired), leases=leases)
