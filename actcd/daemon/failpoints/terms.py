"""Actions of a failpoint, in gofail's syntax: ``panic``, ``sleep("1s")``, ``3*off->panic``, ``50.0%sleep(10)``.

The terms form a chain, and the first one whose limits permit it applies.  Pure, except for the random numbers that are
passed in.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.config.durations import parse_duration_s
from actcd.config.errors import BadValue

if TYPE_CHECKING:
    from random import Random

_TERM: Final = re.compile(
    r"(?P<limits>(?:\d+\*|\d+(?:\.\d*)?%)*)(?P<act>off|return|sleep|panic|print)(?:\((?P<value>\"[^\"]*\"|-?\w*)\))?"
)
_LIMIT: Final = re.compile(r"([\d.]+)([*%])")


class FailpointTermsError(Exception):
    """The text is not a valid chain of terms.  The text of the error is gofail's."""


class Action(NamedTuple):
    """The action of a hit."""

    name: str
    """``off``, ``return``, ``sleep``, ``panic`` or ``print``."""
    sleep_s: float = 0.0


class _Term:
    """One term, with its remaining count and its probability."""

    def __init__(self, found: re.Match[str]) -> None:
        limits = _LIMIT.findall(found["limits"])
        self._left = min((int(number) for number, kind in limits if kind == "*"), default=None)
        self._shares = [float(number) / 100.0 for number, kind in limits if kind == "%"]
        self.act = Action(found["act"], _seconds(found["value"] or "") if found["act"] == "sleep" else 0.0)

    def may_act(self, random: Random) -> bool:
        """Return whether the term applies now, and count it if so."""
        if self._left == 0 or any(random.random() > share for share in self._shares):
            return False
        if self._left is not None:
            self._left -= 1
        return True


class Terms:
    """A chain of terms.  Not thread-safe."""

    def __init__(self, text: str, random: Random) -> None:
        """Parse *text*.  Raises FailpointTermsError."""
        self.text = text
        self.count = 0
        """How many times a term has applied."""
        self._random = random
        found = [_TERM.fullmatch(part) for part in text.split("->")]
        terms = [_Term(match) for match in found if match is not None]
        if len(terms) < len(found):
            raise FailpointTermsError("failpoint: could not parse terms")
        self._terms = terms

    def take(self) -> Action | None:
        """Return the action for this hit; None if no term applies."""
        for term in self._terms:
            if term.may_act(self._random):
                self.count += 1
                return term.act
        return None


def _seconds(value: str) -> float:
    """Return the duration of a sleep: a plain number is in milliseconds, a string is a duration in Go's format."""
    try:
        return parse_duration_s(value[1:-1]) if value.startswith('"') else int(value) / 1000.0
    except (BadValue, ValueError) as error:
        raise FailpointTermsError("failpoint: could not parse terms") from error
