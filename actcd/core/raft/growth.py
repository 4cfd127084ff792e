"""How much a majority of the voters lets the store grow.

A cluster can delete only while a majority accepts entries. So the room at the member that a client uses is not enough:
each member reports its own with its responses to heartbeats, and the leader's heartbeats carry that of the majority.

A *room* is the size of the growing requests that fit until the next measurement (core/alarms/disk_space.py). It is 0
while they wait for space, and REFUSED if they are rejected.
"""

from __future__ import annotations

from typing import Final

from actcd.core.types import Index

REFUSED: Final = -1
BOUNDLESS: Final = 1 << 60


def encode(room: int) -> Index:
    """Return the number for a heartbeat or its response. It is 0 without a limit, which is what etcd sends."""
    return Index(0 if room >= BOUNDLESS else room - REFUSED + 1)


def decode(number: int) -> int:
    return min(number + REFUSED - 1, BOUNDLESS) if number else BOUNDLESS


def after_entries(room: int, size_bytes: int) -> int:
    """Return the room of a member that has yet to receive entries of this size."""
    return max(room - size_bytes, 0) if 0 < room < BOUNDLESS else room


def of_majority(rooms: list[int], voters_count: int) -> int | None:
    """Return the room that a majority has, given those of some voters; None if these are too few."""
    needed_count = voters_count // 2 + 1
    return sorted(rooms)[-needed_count] if len(rooms) >= needed_count else None
