"""Which writes a member accepts while its disk fills up.

Requests that make the store grow are rejected first, while there is still space to delete all keys
(core/alarms/needed_space.py), and for the store's own rewriting. The latter is held by a file, the reserve, so that no
other program uses it. A member stops accepting entries only when all but the last part of the reserve is used.
"""

from __future__ import annotations

from math import inf
from typing import Final, NamedTuple

WRITTEN_PER_BYTE: Final = 3
"""Write amplification: a byte is stored in the raft log, and in a record file, or in LevelDB's log and a table."""

GROWN_PER_BYTE: Final = 16
"""The same for a put of a key with a lease and no value, including the space that is kept for its deletion."""

SHORTAGE_S_MAX: Final = 4.0
"""For this long after the space has run short, growing requests wait while the store frees its garbage. A log that
has found no space needs a margin for the same time."""

PLENTY_BYTES: Final = 1 << 30
"""With more free space than this, writes are not counted: they cannot fill it between two measurements."""

BOUNDLESS_BYTES: Final = 1 << 60
"""Free space that is reported to listeners in this case. They still subtract from it, which compiled code does faster
below 2**62."""

SCARCE_GROWTH_BYTES: Final = 24 << 20
"""When `excess_bytes` falls below this, the log segments that only `max-wals` keeps are deleted."""

DELETION_BYTES_MAX: Final = (4 << 30) - (64 << 20)
"""The largest deletion_cost() on any disk. The tombstones must fit into one record file, whose offsets have 32 bits."""


class DiskSpaceLimits(NamedTuple):
    """The space available until the next measurement."""

    growth_bytes: int
    """For clients' requests that make the store grow. 0 if they wait or are rejected."""
    entries_bytes: int
    """For entries of any kind. 0 if the log accepts none."""
    reserve_bytes: int
    """Target size of the reserve."""
    deletion_bytes: int
    """Space for the tombstones of one request, which may be many times larger than its entry."""
    start_bytes: int
    """The part of the reserve that is kept for the next start."""
    spare_bytes: int
    """The free space on the store's disk beyond the whole reserve and the unapplied entries. It may be negative."""
    excess_bytes: int
    """By how much the free space exceeds the amount at which growth stops, or resumes. Growth needs more than 0."""
    is_waiting: bool
    """Whether growth has stopped so recently that requests wait instead of being rejected."""


class DiskSpaceMonitor:
    """Decides which writes one member accepts."""

    def __init__(self, reserve_bytes_min: int, reserve_bytes_max: int) -> None:
        """Set the limits of the reserve.

        Before the store frees space, it rewrites parts of its data, at most *reserve_bytes_max* at once. Even an empty
        store needs *reserve_bytes_min*.
        """
        self._reserve_bytes_min = reserve_bytes_min
        self._reserve_bytes_max = reserve_bytes_max
        self._full_at_s = -inf
        """When the space for entries was last found to be used up."""
        self._is_refusing = False
        self._short_since_s: float | None = None

    def update(
        self,
        *,
        now_s: float,
        store_bytes: int,
        emptying_bytes: int,
        free_bytes: int,
        held_bytes: int,
        unapplied_bytes: int,
        rewriting_bytes: int = 0,
        alone: bool,
        log_free_bytes: int = BOUNDLESS_BYTES,
    ) -> DiskSpaceLimits:
        """Return the limits for a disk with *free_bytes* free, on which the reserve holds *held_bytes*.

        The store's files have *store_bytes*, of which *rewriting_bytes* may be in the process of being rewritten.
        They grow by *emptying_bytes* if all keys are deleted. Entries of *unapplied_bytes* still have to be written to
        the store. If the log has a disk of its own, *log_free_bytes* are free there. A member that is *alone* receives
        entries only from its own clients.
        """
        reserve_bytes = min(max(store_bytes + emptying_bytes, self._reserve_bytes_min), self._reserve_bytes_max)
        quarter_bytes = reserve_bytes // 4
        owed_bytes = WRITTEN_PER_BYTE * unapplied_bytes
        spare_bytes = free_bytes + held_bytes - reserve_bytes - owed_bytes
        room_bytes = min(free_bytes + held_bytes, log_free_bytes + reserve_bytes) - owed_bytes
        # In addition to the reserve, a quarter of its size is for writes until the next measurement. To accept growth
        # again, another quarter must be free; otherwise the space freed by a few deletes would be used up immediately.
        growth_bytes = min(spare_bytes - emptying_bytes, room_bytes - reserve_bytes)
        margin_bytes = self._margin_bytes(quarter_bytes)
        is_short, is_reserve_needed = growth_bytes <= margin_bytes, room_bytes - reserve_bytes <= margin_bytes
        self._follow_shortage(is_short, now_s)
        # From here on, clients send only requests that free space, which are small. Other members may still send
        # entries that make the store grow, and the store needs half of the reserve to process them. The last quarter is
        # for a restart.
        entries_bytes = room_bytes - (quarter_bytes + quarter_bytes // 4 if alone else 3 * quarter_bytes)
        takes_entries = self._takes_entries(entries_bytes, quarter_bytes, now_s)
        # the store is using this space for rewriting
        reserve_bytes = max(quarter_bytes, reserve_bytes - rewriting_bytes)
        if is_reserve_needed:
            # Release only as much of the reserve as is needed now: whatever fills the disk would use the rest, too.
            reserve_bytes = min(reserve_bytes, max(quarter_bytes, min(held_bytes, room_bytes - quarter_bytes)))
        return DiskSpaceLimits(
            _entries_size(growth_bytes, GROWN_PER_BYTE) if takes_entries and not is_short else 0,
            _entries_size(entries_bytes, WRITTEN_PER_BYTE) if takes_entries else 0,
            reserve_bytes,
            _deletion_size(entries_bytes, emptying_bytes),
            quarter_bytes,
            spare_bytes,
            growth_bytes - self._margin_bytes(quarter_bytes),
            is_short and takes_entries and not self._is_refusing,
        )

    def _takes_entries(self, entries_bytes: int, quarter_bytes: int, now_s: float) -> bool:
        """Return whether the log accepts entries.

        Just after a refusal, that needs a margin. The margin ends, because only further entries may free that much.
        """
        if entries_bytes <= 0:
            self._full_at_s = now_s
        was_just_full = now_s - self._full_at_s < SHORTAGE_S_MAX
        return entries_bytes > (quarter_bytes if was_just_full else 0)

    def _margin_bytes(self, quarter_bytes: int) -> int:
        return 2 * quarter_bytes if self._is_refusing else quarter_bytes

    def _follow_shortage(self, is_short: bool, now_s: float) -> None:
        if not is_short:
            self._short_since_s = None
        elif self._short_since_s is None:
            self._short_since_s = now_s
        self._is_refusing = self._short_since_s is not None and now_s - self._short_since_s >= SHORTAGE_S_MAX


def _deletion_size(room_bytes: int, emptying_bytes: int) -> int:
    """Return the largest deletion_cost() to accept. That is an estimate, so it does not count if all keys fit."""
    return DELETION_BYTES_MAX if room_bytes >= emptying_bytes else min(max(room_bytes, 1), DELETION_BYTES_MAX)


def _entries_size(room_bytes: int, written_per_byte: int) -> int:
    """Return the total size of entries that fit into *room_bytes*, at least one byte."""
    return BOUNDLESS_BYTES if room_bytes > PLENTY_BYTES else max(1, room_bytes // written_per_byte)
