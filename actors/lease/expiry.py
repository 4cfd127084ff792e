"""A part of LeaseActor: names expired leases in the log."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.core.printable import logged_key

if TYPE_CHECKING:
    from structlog.stdlib import BoundLogger

    from actcd.core.apply.applier import Applier
    from actcd.core.types import LeaseId

NAMED_MAX: Final = 5


class ExpiredLease(NamedTuple):
    lease: LeaseId
    ttl_s: int
    key: bytes = b""
    """Its first key, if it has any."""


class ExpiredLeases(NamedTuple):
    """A question to ApplyActor, which owns the keys, and also its answer. It has to precede the revocations."""

    total: int
    first: tuple[ExpiredLease, ...]

    def answer(self, applier: Applier) -> ExpiredLeases:
        named = [each._replace(key=applier.lease_keys(each.lease).first_from(b"") or b"") for each in self.first]
        return ExpiredLeases(self.total, tuple(named))


def log_expired(logger: BoundLogger, expired: ExpiredLeases) -> None:
    leases = [{"id": f"{lease:016x}", "ttl_s": ttl_s, "key": logged_key(key)} for lease, ttl_s, key in expired.first]
    logger.info("leases expired", count=expired.total, leases=leases)
