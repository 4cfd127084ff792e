"""The object `members.json`: where the archive's cluster runs. It tells a drill from a recovery without a writer."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.archive.errors import ColdObject, Denied, NoSuchObject
from actcd.archive.timelines.descriptors import read_descriptor, renew_descriptor

if TYPE_CHECKING:
    from actcd.archive.buckets.objects import Objects


def read_peer_urls(objects: Objects, timeline: int) -> tuple[str, ...]:
    """Return none if the object is missing or unreadable. Raises ObjectsError."""
    try:
        return tuple(map(str, json.loads(read_descriptor(objects, _path(timeline)))["peer_urls"]))
    except NoSuchObject, ColdObject, KeyError, TypeError, ValueError:
        return ()


def keep_peer_urls(objects: Objects, timeline: int, urls: tuple[str, ...]) -> None:
    """Store *urls* if they have changed or are unreadable, and the bucket permits it. Raises ObjectsError."""
    if urls != read_peer_urls(objects, timeline):
        with suppress(Denied):
            renew_descriptor(objects, _path(timeline), json.dumps({"peer_urls": urls}).encode())


def _path(timeline: int) -> str:
    return f"{timeline:04}/members.json"
