"""Warnings about a configuration that is accepted.

They are values, because they arise before there is a logger.  The code that starts the daemon logs them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NamedTuple

from actcd.config.errors import message_line

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping


def nearest(name: str, known: Iterable[str], likeness_min: float) -> str | None:
    """Return the name in *known* that is most like *name*; None if none reaches *likeness_min* (0 to 1)."""
    from difflib import get_close_matches  # only needed for misspelt settings

    return next(iter(get_close_matches(name, sorted(known), 1, likeness_min)), None)


class ConfigWarning(NamedTuple):
    """One line for the log."""

    level: Literal["info", "warning"]
    text: str
    fields: Mapping[str, object] = {}
    fails_strict: bool = False
    """Whether it reports a mistake, such as an ignored key. The others are remarks on settings that work as written."""

    def __str__(self) -> str:
        """Return it as one line for a terminal."""
        details = ", ".join(f"{key}={value}" for key, value in self.fields.items())
        return message_line(f"{self.text} ({details})") if details else self.text


NO_SETTING = ConfigWarning("warning", "the file has no setting, so all have their defaults", fails_strict=True)
"""As a failed template leaves it, with only its comments. The sample file is like that, too, so a member starts."""
