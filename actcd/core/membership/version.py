"""Versions of servers and of the cluster.

Members exchange the versions that they run. The cluster version is the lowest release among them, so that no feature is
used that one of them does not support.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable

_FORM = re.compile(r"(\d{1,9})\.(\d{1,9})(?:\.(\d{1,9}))?(?:-[0-9A-Za-z.-]+)?(?:\+[0-9A-Za-z.-]+)?", re.ASCII)


class MalformedVersion(Exception):
    """The text is not a version."""


class Version(NamedTuple):
    """A version, ordered by its numbers. Suffixes after the patch number (-alpha.1, +build) are dropped."""

    major: int
    minor: int
    patch: int = 0

    @classmethod
    def parse(cls, text: str) -> Version:
        """Parse X.Y or X.Y.Z. Raises MalformedVersion."""
        match = _FORM.fullmatch(text)
        if match is None:
            raise MalformedVersion(text)
        major, minor, patch = match.groups(default="0")
        return cls(int(major), int(minor), int(patch))

    @property
    def release(self) -> Version:
        """The version without its patch number, which may differ between members."""
        return Version(self.major, self.minor)

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"


def agreed_version(members: Iterable[Version]) -> Version:
    """Return the cluster version for one or more servers of these versions."""
    return min(members).release


def is_lower(text: str, other: str) -> bool:
    """Return whether the cluster version *text* is lower than *other*. False if either is not a version."""
    try:
        return Version.parse(text) < Version.parse(other)
    except MalformedVersion:
        return False
