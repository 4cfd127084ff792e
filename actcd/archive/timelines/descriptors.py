"""Keeps `archive.json`, `timeline.json` and `members.json` readable when a lifecycle rule makes them cold.

A writer replaces such a descriptor. Azure forbids that for an archived blob, and a write-once bucket for any object.
There the writer adds a copy, `NAME.copies/NUMBER`, and another one whenever that has become cold. The descriptor is
never deleted, because a crash would then lose it.

A copy is read only while its descriptor is cold. So a change that must last has to replace the descriptor itself.
All functions raise ObjectsError.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from actcd.archive.errors import ColdObject, Denied, NoSuchObject, ObjectExists

if TYPE_CHECKING:
    from actcd.archive.buckets.objects import Objects


def read_descriptor(objects: Objects, path: str) -> bytes:
    """Return a descriptor, or its newest copy if it is cold. ColdObject names the descriptor."""
    try:
        return objects.get(path)
    except ColdObject:
        if number := _last_copy(objects, path):
            with suppress(ColdObject, NoSuchObject):
                return objects.get(_copy_path(path, number))
        raise


def change_descriptor(objects: Objects, path: str, data: bytes) -> None:
    """Replace a descriptor, and outdate its copies. Raises ColdObject if the bucket has to retrieve it first."""
    objects.put(path, data)
    if _last_copy(objects, path):
        _add_copy(objects, path, data)


def renew_descriptor(objects: Objects, path: str, data: bytes) -> None:
    """Make *data* readable under *path*: as the descriptor, or as a copy if that is cold and cannot be replaced."""
    try:
        change_descriptor(objects, path, data)
    except ColdObject, Denied:
        if not _is_cold(objects, path):
            raise
        with suppress(ObjectExists):  # another writer was faster
            _add_copy(objects, path, data)


def _is_cold(objects: Objects, path: str) -> bool:
    try:
        with suppress(NoSuchObject):
            objects.get(path)
    except ColdObject:
        return True
    return False


def _add_copy(objects: Objects, path: str, data: bytes) -> None:
    objects.put_new(_copy_path(path, _last_copy(objects, path) + 1), data)


def _last_copy(objects: Objects, path: str) -> int:
    names = (each.rpartition("/")[2] for each, _ in objects.list(f"{path}.copies"))
    return max((int(name) for name in names if name.isdecimal()), default=0)


def _copy_path(path: str, number: int) -> str:
    return f"{path}.copies/{number:06}"
