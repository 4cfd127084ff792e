"""Read the place of an archive as people type it.

Any text is a valid relative path, so a mistyped bucket would put the backup on the disk that it should protect.
"""

from __future__ import annotations

import os
import re
from typing import Final, NamedTuple
from urllib.parse import unquote

from actcd.archive.errors import ArchiveError
from actcd.core.secret import without_secrets
from actcd.inputs.paths import in_folder, in_home
from actcd.inputs.slips import has_placeholder

_QUOTES: Final = "\"'`\u2018\u2019\u201a\u201c\u201d\u201e\u00ab\u00bb"
_AROUND: Final = f"{_QUOTES} \t\r\n\u00a0\u200b\u202f\u3000\ufeff"
_BUCKET: Final = re.compile(
    r"(?P<scheme>s3|gs|az)://(?P<credentials>[^/@:]*:.*@)?(?P<path>[^/?][^?]*)(?P<parameters>\?.*)?", re.IGNORECASE
)
_FILE: Final = re.compile(r"file:(//(localhost)?(?=/))?(?!//)", re.IGNORECASE)
_REMOTE: Final = re.compile(
    r"[^/]*[:\uff1a\\]|.*://|(s3|gs|az)\W?//|[^/]+\.(amazonaws\.com|googleapis\.com|windows\.net)(/|$)", re.IGNORECASE
)


class Place(NamedTuple):
    """A folder or bucket."""

    url: str
    """Without credentials, so it can be shown."""
    folder: str = ""
    """Empty for a bucket."""
    warning: str = ""

    def resolved(self, working_dir: str) -> str:
        """Return a text for this place that means the same in any working directory."""
        is_relative = self.folder and not self.folder.startswith("/")
        return (
            in_folder(self.folder, working_dir)
            if is_relative and working_dir and not has_placeholder(working_dir)
            else self.url
        )


def read_place(text: str) -> Place:
    """Return the place that *text* means. Raises ArchiveError.

    A folder of exactly this name that has an archive stays in use, because a restore needs its data.
    """
    literal = _path_in(text)
    has_archive = bool(text) and os.path.exists(f"{literal}/archive.json")  # noqa: PTH110 - Path's can raise
    try:
        meant = _meant(text.strip(_AROUND))
    except ValueError as error:
        if not has_archive:
            raise ArchiveError(f"{without_secrets(text)!r} is no place for an archive: {error}") from None
    else:
        if not has_archive or meant.folder == literal or _BUCKET.fullmatch(text):
            return meant
    warning = (
        f"the archive is in the local folder {without_secrets(literal)!r}, whose name looks mistyped: "
        "move its files to the place that was meant, and correct the name"
    )
    return Place(text, literal, warning)


def _path_in(text: str) -> str:
    scheme = _FILE.match(text)
    return unquote(text[scheme.end() :]) if scheme else text


def _meant(text: str) -> Place:
    bucket = _BUCKET.fullmatch(text)
    url = f"{bucket['scheme'].lower()}://{bucket['path']}" if bucket else text
    if has_placeholder(url):
        raise ValueError("it contains a variable or placeholder that was not replaced")
    if bucket:
        ignored = f"credentials and parameters in the URL of {url} are ignored: give them in the environment"
        return Place(url, warning=ignored if bucket["credentials"] or bucket["parameters"] else "")
    if without_secrets(text) != text:
        raise ValueError("it contains a key or a password")
    path = _path_in(text)
    if not path or _REMOTE.match(path):
        raise ValueError("use a folder of this machine, such as /backup or ./backup, or s3://, gs:// or az://")
    folder = in_home(path)
    if folder.startswith("~"):
        raise ValueError("its home folder is not known")
    return Place(text if folder == path else folder, folder)
