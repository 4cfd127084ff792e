"""Archives: the whole history of an etcd in a folder or bucket (docs/archive.md).

The names here stay as they are from one version to the next; the modules below are internal. The format:
docs/internals/archive-format.md.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from actcd.archive.errors import ArchiveError
    from actcd.archive.format.catalog import NotCovered
    from actcd.archive.reading.archive import Archive, Change, Difference, Moment
    from actcd.archive.reading.points import Point
    from actcd.archive.timelines.lineage import ChoiceNeeded
    from actcd.client.items import Item

__all__ = ["Archive", "ArchiveError", "Change", "ChoiceNeeded", "Difference", "Item", "Moment", "NotCovered", "Point"]

_HOMES: Final = {
    "ArchiveError": "archive.errors",
    "ChoiceNeeded": "archive.timelines.lineage",
    "Item": "client.items",
    "NotCovered": "archive.format.catalog",
}


def __getattr__(name: str) -> object:
    """Import names on first use, so that a writer does not load the reader."""
    if name in __all__:
        return getattr(import_module(f"actcd.{_HOMES.get(name, 'archive.reading.archive')}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
