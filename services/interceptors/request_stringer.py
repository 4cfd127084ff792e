"""Describes a request in one line for the log: keys and sizes, but never values, passwords or tokens.

It is used only for slow requests, so it need not be fast.  The output is limited, because requests can be very large.
"""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError, Message

from actcd.core.secret import shown_beginning, shown_part
from actcd.proto.raft_internal_pb2 import InternalRaftRequest

if TYPE_CHECKING:
    from collections.abc import Iterator

CHARACTERS_MAX: Final = 1000
KEY_BYTES_MAX: Final = 128

_SIZE_ONLY: Final = frozenset({"value"})
_HIDDEN_FIELDS: Final = frozenset({"header", "password", "hashedPassword", "simple_token", "token"})


def request_to_string(request: Message) -> str:
    """Return the fields that are set in *request*, by name."""
    words: list[str] = []
    room = CHARACTERS_MAX
    for word in _words(request):
        room -= len(word) + 1
        if room < 0:
            words.append("...")
            break
        words.append(word)
    return " ".join(words)


def entry_to_string(data: bytes) -> str:
    """Describe a proposal to raft; return an empty string if it is not an InternalRaftRequest."""
    try:
        return request_to_string(InternalRaftRequest.FromString(data))
    except DecodeError:
        return ""


def _words(request: Message) -> Iterator[str]:
    for field, value in request.ListFields():
        name = field.name
        if name in _HIDDEN_FIELDS:
            continue
        for each in [value] if isinstance(value, Message | bytes | str | int) else value:
            if isinstance(each, Message):
                yield f"{name}:<"
                yield from _words(each)
                yield ">"
            elif name in _SIZE_ONLY and isinstance(each, bytes):
                yield f"{name}_size:{len(each)}"
            elif isinstance(each, bytes):
                yield f"{name}:{json.dumps(shown_beginning(each, KEY_BYTES_MAX).decode(errors='backslashreplace'))}"
            else:
                yield f"{name}:{shown_part(json.dumps(each), 0, 4 * KEY_BYTES_MAX)}"
