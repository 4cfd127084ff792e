"""Reads keys and values in JSON: one object of them, or a *dump*, the output of `etcdctl get -w json`. Pure.

Objects are parsed to tuples of pairs, which keep a name that occurs twice. Numbers stay the texts that were typed.
"""

from __future__ import annotations

import json
from typing import Any, Final

from actcd.cli.keys.entries import (
    JSON_EXAMPLE,
    Entry,
    Fault,
    KeyFile,
    base64_entry,
    encoded,
    entry,
    from_base64,
    nested_fault,
)

_DUMP_FIELDS: Final = frozenset(("header", "kvs", "more", "count"))
_DUMP_EXAMPLE: Final = "`etcdctl get /config/ --prefix -w json`"


def read_json(text: str) -> KeyFile:
    """Return the content of *text*, which begins with a brace. Raises Fault."""
    try:
        pairs = json.loads(text, object_pairs_hook=tuple, parse_int=str, parse_float=str, parse_constant=str)
    except json.JSONDecodeError as error:
        problem = f"{error.msg.removesuffix(' at')} at column {error.colno}"
        raise Fault(
            error.lineno, f"the JSON is invalid or cut off: {problem}. Write one object, as in {JSON_EXAMPLE}"
        ) from None
    except RecursionError:
        raise Fault(0, f"it is nested: write each key in full, as in {JSON_EXAMPLE}") from None
    if any(name == "header" and isinstance(value, tuple) and "revision" in dict(value) for name, value in pairs):
        return _dump(pairs)
    return KeyFile([_entry(encoded(name, 0), value) for name, value in pairs])


def _entry(key: bytes, value: Any) -> Entry:
    if isinstance(value, tuple) and (found := base64_entry(key, value, 0)):
        return found
    if isinstance(value, tuple | list):
        raise nested_fault(key, 0, JSON_EXAMPLE)
    text = json.dumps(value) if isinstance(value, bool) else value
    return entry(key, None if text is None else encoded(text, 0), 0)


def _dump(pairs: tuple[tuple[str, Any], ...]) -> KeyFile:
    """Return the keys of a dump. It omits each field that is empty or 0, so only *count* reveals missing keys."""
    fields = dict(pairs)
    listed = fields.get("kvs", [])
    is_range = len(fields) == len(pairs) and fields.keys() <= _DUMP_FIELDS and isinstance(listed, list)
    if not (is_range and all(isinstance(each, tuple) for each in listed)):
        raise Fault(0, f"it is a response of etcd, but no list of keys: use the output of {_DUMP_EXAMPLE}")
    if fields.get("more") or fields.get("count") not in (None, str(len(listed))):
        problem = "its count differs from its number of keys, as after --limit or a filter"
        raise Fault(0, f"the dump is incomplete: {problem}. Use the whole output of {_DUMP_EXAMPLE}")
    entries: list[Entry] = []
    leased: list[Entry] = []
    has_values = False
    for kv in map(dict, listed):
        key = from_base64(kv.get("key", ""), 0)
        has_values |= "value" in kv
        found = entry(key, from_base64(kv.get("value", ""), 0, key), 0)
        (entries if kv.get("lease", "0") == "0" else leased).append(found)
    if listed and not has_values:
        advice = f'Use the output of {_DUMP_EXAMPLE}, or if all values are empty, add "value": "" to one key'
        raise Fault(0, f"the dump has no values, as after --keys-only. {advice}")
    return KeyFile(entries, leased=leased)
