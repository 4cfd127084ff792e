"""Changes of leases by applied entries.

Process them in order: an id may be granted again right after it was revoked.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.core.types import LeaseId, Term


class Granted(NamedTuple):
    """Leases were granted: their ids and times to live in seconds."""

    leases: Sequence[tuple[LeaseId, int]]


class Revoked(NamedTuple):
    """Leases were revoked."""

    leases: Sequence[LeaseId]


class Checkpointed(NamedTuple):
    """The remaining times of leases were stored, in seconds."""

    leases: Sequence[tuple[LeaseId, int]]


class Promote(NamedTuple):
    """The first entry of *term* was applied, so its leader may expire leases from now on."""

    term: Term


LeaseEvent = Granted | Revoked | Checkpointed | Promote
