"""Checks that responses respect the order of real time.

The order of operations is known, without a search: writes have a revision, and reads are between two revisions.  It
remains to check that no response is older than one that any client had received before the request.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from actcd.testing.history.revisions import Failure

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from actcd.testing.history.answers import Operation


class Asked(NamedTuple):
    """One request and its outcome.  Times are in seconds, from a common monotonic clock."""

    client: str
    at: str
    """The member that served the request, and its restart count."""
    operation: Operation
    began_s: float
    ended_s: float
    """Time of the response, or at which the client gave up."""
    answer: bytes | None = None
    refused: bool = False
    """Whether the response guarantees that nothing has changed.  With neither *answer* nor *refused*, the outcome is
    unknown."""

    def __str__(self) -> str:
        return f"{self.client} ({self.operation.text} at {self.at}, {self.began_s:.3f} to {self.ended_s:.3f})"


def judge_answers(history: Sequence[Asked]) -> dict[int, int]:
    """Check each response by itself; return the revisions by index in *history*.  Raises Failure."""
    return {
        number: asked.operation.judge(asked.answer) for number, asked in enumerate(history) if asked.answer is not None
    }


def check_real_time(history: Sequence[Asked], revisions: Mapping[int, int]) -> list[int]:
    """Check that no response is older than one that any client had received before the request.  Raises Failure.

    Return for each request the highest revision that any client had received when it began.
    """
    floors = [0] * len(history)
    floor = 0
    # If a request begins at the moment of a response, their order is unknown, so the request counts as the earlier one.
    moments = [(asked.began_s, 0, number) for number, asked in enumerate(history)]
    moments += [(history[number].ended_s, 1, number) for number in revisions]
    for _, ends, number in sorted(moments):
        operation = history[number].operation
        if not ends:
            floors[number] = floor
            continue
        revision = revisions[number]
        if not operation.linearizable:
            continue
        if revision < floors[number]:
            raise Failure(
                f"{history[number]} got revision {revision}, although revision {floors[number]} had been "
                "returned before the request"
            )
        floor = max(floor, revision)
    return floors
