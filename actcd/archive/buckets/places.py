"""Read the place of an archive as people type it.

Any text is a valid relative path, so a mistyped bucket would put the backup on the disk that it should protect.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple
from urllib.parse import unquote

from actcd.archive.errors import ArchiveError
from actcd.core.secret import without_secrets
from actcd.inputs.pasted import has_placeholder
from actcd.inputs.paths import exists, forced, in_folder, read_path, tilde_fault, unforced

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

    def resolved(self, working_dir: str) -> str:
        """Return a text for this place that means the same in any working directory."""
        is_relative = self.folder and not self.folder.startswith("/")
        return forced(in_folder(self.folder, working_dir)) if is_relative and working_dir else self.url


def read_place(text: str) -> Place:
    """Return the place that *text* means. Raises ArchiveError."""
    try:
        return _meant(text.strip(_AROUND))
    except ValueError as error:
        raise ArchiveError(f"{without_secrets(text)!r} is no place for an archive: {error}") from None


def _path_in(text: str) -> str:
    scheme = _FILE.match(text)
    return unquote(text[scheme.end() :]) if scheme else text


def _meant(text: str) -> Place:
    bucket = _BUCKET.fullmatch(text)
    url = f"{bucket['scheme'].lower()}://{bucket['path']}" if bucket else text
    if has_placeholder(url if bucket else unforced(url)):
        raise ValueError("it has a variable or placeholder that was not replaced; write the value, or ./ before it")
    if bucket and (bucket["credentials"] or bucket["parameters"]):
        raise ValueError("credentials and parameters in a URL would be ignored; give them in the environment")
    if bucket:
        return Place(url)
    if without_secrets(text) != text:
        raise ValueError("it contains a key or a password")
    path = _path_in(text)
    if not path or _REMOTE.match(unforced(path)):
        raise ValueError("use a folder of this machine, such as /backup or ./backup, or s3://, gs:// or az://")
    if fault := tilde_fault(path):
        raise ValueError(fault)
    folder = read_path(path, is_written=True)
    if folder.startswith("~") and not exists(folder):
        raise ValueError("its home folder is not known; write the whole path, or begin it with ./")
    return Place(text if folder == path else folder, folder)
