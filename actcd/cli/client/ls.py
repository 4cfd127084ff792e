"""`actcd ls`: the keys and folders directly below a prefix."""

from __future__ import annotations

import json
import os
from base64 import b64encode
from typing import TYPE_CHECKING, Final

from actcd.cli.client.kv import CONSISTENCY, REVISION
from actcd.cli.client.options import HEX, client_of
from actcd.cli.client.usage_output import FORMAT, SEPARATOR, SHARED, name_text, put_text
from actcd.cli.command import Command, Word
from actcd.cli.keys.denials import reading_prefix
from actcd.cli.option import switch
from actcd.client.items import interval
from actcd.client.level import Level
from actcd.client.methods import METHODS
from actcd.proto.rpc_pb2 import RangeRequest

if TYPE_CHECKING:
    from actcd.cli.command import Invocation
    from actcd.proto.kv_pb2 import KeyValue

_LONG = switch("long", "Also print the bytes of each value, its revisions and its lease")._replace(short="l")
_ROW: Final = "{:>8} {:>10} {:>10} {:>8} {:>16}  {}"
_HEADING: Final = _ROW.format("BYTES", "CREATED", "MODIFIED", "VERSION", "LEASE", "KEY")


def _ls(given: Invocation) -> None:
    prefix, is_long, as_hex, as_json = os.fsencode(given.word(0)), given[_LONG], given[HEX], given[FORMAT] == "json"
    start, end = interval(None, prefix)
    request = RangeRequest(
        key=start,
        range_end=end,
        revision=given[REVISION],
        keys_only=not is_long,
        serializable=given[CONSISTENCY] == "s",
    )
    level = Level(request, prefix, os.fsencode(given[SEPARATOR]))
    objects: list[dict[str, object]] = []
    lines = [_HEADING] if is_long else []
    with client_of(given) as client, reading_prefix(prefix):
        while level.has_next:
            children = level.children(client.call(METHODS["Range"], request))
            if as_json:
                objects += (_fields(name, kv, is_long=is_long) for name, kv in children)
            elif children:
                for name, kv in children:
                    text = name_text(name, as_hex=as_hex)
                    lines.append(_row(text, kv) if is_long else text)
                put_text("\n".join(lines))
                lines = []
    if as_json:
        put_text(json.dumps({"revision": request.revision, "children": objects}))


def _row(name: str, kv: KeyValue | None) -> str:
    if kv is None:
        return _ROW.format(*"-----", name)
    lease = f"{kv.lease:016x}" if kv.lease else "-"
    return _ROW.format(len(kv.value), kv.create_revision, kv.mod_revision, kv.version, lease, name)


def _fields(name: bytes, kv: KeyValue | None, *, is_long: bool) -> dict[str, object]:
    fields: dict[str, object] = {
        "name": name.decode(errors="backslashreplace"),
        "name_base64": b64encode(name).decode(),
        "is_folder": kv is None,
    }
    if is_long and kv is not None:
        fields |= {
            "value_bytes": len(kv.value),
            "create_revision": kv.create_revision,
            "mod_revision": kv.mod_revision,
            "version": kv.version,
            "lease": f"{kv.lease:016x}" if kv.lease else None,  # as commands take it; jq would round the number
        }
    return fields


COMMANDS: Final = (
    Command(
        "ls",
        "List the keys and folders directly below a prefix, at one revision.\n\nA folder stands for all keys that "
        "begin with its name, which ends with the separator. To look into a folder, give that whole name. Control "
        "characters in names are printed as escapes.",
        _ls,
        (Word("PREFIX", "The beginning of the names; all keys if not given", optional=True),),
        (_LONG, SEPARATOR, REVISION, CONSISTENCY),
        examples=("actcd ls /", "actcd ls -l /app/", "actcd ls user: --separator : -w json"),
        shared=SHARED,
    ),
)
