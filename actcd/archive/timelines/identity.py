"""The first object of an archive, `archive.json`: the version of its format, and whose history it holds."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from actcd.archive.errors import ArchiveError, NoSuchObject, ObjectExists
from actcd.archive.format.catalog import IDENTITY
from actcd.archive.format.layout import FORMAT
from actcd.archive.timelines.descriptors import change_descriptor, read_descriptor, renew_descriptor
from actcd.archive.timelines.origin import origin_path
from actcd.archive.timelines.recent import list_recent
from actcd.core.membership.succession import are_related

if TYPE_CHECKING:
    from collections.abc import Sequence

    from actcd.archive.buckets.objects import Objects
    from actcd.archive.timelines.lineage import Line


class UnusableArchive(ArchiveError):
    """The archive cannot be used for this cluster, or not by this version. Repeating the attempt does not help."""


class Identity(NamedTuple):
    """The contents of `archive.json`."""

    format: int
    cluster_id: str
    """In hexadecimal."""
    created: str
    """In ISO format, in UTC."""

    @property
    def owner_id(self) -> int:
        """The id of the cluster. Its successors own the archive, too."""
        return int(self.cluster_id, 16)

    def encode(self) -> bytes:
        """Return the content of the object."""
        return json.dumps(self._asdict(), indent=1).encode()


def read_identity(objects: Objects) -> Identity:
    """Return the identity of an archive. Raises NoSuchObject without one, and UnusableArchive for a newer format."""
    data = read_descriptor(objects, IDENTITY)
    try:
        found = json.loads(data)
        identity = Identity(int(found["format"]), f"{int(found['cluster_id'], 16):x}", str(found["created"]))
    except (KeyError, TypeError, ValueError) as error:
        raise UnusableArchive(f"{objects.url}: {IDENTITY} is damaged or not that of an archive: {error!r}") from error
    if identity.format > FORMAT:
        raise UnusableArchive(
            f"{objects.url} has format {identity.format}, and this actcd supports up to {FORMAT}: use a newer version"
        )
    return identity


def ensure_archive(objects: Objects, cluster_id: int, created: str, *, may_create: bool = True) -> bool:
    """Create an archive for this cluster unless there is one. Return whether it is new.

    Raises UnusableArchive if it belongs to an unrelated cluster. Unless it *may_create* one, NoSuchObject is raised.
    """
    new = Identity(FORMAT, f"{cluster_id:x}", created)
    try:
        found = read_identity(objects)
    except NoSuchObject:
        if not may_create:
            raise NoSuchObject(f"{objects.url} has no {IDENTITY}") from None
        try:
            objects.put_new(IDENTITY, new.encode())
        except ObjectExists:  # another writer was faster
            found = read_identity(objects)
        else:
            return True
    if not are_related(found.owner_id, cluster_id):
        raise UnusableArchive(
            f"{objects.url} is the archive of cluster {found.cluster_id}, and this is cluster {new.cluster_id}: choose "
            "another folder or prefix for it, or run `actcd archive adopt` if it has taken the place of that cluster. "
            "Nothing was changed"
        )
    return False


def keep_archive(objects: Objects, cluster_id: int, now_ms: int, *, is_first: bool = False) -> bool:
    """Like `ensure_archive`, for a writer. A missing object is written again, because expiry rules remove it first.

    Raises NoSuchObject if all bases are gone as well, unless this *is_first* attempt: a share may have been unmounted.
    """
    created = _date_text(now_ms)
    try:
        return ensure_archive(objects, cluster_id, created, may_create=is_first)
    except NoSuchObject:
        if not any(each.bases for each in list_recent(objects).timelines):
            raise NoSuchObject(
                f"{objects.url} has lost its {IDENTITY} and all bases: bring them back, or restart the writer for a "
                "new archive"
            ) from None
        return ensure_archive(objects, cluster_id, created)


def replace_identity(objects: Objects, cluster_id: int, now_ms: int) -> None:
    """Write `archive.json` without reading it, for a writer that it has admitted before."""
    renew_descriptor(objects, IDENTITY, Identity(FORMAT, f"{cluster_id:x}", _date_text(now_ms)).encode())


def _date_text(time_ms: int) -> str:
    return datetime.fromtimestamp(time_ms // 1000, UTC).isoformat()


def set_owner(objects: Objects, lines: Sequence[Line], cluster_id: int) -> None:
    """Name this cluster in `archive.json`, also if it is a successor.

    Origins without a cluster id mean the one that was named there, so they first get that id.
    """
    identity = read_identity(objects)
    if identity.owner_id == cluster_id:
        return
    for line in lines:
        if line.origin and not line.origin.cluster_id:
            origin = line.origin._replace(cluster_id=identity.owner_id)
            change_descriptor(objects, origin_path(line.number), origin.encode())
    change_descriptor(objects, IDENTITY, identity._replace(cluster_id=f"{cluster_id:x}").encode())
