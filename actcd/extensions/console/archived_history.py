"""The history of a key in the member's archive, which compactions do not shorten."""

from __future__ import annotations

from base64 import b64encode
from itertools import islice
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.archive.errors import ArchiveError

if TYPE_CHECKING:
    from collections.abc import Sequence

CHANGES_MAX: Final = 10
"""Number of changes in one response."""


class ArchivedHistory(NamedTuple):
    """A page of changes, newest first, or the reason why the archive cannot be read."""

    token: int
    changes: Sequence[dict[str, str]] = ()
    has_more: bool = False
    error: str = ""
    has_earlier: bool = False
    """Whether the archive has earlier timelines, which were not read."""


def read_history(token: int, url: str, timeline: int, cluster_id: int, key: bytes, before: int) -> ArchivedHistory:
    """Return the changes of *key* before a revision (0: the latest ones). Blocks on the folder or bucket."""
    from actcd.archive.reading.archive import Archive
    from actcd.archive.timelines.identity import ensure_archive  # most members have no archive

    try:
        archive = Archive(url, timeline=timeline)
        # This cluster's roles do not apply to another's keys.
        ensure_archive(archive.objects, cluster_id, "", may_create=False)
        found = list(islice(archive.history_before(key, before), CHANGES_MAX + 1))
    except ArchiveError as error:
        return ArchivedHistory(token, error=str(error))
    changes = [
        {
            "type": "DELETE" if each.is_delete else "PUT",
            "revision": str(each.revision),
            "time": each.time.isoformat() if each.time else "",
            "value": b64encode(each.value).decode(),
        }
        for each in found[:CHANGES_MAX]
    ]
    has_earlier = archive.catalog.timelines[0].number < archive.timelines[-1].number
    return ArchivedHistory(token, changes, len(found) > CHANGES_MAX, has_earlier=has_earlier)
