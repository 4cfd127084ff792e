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
    # Invariant: the number of the last match is between the bounds. Each page after the first starts in their middle.
    # A page with a match raises the lower bound, and a page without one lowers the upper bound. While that is None,
    # pages start at twice the greatest match. The search ends when no number is left between the bounds.
    lower_bound = 0
    upper_bound = end or None
    greatest_match = 0
    page_start = 0
    while True:
        numbers = [number_of(path) for path in objects.page(*listing_from(page_start))]
        if any(numbers):
            greatest_match = max(greatest_match, *numbers)
            if len(numbers) < objects.page_count or not numbers[-1]:
                return greatest_match  # the matches end within this page
            lower_bound = max(page_start, numbers[0])
        elif greatest_match:
            upper_bound = page_start
        else:
            return 0
        page_start = 2 * greatest_match if upper_bound is None else (lower_bound + upper_bound) // 2
        if page_start <= lower_bound:
            return greatest_match
