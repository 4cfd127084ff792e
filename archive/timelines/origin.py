"""The object `timeline.json` of each timeline: when and from which store it began. It outlives the first segments."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import Denied, NoSuchObject, ObjectExists
from actcd.archive.format.layout import Position

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.archive.buckets.objects import Objects


class Origin(NamedTuple):
    """The beginning of a timeline."""

    began_ms: int
    position: Position
    """The position of its store when the timeline began."""
    ends: Mapping[int, int]
    """Until when each earlier timeline was complete then. One that goes on afterwards belongs to another store."""
    shared: Mapping[int, int]
    """The last revision that it is known to have in common with an earlier timeline, by the number of that one."""
    cluster_id: int = 0
    """0 if an earlier release has begun it. Then it is that of `archive.json`."""
    is_restored: bool = False
    """Whether its store had more revisions than its raft log can have made, and therefore did not begin empty."""
    is_adopted: bool = False
    """Whether a person has declared it the cluster's history."""

    @property
    def is_guessed(self) -> bool:
        """Whether it was derived from the segments that were left, because the writer's own was missing."""
        return self.position == Position() and not self.cluster_id

    def encode(self) -> bytes:
        """Return the content of the object."""
        return json.dumps(self._asdict()).encode()


def origin_path(timeline: int) -> str:
    """Return the name of the object."""
    return f"{timeline:04}/timeline.json"


def read_origin(objects: Objects, timeline: int) -> Origin | None:
    """Return the origin; None if it is missing, as in archives of the first release, or damaged."""
    try:
        found = json.loads(objects.get(origin_path(timeline)))
        ends, shared = ({int(key): int(value) for key, value in found[name].items()} for name in ("ends", "shared"))
        return Origin(
            int(found["began_ms"]),
            Position(*map(int, found["position"])),
            ends,
            shared,
            int(found.get("cluster_id", 0)),
            found.get("is_restored") is True,
            found.get("is_adopted") is True,
        )
    except (NoSuchObject, AttributeError, KeyError, OverflowError, TypeError, ValueError):
        return None


def keep_origin(objects: Objects, timeline: int, known: Origin | None) -> Origin | None:
    """Write the *known* origin again if it has expired, or if pruning has stored a guess for it. Return the origin."""
    stored = read_origin(objects, timeline)
    if known is None or (stored is not None and (known.is_guessed or not stored.is_guessed)):
        return stored
    with suppress(Denied, ObjectExists):
        objects.put(origin_path(timeline), known.encode())
    return known
