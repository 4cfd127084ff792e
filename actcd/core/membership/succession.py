"""The id of a cluster that takes the place of another one, as after a recovery.

The lower half of the id is inherited, and the upper half is random. So raft keeps the two clusters apart, while every
response shows whom a cluster succeeds: also that of a member which joins later, and to a program outside the cluster.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from random import Random

_HALF_BITS: Final = 32
_LOWER_HALF: Final = (1 << _HALF_BITS) - 1


def successor_id(former_id: int, chance: Random) -> int:
    """Return another id that is related to *former_id*."""
    flipped_bits = chance.randrange(1, 1 << _HALF_BITS) << _HALF_BITS
    return former_id ^ flipped_bits


def are_related(one_id: int, other_id: int) -> bool:
    """Return whether both clusters go back to the same bootstrap."""
    return (one_id & _LOWER_HALF) == (other_id & _LOWER_HALF)
