"""Binary search among objects whose names begin with a number. Buckets list only forwards, a page for each request."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.archive.buckets.objects import Objects


def last_number(
    objects: Objects, listing_from: Callable[[int], tuple[str, str]], number_of: Callable[[str], int], end: int = 0
) -> int:
    """Return the number of the last matching object; 0 if there is none. Raises ObjectsError.

    *listing_from* returns the arguments of `Objects.page` for the objects from a number on. *number_of* returns the
    number in a name, or 0 if the object does not match. No object from *end* on matches, unless that is 0.

    Matching objects should sort before the others. If they do not, or the server does not sort its listings, the result
    may be an earlier match. So callers list the objects from there on.
    """
    found = start = low = 0
    high = end
    while True:
        numbers = [number_of(path) for path in objects.page(*listing_from(start))]
        if any(numbers):
            found = max(found, *numbers)
            if len(numbers) < objects.page_count or not numbers[-1]:
                return found
            low = max(start, numbers[0])
        elif found:
            high = start
        else:
            return 0
        start = (low + high) // 2 if high else 2 * found
        if start <= low:
            return found
