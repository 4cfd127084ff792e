"""Counts the keys of a range that were live at a revision.

Blocks and block lists in which no key was created or deleted since then have that number. In the others, the rows are
tested. A block list keeps the result, because each page of a list counts the rest of its range again.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from mypy_extensions import i64

from actcd.core.mvcc.index.row_block import CREATE_REVISION, LINK, MAIN, NO_LINK, PLACE, WIDTH

if TYPE_CHECKING:
    from actcd.core.mvcc.index.key_index import KeyIndex
    from actcd.core.mvcc.index.key_tree import Cursor
    from actcd.core.steps import Meter

UNLIMITED: Final = 1 << 60
PAST_COUNTS_MAX = 128
"""Maximum number of revisions whose counts a block list keeps. With more lists at once, rows are tested again."""
TESTS_PER_ROW: Final = 32
"""Testing this many rows of the index takes about as long as reading a record."""


def count_keys(
    index: KeyIndex, cursor: Cursor, stop: Cursor, revision: i64, meter: Meter | None, count_max: i64 = UNLIMITED
) -> i64:
    """Count the live keys from *cursor* on, and move it behind them.

    It ends at *stop*, at the first live key beyond *count_max*, or between two block lists if the *meter* is full.
    """
    count: i64 = 0
    while cursor.is_before(stop):
        block_list, number = cursor.block_list, cursor.number
        is_whole = cursor.begins_list and number < stop.number
        known = block_list.live_count if block_list.churned_at <= revision else block_list.past_counts.get(revision, -1)
        if is_whole and 0 <= known <= count_max - count:
            count += known
            cursor.skip_list()
            continue
        before = count
        while cursor.is_before(stop) and cursor.number == number:
            end = cursor.end_in_block(stop)
            in_block = _count_rows(index, cursor, end, revision, meter)
            if in_block > count_max - count:
                _pass_keys(index, cursor, count_max - count, revision)
                return count_max
            count, cursor.slot = count + in_block, end
        if is_whole:
            if len(block_list.past_counts) >= PAST_COUNTS_MAX:
                block_list.past_counts.clear()
            block_list.past_counts[revision] = count - before
        if meter is not None and meter.is_full:
            break
    return count


def count_live(index: KeyIndex, key: bytes, range_end: bytes) -> int:
    """Return the number of keys of [key, range_end) that are live now. That is always quick."""
    start, stop = index.bounds(key, range_end)
    return count_keys(index, start, stop, index.revision, None)


def _count_rows(index: KeyIndex, cursor: Cursor, end: i64, revision: i64, meter: Meter | None) -> i64:
    """Return the number of live keys from *cursor* up to the slot *end* of its block."""
    block, first = cursor.block_list.rows[cursor.at], i64(cursor.slot)
    rows = block.numbers
    if block.churned_at <= revision:
        if block.live_count * WIDTH == len(rows):
            return end - first
        return block.live_count if (end - first) * WIDTH == len(rows) else block.count_live(first, end)
    count: i64 = 0
    searches_count: i64 = 0
    for slot in range(first, end):
        row = slot * WIDTH
        if rows[row + MAIN] <= revision:
            count += 1 - (rows[row + PLACE] & 1)
        elif rows[row + CREATE_REVISION] <= revision:
            count += 1
        elif rows[row + LINK] != NO_LINK:  # it may have had an earlier life
            searches_count += 1
            at = index.history.first_after(rows[row + LINK], revision)
            if at != NO_LINK:
                count += 1 - (index.history.replaced(at)[1] & 1)
    if meter is not None:
        meter.spend((end - first + 4 * searches_count) // TESTS_PER_ROW)
    return count


def _pass_keys(index: KeyIndex, cursor: Cursor, count: i64, revision: i64) -> None:
    """Move *cursor* to the live key that follows *count* others in its block."""
    while True:
        if not index.change_at(cursor, revision)[1] & 1:
            if not count:
                return
            count -= 1
        cursor.slot += 1
