"""A part of LeaseActor: chooses the expired leases that are revoked now, and names them in the log.

Linearizable reads and all writes wait for the entries before them. So leases with very many keys are revoked a few at
a time, as fast as the store applies and writes their deletions.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.apply.write_admission import SLOWED_MOST_BYTES
from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from collections.abc import Sequence

    from structlog.stdlib import BoundLogger

    from actcd.core.apply.applier import Applier
    from actcd.core.types import LeaseId, Term

NAMED_MAX: Final = 5
REVOKING_BYTES_MAX = 4 << 20
"""No further lease is revoked while the proposed revocations cost this much, which takes less than a tick."""
SMALL_BYTES_MAX = 1 << 20
"""A larger revocation also waits while the store is far behind with its writes. A smaller one may release a lock."""
_KEY_COST_BYTES: Final = 1000
"""The cost of deleting a key, in addition to its length."""


class ExpiredLease(NamedTuple):
    lease: LeaseId
    key: bytes
    """Its first key, if it has any."""
    size_bytes: int
    """An estimate of the cost of its revocation."""


class Expiry(NamedTuple):
    """The answer to ExpiredLeases."""

    term: Term
    chosen: Sequence[ExpiredLease]
    postponed: Sequence[LeaseId]
    is_store_behind: bool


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
        for lease in self.due:
            each = _described(applier, lease) if revoking_bytes < REVOKING_BYTES_MAX else None
            if each is None or (is_behind and each.size_bytes > SMALL_BYTES_MAX):
                postponed.append(lease)
            else:
                chosen.append(each)
                revoking_bytes += each.size_bytes
        return Expiry(self.term, tuple(chosen), tuple(postponed), is_behind)


def _described(applier: Applier, lease: LeaseId) -> ExpiredLease:
    keys = applier.lease_keys(lease)
    key = keys.first_from(b"") or b""
    return ExpiredLease(lease, key, len(keys) * (len(key) + _KEY_COST_BYTES))


def log_expired(logger: BoundLogger, expired: Sequence[ExpiredLease], ttls_s: Sequence[int | None]) -> None:
    named = zip(expired[:NAMED_MAX], ttls_s, strict=False)
    leases = [{"id": f"{each.lease:016x}", "ttl_s": ttl_s, "key": logged_key(each.key)} for each, ttl_s in named]
    logger.info("leases expired", count=len(expired), leases=leases)
