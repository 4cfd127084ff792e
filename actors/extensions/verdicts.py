"""The verdict of an extension's guards on a write of its own `request.client`, as metadata of that write.

The listener cannot ask for it, because the extension's thread waits for the write. So the client calls the guards
first. The listener still checks the caller's permissions, and applies the entry's policy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote, unquote

from actcd.net.rpc import Code, Status
from actcd.services.extension_routes import VERDICT

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence


def verdict_metadata(number: str, verdict: Status) -> dict[str, str]:
    """Return the metadata that carries the *verdict* of the extension *number*."""
    return {VERDICT + number: f"{verdict.code:d}:{quote(verdict.message)}"}


def verdict_in(metadata: Mapping[str, Sequence[str]], number: int) -> Status | None:
    """Return the verdict of the extension *number*; None if its guards have not seen the write."""
    for text in metadata.get(f"{VERDICT}{number}", ()):
        code, _, message = text.partition(":")
        return Status(Code(int(code)), unquote(message))
    return None
