"""Output of archived keys: as lines of text, and as JSON with the names of the API.

In JSON, keys and values are in base64, as in the output of the other commands.
"""

from __future__ import annotations

import json
from base64 import b64encode
from typing import TYPE_CHECKING, Any

from actcd.archive.moments import milliseconds, show_moment
from actcd.cli.keys.showing import change_text, value_text
from actcd.cli.tools.output import put_line
from actcd.client.items import encode

if TYPE_CHECKING:
    from actcd.archive.reading.archive import Change, Difference
    from actcd.client.items import Item


def change_line(change: Change) -> str:
    """Return one line of a key's history."""
    time = show_moment(milliseconds(change.time)) if change.time else "at an unknown time"
    what = "DELETE" if change.is_delete else f"PUT version {change.version}: {value_text(change.value)}"
    return f"{change.revision}  {time}  {what}"


def difference_text(difference: Difference) -> str:
    key, before, after = difference
    return change_text(key, None if before is None else before.value, None if after is None else after.value)


def item_fields(item: Item | None) -> dict[str, Any] | None:
    """Return a key for JSON."""
    if item is None:
        return None
    fields = {
        "key": _base64(encode(item.key)),
        "create_revision": item.create_revision,
        "mod_revision": item.mod_revision,
        "version": item.version,
        "value": _base64(item.value),
        "lease": item.lease,
    }
    return {name: value for name, value in fields.items() if value}


def change_fields(change: Change) -> dict[str, Any]:
    """Return a change for JSON."""
    fields = {
        "type": "DELETE" if change.is_delete else "PUT",
        "revision": change.revision,
        "time": change.time,
        "create_revision": change.create_revision,
        "version": change.version,
        "value": _base64(change.value),
        "lease": change.lease,
    }
    return {name: value for name, value in fields.items() if value}


def put_json(value: object) -> None:
    """Print *value* as one line of JSON, with dates in ISO format."""
    put_line(json.dumps(value, separators=(",", ":"), default=lambda date: date.isoformat(timespec="milliseconds")))


def _base64(value: bytes) -> str:
    return b64encode(value).decode()
